//! `ETag` and `If-Match` on the configuration, quotas and cluster settings.

use futures_util::future::join_all;
use reqwest::Method;
use ringhold_harness::{
    client::{Api, Response},
    cluster::Cluster,
};
use serde_json::{Value, json};

use super::one_node;

async fn change(api: &Api, (method, path): (Method, &str), tag: &str, body: Value) -> Response {
    api.send(api.request(method, path).header("If-Match", tag).json(&body)).await
}

async fn tag(api: &Api, path: &str) -> String {
    api.get(path).await.header("etag").expect("an entity tag").to_owned()
}

#[tokio::test]
async fn of_concurrent_changes_with_one_entity_tag_exactly_one_succeeds() {
    let mut cluster = Cluster::start().await;
    let routers = [cluster.api(), cluster.start_router().await].map(|api| api.in_namespace("new"));
    for (method, path, field) in [
        (Method::PUT, "/api/namespaces/new/quota", "max_items"),
        (Method::PATCH, "/api/cache/config", "default_ttl"),
        (Method::POST, "/api/cache/config", "max_items"),
        (Method::PATCH, "/api/cluster/settings", "rehome_after_s"),
    ] {
        let old = tag(&routers[0], path).await;
        let racers = (0..8)
            .map(|number| change(&routers[number % 2], (method.clone(), path), &old, json!({field: 100 + number})));
        let (won, lost): (Vec<_>, Vec<_>) =
            join_all(racers).await.into_iter().partition(|response| response.header("etag").is_some());
        assert_eq!((won.len(), won[0].header("etag")), (1, Some(&*tag(&routers[1], path).await)), "{method} {path}");
        lost.iter().for_each(|response| drop(response.refused(412, "precondition_failed")));
        change(&routers[0], (method, path), "7", json!({field: 1})).await.refused(422, "validation_error");
    }
}

#[tokio::test]
async fn the_entity_tag_covers_inherited_fields_and_read_from() {
    let cluster = one_node().await;
    let (api, route) = (cluster.api(), (Method::PATCH, "/api/cache/config"));
    let shop = api.in_namespace("shop");
    shop.patch(route.1, &json!({"default_ttl": 5})).await.ok();
    for (other, body) in [(&api, json!({"max_items": 5})), (&shop, json!({"read_from": "nearest"}))] {
        let old = tag(&shop, route.1).await;
        other.patch(route.1, &body).await.ok();
        change(&shop, route.clone(), &old, json!({"default_ttl": 6})).await.refused(412, "precondition_failed");
    }
    change(&shop, route.clone(), &format!("\"x\", W/{}", tag(&shop, route.1).await), json!({"default_ttl": 6}))
        .await
        .ok();
    change(&shop, route, "*", json!({"default_ttl": 7})).await.ok();
}

//! Endpoints for inspecting and editing items interactively, such as peeks and previews. They must have no unintended
//! side effects.

use std::{collections::BTreeSet, time::Instant};

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    wait,
};
use serde_json::{Value, json};

use crate::{
    shared,
    small::{keys, with_files},
};

async fn set(api: &Api, key: &str, ttl: u64, tags: &[&str]) {
    api.post("/api/cache/set", &json!({"key": key, "value": 1, "ttl": ttl, "metadata": {"tags": tags}})).await.ok();
}

fn names(page: &Value) -> Vec<&str> {
    page["keys"].as_array().expect("a list").iter().filter_map(|row| row["key"].as_str().or(row.as_str())).collect()
}

#[tokio::test]
async fn a_look_is_no_use() {
    let api = shared::api();
    api.set("k", json!("x")).await;
    for _ in 0..2 {
        let item = api.get("/api/cache/get/k?peek=true").await.ok()["cache_item"].clone();
        assert_eq!((&item["value"], &item["access_count"]), (&json!("x"), &json!(0)));
        let batch = api.post("/api/cache/get-batch?peek=true", &json!(["k", "none"])).await.ok();
        assert_eq!((&batch["found_count"], &batch["not_found_count"]), (&json!(1), &json!(1)));
    }
    api.strict_value("k").await;
    assert_eq!(api.get("/api/cache/get/k?peek=true&consistency=strict").await.ok()["cache_item"]["access_count"], 1);
    assert_eq!(api.get("/api/cache/get/k?peek=1").await.validation_errors(), ["enum query.peek"]);
}

#[tokio::test]
async fn a_write_can_leave_an_item_the_time_that_it_has() {
    let api = shared::api();
    let keep = async |body: Value| api.post("/api/cache/set?keep_ttl=true", &body).await;
    set(&api, "ends", 5_000, &[]).await;
    set(&api, "stays", 0, &[]).await;
    let ends = keep(json!({"key": "ends", "value": 2, "ttl": 9})).await.ok()["ttl"].as_u64();
    assert!(ends.is_some_and(|ttl| (4_900..=5_000).contains(&ttl)), "{ends:?}");
    assert_eq!(keep(json!({"key": "stays", "value": 2, "ttl": 9})).await.ok()["ttl"], Value::Null);
    let made = keep(json!({"key": "new", "value": 2, "ttl": 9})).await.ok();
    assert_eq!(made["ttl"], 9, "of one that is made");
    keep(json!({"key": "new", "value": 3, "if_absent": true})).await.refused(409, "condition_not_met");
    keep(json!({"key": "new", "value": 3, "if_version": "1-1"})).await.refused(409, "condition_not_met");
    keep(json!({"key": "new", "value": 3, "if_version": made["version"]})).await.ok();
    let misplaced = api.post("/api/cache/set", &json!({"key": "k", "value": 1, "keep_ttl": true})).await;
    assert_eq!(misplaced.validation_errors(), ["extra_forbidden body.keep_ttl"]);
}

#[tokio::test]
async fn many_writers_keep_the_deadline_of_a_hot_key() {
    let router = |router: &mut ringhold_router::Options| router.request_timeout = wait::TIMEOUT;
    let cluster = Cluster::start_with(Options { router, ..with_files() }).await;
    let api = cluster.api();
    for (key, extra) in
        [("memory", json!({})), ("disk", json!({"backend": "file"})), ("tiers", json!({"strategy": "write_through"}))]
    {
        let body = |ttl: u64| {
            let mut body = extra.clone();
            (body["key"], body["value"], body["ttl"]) = (json!(key), json!(1), json!(ttl));
            body
        };
        api.post("/api/cache/set", &body(600)).await.ok();
        let start = Instant::now();
        let write = async |_| {
            for _ in 0..5 {
                api.post("/api/cache/set?keep_ttl=true", &body(9)).await.ok();
            }
        };
        futures_util::future::join_all((0..24).map(write)).await;
        let passed = start.elapsed().as_secs();
        let left = api.post("/api/cache/set?keep_ttl=true&keep_kind=true", &body(9)).await.ok()["ttl"].as_u64();
        assert!(left.is_some_and(|left| (500..=600 - passed).contains(&left)), "{key}: {left:?}");
    }
}

#[tokio::test]
async fn the_ttl_is_kept_in_every_backend_and_together_with_the_kind() {
    let cluster = Cluster::start_with(with_files()).await;
    for (key, query) in [("a", "keep_ttl=true"), ("b", "keep_ttl=true&keep_kind=true")] {
        for backend in ["memory", "file"] {
            for ttl in [600, 9, 0] {
                let body = json!({"key": key, "value": 1, "ttl": ttl, "backend": backend});
                let left = cluster.api().post(&format!("/api/cache/set?{query}"), &body).await.ok()["ttl"].as_u64();
                assert!(left.is_some_and(|left| (500..=600).contains(&left)), "{query}, {backend}: {left:?}");
            }
        }
    }
}

#[tokio::test]
async fn items_are_found_by_tag_in_pages() {
    let api = shared::api();
    for n in 0..6 {
        set(&api, &format!("k{n}"), 0, if n % 2 == 0 { &["even"] } else { &["odd", "all"] }).await;
    }
    let page = api.get("/api/cache/keys?tag=odd&limit=2").await.ok();
    assert_eq!((names(&page), &page["total_keys"], &page["next_offset"]), (vec!["k1", "k3"], &json!(3), &json!(2)));
    assert_eq!(page["keys"][0]["tags"], json!(["odd", "all"]));
    let page = api.get("/api/cache/keys?tag=odd&pattern=*5").await.ok();
    assert_eq!((names(&page), &page["total_keys"]), (vec!["k5"], &json!(1)));
    let walked = api.get("/api/cache/keys?cursor=").await.ok();
    assert!(walked["keys"].as_array().expect("a list").iter().all(|row| row["tags"][0].is_string()), "{walked}");
    let walked = api.get("/api/cache/keys?cursor=&tag=odd&limit=3").await.ok();
    let found: BTreeSet<_> = names(&walked).into_iter().collect();
    assert_eq!((found, &walked["total_keys"]), (BTreeSet::from(["k1", "k3", "k5"]), &json!(3)));
}

#[tokio::test]
async fn a_preview_tells_what_would_go_and_removes_nothing() {
    let api = shared::api();
    for n in 0..30 {
        set(&api, &format!("k{n:02}"), 0, if n < 3 { &["old"] } else { &[] }).await;
    }
    let matching = api.post("/api/cache/clear/preview?pattern=k1*", &json!({})).await.ok();
    assert_eq!((&matching["count"], names(&matching).len()), (&json!(10), 10));
    let all = api.post("/api/cache/clear/preview", &json!({})).await.ok();
    assert_eq!((&all["count"], names(&all).len()), (&json!(30), 20));
    let outdated = json!({"tags": ["old"], "pattern": "k02*"});
    let preview = api.post("/api/cache/invalidate/preview", &outdated).await.ok();
    assert_eq!((names(&preview), &preview["count"]), (vec!["k00", "k01", "k02"], &json!(3)));
    assert_eq!(keys(&api).await.len(), 30);
    assert_eq!(api.post("/api/cache/invalidate", &outdated).await.ok()["deleted_count"], preview["count"]);
}

#[tokio::test]
async fn many_keys_are_deleted_in_one_call_and_each_is_told() {
    let api = shared::api();
    for key in ["a", "b", "c"] {
        api.set(key, json!(1)).await;
    }
    let response = api.post("/api/cache/delete-batch", &json!(["a", "none", "", "b"])).await.ok();
    let counts = ["total_keys", "deleted_count", "not_found_count", "failed_count"].map(|name| response[name].as_u64());
    assert_eq!(counts, [4, 2, 1, 1].map(Some));
    assert_eq!(
        (&response["results"][1]["result"]["found"], &response["results"][2]["success"]),
        (&json!(false), &json!(false))
    );
    assert_eq!(keys(&api).await, ["c"]);
}

#[tokio::test]
async fn the_nodes_of_a_key_are_told() {
    let api = shared::api();
    assert_eq!(api.get("/api/cache/locate/k").await.ok()["range"], Value::Null, "nobody has written there yet");
    api.set("k", json!(1)).await;
    let place = api.get("/api/cache/locate/k").await.ok();
    let copies = place["copies"].as_array().expect("a list");
    assert!(place["primary"].is_u64() && copies.len() == 1 && copies[0] != place["primary"], "{place}");
}

//! Diff, apply, history and rollback over REST.

use reqwest::Method;
use ringhold_harness::{cluster::Cluster, resp::Client, wait::until};
use serde_json::{Value, json};

use super::{apply, config, export, in_memory, one_node, revisions};
use crate::backup::{assert_says, fill};

const EXAMPLE: &str = include_str!("../../../deploy/ringhold.yaml");

#[tokio::test]
async fn an_export_changes_nothing_and_reproduces_the_cluster_elsewhere() {
    let (first, second) = (one_node().await, one_node().await);
    apply(
        &first.api(),
        &format!("{EXAMPLE}  \"1.0\": {{notifications: Ex, read_from: nearest, write_behind_ack: memory, quota: {{reserved_items: 5}}}}"),
    )
    .await
    .ok();
    for format in ["yaml", "json"] {
        let document = first.api().get(&format!("/api/config?format={format}")).await.ok()["document"].take();
        let again = first.api().post("/api/config/apply", &json!({"document": document, "prune": true})).await.ok();
        assert_eq!(
            (&again["changes"], &again["revision"], &again["is_applied"]),
            (&json!([]), &json!(1), &json!(false))
        );
        apply(&second.api(), document.as_str().unwrap()).await.ok();
    }
    assert_eq!(export(&second.api()).await, export(&first.api()).await);
    assert_eq!(config(&second.api(), "shop").await["max_memory"], 256 << 20);
}

#[tokio::test]
async fn a_document_that_the_cluster_cannot_serve_names_its_line_and_changes_nothing() {
    let cluster = one_node().await;
    let (api, before) = (cluster.api(), export(&cluster.api()).await);
    for (rest, expected) in [
        ("  b:\n    quota: {max_item: 1}", "line 4: there is no \"max_item\" here; did you mean max_items?"),
        ("  b:\n    quota: {reserved_items: 9000}", "line 4: the reservations add up to 9000"),
        ("  b:\n    backends: {redis: {max_items: 1}}", "line 4: The backend `redis` is not configured"),
        ("  b:\n    backends: {memory: {encryption_enabled: true}}", "line 4: encryption_enabled: cannot be turned on"),
        ("cluster:\n  min_in_sync: 3", "line 4: min_in_sync 3 is above"),
    ] {
        let refused = apply(&api, &format!("namespaces:\n  a: {{quota: {{max_items: 1}}}}\n{rest}"))
            .await
            .refused(422, "validation_error");
        assert_says(refused["detail"][0]["msg"].as_str().unwrap(), &[expected]);
        assert_eq!(export(&api).await, before);
    }
}

#[tokio::test]
async fn a_diff_predicts_evictions_moves_and_rejections() {
    let cluster = Cluster::start().await;
    let api = cluster.api();
    fill(&api, 6_000).await;
    fill(&api.in_namespace("shop"), 1_500).await;
    let diff = async |document: &str| api.post("/api/config/diff", &json!({"document": document})).await.ok();
    let moving = diff("cluster: {replication_factor: 3}\nnamespaces: {shop: {quota: {max_items: 5}}}").await;
    assert!(moving["moved_bytes"].as_u64() > Some(75_000) && moving["evicted_items"] == 0, "{moving}");
    assert_says(&moving["effects"].to_string(), &["64 replicas of ranges are created", "above their new quota: shop"]);
    let lower = in_memory("shop", "max_items: 500") + "  default: {backends: {memory: {max_items: 3000}}}";
    let predicted = diff(&lower).await["evicted_items"].as_u64().unwrap();
    assert!(revisions(&api).await.is_empty(), "a diff changes nothing");
    apply(&api, &lower).await.ok();
    until("the prediction to come true", async || {
        let spaces = api.get("/api/namespaces").await.ok()["namespaces"].take();
        let left: u64 = spaces.as_array()?.iter().filter_map(|space| space["total_items"].as_u64()).sum();
        ((7_500 - left).abs_diff(predicted) < predicted / 8).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_pinned_apply_makes_only_the_changes_that_its_diff_showed() {
    let cluster = one_node().await;
    let api = cluster.api();
    let document = in_memory("default", "max_items: 5000, default_ttl: 1h");
    let pinned =
        async |revision: u64| api.post("/api/config/apply", &json!({"document": document, "revision": revision})).await;
    for field in ["max_items", "default_ttl"] {
        let revision =
            api.post("/api/config/diff", &json!({"document": document})).await.ok()["revision"].as_u64().unwrap();
        api.patch("/api/cache/config", &json!({field: 7_000})).await.ok();
        assert_says(&pinned(revision).await.refused(412, "precondition_failed")["detail"].to_string(), &[field]);
    }
    pinned(99).await.refused(412, "precondition_failed");
    api.patch("/api/cache/config", &json!({"strategy": "lfu"})).await.ok();
    assert_eq!(pinned(2).await.ok()["revision"], 4, "another field has changed since");
    assert_eq!(pinned(2).await.ok()["is_applied"], false, "a retry changes nothing");
}

#[tokio::test]
async fn every_route_and_protocol_makes_a_revision_and_a_rollback_keeps_the_items() {
    let mut cluster = one_node().await;
    let (api, other) = (cluster.api(), cluster.start_router().await);
    let shop = api.in_namespace("shop");
    shop.set("k", json!(1)).await;
    let untouched = export(&api).await;
    shop.patch("/api/cache/config", &json!({"default_ttl": 5})).await.ok();
    api.post("/api/cache/config", &json!({"max_items": 7})).await.ok();
    api.send(api.request(Method::PUT, "/api/namespaces/gone/quota").json(&json!({"max_items": 3}))).await.ok();
    api.patch("/api/cluster/settings", &json!({"rehome_after_s": 9, "moves_paused": true})).await.ok();
    assert_eq!(
        Client::connect(cluster.redis_addresses()[0]).await.call("CONFIG SET notify-keyspace-events Ex").await,
        "OK"
    );
    let configured = export(&api).await;
    api.delete("/api/namespaces/gone").await.ok();
    api.post("/api/config/rollback", &json!({"to": 0, "message": "größe"})).await.ok();
    assert_eq!((export(&other).await, shop.value("k").await), (untouched, Some(json!(1))));
    let history = revisions(&other).await;
    let actions: Value = history.iter().rev().map(|revision| revision["action"].clone()).collect();
    let expected = [
        "config.change",
        "config.replace",
        "quota.set",
        "settings.change",
        "notifications.set",
        "namespace.remove",
        "config.rollback",
    ];
    assert_eq!(
        (actions, &history[0]["message"], &history[0]["restores"]),
        (json!(expected), &json!("größe"), &json!(0))
    );
    let change = &history[6]["changes"][0];
    assert_eq!(
        json!([change["path"], change["before"], change["after"]]),
        json!(["namespaces.shop.default_ttl", null, 5])
    );
    assert_eq!(history[2]["who"], history[0]["who"]);
    assert_eq!(api.get("/api/cluster/settings").await.ok()["settings"]["moves_paused"], true);
    assert_eq!(other.post("/api/config/rollback", &json!({"to": 5})).await.ok()["new_namespaces"], json!(["gone"]));
    assert_eq!(export(&api).await, configured);
    api.post("/api/config/rollback", &json!({"to": 9})).await.refused(409, "conflict");
    assert_eq!(api.get("/api/config/history?limit=2&before=4").await.ok()["next_before"], 2);
}

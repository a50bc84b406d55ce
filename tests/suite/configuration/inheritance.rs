//! Namespaces inherit the fields that they have not set.

use ringhold_harness::cluster::{Cluster, Options};
use ringhold_model::FeatureLevel;
use serde_json::json;

use super::{apply, config, export, in_memory, one_node, revisions};
use crate::backup::{Shell, assert_says, fill};

#[tokio::test]
async fn a_namespace_holds_more_when_an_inherited_limit_is_lifted_or_its_own_is_unset() {
    let cluster = one_node().await;
    let api = cluster.api();
    let [follower, limited] = ["follower", "limited"].map(|name| api.in_namespace(name));
    api.patch("/api/cache/config", &json!({"max_items": 100})).await.ok();
    follower.patch("/api/cache/config", &json!({"default_ttl": 0})).await.ok();
    limited.patch("/api/cache/config", &json!({"max_items": 50})).await.ok();
    limited.set("k0", json!(0)).await;
    let lifted = apply(&api, &in_memory("default", "max_items: 0")).await.ok();
    assert_says(&lifted["effects"].to_string(), &["do not follow default: limited."]);
    let unset = limited.patch("/api/cache/config", &json!({"unset": ["max_items"]})).await.ok();
    assert_eq!(unset["sources"]["max_items"], "inherited");
    for namespace in [&follower, &limited] {
        fill(namespace, 500).await;
        assert_eq!(namespace.get("/api/cache/stats").await.ok()["statistics"]["total_items"], 500);
    }
    limited
        .patch("/api/cache/config", &json!({"max_items": 1, "unset": ["max_items"]}))
        .await
        .refused(422, "validation_error");
}

#[tokio::test]
async fn a_restore_keeps_what_was_inherited_and_what_was_frozen() {
    let (source, target, shell) = (one_node().await, one_node().await, Shell::new());
    apply(&source.api(), &(in_memory("shop", "default_ttl: 1h") + "  plain: {}")).await.ok();
    source.api().in_namespace("frozen").post("/api/cache/config", &json!({})).await.ok();
    source.api().patch("/api/cache/config", &json!({"strategy": "lfu"})).await.ok();
    apply(&target.api(), &(in_memory("frozen", "strategy: lru") + "  plain: {backends: {memory: {default_ttl: 5}}}"))
        .await
        .ok();
    shell.run(&source.api(), "backup all.backup", 0).await;
    shell.run(&target.api(), "restore all.backup", 0).await;
    assert_eq!(export(&target.api()).await, export(&source.api()).await);
    let count = revisions(&target.api()).await.len();
    shell.run(&target.api(), "restore all.backup", 0).await;
    assert_eq!(revisions(&target.api()).await.len(), count, "a repeated restore changes nothing");
}

#[tokio::test]
async fn before_all_nodes_are_upgraded_the_earlier_changes_and_previews_work() {
    let cluster = Cluster::start_with(Options { nodes: 1, level: FeatureLevel::V3, ..Options::default() }).await;
    let (api, document) = (cluster.api(), in_memory("new", "max_items: 5"));
    let shop = api.in_namespace("shop");
    for (tag, status) in [("\"0\"", 412), (shop.get("/api/cache/config").await.header("etag").unwrap(), 200)] {
        let request = shop.request(reqwest::Method::PATCH, "/api/cache/config").header("If-Match", tag);
        assert_eq!(shop.send(request.json(&json!({"default_ttl": 5}))).await.status, status);
    }
    assert_eq!(config(&api, "shop").await["default_ttl"], 5);
    assert_eq!(api.get("/api/config").await.ok()["frozen"], json!([{"namespace": "shop", "backend": "memory"}]));
    assert_eq!(
        api.post("/api/config/diff", &json!({"document": document})).await.ok()["new_namespaces"],
        json!(["new"])
    );
    apply(&api, &export(&api).await).await.ok();
    assert_says(&apply(&api, &document).await.refused(409, "conflict")["detail"].to_string(), &["upgrade"]);
    assert!(revisions(&api).await.is_empty() && cluster.state().namespace_id("new").is_none());
}

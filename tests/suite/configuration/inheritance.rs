//! Namespaces inherit the fields that they have not set.

use reqwest::Method;
use ringhold_harness::cluster::{Cluster, Options};
use ringhold_model::FeatureLevel;
use serde_json::{Value, json};

use super::{apply, config, export, in_memory, one_node, revisions};
use crate::{
    backup::{Shell, assert_says, fill},
    small::with_files,
};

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
async fn a_restore_keeps_what_was_inherited_and_what_was_set() {
    let (source, target, shell) = (one_node().await, one_node().await, Shell::new());
    apply(&source.api(), &(in_memory("shop", "default_ttl: 1h") + "  plain: {}")).await.ok();
    source
        .api()
        .in_namespace("own")
        .post("/api/cache/config", &json!({"strategy": "lru", "max_items": 10_000}))
        .await
        .ok();
    source.api().patch("/api/cache/config", &json!({"strategy": "lfu"})).await.ok();
    apply(&target.api(), &(in_memory("own", "strategy: lru") + "  plain: {backends: {memory: {default_ttl: 5}}}"))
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
async fn before_all_nodes_are_upgraded_a_change_is_the_default_backends() {
    let cluster = Cluster::start_with(Options { level: FeatureLevel::V7, ..with_files() }).await;
    let (api, shell) = (cluster.api(), Shell::new());
    api.patch("/api/cache/config", &json!({"max_items": 5})).await.ok();
    api.post("/api/cache/config", &json!({"default_ttl": 5})).await.ok();
    shell.run(&api, "config set max_memory=5mb quota.max_items=9", 0).await;
    for (backend, expected) in [("memory", [5, 5, 5 << 20]), ("file", [10_000, 3_600, 100 << 20])] {
        let config = api.get(&format!("/api/cache/config?backend={backend}")).await.ok()["config"].take();
        assert_eq!(json!(["max_items", "default_ttl", "max_memory"].map(|name| &config[name])), json!(expected));
    }
    assert_eq!(apply(&api, &export(&api).await).await.ok()["changes"], json!([]));
    let refused = apply(&api, "namespaces: {new: {max_items: 5}}").await;
    assert_says(&refused.refused(409, "conflict")["detail"].to_string(), &["upgrade"]);
    assert!(cluster.state().namespace_id("new").is_none());
}

#[tokio::test]
async fn a_configuration_that_is_read_and_sent_back_keeps_its_inheritance() {
    let cluster = one_node().await;
    let api = cluster.api();
    for (round, method) in [Method::PATCH, Method::POST].into_iter().enumerate() {
        let (name, max_memory) = (format!("shop-{round}"), (round + 1) << 30);
        let shop = api.in_namespace(&name);
        shop.patch("/api/cache/config", &json!({"max_items": 77})).await.ok();
        let before = shop.get("/api/cache/config").await.ok();
        let mut read = before["config"].clone();
        let send =
            async |body: &Value| shop.send(shop.request(method.clone(), "/api/cache/config").json(body)).await.ok();
        assert_eq!(send(&read).await["sources"], before["sources"]);
        read["default_ttl"] = json!(5);
        send(&read).await;
        api.patch("/api/cache/config", &json!({"max_memory": max_memory, "default_ttl": 60})).await.ok();
        let after = config(&api, &name).await;
        assert_eq!(json!([after["max_memory"], after["max_items"], after["default_ttl"]]), json!([max_memory, 77, 5]));
        let pinned = send(&json!({"max_memory": max_memory})).await;
        assert_eq!(pinned["sources"]["max_memory"], "own", "a field that is given alone is set, whatever its value");
    }
}

#[tokio::test]
async fn every_change_of_the_cluster_settings_is_audited_as_one() {
    let cluster = one_node().await;
    let api = cluster.api();
    let mut all = api.get("/api/cluster/settings").await.ok()["settings"].take();
    all["rehome_after_s"] = json!(80);
    for (body, field) in [(all, "rehome_after_s"), (json!({"remove_after_s": 7_200}), "remove_after_s")] {
        api.patch("/api/cluster/settings", &body).await.ok();
        let entry = api.get("/api/audit").await.ok()["entries"][0].take();
        assert_eq!((&entry["action"], entry["changes"].as_array().map(Vec::len)), (&json!("settings.change"), Some(1)));
        assert_eq!(entry["changes"][0]["field"], field, "{entry}");
    }
}

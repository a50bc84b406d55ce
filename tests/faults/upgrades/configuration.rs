//! Tests the conversion of release 0.6.0's configuration in an upgrade, with a router of each release.

use ringhold_harness::{client::Api, process::binary, wait};
use ringhold_model::FeatureLevel;
use serde_json::{Value, json};

use super::{PLAN, PREVIOUS, release};
use crate::ground::Ground;

const CONFIG: &str = "/api/cache/config";

async fn field(api: &Api, backend: &str, name: &str) -> Value {
    api.get(&format!("{CONFIG}?backend={backend}")).await.ok()["config"][name].take()
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_09923943_spreads_encryption_and_keeps_limits_documents_and_history() {
    let key = "07".repeat(32);
    let flags = ["--cache-max-items", "0", "--cache-encryption-key", &key];
    let mut ground = Ground::start_prepared(PLAN, &flags, |fleet| fleet.binary = release(PREVIOUS)).await;
    let old = ground.fleet.api_of(1);
    old.patch(CONFIG, &json!({"encryption_enabled": true, "max_memory": 500_001})).await.ok();
    old.post("/api/cache/set", &json!({"key": "clear", "value": 1, "backend": "file"})).await.ok();
    let exported = old.get("/api/config").await.ok();

    ground.fleet.binary = binary().into();
    for number in 0..PLAN.nodes {
        assert_eq!(ground.fleet.terminate(number).code(), Some(0));
        ground.restart(number).await;
        ground.wait_settled().await;
    }
    wait::until("the level to rise", async || (ground.state().await.level == FeatureLevel::CURRENT).then_some(()))
        .await;
    ground.fleet.replace_router(0, &[]).await;
    let new = ground.fleet.api_of(0);
    for api in [&old, &new] {
        assert_eq!(field(api, "file", "encryption_enabled").await, true);
        assert_eq!(field(api, "file", "max_items").await, 10_000);
        assert_eq!(api.get("/api/cache/get/clear?backend=file").await.ok()["cache_item"]["value"], 1);
        let diff = api.post("/api/config/diff", &json!({"document": exported["document"]})).await.ok();
        assert!(!diff["changes"].to_string().contains("memory.max_"), "{diff}");
    }

    // The old router's conditions still hold, although it sees other values as set.
    let document = "namespaces: {default: {backends: {memory: {max_items: 5}}}}";
    old.post("/api/config/apply", &json!({"document": document})).await.ok();
    let tag = old.get(CONFIG).await.header("etag").expect("an entity tag").to_owned();
    let request = old.request(reqwest::Method::PATCH, CONFIG).header("If-Match", tag);
    old.send(request.json(&json!({"default_ttl": 5}))).await.ok();

    new.post("/api/config/rollback", &json!({"to": exported["revision"]})).await.ok();
    for (name, value) in [("max_items", 0), ("max_memory", 500_001)] {
        assert_eq!(field(&new, "memory", name).await, value);
    }
    assert_eq!(field(&new, "file", "encryption_enabled").await, true);
}

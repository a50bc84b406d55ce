//! The defaults of a new cluster, and the remarks about settings that reach less far than their users may think.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    wait,
};
use ringhold_model::{
    FeatureLevel,
    config::{Backend, CacheConfig, LfuAging},
};
use serde_json::{Value, json};

use super::{apply, config, export, one_node};
use crate::{
    backup::{Shell, assert_says},
    small::with_files,
};

const CONFIG: &str = "/api/cache/config";

/// Starts a cluster with the founding configuration that the binary derives from its settings.
async fn founded(level: FeatureLevel) -> Cluster {
    let config = CacheConfig {
        default_ttl: 77,
        compression_enabled: true,
        max_items: 5,
        lfu_aging: LfuAging::Dynamic,
        ..CacheConfig::default()
    };
    Cluster::start_with(Options { config, level, ..with_files() }).await
}

async fn fields_of(api: &Api, backend: Backend) -> Value {
    let config = api.get(&format!("{CONFIG}?backend={backend}")).await.ok()["config"].take();
    json!(["default_ttl", "compression_enabled", "lfu_aging", "max_items"].map(|name| &config[name]))
}

#[tokio::test]
async fn the_settings_of_a_new_cluster_cover_other_backends_and_tenants_except_for_the_limits() {
    let cluster = founded(FeatureLevel::CURRENT).await;
    let (api, tenant) = (cluster.api(), cluster.api().in_namespace("tenant"));
    tenant.set("key", json!(1)).await;
    for api in [&api, &tenant] {
        assert_eq!(fields_of(api, Backend::File).await, json!([77, true, "dynamic", 10_000]));
    }
    for (is_on, status) in [(false, 200), (false, 200), (true, 422)] {
        let change = json!({"backend": "redis", "compression_enabled": is_on});
        assert_eq!(api.patch(CONFIG, &change).await.status, status, "only undoing needs no server");
    }
    // The document names backends that the nodes lack, and still applies elsewhere.
    let other = Cluster::start_with(with_files()).await;
    apply(&other.api(), &export(&api).await).await.ok();
    assert_eq!(fields_of(&other.api(), Backend::File).await, json!([77, true, "dynamic", 10_000]));
}

#[tokio::test]
async fn a_restore_does_not_warn_about_the_defaults_of_absent_backends() {
    let (source, target, shell) = (founded(FeatureLevel::CURRENT).await, one_node().await, Shell::new());
    source.api().patch(CONFIG, &json!({"backend": "file", "max_items": 7})).await.ok();
    shell.run(&source.api(), "backup saved", 0).await;
    let said = shell.run(&target.api(), "restore saved", 0).await;
    assert_eq!(said.matches("the nodes lack that backend").count(), 1, "only file was configured: {said}");
}

#[tokio::test]
async fn a_cluster_that_is_formed_at_an_older_level_keeps_the_released_defaults() {
    let cluster = founded(FeatureLevel::V6).await;
    let api = cluster.api();
    assert_eq!(fields_of(&api, Backend::File).await, json!([3_600, false, "none", 10_000]));
    assert_eq!(api.post(CONFIG, &json!({"strategy": "lfu"})).await.ok()["config"]["lfu_aging"], "none");
}

#[tokio::test]
async fn lfu_ages_whenever_the_field_is_omitted_and_none_can_be_chosen() {
    let cluster = founded(FeatureLevel::CURRENT).await;
    let api = cluster.api();
    for way in ["post", "unset", "prune"] {
        api.patch(CONFIG, &json!({"lfu_aging": "none"})).await.ok();
        api.post("/api/config/apply", &json!({"document": export(&api).await, "prune": true})).await.ok();
        assert_eq!(config(&api, "default").await["lfu_aging"], "none");
        match way {
            "post" => drop(api.post(CONFIG, &json!({"strategy": "lfu"})).await.ok()),
            "unset" => drop(Shell::new().run(&api, "config unset lfu_aging", 0).await),
            _ => {
                let document = super::in_memory("default", "strategy: lfu");
                api.post("/api/config/apply", &json!({"document": document, "prune": true})).await.ok();
            }
        }
        assert_eq!(config(&api, "default").await["lfu_aging"], "dynamic", "{way}");
    }
}

#[tokio::test]
async fn post_names_the_omitted_fields_that_it_changes_and_no_others() {
    let cluster = one_node().await;
    let api = cluster.api();
    api.patch(CONFIG, &json!({"max_items": 5, "compression_enabled": true})).await.ok();
    let message = api.post(CONFIG, &json!({"default_ttl": 60})).await.ok()["message"].to_string();
    assert_says(&message, &["max_items from 5 to 10000", "compression_enabled from true to false"]);
    assert!(!message.contains("default_ttl") && !message.contains("strategy"), "{message}");
    let again = api.post(CONFIG, &json!({"default_ttl": 90})).await.ok();
    assert_eq!(again["message"], "The configuration is in force on every serving node");
}

#[tokio::test]
async fn another_backend_is_noted_once_it_evicts_under_its_own_limits() {
    let cluster = Cluster::start_with(with_files()).await;
    let api = cluster.api();
    let posted = api.post(CONFIG, &json!({"backend": "file", "max_items": 1})).await.ok();
    assert_says(&posted["message"].to_string(), &["The default backend is still memory"]);
    api.post("/api/cache/set", &json!({"key": "fits", "value": 1, "backend": "file"})).await.ok();
    let is_noted = async || api.get("/health").await.text.contains("backend file has evicted items");
    assert!(!is_noted().await);
    api.post("/api/cache/set", &json!({"key": "evicts", "value": 1, "backend": "file"})).await.ok();
    wait::until("the note", async || is_noted().await.then_some(())).await;
}

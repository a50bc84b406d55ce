//! The defaults of a new cluster, and how far its settings reach.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
};
use ringhold_model::config::{Backend, CacheConfig, LfuAging};
use serde_json::{Value, json};

use super::{apply, config, export, one_node};
use crate::{
    backup::{Shell, assert_says},
    small::with_files,
};

const CONFIG: &str = "/api/cache/config";

/// Starts a cluster with the founding configuration that the binary derives from its settings.
async fn founded() -> Cluster {
    let config = CacheConfig {
        default_ttl: 77,
        compression_enabled: true,
        max_items: 5,
        lfu_aging: LfuAging::Dynamic,
        ..CacheConfig::default()
    };
    Cluster::start_with(Options { config, ..with_files() }).await
}

async fn fields_of(api: &Api, backend: Backend) -> Value {
    let config = api.get(&format!("{CONFIG}?backend={backend}")).await.ok()["config"].take();
    json!(["default_ttl", "compression_enabled", "lfu_aging", "max_items"].map(|name| &config[name]))
}

#[tokio::test]
async fn the_settings_of_a_new_cluster_cover_other_backends_and_tenants() {
    let cluster = founded().await;
    let (api, tenant) = (cluster.api(), cluster.api().in_namespace("tenant"));
    tenant.set("key", json!(1)).await;
    for api in [&api, &tenant] {
        assert_eq!(fields_of(api, Backend::File).await, json!([77, true, "dynamic", 5]));
    }
    for (change, status) in [
        (json!({"compression_enabled": false}), 200),
        (json!({"unset": ["compression_enabled"]}), 200),
        (json!({"max_items": 1}), 422),
    ] {
        assert_eq!(
            api.patch(&format!("{CONFIG}?backend=redis"), &change).await.status,
            status,
            "only undoing needs no server"
        );
    }
    let other = Cluster::start_with(with_files()).await;
    apply(&other.api(), &export(&api).await).await.ok();
    assert_eq!(fields_of(&other.api(), Backend::Memory).await, json!([77, true, "dynamic", 5]));
}

#[tokio::test]
async fn a_restore_does_not_warn_about_the_defaults_of_absent_backends() {
    let (source, target, shell) = (founded().await, one_node().await, Shell::new());
    source.api().patch(CONFIG, &json!({"backend": "file", "strategy": "fifo"})).await.ok();
    shell.run(&source.api(), "backup saved", 0).await;
    let said = shell.run(&target.api(), "restore saved", 0).await;
    assert_eq!(said.matches("the nodes lack that backend").count(), 1, "only file was configured: {said}");
}

#[tokio::test]
async fn lfu_ages_whenever_the_field_is_unset_and_none_can_be_chosen() {
    let cluster = founded().await;
    let api = cluster.api();
    for way in ["unset", "prune"] {
        api.patch(CONFIG, &json!({"lfu_aging": "none"})).await.ok();
        api.post("/api/config/apply", &json!({"document": export(&api).await, "prune": true})).await.ok();
        assert_eq!(config(&api, "default").await["lfu_aging"], "none");
        match way {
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
async fn every_way_that_names_no_backend_covers_those_without_a_value_of_their_own() {
    let (cluster, shell) = (Cluster::start_with(with_files()).await, Shell::new());
    let api = cluster.api();
    let posted = api.post(CONFIG, &json!({"backend": "file", "max_items": 1})).await.ok();
    assert_says(&posted["message"].to_string(), &["The default backend is still memory"]);
    for (ttl, way) in (1..).zip(["patch", "post", "set", "set with a quota", "document"]) {
        api.post(CONFIG, &json!({"backend": "memory", "default_ttl": 99})).await.ok();
        let (change, fields) =
            (json!({"default_ttl": ttl, "max_items": 50 + ttl}), format!("default_ttl={ttl} max_items={}", 50 + ttl));
        let said = match way {
            "patch" => api.patch(CONFIG, &change).await.ok().to_string(),
            "post" => api.post(CONFIG, &change).await.ok().to_string(),
            "set" => shell.run(&api, &format!("config set {fields}"), 0).await,
            "set with a quota" => shell.run(&api, &format!("config set {fields} quota.max_items=9"), 0).await,
            _ => apply(&api, &json!({"namespaces": {"default": change}}).to_string()).await.ok().to_string(),
        };
        assert_says(&said, &["These backends keep their own max_items: file"]);
        for (backend, max_items) in [(Backend::Memory, 50 + ttl), (Backend::File, 1)] {
            let fields = fields_of(&api, backend).await;
            assert_eq!((&fields[0], &fields[3]), (&json!(ttl), &json!(max_items)), "{way} on {backend}");
        }
    }
}

#[tokio::test]
async fn a_tiny_size_needs_its_unit_and_stays_exportable() {
    let (cluster, shell) = (one_node().await, Shell::new());
    let api = cluster.api();
    for command in ["config set max_memory=512", "config set quota.max_memory=512"] {
        assert_says(&shell.run(&api, command, 2).await, &["512MiB", "512B"]);
    }
    apply(&api, "namespaces: {default: {max_memory: 512}}").await.refused(422, "validation_error");
    assert!(super::revisions(&api).await.is_empty());
    shell.run(&api, "config set max_memory=513B", 0).await;
    let exported = export(&api).await;
    shell.run(&api, "config set max_memory=0", 0).await;
    apply(&api, &exported).await.ok();
    assert_eq!(config(&api, "default").await["max_memory"], 513);
}

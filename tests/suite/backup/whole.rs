//! A restore brings back all data and configuration, also after the whole cluster was stopped.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt};

use ringhold_harness::{client::Api, cluster::Cluster, wait};
use ringhold_model::cluster::{ClusterState, SettingsPatch};
use serde_json::{Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{Shell, assert_filled, assert_says, fill, set_quota, with_files};

/// Returns a cluster's configuration, keyed by namespace name because ids differ between clusters.
fn configuration(state: &ClusterState) -> BTreeMap<&str, String> {
    let of = |id| {
        let configs = state.configs.iter().filter(|((namespace, _), _)| *namespace == id);
        let configs: Vec<_> = configs.map(|(_, record)| &record.config).collect();
        format!("{:?} {:?} {configs:?}", state.namespaces[&id].quota, state.reservations.get(&id))
    };
    state.namespaces.iter().map(|(id, namespace)| (&*namespace.name, of(*id))).collect()
}

async fn item(api: &Api, path: &str) -> Value {
    api.get(&format!("/api/cache/get/{path}")).await.ok()["cache_item"].clone()
}

fn expiry(item: &Value) -> OffsetDateTime {
    OffsetDateTime::parse(item["expires_at"].as_str().expect("it has a TTL"), &Rfc3339).expect("a time")
}

#[tokio::test]
async fn everything_comes_back_in_a_cluster_of_another_size() {
    let (source, target, shell) =
        (Cluster::start_with(with_files(3)).await, Cluster::start_with(with_files(1)).await, Shell::new());
    let (api, shop) = (source.api(), source.api().in_namespace("shop"));
    fill(&shop, 50).await;
    for item in [
        json!({"key": "tagged", "value": {"a": 1.50}, "ttl": 900, "metadata": {"tags": ["red"], "owner": "ann"}}),
        json!({"key": "tagged", "value": "on disk", "ttl": 0, "backend": "file"}),
        json!({"key": "through", "value": 1, "strategy": "write_through"}),
    ] {
        api.post("/api/cache/set", &item).await.ok();
    }
    shop.patch("/api/cache/config", &json!({"strategy": "lfu", "default_ttl": 77})).await.ok();
    api.patch("/api/cache/config?backend=file", &json!({"max_items": 123, "compression_enabled": true})).await.ok();
    // The namespace already holds more items, and larger values, than this quota would admit.
    set_quota(&api, "shop", json!({"max_items": 10, "max_value_size": 1, "reserved_items": 100})).await;
    set_quota(&api, "empty", json!({"max_operations_per_second": 5})).await;
    source.patch(SettingsPatch { min_in_sync: Some(2), rehome_after_s: Some(99), ..SettingsPatch::default() }).await;
    api.post("/api/cache/set", &json!({"key": "brief", "value": 1, "ttl": 3})).await.ok();

    assert_says(&shell.run(&api, "backup all.backup", 0).await, &["3 namespaces"]);
    assert_eq!(fs::metadata(shell.path("all.backup")).unwrap().permissions().mode() & 0o777, 0o600);
    wait::until("the item to expire", async || api.value("brief").await.is_none().then_some(())).await;
    let said = shell.run(&target.api(), "restore all.backup", 0).await;
    assert_says(&said, &["Restored the configuration and 53 of", "min_in_sync is 1 instead of 2"]);

    assert_eq!(configuration(&target.state()), configuration(&source.state()));
    assert_eq!(target.state().settings.rehome_after_s, 99);
    assert_filled(&target.api().in_namespace("shop"), 50).await;
    assert_eq!(target.api().value("brief").await, None);
    for path in ["tagged", "tagged?backend=file", "through"] {
        let (saved, restored) = (item(&api, path).await, item(&target.api(), path).await);
        for field in ["value", "data_type", "metadata", "strategy", "backend", "created_at"] {
            assert_eq!(restored[field], saved[field], "{field} of {path}");
        }
        assert_eq!(restored["ttl"].is_null(), saved["ttl"].is_null());
    }
    let drift = expiry(&item(&target.api(), "tagged").await) - expiry(&item(&api, "tagged").await);
    assert!(drift.abs() < time::Duration::seconds(2), "the TTL did not keep running: {drift}");
    let invalidated = target.api().post("/api/cache/invalidate", &json!({"tags": ["red"]})).await.ok();
    assert_eq!(invalidated["deleted_count"], 1);
}

#[tokio::test]
async fn the_manual_stops_a_whole_cluster_and_keeps_its_items() {
    let manual = include_str!("../../../docs/reference/backup.md");
    let section = manual.split_once("## Stopping a cluster that does not save").expect("the section exists").1;
    let steps = section.split("```").nth(1).expect("it has commands").lines().skip(1);
    let (mut cluster, shell) = (Cluster::start_with(with_files(3)).await, Shell::new());
    let mut api = cluster.api();
    fill(&api, 100).await;
    api.post("/api/cache/set", &json!({"key": "durable", "value": 1, "backend": "file"})).await.ok();

    let mut said = String::new();
    for step in steps.map(|line| line.split('#').next().unwrap_or_default().trim()).filter(|step| !step.is_empty()) {
        match step {
            "sudo systemctl stop ringhold-router" => cluster.stop_router(),
            "sudo systemctl stop ringhold-node" => cluster.nodes.iter_mut().for_each(|node| node.kill()),
            "sudo systemctl start ringhold-node" => (0..3).for_each(|number| cluster.restart(number)),
            "sudo systemctl start ringhold-router" => api = cluster.start_router().await,
            "until ringhold health \"$RINGHOLD_URL\"; do sleep 1; done" => {
                let line = format!("health {}", api.base());
                let is_healthy = || shell.start(api.base(), &line).wait().success();
                wait::until("the health check", async || is_healthy().then_some(())).await;
            }
            "rm full-stop.backup" => fs::remove_file(shell.path("full-stop.backup")).unwrap(),
            _ => said = shell.run(&api, step.strip_prefix("ringhold ").expect("a step that this test knows"), 0).await,
        }
    }
    assert_says(&said, &["100 of 101 items; 1 existed already"]);
    assert_filled(&api, 100).await;
    assert_eq!(item(&api, "durable?backend=file").await["value"], 1);
}

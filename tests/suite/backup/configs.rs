//! Restores into a cluster whose configuration or settings differ from the backup's.

use ringhold_harness::{
    client::{Api, most_tags},
    cluster::{Cluster, Options},
    resp::Client,
};
use ringhold_model::{
    FeatureLevel,
    config::{CacheConfig, LfuAging},
};
use serde_json::{Value, json};

use super::{Shell, assert_filled, assert_says, fill, one_node, set_quota, with_files};

fn limited(max_items: u64, max_memory: u64) -> Options {
    Options { config: CacheConfig { max_items, max_memory, ..CacheConfig::default() }, ..one_node() }
}

async fn config(api: &Api) -> Value {
    api.get("/api/cache/config").await.ok()["config"].clone()
}

#[tokio::test]
async fn a_limit_is_lowered_only_where_the_cluster_holds_no_items() {
    let (source, target, shell) =
        (Cluster::start_with(limited(100, 30_000)).await, Cluster::start_with(one_node()).await, Shell::new());
    for namespace in ["shop", "idle"] {
        source.api().in_namespace(namespace).patch("/api/cache/config", &json!({"max_items": 10})).await.ok();
    }
    shell.run(&source.api(), "backup all", 0).await;

    // In the target cluster, `shop` has no limits of its own, and `other` is a namespace that is not in the backup.
    let (api, shop, other) = (target.api(), target.api().in_namespace("shop"), target.api().in_namespace("other"));
    fill(&shop, 50).await;
    fill(&other, 500).await;
    let before = config(&api).await;
    let said = shell.run(&api, "restore all --on-conflict skip", 0).await;
    assert_says(&said, &["max_memory of namespace default on backend memory stays", "max_items of namespace shop"]);
    assert_eq!((config(&api).await, &config(&shop).await["max_items"]), (before.clone(), &before["max_items"]));
    assert_filled(&shop, 50).await;
    assert_filled(&other, 500).await;
    assert_eq!(config(&api.in_namespace("idle")).await["max_items"], 10);
}

#[tokio::test]
async fn evictions_in_a_namespace_that_the_backup_lacks_fail_the_restore() {
    let (source, target, shell) =
        (Cluster::start_with(limited(500, 0)).await, Cluster::start_with(limited(500, 0)).await, Shell::new());
    fill(&source.api(), 200).await;
    shell.run(&source.api(), "backup all", 0).await;

    // Make the restore overflow the cache and evict items. Its check for room passes, because it cannot know that the
    // keys already in `default` will be kept in addition to the backup's instead of overlapping with them.
    let api = target.api();
    fill(&api.in_namespace("other"), 200).await;
    let own: Vec<Value> = (0..150).map(|number| json!({"key": format!("own{number}"), "value": 1})).collect();
    api.post("/api/cache/import", &json!(own)).await.ok();
    let said = shell.run(&api, "restore all --on-conflict skip", 1).await;
    let namespaces = api.get("/api/namespaces").await.ok()["namespaces"].clone();
    let left: u64 = namespaces.as_array().unwrap().iter().filter_map(|row| row["total_items"].as_u64()).sum();
    assert_says(&said, &[&format!("the cache is full and evicted {} items", 550 - left)]);
}

#[tokio::test]
async fn a_default_ttl_above_the_routers_maximum_is_lowered() {
    let strict = Options { router: |router| router.limits.ttl_seconds = 4_000, ..one_node() };
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(strict).await, Shell::new());
    source.api().patch("/api/cache/config", &json!({"default_ttl": 9_000})).await.ok();
    source.api().set("k", json!(1)).await;
    shell.run(&source.api(), "backup all", 0).await;
    for line in ["restore all --dry-run", "restore all"] {
        assert_says(&shell.run(&target.api(), line, 0).await, &["4000 instead of 9000", "CACHE_MAX_TTL"]);
    }
    assert_eq!(config(&target.api()).await["default_ttl"], 4_000);
    assert_eq!(target.api().value("k").await, Some(json!(1)));
}

#[tokio::test]
async fn items_from_before_a_change_to_write_through_come_back() {
    let (source, target, shell) =
        (Cluster::start_with(with_files(1)).await, Cluster::start_with(with_files(1)).await, Shell::new());
    let items = json!([
        {"key": "hash", "value": {"a": "b"}, "structure": "hash"},
        {"key": "list", "value": ["a", "b"], "structure": "list"},
        {"key": "stale", "value": 1, "ttl": 900, "stale_ttl": 900},
        {"key": "plain", "value": 2},
    ]);
    source.api().post("/api/cache/import", &items).await.ok();
    source.api().patch("/api/cache/config", &json!({"strategy": "write_through"})).await.ok();
    shell.run(&source.api(), "backup all", 0).await;
    assert_says(&shell.run(&target.api(), "restore all", 0).await, &["4 of 4 items"]);
    let restored = target.api().get("/api/cache/export").await.ok()["data"].clone();
    for item in items.as_array().unwrap() {
        for field in ["value", "structure", "stale_ttl"] {
            assert_eq!(restored[item["key"].as_str().unwrap()][field], item[field], "{field} of {item}");
        }
    }
    assert_eq!(restored["plain"]["strategy"], "write_through");
}

#[tokio::test]
async fn namespaces_whose_names_are_dots_are_restored_and_removed() {
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(one_node()).await, Shell::new());
    for name in [".", ".."] {
        fill(&source.api().in_namespace(name), 3).await;
    }
    set_quota(&source.api(), "~.", json!({"max_items": 7})).await;
    shell.run(&source.api(), "-n .. config set quota.max_items=7", 0).await;
    shell.run(&source.api(), "backup all", 0).await;
    shell.run(&target.api(), "restore all", 0).await;
    for name in [".", ".."] {
        assert_filled(&target.api().in_namespace(name), 3).await;
        let state = target.state();
        assert_eq!(state.namespaces[&state.namespace_id(name).unwrap()].quota.max_items, 7);
        shell.run(&target.api(), &format!("cluster namespaces --remove {name}"), 0).await;
        assert_eq!(target.state().namespace_id(name), None);
    }
}

#[tokio::test]
async fn keyspace_notifications_come_back() {
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(one_node()).await, Shell::new());
    let mut before = Client::connect(source.redis_addresses()[0]).await;
    assert_eq!(before.pipeline("SELECT 2\nCONFIG SET notify-keyspace-events Egx").await, ["OK", "OK"]);
    shell.run(&source.api(), "backup all", 0).await;
    shell.run(&target.api(), "restore all", 0).await;
    let mut after = Client::connect(target.redis_addresses()[0]).await;
    assert_eq!(after.pipeline("SELECT 2\nCONFIG GET notify*").await, ["OK", "[notify-keyspace-events gxE]"]);
}

#[tokio::test]
async fn write_behind_ack_and_all_128_tags_come_back() {
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(one_node()).await, Shell::new());
    let tags = most_tags();
    shell.run(&source.api(), "config set write_behind_ack=memory", 0).await;
    shell.run(&source.api(), &format!("set k 1 --tag {}", tags.join(" --tag ")), 0).await;
    shell.run(&source.api(), "backup all", 0).await;
    let api = target.api();
    shell.run(&api, "restore all", 0).await;
    assert_eq!(api.get("/api/cache/config").await.ok()["write_behind_ack"], "memory");
    assert_eq!(api.in_namespace("other").get("/api/cache/config").await.ok()["write_behind_ack"], "disk");
    assert_eq!(api.post("/api/cache/invalidate", &json!({"tags": [tags[127]]})).await.ok()["deleted_count"], 1);
}

#[tokio::test]
async fn settings_that_had_their_built_in_values_in_the_backup_are_restored() {
    let (cluster, shell) = (Cluster::start_with(one_node()).await, Shell::new());
    let api = cluster.api();
    let document = async || api.get("/api/config?format=json").await.ok()["document"].clone();
    let change = async |name: &str| {
        let fields = json!({"read_from": "nearest", "write_behind_ack": "memory", "compression_method": "dictionary"});
        api.in_namespace(name).patch("/api/cache/config", &fields).await.ok();
        let request = api.request(reqwest::Method::PUT, &format!("/api/namespaces/{name}/notifications"));
        api.send(request.json(&json!({"flags": "Egx"}))).await.ok();
    };
    fill(&api.in_namespace("shop"), 1).await;
    shell.run(&api, "backup all", 0).await;
    change("not-in-the-backup").await;
    let expected = document().await;
    assert!(expected.to_string().contains("nearest"), "{expected}");

    change("default").await;
    change("shop").await;
    shell.run(&api, "restore all --on-conflict replace", 0).await;
    assert_eq!(document().await, expected);
}

#[tokio::test]
async fn remove_after_s_is_restored_and_pruned_to_the_default_of_a_new_cluster() {
    let (cluster, shell) = (Cluster::start_with(one_node()).await, Shell::new());
    let api = cluster.api();
    let seconds = async || api.get("/api/cluster/settings").await.ok()["settings"]["remove_after_s"].clone();
    shell.run(&api, "backup default", 0).await;
    shell.run(&api, "config set cluster.remove_after_s=0", 0).await;
    shell.run(&api, "backup off", 0).await;
    for (backup, expected) in [("default", 3_600), ("off", 0)] {
        shell.run(&api, "config set cluster.remove_after_s=5m", 0).await;
        assert_eq!(seconds().await, 300);
        shell.run(&api, &format!("restore {backup} --on-conflict replace"), 0).await;
        assert_eq!(seconds().await, expected, "{backup}");
    }
    api.post("/api/config/apply", &json!({"document": "version: 1", "prune": true})).await.ok();
    assert_eq!(seconds().await, 3_600);
}

/// Returns the configuration that applies to each backend of a namespace.
fn configs(cluster: &Cluster, namespace: &str) -> Vec<CacheConfig> {
    let state = cluster.state();
    let id = state.namespace_id(namespace).expect("the namespace exists");
    ringhold_model::config::Backend::ALL.iter().map(|backend| state.config_of(id, *backend).0).collect()
}

#[tokio::test]
async fn every_backend_gets_the_configuration_that_it_had_whatever_the_releases() {
    let (old, new) = (FeatureLevel::V7, FeatureLevel::CURRENT);
    for (saved_at, restored_at) in [(old, new), (new, new), (old, old)] {
        let saved = CacheConfig { default_ttl: 500, max_items: 900, ..CacheConfig::default() };
        let founded =
            CacheConfig { default_ttl: 77, max_memory: 1 << 30, lfu_aging: LfuAging::Dynamic, ..saved.clone() };
        let source = Cluster::start_with(Options { level: saved_at, config: saved, ..with_files(1) }).await;
        let target = Cluster::start_with(Options { level: restored_at, config: founded, ..with_files(1) }).await;
        let (shop, shell) = (source.api().in_namespace("shop"), Shell::new());
        shop.patch("/api/cache/config", &json!({"default_ttl": 60})).await.ok();
        shop.patch("/api/cache/config", &json!({"backend": "file", "max_memory": 500_001})).await.ok();
        shell.run(&source.api(), "backup all", 0).await;
        let said = shell.run(&target.api(), "restore all", 0).await;
        assert!(!said.contains("warning"), "{said}");
        for namespace in ["default", "shop"] {
            assert_eq!(
                configs(&target, namespace),
                configs(&source, namespace),
                "{namespace}, {saved_at:?} to {restored_at:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_restored_cluster_inherits_as_the_saved_one_did_and_a_backend_keeps_room_for_its_items() {
    let (cluster, shell) = (Cluster::start_with(with_files(1)).await, Shell::new());
    let api = cluster.api();
    let document = async || api.get("/api/config").await.ok()["document"].clone();
    for change in
        ["config set max_items=20", "-n shop config set default_ttl=60", "-n shop config set strategy=fifo -b file"]
    {
        shell.run(&api, change, 0).await;
    }
    let saved = document().await;
    shell.run(&api, "backup all", 0).await;
    for change in
        ["config set max_items=500", "config set default_ttl=9 -b file", "-n shop config set compression_enabled=true"]
    {
        shell.run(&api, change, 0).await;
    }
    shell.run(&api, "restore all", 0).await;
    assert_eq!(document().await, saved);

    shell.run(&api, "config set max_items=500", 0).await;
    let items: Vec<Value> =
        (0..50).map(|number| json!({"key": format!("k{number}"), "value": 1, "backend": "file"})).collect();
    api.post("/api/cache/import", &json!(items)).await.ok();
    shell.run(&api, "restore all --on-conflict skip", 0).await;
    let limit = async |backend| {
        api.get(&format!("/api/cache/config?backend={backend}")).await.ok()["config"]["max_items"].clone()
    };
    assert_eq!([limit("memory").await, limit("file").await], [20, 500]);
    assert_eq!(api.get("/api/cache/export?backend=file").await.ok()["total_items"], 50);
}

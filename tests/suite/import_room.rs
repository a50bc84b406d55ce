//! Imports that must not evict, and previews of imports.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    wait,
};
use ringhold_model::config::CacheConfig;
use serde_json::{Value, json};

use crate::{
    backup::{Shell, assert_says, fill, finish},
    shared,
    small::with_files,
};

fn strings(count: usize, bytes: usize) -> String {
    (0..count).map(|n| format!("{}\n", json!({"key": format!("k{n}"), "value": "v".repeat(bytes)}))).collect()
}

async fn statistics(api: &Api) -> Value {
    api.get("/api/cache/stats").await.ok()["statistics"].clone()
}

#[tokio::test]
async fn a_preview_stores_nothing_and_predicts_the_memory_that_the_nodes_then_charge() {
    let api = shared::api();
    let members: Vec<String> = (0..3_000).map(|n| format!("member {n}")).collect();
    let items = json!([
        {"key": "json", "value": {"a": 1}, "metadata": {"tags": ["red", "green"]}},
        {"key": "raw", "value": "x".repeat(5_000), "raw": true, "metadata": null},
        {"key": "set", "value": members, "structure": "set"},
        {"key": "list", "value": members, "structure": "list"},
        {"key": "hash", "value": {"a": "b"}, "structure": "hash"},
        {"key": "small set", "value": ["a", "b"], "structure": "set"},
        {"key": "large hash", "value": {"a": "b".repeat(600)}, "structure": "hash"},
        {"key": "scores", "value": {"a": 1.5}, "structure": "sorted_set"},
        {"key": "invalid"},
    ]);
    let needed = |preview: &Value, name: &str| -> u64 {
        let limits = preview["limits"].as_array().expect("a list").iter();
        limits.filter(|limit| limit["name"] == name).filter_map(|limit| limit["needed"].as_u64()).sum()
    };
    let preview = api.post("/api/cache/import/preview", &items).await.ok();
    assert_eq!((&preview["outcome"]["successful_count"], &preview["outcome"]["failed_count"]), (&json!(8), &json!(1)));
    assert_eq!(statistics(&api).await["total_items"], 0);

    api.post("/api/cache/import", &items).await.ok();
    let held = statistics(&api).await;
    let both = |own: &str, copies: &str| held[own].as_u64().unwrap() + held[copies].as_u64().unwrap();
    assert_eq!(needed(&preview, "max_items"), both("total_items", "copy_items"));
    assert_eq!(needed(&preview, "max_memory"), both("total_memory_usage", "copy_memory_usage"));
    let again = api.post("/api/cache/import/preview?on_conflict=skip", &items).await.ok();
    assert_eq!((&again["outcome"]["skipped_count"], needed(&again, "max_memory")), (&json!(8), 0));
}

#[tokio::test]
async fn an_import_that_refuses_fills_the_cache_and_evicts_nothing() {
    let config = CacheConfig { max_items: 400, max_memory: 400_000, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { config, ..Options::default() }).await;
    cluster.settled().await;
    let (api, neighbour) = (cluster.api(), cluster.api().in_namespace("neighbour"));
    neighbour.post_raw("/api/cache/import", strings(100, 10)).await.ok();
    for (bytes, limit) in [(10, "max_items=400"), (2_000, "max_memory=400000")] {
        let first = api.post_raw("/api/cache/import?on_full=refuse", strings(1_200, bytes)).await.ok();
        assert!(first["refused_by"].as_str().is_some_and(|reason| reason.contains(limit)), "{first}");
        let held = statistics(&api).await;
        assert_eq!((&held["total_items"], &held["eviction_count"]), (&first["successful_count"], &json!(0)));
        assert!(held["total_items"].as_u64() > Some(200), "{held}");
        assert_eq!(statistics(&neighbour).await["total_items"], 100);

        let stored = api.get("/api/cache/export").await.text;
        for on_conflict in ["skip", "replace"] {
            let path = format!("/api/cache/import?on_full=refuse&on_conflict={on_conflict}");
            assert_eq!(api.post_raw(&path, stored.clone()).await.ok()["failed_count"], 0, "existing keys need no room");
        }
        api.post("/api/cache/clear", &Value::Null).await.ok();
    }
}

#[tokio::test]
async fn the_limits_of_a_namespace_and_its_quota_count_too() {
    let own = shared::api();
    own.patch("/api/cache/config", &json!({"max_items": 20})).await.ok();
    let namespace = shared::namespace();
    let tenant = shared::calm().api().in_namespace(&namespace);
    let quota = tenant.request(reqwest::Method::PUT, &format!("/api/namespaces/{namespace}/quota"));
    tenant.send(quota.json(&json!({"max_items": 20, "max_value_size": 50}))).await.ok();
    for (api, words) in [(&own, "its own max_items=20"), (&tenant, "its quota max_items=20")] {
        let imported = api.post_raw("/api/cache/import?on_full=refuse", strings(100, 10)).await.ok();
        assert!(imported["refused_by"].as_str().is_some_and(|reason| reason.contains(words)), "{imported}");
        assert_eq!(statistics(api).await["total_items"], imported["successful_count"]);
    }
    let preview = tenant.post_raw("/api/cache/import/preview", strings(1, 60)).await.ok();
    assert_eq!(preview["outcome"]["errors"][0]["error"]["code"], "too_large");
}

#[tokio::test]
async fn the_command_evicts_only_if_it_is_allowed_to() {
    let config = CacheConfig { max_items: 500, ..CacheConfig::default() };
    let (cluster, shell) =
        (Cluster::start_with(Options { nodes: 1, config, ..Options::default() }).await, Shell::new());
    let (api, sessions) = (cluster.api(), cluster.api().in_namespace("sessions"));
    fill(&sessions, 100).await;
    std::fs::create_dir(shell.path("exports")).unwrap();
    let rows: String = (0..900).map(|n| format!("{n}\n")).collect();
    for (name, text) in [
        ("few", strings(300, 1)),
        ("many", strings(900, 1)),
        ("rows.csv", format!("id\n{rows}")),
        ("exports/default-20200101T000000Z.ndjson", strings(900, 1)),
    ] {
        std::fs::write(shell.path(name), text).unwrap();
    }
    shell.run(&api, "import few", 0).await;
    for line in ["import many", "import rows.csv --key k{id}", "import exports"] {
        let said = shell.run(&api, line, 1).await;
        assert_says(&said, &["510 items could not be imported", "max_items=500", "--allow-eviction"]);
        assert!(said.lines().count() < 10, "{said}");
        assert_eq!(statistics(&sessions).await["total_items"], 100, "{line}");
    }
    shell.run(&api, "import few", 0).await;
    shell.run(&api, "import many --allow-eviction", 0).await;
    assert_eq!(statistics(&sessions).await["total_items"], 0);
}

#[tokio::test]
async fn cached_values_of_write_through_items_need_room_only_beside_plain_items() {
    let (cluster, shell) = (Cluster::start_with(with_files()).await, Shell::new());
    let (api, sessions) = (cluster.api().in_namespace("stored"), cluster.api().in_namespace("sessions"));
    cluster.api().patch("/api/cache/config", &json!({"max_memory": 1_000_000})).await.ok();
    api.patch("/api/cache/config", &json!({"strategy": "write_through"})).await.ok();
    std::fs::write(shell.path("large"), strings(1_200, 2_000)).unwrap();
    std::fs::write(shell.path("many"), strings(5_000, 1)).unwrap();

    fill(&sessions, 100).await;
    shell.run(&api, "-n stored import large", 1).await;
    assert_eq!(statistics(&sessions).await["total_items"], 100);

    sessions.post("/api/cache/clear", &Value::Null).await.ok();
    shell.run(&api, "-n stored import large", 0).await;
    assert_eq!(statistics(&api).await["total_items"], 1_200);

    let said = shell.run(&api, "-n stored import many", 1).await;
    assert_says(&said, &[&format!("Imported {} of 5000", statistics(&api).await["total_items"]), "max_memory"]);
}

#[tokio::test]
async fn an_import_that_refuses_outlives_a_node() {
    let router = |router: &mut ringhold_router::Options| router.request_timeout = std::time::Duration::from_secs(20);
    let (mut cluster, shell) = (Cluster::start_with(Options { router, ..Options::for_faults() }).await, Shell::new());
    cluster.settled().await;
    let (api, victim) = (cluster.api(), cluster.follower().await);
    std::fs::write(shell.path("items"), strings(6_000, 1)).unwrap();
    let import = shell.start(api.base(), "import items");
    wait::until("the first items", async || (statistics(&api).await["total_items"] != 0).then_some(())).await;
    cluster.nodes[victim].kill();
    assert_says(&finish(import, 0).await, &["Imported 6000 of 6000"]);
}

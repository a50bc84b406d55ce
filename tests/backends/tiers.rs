//! Tests `write_through`, which keeps items both in memory and in a backend, with shared and node-local backends.

use std::collections::BTreeMap;

use ringhold_harness::{client::Api, server::Server, wait};
use ringhold_model::config::Backend;
use ringhold_node::backend::{DatabaseSettings, Settings};
use serde_json::{Value, json};

use crate::{
    changes::change_items,
    cluster::{all_there, batches, conditions, item, listings, removals, set, start, start_patient, survives},
    outages::{ANSWER_MAX, degraded_at, healthy},
};

fn sqlite() -> Settings {
    Settings { database: Some(DatabaseSettings::Sqlite("cache.db".into())), ..Settings::default() }
}

/// Returns `settings` with `write_store` as the backend that `memory` writes through to.
pub fn through(settings: Settings, write_store: Backend) -> Settings {
    Settings { write_store, ..settings }
}

/// Switches a backend's strategy to `write_through`, together with the other changes in `patch`.
pub async fn configure(api: &Api, backend: &str, mut patch: Value) {
    patch["strategy"] = json!("write_through");
    api.patch(&format!("/api/cache/config?backend={backend}"), &patch).await.ok();
}

/// Writes many more items than fit in memory, and reads all of them, some twice.
async fn outgrows_memory(api: &Api, backend: &str) {
    configure(api, backend, json!({"max_items": 20})).await;
    let (mut expected, text) = (BTreeMap::new(), "a value that is longer than what stands for it".repeat(20));
    for n in 0..200 {
        let (key, value) = (format!("m{n}"), json!(format!("{n} {text}")));
        let stored = set(api, backend, json!({"key": key, "value": value})).await;
        assert_eq!(stored["strategy"], "write_through", "{stored}");
        expected.insert(key, value);
    }
    let stats = api.get(&format!("/api/cache/stats?backend={backend}")).await.ok();
    assert!(stats["statistics"]["eviction_count"].as_u64() >= Some(100), "memory let go of most: {stats}");
    assert_eq!(stats["statistics"]["total_items"], 200, "{stats}");
    let bytes = stats["statistics"]["total_memory_usage"].as_u64().expect("a number");
    assert!(bytes < 200 * text.len() as u64, "what memory let go of takes no room in it: {stats}");
    all_there(api, backend, &expected).await;
    all_there(api, backend, &expected).await;
    let version = item(api, backend, "m0").await.expect("it is there")["version"].clone();
    let again = json!({"key": "m0", "value": "changed", "if_version": version});
    set(api, backend, again).await;
    assert_eq!(item(api, backend, "m0").await.expect("it is there")["value"], "changed");
    let export = api.get(&format!("/api/cache/export?pattern=m19*&backend={backend}")).await.ok();
    assert_eq!(export["data"]["m199"]["value"], expected["m199"], "{export}");
    let gone = api.post(&format!("/api/cache/clear?pattern=m1*&backend={backend}"), &json!({})).await.ok();
    assert_eq!((&gone["deleted_count"], item(api, backend, "m1").await), (&json!(111), None));
    configure(api, backend, json!({"max_items": 10_000})).await;
}

async fn serves(api: &Api, backend: &str) {
    outgrows_memory(api, backend).await;
    api.post(&format!("/api/cache/clear?backend={backend}"), &json!({})).await.ok();
    conditions(api, backend).await;
    batches(api, backend).await;
    listings(api, backend).await;
    removals(api, backend).await;
    change_items(api, backend).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn memory_writes_through_to_redis_and_outgrows_itself() {
    let server = Server::redis().await;
    let cluster = start_patient(3, through(server.settings.clone(), Backend::Redis)).await;
    let api = cluster.api();
    serves(&api, "memory").await;
    set(&api, "memory", json!({"key": "seen", "value": "by a person"})).await;
    let there = server.ask("GET ringhold:default@memory:seen\r\n").unwrap();
    assert!(there.contains("\"value\":\"by a person\""), "{there}");
    set(&api, "memory", json!({"key": "seen", "value": 1, "strategy": "lru"})).await;
    wait::until("the row to go with the item that had it", async || {
        (server.ask("EXISTS ringhold:default@memory:seen\r\n").as_deref() == Some(":0\r\n")).then_some(())
    })
    .await;
    assert_eq!(item(&api, "memory", "seen").await.expect("it is there")["value"], 1);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn redis_with_memory_in_front_serves_the_api() {
    let server = Server::redis().await;
    let cluster = start_patient(3, server.settings.clone()).await;
    serves(&cluster.api(), "redis").await;
}

#[tokio::test]
async fn memory_writes_through_to_sqlite_on_each_node() {
    let cluster = start_patient(3, sqlite()).await;
    serves(&cluster.api(), "memory").await;
}

#[tokio::test]
async fn files_with_memory_in_front_serve_the_api() {
    let cluster = start_patient(3, Settings { file: Some("cache".into()), ..Settings::default() }).await;
    serves(&cluster.api(), "file").await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn what_memory_let_go_of_survives_the_loss_of_a_node_with_postgres() {
    let server = Server::postgres().await;
    let cluster = start_patient(3, server.settings.clone()).await;
    configure(&cluster.api(), "memory", json!({"max_items": 20})).await;
    survives(cluster, "memory").await;
}

#[tokio::test]
async fn what_memory_let_go_of_survives_the_loss_of_a_node_with_sqlite() {
    let cluster = start_patient(3, sqlite()).await;
    configure(&cluster.api(), "memory", json!({"max_items": 20})).await;
    survives(cluster, "memory").await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn memory_goes_on_without_its_store_even_when_a_node_is_lost_too() {
    let mut server = Server::redis().await;
    let mut cluster = start(3, through(server.settings.clone(), Backend::Redis)).await;
    cluster.settled().await;
    let (api, mut expected) = (cluster.api(), BTreeMap::new());
    for n in 0..60 {
        let (key, value) = (format!("k{n}"), json!(n));
        set(&api, "memory", json!({"key": key, "value": value, "strategy": "write_through"})).await;
        expected.insert(key, value);
    }
    server.kill();
    degraded_at(&api, "redis", 3).await;
    all_there(&api, "memory", &expected).await;
    let start = std::time::Instant::now();
    let write = json!({"key": "k1", "value": "refused", "strategy": "write_through"});
    let refused = api.post("/api/cache/set", &write).await;
    assert!(start.elapsed() < ANSWER_MAX, "{:?}", start.elapsed());
    assert_eq!((refused.status, &refused.json()["outcome"]), (503, &json!("not_applied")), "{}", refused.text);
    assert!(refused.text.contains("redis") && refused.header("retry-after").is_some(), "{}", refused.text);
    set(&api, "memory", json!({"key": "plain", "value": "in memory alone"})).await;
    let victim = cluster.follower().await;
    cluster.nodes[victim].kill();
    all_there(&api, "memory", &expected).await;
    server.restart().await;
    wait::until("a write to go through again", async || {
        (api.post("/api/cache/set", &write).await.status == 200).then_some(())
    })
    .await;
    cluster.restart(victim);
    cluster.wait_healthy().await;
    healthy(&api).await;
    assert_eq!(item(&api, "memory", "k1").await.expect("it is there")["value"], "refused");
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_value_is_loaded_once_however_many_ask() {
    let server = Server::redis().await;
    let cluster = start(1, through(server.settings.clone(), Backend::Redis)).await;
    let api = cluster.api();
    configure(&api, "memory", json!({"max_items": 2})).await;
    for n in 0..10 {
        set(&api, "memory", json!({"key": format!("k{n}"), "value": n})).await;
    }
    assert_eq!(server.ask("CONFIG RESETSTAT\r\n").as_deref(), Some("+OK\r\n"));
    let reads = futures_util::future::join_all((0..100).map(|_| item(&api, "memory", "k0"))).await;
    assert!(reads.iter().all(|read| read.as_ref().is_some_and(|item| item["value"] == 0)), "{reads:?}");
    let stats = server.ask("INFO commandstats\r\n").unwrap();
    let gets = stats.lines().filter(|line| line.starts_with("cmdstat_get:") || line.starts_with("cmdstat_mget:"));
    let gets: Vec<&str> = gets.collect();
    assert!(gets.len() == 1 && gets[0].contains("calls=1,"), "{stats}");
}

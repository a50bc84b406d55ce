//! Tests `write_behind`: writes go to memory and the journals first and reach the backend later, despite failures of
//! nodes or of the backend.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Instant,
};

use futures_util::future::join_all;
use ringhold_harness::{client::Api, cluster::Cluster, resp::Client, server::Server, wait};
use ringhold_model::config::Backend;
use ringhold_node::backend::{DatabaseSettings, RowKey, Settings};
use serde_json::{Value, json};

use crate::{
    changes::change_items,
    cluster::{all_there, batches, conditions, item, listings, removals, set, start, survives},
    outages::{ANSWER_MAX, degraded, healthy},
    restarts::{kill_all, killed_under_load, outlive, restart_all},
    tiers::through,
};

/// Returns the number of items that are waiting to be flushed when nodes are killed.
fn many() -> usize {
    if std::env::var_os("RINGHOLD_LONG").is_some() { 50_000 } else { 2_000 }
}

/// Starts a cluster whose `memory` backend writes behind to `store`.
pub async fn behind(nodes: usize, settings: Settings, store: Backend) -> Cluster {
    let cluster = start(nodes, through(settings, store)).await;
    let config = json!({"strategy": "write_behind", "max_items": 0, "max_memory": 0});
    cluster.api().patch("/api/cache/config", &config).await.ok();
    cluster
}

async fn status(api: &Api) -> Value {
    api.get("/api/cache/write-behind").await.ok()
}

/// Waits until all pending writes have been flushed to the backend.
pub async fn written(api: &Api) {
    wait::until("the backend to have all", async || {
        let status = status(api).await;
        (status["complete"] == true && status["waiting_items"] == 0).then_some(())
    })
    .await;
}

async fn rows_written(api: &Api) -> u64 {
    let status = status(api).await;
    let backends = status["backends"].as_array().expect("backends");
    backends.iter().filter_map(|backend| backend["written_items"].as_u64()).sum()
}

/// Returns the value that the Redis server stores for a key of the `memory` backend.
pub fn there(server: &Server, key: &str) -> Option<Value> {
    let told = server.ask(&format!("GET ringhold:default@memory:{key}\r\n"))?;
    let row: Value = serde_json::from_str(told.split_once("\r\n")?.1).ok()?;
    Some(row["value"].clone())
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn memory_with_redis_behind_it_serves_the_api() {
    let server = Server::redis().await;
    let cluster = behind(3, server.settings.clone(), Backend::Redis).await;
    let api = cluster.api();
    let stored = set(&api, "memory", json!({"key": "seen", "value": "by a person", "ttl": 1_000})).await;
    assert_eq!(stored["strategy"], "write_behind", "{stored}");
    written(&api).await;
    assert_eq!(there(&server, "seen"), Some(json!("by a person")));
    conditions(&api, "memory").await;
    batches(&api, "memory").await;
    listings(&api, "memory").await;
    removals(&api, "memory").await;
    change_items(&api, "memory").await;
    written(&api).await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn postgres_that_is_written_behind_serves_the_api_and_survives_the_loss_of_a_node() {
    let server = Server::postgres().await;
    let cluster = start(3, server.settings.clone()).await;
    let api = cluster.api();
    api.patch("/api/cache/config?backend=database", &json!({"strategy": "write_behind"})).await.ok();
    batches(&api, "database").await;
    removals(&api, "database").await;
    survives(cluster, "database").await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn many_writes_of_a_key_become_few_and_the_last_one_stays() {
    let server = Server::redis().await;
    let cluster = behind(2, server.settings.clone(), Backend::Redis).await;
    // Wait for all handovers, because no node counts a range's pending writes while the range changes its primary.
    cluster.settled().await;
    let api = cluster.api();
    for n in 0..100 {
        set(&api, "memory", json!({"key": "k", "value": n})).await;
    }
    written(&api).await;
    assert_eq!(there(&server, "k"), Some(json!(99)));
    let rows = rows_written(&api).await;
    assert!(rows < 50, "{rows} rows for 100 writes");
    // Writes of one key within a batch are coalesced too.
    let items: Vec<Value> = (100..200).map(|n| json!({"key": "k", "value": n})).collect();
    api.post("/api/cache/set-batch", &json!(items)).await.ok();
    written(&api).await;
    assert_eq!(there(&server, "k"), Some(json!(199)));
    let more = rows_written(&api).await - rows;
    assert!(more < 50, "{more} rows for a batch of 100 writes");
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn nothing_is_lost_when_a_node_is_killed_with_all_that_the_backend_lacks() {
    let server = Server::redis().await;
    let mut cluster = behind(3, server.settings.clone(), Backend::Redis).await;
    cluster.settled().await;
    let api = cluster.api();
    let expected = fill_while_away(&server, &api).await;
    let victim = cluster.follower().await;
    cluster.nodes[victim].kill();
    all_there(&api, "memory", &expected.iter().take(50).map(|(key, value)| (key.clone(), value.clone())).collect())
        .await;
    server.resume();
    wait::until("the ranges to be taken over", async || {
        let status = status(&api).await;
        (status["waiting_items"] == 0 && status["coverage"]["ranges"] == status["coverage"]["ranges_total"])
            .then_some(())
    })
    .await;
    has_all(&server, &expected);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn nothing_is_lost_when_all_nodes_are_killed_with_all_that_the_backend_lacks() {
    let server = Server::redis().await;
    let mut cluster = behind(3, server.settings.clone(), Backend::Redis).await;
    cluster.settled().await;
    let api = cluster.api();
    let expected = fill_while_away(&server, &api).await;
    kill_all(&mut cluster);
    server.resume();
    restart_all(&mut cluster).await;
    all_there(&api, "memory", &expected.iter().take(50).map(|(key, value)| (key.clone(), value.clone())).collect())
        .await;
    written(&api).await;
    has_all(&server, &expected);
}

/// Pauses the server and writes every key twice. Returns the last acknowledged value of each key.
async fn fill_while_away(server: &Server, api: &Api) -> BTreeMap<String, Value> {
    server.pause();
    let mut expected = BTreeMap::new();
    let begin = Instant::now();
    for round in 0..2 {
        for first in (0..many()).step_by(500) {
            let item = |n: usize| json!({"key": format!("d{n}"), "value": format!("{n} in round {round}")});
            let items: Vec<Value> = (first..first + 500).map(item).collect();
            let stored = api.post("/api/cache/set-batch", &json!(items)).await.ok();
            assert_eq!(stored["successful_count"], items.len(), "{stored}");
            expected.extend(items.iter().map(|item| {
                let key = item["key"].as_str().expect("a key").to_owned();
                (key, item["value"].clone())
            }));
        }
    }
    println!("{} items written twice in {:?} while the backend is away", expected.len(), begin.elapsed());
    assert_eq!(status(api).await["waiting_items"], expected.len(), "the server has none of them");
    expected
}

fn has_all(server: &Server, expected: &BTreeMap<String, Value>) {
    for (key, value) in expected {
        assert_eq!(there(server, key).as_ref(), Some(value), "{key}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn writes_go_on_while_the_backend_dies_hangs_and_comes_back() {
    let mut server = Server::postgres().await;
    let cluster = behind(2, server.settings.clone(), Backend::Database).await;
    let (api, is_over) = (cluster.api(), AtomicBool::new(false));
    set(&api, "memory", json!({"key": "before", "value": 1})).await;
    written(&api).await;
    let disturb = async {
        server.pause();
        degraded(&api, "database").await;
        server.resume();
        healthy(&api).await;
        server.kill();
        degraded(&api, "database").await;
        assert!(status(&api).await["oldest_seconds"].as_f64() > Some(0.0));
        server.restart().await;
        healthy(&api).await;
        is_over.store(true, Relaxed);
    };
    let writer = |key: usize| {
        let (api, is_over) = (&api, &is_over);
        async move {
            let mut last = 0_u64;
            while !is_over.load(Relaxed) {
                let begin = Instant::now();
                set(api, "memory", json!({"key": format!("w{key}"), "value": last + 1})).await;
                assert!(begin.elapsed() < ANSWER_MAX, "{:?}", begin.elapsed());
                last += 1;
            }
            last
        }
    };
    let (last, ()) = tokio::join!(join_all((0..4).map(writer)), disturb);
    written(&api).await;
    let driver = server.driver();
    for (key, last) in last.into_iter().enumerate() {
        let name = RowKey { namespace: "default@memory".into(), key: format!("w{key}").into() };
        let body = driver.get(&[name]).await.unwrap().pop().flatten().expect("it was written");
        let row: Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(row["value"], last, "w{key}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn what_a_backend_refuses_holds_up_nothing_and_is_replayed_and_dropped() {
    let server = Server::memcached().await;
    let cluster = behind(2, server.settings.clone(), Backend::Memcached).await;
    let api = cluster.api();
    // Together with the row's metadata, this value exceeds memcached's limit of 1 MiB.
    let large = "x".repeat(1_048_500);
    set(&api, "memory", json!({"key": "large", "value": large})).await;
    set(&api, "memory", json!({"key": "small", "value": 1})).await;
    let letters = "/api/cache/write-behind/dead-letters";
    let letter = wait::until("the backend to refuse it", async || {
        let told = api.get(letters).await.ok();
        told["dead_letters"].get(0).cloned()
    })
    .await;
    assert_eq!(
        (&letter["key"], &letter["is_given_up"], &letter["attempts"]),
        (&json!("large"), &json!(true), &json!(1))
    );
    assert!(letter["reason"].as_str().is_some_and(|reason| reason.contains("1048576")), "{letter}");
    wait::until("the others to be written", async || (status(&api).await["waiting_items"] == 1).then_some(())).await;
    assert_eq!(item(&api, "memory", "large").await.expect("memory has it")["value"], large);
    assert_eq!(api.post(letters, &json!({})).await.ok()["replayed_count"], 1);
    wait::until("another attempt", async || {
        (api.get(letters).await.ok()["dead_letters"][0]["attempts"] == 2).then_some(())
    })
    .await;
    assert_eq!(api.delete(&format!("{letters}?key=other")).await.ok()["deleted_count"], 0);
    assert_eq!(api.delete(&format!("{letters}?key=large")).await.ok()["deleted_count"], 1);
    assert_eq!(item(&api, "memory", "large").await, None);
    written(&api).await;
    assert_eq!(status(&api).await["dead_letters"], 0);
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn rows_that_a_database_has_a_rule_against_hold_up_no_others() {
    let server = Server::postgres().await;
    let cluster = behind(2, server.settings.clone(), Backend::Database).await;
    let api = cluster.api();
    set(&api, "memory", json!({"key": "first", "value": 0})).await;
    written(&api).await;
    server.tell_postgres("ALTER TABLE ringhold_items ADD CONSTRAINT good CHECK (item_key NOT LIKE 'bad%')");
    let key = |n: usize| if n % 100 == 7 { format!("bad{n}") } else { format!("k{n}") };
    let items: Vec<Value> = (0..400).map(|n| json!({"key": key(n), "value": n})).collect();
    assert_eq!(api.post("/api/cache/set-batch", &json!(items)).await.ok()["successful_count"], 400);
    wait::until("the others to be written", async || {
        let status = status(&api).await;
        (status["waiting_items"] == 4 && status["dead_letters"] == 4).then_some(())
    })
    .await;
    let letters = api.get("/api/cache/write-behind/dead-letters").await.ok();
    assert!(
        letters["dead_letters"][0]["reason"].as_str().is_some_and(|reason| reason.contains("\"good\"")),
        "{letters}"
    );
    assert_eq!(item(&api, "memory", "bad7").await.expect("memory has it")["value"], 7);
    let replay = async || api.post("/api/cache/write-behind/dead-letters", &json!({})).await.ok();
    assert_eq!(replay().await["replayed_count"], 4);
    server.tell_postgres("ALTER TABLE ringhold_items DROP CONSTRAINT good");
    replay().await;
    written(&api).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_backend_without_room_gets_all_when_it_has_room_again() {
    let server = Server::redis().await;
    let cluster = behind(2, server.settings.clone(), Backend::Redis).await;
    let api = cluster.api();
    assert_eq!(server.ask("CONFIG SET maxmemory 1\r\n").as_deref(), Some("+OK\r\n"));
    for n in 0..20 {
        set(&api, "memory", json!({"key": format!("k{n}"), "value": n})).await;
    }
    wait::until("the backend to refuse all", async || (status(&api).await["dead_letters"] == 20).then_some(())).await;
    let letters = api.get("/api/cache/write-behind/dead-letters?limit=5").await.ok();
    let letters = letters["dead_letters"].as_array().expect("a list");
    assert!(letters.len() == 5 && letters.iter().all(|letter| letter["is_given_up"] == false), "{letters:?}");
    set(&api, "memory", json!({"key": "k7", "value": "written anew"})).await;
    server.ask("CONFIG SET maxmemory 0\r\n");
    written(&api).await;
    assert_eq!((there(&server, "k7"), there(&server, "k8")), (Some(json!("written anew")), Some(json!(8))));
    assert_eq!(status(&api).await["dead_letters"], 0);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn an_overwrite_in_memory_that_finds_no_room_leaves_the_stored_item() {
    let server = Server::redis().await;
    let cluster = behind(1, server.settings.clone(), Backend::Redis).await;
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"max_items": 2})).await.ok();
    set(&api, "memory", json!({"key": "stored", "value": "old"})).await;
    written(&api).await;
    // A full Redis still deletes rows. Two pending writes then take all of the node's room.
    assert_eq!(server.ask("CONFIG SET maxmemory 1\r\n").as_deref(), Some("+OK\r\n"));
    for key in ["a", "b"] {
        set(&api, "memory", json!({"key": key, "value": 1})).await;
    }
    let swap = json!({"value": "new", "strategy": "lru"});
    for (path, body) in [("getset/stored", &swap), ("set", &json!({"key": "stored", "value": 2, "strategy": "lru"}))] {
        let refused = api.post(&format!("/api/cache/{path}"), body).await;
        assert_eq!(there(&server, "stored"), Some(json!("old")), "{path}");
        assert_eq!((refused.status, &refused.json()["outcome"]), (503, &json!("not_applied")), "{}", refused.text);
    }
    server.ask("CONFIG SET maxmemory 0\r\n");
    written(&api).await;
    assert_eq!(api.post("/api/cache/getset/stored", &swap).await.ok()["cache_item"]["value"], "old");
    assert_eq!(there(&server, "stored"), None);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_batch_may_overwrite_more_stored_items_in_memory_than_fit_there() {
    let server = Server::redis().await;
    let cluster = behind(2, server.settings.clone(), Backend::Redis).await;
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"max_items": 10})).await.ok();
    for strategy in ["write_through", "lru"] {
        let items: Vec<_> =
            (0..200).map(|n| json!({"key": format!("k{n}"), "value": n, "strategy": strategy})).collect();
        let stored = api.post("/api/cache/set-batch", &json!(items)).await.ok();
        assert_eq!(stored["successful_count"], 200, "{strategy}: {stored}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn when_too_much_waits_writes_are_refused_until_the_backend_is_back() {
    let server = Server::redis().await;
    let cluster = behind(1, Settings { behind_max: 10, ..server.settings.clone() }, Backend::Redis).await;
    let api = cluster.api();
    server.pause();
    for n in 0..10 {
        set(&api, "memory", json!({"key": format!("k{n}"), "value": n})).await;
    }
    set(&api, "memory", json!({"key": "k3", "value": "written anew"})).await;
    let refused = api.post("/api/cache/set", &json!({"key": "one too many", "value": 1})).await;
    assert_eq!((refused.status, &refused.json()["outcome"]), (503, &json!("not_applied")), "{}", refused.text);
    assert!(refused.header("retry-after").is_some(), "{}", refused.text);
    assert!(refused.text.contains("write-behind queue is full"), "{}", refused.text);
    let reply = Client::connect(cluster.redis_addresses()[0]).await.call("HSET another f v").await;
    assert!(reply.starts_with("-LOADING the write-behind queue is full"), "{reply}");
    server.resume();
    written(&api).await;
    set(&api, "memory", json!({"key": "one more", "value": 1})).await;
    assert_eq!(there(&server, "k3"), Some(json!("written anew")));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn what_was_written_behind_outlives_all_nodes() {
    let server = Server::redis().await;
    outlive(behind(3, server.settings.clone(), Backend::Redis).await, "memory").await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn nothing_acknowledged_is_lost_or_undone_when_all_nodes_are_killed_under_load_with_redis_behind() {
    let server = Server::redis().await;
    killed_under_load(behind(3, server.settings.clone(), Backend::Redis).await, "memory").await;
}

async fn sqlite_behind_memory_acks() -> Cluster {
    let database = Some(DatabaseSettings::Sqlite("cache.db".into()));
    let cluster = behind(3, Settings { database, ..Settings::default() }, Backend::Database).await;
    let config = json!({"strategy": "write_behind", "write_behind_ack": "memory"});
    cluster.api().patch("/api/cache/config?backend=database", &config).await.ok();
    cluster.settled().await;
    cluster
}

#[tokio::test]
async fn sqlite_with_memory_acks_serves_the_api() {
    let cluster = sqlite_behind_memory_acks().await;
    let api = cluster.api();
    for backend in ["memory", "database"] {
        conditions(&api, backend).await;
        batches(&api, backend).await;
        listings(&api, backend).await;
        removals(&api, backend).await;
        change_items(&api, backend).await;
    }
    survives(cluster, "memory").await;
}

#[tokio::test]
async fn a_batch_with_memory_acks_can_exceed_memory() {
    let cluster = sqlite_behind_memory_acks().await;
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"max_items": 20})).await.ok();
    let expected: BTreeMap<_, _> = (0..200).map(|n| (format!("k{n}"), json!(format!("{n:0100}")))).collect();
    let items: Vec<_> = expected.iter().map(|(key, value)| json!({"key": key, "value": value})).collect();
    let stored = api.post("/api/cache/set-batch", &json!(items)).await.ok();
    assert_eq!(stored["successful_count"], 200, "{stored}");
    all_there(&api, "memory", &expected).await;
}

//! Stored items have the features of those in memory: structures, field TTLs, stale windows, scripts and transactions.

use futures_util::future::join_all;
use ringhold_harness::{client::Api, cluster::Cluster, direct::Direct, resp::Client, server::Server, wait};
use ringhold_model::{
    RouterId,
    config::Backend,
    members::Member,
    value::Kind,
    wire::{Action, Edit, PointResult},
};
use ringhold_node::backend::{Put, Row, RowKey, Settings, Stamp};
use serde_json::{Value, json};

use crate::{
    cluster::{item, set, start_patient},
    restarts::{kill_all, on_disk, restart_all},
    tiers::through,
};

/// Starts a cluster whose default backend has this strategy. Its memory caches at most a few values.
pub async fn start(nodes: usize, settings: Settings, backend: &str, strategy: &str) -> Cluster {
    let cluster = start_patient(nodes, settings).await;
    let items_max = if strategy == "write_through" { 4 } else { 0 };
    let (api, config) = (cluster.api(), json!({"strategy": strategy, "max_items": items_max}));
    api.patch(&format!("/api/cache/config?backend={backend}"), &config).await.ok();
    api.patch("/api/cache/config", &json!({"default_backend": backend})).await.ok();
    cluster
}

pub async fn connect(cluster: &Cluster) -> Client {
    Client::connect(cluster.redis_addresses()[0]).await
}

/// Makes each command in turn, and checks its reply.
pub async fn expect(client: &mut Client, transcript: &str) {
    for (command, reply) in transcript.lines().filter_map(|line| line.trim().split_once(" => ")) {
        assert_eq!(client.call(command).await, reply, "{command}");
    }
}

async fn stale_read(api: &Api, key: &str) -> Value {
    api.get(&format!("/api/cache/get/{key}?stale=true&lease=60")).await.ok()
}

/// Writes every kind of item, and finds it whole after all nodes were killed.
async fn everything_outlives_all_nodes(mut cluster: Cluster, backend: &str) {
    let (api, mut client) = (cluster.api(), connect(&cluster).await);
    let writes = "
        HSET cart lamp 1 desk 2 sofa 3 => 3
        HINCRBY cart lamp 4 => 5
        HEXPIRE cart 900 FIELDS 1 desk => [1]
        HPEXPIRE cart 1 FIELDS 1 sofa => [1]
        RPUSH jobs b c d => 3
        LPUSH jobs a => 4
        LREM jobs 1 c => 1
        SADD seen x y => 2
        ZADD scores 2.5 ada -inf bob => 2
        EXPIRE scores 900 => 1
        RPUSH drained last => 1
        LPOP drained => last
        SET stock 10 => OK";
    expect(&mut client, writes).await;
    assert_eq!(
        client.eval("redis.call('SADD', KEYS[1], 'z') return redis.call('SCARD', KEYS[1])", "1 seen").await,
        "3"
    );
    assert_eq!(client.pipeline("MULTI\nDECR stock\nRPUSH orders lamp\nEXEC").await[3], "[9 1]");
    let operations = json!([{"op": "incr", "key": "stock", "by": -2}, {"op": "set", "key": "sold", "value": 2}]);
    api.post("/api/cache/transaction", &operations).await.ok();
    set(&api, backend, json!({"key": "page", "value": "old ".repeat(20), "ttl": 1, "stale_ttl": 900})).await;
    set(&api, backend, json!({"key": "gone", "value": "old ".repeat(20), "ttl": 1, "stale_ttl": 900})).await;
    wait::until("the pages to expire", async || item(&api, backend, "gone").await.is_none().then_some(())).await;
    api.delete("/api/cache/delete/gone").await.ok();

    kill_all(&mut cluster);
    restart_all(&mut cluster).await;
    let reads = "
        HMGET cart desk lamp sofa => [2 5 nil]
        HTTL cart FIELDS 2 lamp sofa => [-1 -2]
        LRANGE jobs 0 -1 => [a b d]
        SCARD seen => 3
        ZRANGE scores 0 -1 WITHSCORES => [bob -inf ada 2.5]
        EXISTS drained => 0
        MGET stock sold page => [7 2 nil]
        LRANGE orders 0 -1 => [lamp]
        RPOPLPUSH jobs orders => d
        HPERSIST cart FIELDS 1 desk => [1]";
    let mut client = connect(&cluster).await;
    expect(&mut client, reads).await;
    assert!(client.call("TTL scores").await.parse::<u64>().unwrap() > 600);
    // A lease ends if its range moves.
    cluster.settled().await;
    let page = stale_read(&api, "page").await;
    assert!(page["cache_item"]["value"] == "old ".repeat(20) && page["token"].is_string(), "{page}");
    assert_eq!(stale_read(&api, "gone").await["found"], false);
    set(&api, backend, json!({"key": "page", "value": "new", "if_version": page["token"]})).await;
    assert_eq!(client.call("GET page").await, "new");
}

#[tokio::test]
async fn everything_that_is_written_through_to_sqlite_outlives_all_nodes() {
    everything_outlives_all_nodes(start(3, on_disk("database"), "memory", "write_through").await, "memory").await;
}

#[tokio::test]
async fn everything_in_files_outlives_all_nodes() {
    everything_outlives_all_nodes(start(3, on_disk("file"), "file", "lru").await, "file").await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn everything_that_is_written_behind_to_redis_outlives_all_nodes() {
    let server = Server::redis().await;
    let settings = through(server.settings.clone(), Backend::Redis);
    everything_outlives_all_nodes(start(3, settings, "memory", "write_behind").await, "memory").await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn everything_in_postgres_outlives_all_nodes() {
    let server = Server::postgres().await;
    everything_outlives_all_nodes(start(3, server.settings.clone(), "database", "lru").await, "database").await;
}

#[tokio::test]
async fn fields_expire_although_only_a_row_has_them() {
    let cluster = start(2, on_disk("database"), "database", "lru").await;
    let (api, mut client) = (cluster.api(), connect(&cluster).await);
    let value = "x".repeat(100);
    for command in [format!("HSETEX all PX 300 FIELDS 1 a {value}"), format!("HSETEX some PX 300 FIELDS 1 a {value}")] {
        assert_eq!(client.call(&command).await, "1");
    }
    client.call("HSET some b 1").await;
    // A listing reads no row.
    wait::until("the fields to be removed", async || {
        let keys = api.get("/api/cache/keys").await.ok()["keys"].clone();
        (keys.as_array()?.len() == 1 && keys[0]["key"] == "some" && keys[0]["size"].as_u64()? < 100).then_some(())
    })
    .await;
}

#[tokio::test]
async fn any_write_after_a_switch_stores_an_item_that_names_no_strategy() {
    let mut cluster = start(2, on_disk("database"), "memory", "lru").await;
    let (api, mut client) = (cluster.api(), connect(&cluster).await);
    client.pipeline("HSET edited a 1\nSET counted 1\nSET touched 1\nSET untouched 1").await;
    set(&api, "memory", json!({"key": "own", "value": 1, "strategy": "lfu"})).await;
    api.patch("/api/cache/config", &json!({"strategy": "write_through"})).await.ok();
    assert_eq!(
        client.pipeline("HSET edited b 2\nINCR counted\nEXPIRE touched 900\nINCR own").await,
        ["1", "2", "1", "2"]
    );
    api.patch("/api/cache/config", &json!({"strategy": "lru"})).await.ok();
    assert_eq!(client.call("HSET edited c 3").await, "1", "a stored item keeps its strategy");
    kill_all(&mut cluster);
    restart_all(&mut cluster).await;
    let reads = "HLEN edited\nMGET counted touched untouched own";
    assert_eq!(connect(&cluster).await.pipeline(reads).await, ["3", "[2 1 nil nil]"]);
}

#[tokio::test]
async fn the_statistics_tell_hits_on_disk_and_count_items_beyond_memory() {
    const MEMORY: u64 = 100_000;
    let cluster = start(1, on_disk("database"), "memory", "write_through").await;
    let (api, mut client) = (cluster.api(), connect(&cluster).await);
    api.patch("/api/cache/config", &json!({"max_items": 0, "max_memory": MEMORY})).await.ok();
    let write = async |client: &mut Client, keys: std::ops::Range<u64>| {
        let sets: Vec<_> = keys.map(|n| format!("SET key:{n:04} {}", "v".repeat(2_000))).collect();
        for sets in sets.chunks(10) {
            assert!(client.pipeline(&sets.join("\n")).await.iter().all(|reply| reply == "OK"));
        }
    };
    write(&mut client, 0..100).await;
    client.pipeline("GET key:0099\nGET key:0000").await;
    let stats = api.get("/api/cache/stats").await.ok();
    assert_eq!((&stats["raw_stats"]["hits"], &stats["raw_stats"]["backend_hits"]), (&json!(2), &json!(1)));
    let capacity = stats["capacity"]["items"].as_u64().unwrap();
    write(&mut client, 100..2 * capacity).await;
    let kept: u64 = client.call("DBSIZE").await.parse().unwrap();
    assert!(kept * 2_000 > 5 * MEMORY && kept.abs_diff(capacity) < capacity / 10, "{kept} of {capacity}");
}

/// Returns the number of times that the server has been asked to store a row.
fn row_writes(server: &Server) -> usize {
    let stats = server.ask("INFO commandstats\r\n").unwrap();
    stats.split_once("cmdstat_set:calls=").map_or(0, |(_, rest)| rest.split(',').next().unwrap().parse().unwrap())
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn pipelined_and_waiting_changes_share_a_write() {
    const CHANGES: usize = 200;
    let server = Server::redis().await;
    let cluster = start(2, through(server.settings.clone(), Backend::Redis), "memory", "write_through").await;
    let mut client = connect(&cluster).await;
    let sums: Vec<String> = (1..=CHANGES).map(|sum| sum.to_string()).collect();
    assert_eq!(client.pipeline(&vec!["HINCRBY pipelined n 1"; CHANGES].join("\n")).await, sums);
    let pipelined = row_writes(&server);
    assert!((1..CHANGES / 4).contains(&pipelined), "{pipelined} writes");

    let mut clients = join_all((0..CHANGES).map(|_| connect(&cluster))).await;
    let mut replies = join_all(clients.iter_mut().map(|client| client.call("HINCRBY waiting n 1"))).await;
    replies.sort_by_key(|reply| reply.parse::<usize>().ok());
    assert_eq!(replies, sums);
    let waiting = row_writes(&server) - pipelined;
    assert!(waiting < CHANGES, "{waiting} writes");
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn a_structure_that_its_backend_cannot_hold_is_refused_before_it_changes() {
    let server = Server::memcached().await;
    for strategy in ["write_through", "write_behind"] {
        let cluster = start(1, through(server.settings.clone(), Backend::Memcached), "memory", strategy).await;
        let (mut client, value) = (connect(&cluster).await, "x".repeat(600_000));
        assert_eq!(client.call_with(&["RPUSH", "large", &value]).await, "1");
        let refusal = client.call_with(&["RPUSH", "large", &value]).await;
        assert!(refusal.contains("1048576"), "{strategy}: {refusal}");
        assert_eq!(client.call("LLEN large").await, "1");
        let replies = client.pipeline(&format!("RPUSH large small\nRPUSH large {value}")).await;
        assert!(replies[0] == "2" && replies[1].contains("1048576"), "{strategy}: {replies:?}");
    }
}

#[tokio::test]
async fn a_refused_command_leaves_the_row_of_the_writes_before_it() {
    let mut cluster = start(1, on_disk("database"), "memory", "write_through").await;
    let replies = connect(&cluster).await.pipeline("HSET cart lamp 1\nSADD cart desk").await;
    assert!(replies[0] == "1" && replies[1].contains("WRONGTYPE"), "{replies:?}");
    kill_all(&mut cluster);
    restart_all(&mut cluster).await;
    assert_eq!(connect(&cluster).await.call("HGET cart lamp").await, "1");
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_refused_command_leaves_a_hash_whose_field_has_just_expired() {
    let server = Server::redis().await;
    let cluster = start(1, server.settings.clone(), "redis", "lru").await;
    let mut client = connect(&cluster).await;
    for key in 0..20 {
        expect(&mut client, &format!("HSET {key} a 1 b 2 => 2\nHPEXPIRE {key} 1 FIELDS 1 a => [1]")).await;
        assert!(client.call(&format!("INCR {key}")).await.contains("WRONGTYPE"));
        assert_eq!(client.call(&format!("HGET {key} b")).await, "2");
    }
}

#[tokio::test]
async fn a_pipeline_gets_every_value_that_it_removes() {
    const KEYS: usize = 80;
    let cluster = start(1, on_disk("database"), "memory", "write_through").await;
    let (mut client, value) = (connect(&cluster).await, "x".repeat(900_000));
    for key in 0..KEYS {
        assert_eq!(client.call_with(&["RPUSH", &key.to_string(), &value]).await, "1");
    }
    for (command, rest) in [("LINDEX", " 0"), ("LPOP", "")] {
        let commands: Vec<_> = (0..KEYS).map(|key| format!("{command} {key}{rest}")).collect();
        let replies = client.pipeline(&commands.join("\n")).await;
        assert_eq!(replies.iter().find(|reply| **reply != value), None, "{command}");
    }
}

#[tokio::test]
async fn a_transaction_gets_every_stored_value_that_it_reads() {
    const KEYS: usize = 60;
    let cluster = start(1, on_disk("database"), "memory", "write_through").await;
    cluster.api().patch("/api/cache/config", &json!({"max_memory": 400_000_000, "max_items": 0})).await.ok();
    let (mut client, value) = (connect(&cluster).await, "x".repeat(900_000));
    for key in 0..KEYS {
        assert_eq!(client.call_with(&["RPUSH", &key.to_string(), &value]).await, "1");
    }
    let reads: String = (0..KEYS).map(|key| format!("LINDEX {key} 0\n")).collect();
    let reply = client.pipeline(&format!("MULTI\n{reads}INCR count\nEXEC")).await.pop().unwrap();
    assert_eq!(reply.matches(&value).count(), KEYS, "{reply:.200}");
}

/// The row of a first attempt is put back after the attempt has been undone, as if its primary had died before the commit.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn an_edit_whose_node_was_lost_before_the_table_had_it_gets_its_first_result() {
    let server = Server::redis().await;
    let mut cluster = start(1, server.settings.clone(), "redis", "lru").await;
    let (driver, key) = (server.driver(), RowKey { namespace: "default".into(), key: "seen".into() });
    let read = async || driver.get(std::slice::from_ref(&key)).await.unwrap().remove(0).expect("a row");
    let put = vec![Member { name: b"new", value: b"" }];
    let edit = || Action::Edit { n: 5, edit: Edit { put: put.clone(), ..Edit::new(Kind::Set) } };
    let added = |result: &PointResult<'_>| matches!(result, PointResult::Edited { added: 1, length: 2, .. });
    connect(&cluster).await.call("SADD seen old").await;
    let before = read().await;
    let (direct, state) = (Direct::to(cluster.nodes[0].rpc), cluster.state());
    assert!(direct.retry(&state, Backend::Redis, RouterId(99), "seen", edit(), added).await.unwrap());
    let after = read().await;
    let restore = async |body: &bytes::Bytes| {
        server.ask("FLUSHALL\r\n");
        let row = Row { key: key.clone(), stamp: Stamp::of(body).unwrap(), ttl_ms: None, body: body.clone() };
        assert_eq!(driver.put(&[row]).await.unwrap(), [Put::Stored]);
    };
    kill_all(&mut cluster);
    restore(&before).await;
    restart_all(&mut cluster).await;
    assert_eq!(connect(&cluster).await.call("SCARD seen").await, "1");
    restore(&after).await;
    let (direct, state) = (Direct::to(cluster.nodes[0].rpc), cluster.state());
    assert_eq!(connect(&cluster).await.call("SCARD seen").await, "2");
    assert!(direct.retry(&state, Backend::Redis, RouterId(99), "seen", edit(), added).await.unwrap());
}

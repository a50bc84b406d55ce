//! Import accepts everything that export writes, even values at the size limits of the Redis port.

use std::time::Duration;

use ::redis::{Cmd, Value as Reply, aio::MultiplexedConnection, cmd};
use ringhold_harness::{
    cluster::{Cluster, Options},
    redis_library::connect_async,
    wait::TIMEOUT,
};
use serde_json::json;

const MIB: usize = 1 << 20;

async fn start() -> Cluster {
    let router = |router: &mut ringhold_router::Options| router.request_timeout = TIMEOUT;
    let cluster = Cluster::start_with(Options { nodes: 2, range_bits: 3, router, ..Options::default() }).await;
    cluster.settled().await;
    cluster
}

async fn connect(cluster: &Cluster, database: u8) -> MultiplexedConnection {
    connect_async(cluster.redis_addresses()[0], database).await
}

fn command(name: &str, key: &[u8], arguments: &[&[u8]]) -> Cmd {
    let mut command = cmd(name);
    command.arg(key).arg(arguments);
    command
}

/// Exports database 0 and imports it into another one.
async fn copy(cluster: &Cluster, format: &str, database: u8) {
    let export = cluster.api().get(&format!("/api/cache/export?format={format}")).await.text;
    let imported =
        cluster.api().in_namespace(&format!("db{database}")).post_raw("/api/cache/import", export).await.ok();
    assert_eq!(
        (&imported["failed_count"], &imported["is_cut"]),
        (&json!(0), &json!(false)),
        "{:.999}",
        imported.to_string()
    );
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn what_redis_clients_stored_at_the_limits_comes_back() {
    let cluster = start().await;
    let (zeros, bytes) = (vec![0; MIB], vec![0xff; MIB]);
    let (long_key, binary_key) = (vec![b'k'; 4_096], vec![0xff; 1_365]);
    let pairs = [
        (command("SET", &long_key, &[b"v"]), command("GET", &long_key, &[])),
        (command("SET", &binary_key, &[b"v"]), command("GET", &binary_key, &[])),
        (command("SET", b"", &[b""]), command("GET", b"", &[])),
        (command("SET", b"zeros", &[&zeros]), command("GET", b"zeros", &[])),
        (command("SET", b"bytes", &[&bytes]), command("GET", b"bytes", &[])),
        (command("HSET", b"hash", &[&bytes, b"a", b"b", &bytes]), command("HGETALL", b"hash", &[])),
        (command("RPUSH", b"list", &[&bytes, b"", &bytes]), command("LRANGE", b"list", &[b"0", b"-1"])),
        (command("SET", b"decades", &[b"v", b"EX", b"1000000000"]), command("GET", b"decades", &[])),
    ];
    let mut source = connect(&cluster, 0).await;
    for (write, _) in &pairs {
        write.exec_async(&mut source).await.expect("it is within the limits");
    }
    for (database, format) in [(1, "ndjson"), (2, "json")] {
        copy(&cluster, format, database).await;
        let mut target = connect(&cluster, database).await;
        for (at, (_, read)) in pairs.iter().enumerate() {
            let (stored, back): (Reply, Reply) =
                (read.query_async(&mut source).await.unwrap(), read.query_async(&mut target).await.unwrap());
            assert!(stored == back && back != Reply::Nil, "item {at} differs after a trip through {format}");
        }
        let ttl: u64 = command("TTL", b"decades", &[]).query_async(&mut target).await.unwrap();
        assert!((999_999_000..=1_000_000_000).contains(&ttl), "{ttl}");
        assert_eq!(command("TTL", b"hash", &[]).query_async(&mut target).await, Ok(-1));
    }
}

#[tokio::test]
async fn milliseconds_tags_and_the_stale_time_come_back() {
    let cluster = start().await;
    let api = cluster.api();
    let item = json!({"key": "a", "value": 1, "ttl": 900, "stale_ttl": 77, "metadata": {"tags": ["t"], "by": "me"}});
    api.post("/api/cache/set", &item).await.ok();
    for (database, format) in [(1, "ndjson"), (2, "json")] {
        copy(&cluster, format, database).await;
        let copied = api.in_namespace(&format!("db{database}"));
        let back = &copied.get("/api/cache/export").await.ok()["data"]["a"];
        assert_eq!((&back["stale_ttl"], &back["metadata"]), (&item["stale_ttl"], &item["metadata"]), "{back}");
        let ttl = Duration::from_millis(back["ttl_ms"].as_u64().expect("milliseconds"));
        assert!(ttl < Duration::from_secs(900) && ttl + TIMEOUT > Duration::from_secs(900), "{back}");
        assert_eq!(copied.post("/api/cache/invalidate", &json!({"tags": ["t"]})).await.ok()["deleted_count"], 1);
    }
}

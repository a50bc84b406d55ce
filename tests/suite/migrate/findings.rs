//! Keys that cannot be copied, and a cache that is too small.

use ringhold_harness::{
    cluster::{Cluster, Options},
    redis_library::{call, connect},
    server::Server,
};
use ringhold_model::config::CacheConfig;
use serde_json::{Value, json};

use super::{fill, migrate, one_node, port};
use crate::backup::Shell;

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_dry_run_names_all_that_the_copy_then_leaves_out() {
    let (redis, cluster) = (Server::start_redis("--databases 32").await, one_node().await);
    let (url, mut source) = (format!("redis://{}", redis.address), connect(redis.address));
    let (large, long) = ("v".repeat((1 << 20) + 1), "k".repeat(4_097));
    call::<()>(
        &mut source,
        &format!("SET fine 1; XADD jobs * a 1; SET large {large}; HSET wide f {large}; SET {long} 1"),
    );
    for _ in 0..33 {
        call::<()>(&mut source, &format!("RPUSH huge {}", &large[1..]));
    }
    call::<()>(
        &mut source,
        "SELECT 16; SET far 1; CONFIG RESETSTAT; CLIENT TRACKING ON; XLEN jobs; XLEN jobs; PFCOUNT visitors",
    );
    let findings = [
        "Left out 1 key: Ringhold does not have the type stream.\n  \"jobs\" in database 0",
        "Left out 2 keys: a value or member is larger than the router's CACHE_MAX_VALUE_SIZE",
        "Left out 1 key: the key is longer than 4096 bytes",
        "Left out 1 key: the hash, list, set or sorted set is larger than 32",
        "Left out 1 key: Ringhold has no database 16",
    ];
    let own = ["Would copy 1 key.", "6 keys cannot be copied", "not have:\n  PFCOUNT (1 call)\n  XLEN (2 calls)\n"];
    migrate(&cluster, &format!("{url} --dry-run"), 1, &[&findings[..], &own].concat());
    assert_eq!(call::<u32>(&mut port(&cluster), "DBSIZE"), 0);

    migrate(&cluster, &url, 1, &[&findings[..], &["Copied 1 key.", "6 keys could not be copied"]].concat());
    assert_eq!(call::<Vec<String>>(&mut port(&cluster), "KEYS *"), ["fine"]);
    migrate(&cluster, &format!("{url} --dry-run --pattern fine"), 0, &["1 existed already", "XLEN"]);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn keys_that_ringhold_rejects_are_counted_and_named() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    fill(&mut connect(redis.address), 300);
    let quota = cluster.api().request(reqwest::Method::PUT, "/api/namespaces/default/quota");
    cluster.api().send(quota.json(&json!({"max_value_size": 2}))).await.ok();
    for line in [format!("redis://{} --dry-run", redis.address), format!("redis://{}", redis.address)] {
        migrate(&cluster, &line, 1, &[" 100 keys.", "Left out 200 keys: Ringhold rejected it.\n  \"k"]);
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_copy_stops_before_it_evicts_and_fits_after_the_advice_of_the_dry_run() {
    let config = CacheConfig { max_items: 1_800, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { nodes: 1, config, ..Options::default() }).await;
    let redis = Server::start_redis("").await;
    let (url, mut source, mut target) = (format!("redis://{}", redis.address), connect(redis.address), port(&cluster));
    // Each database fits on its own, but both together do not.
    fill(&mut source, 1_200);
    call::<()>(&mut source, "SELECT 1");
    fill(&mut source, 1_200);
    call::<()>(&mut target, "SET own 1");

    migrate(&cluster, &format!("{url}/1 --dry-run"), 0, &["The keys fit"]);
    let advice = migrate(&cluster, &format!("{url} --dry-run"), 1, &["do not fit", "would hold 2401 "]);
    let said = migrate(&cluster, &format!("{url} -o json"), 1, &["stopped before evicting", "max_items=1800"]);
    let report: Value = serde_json::from_str(said.lines().next().expect("a line")).expect("JSON");
    let held = call::<u64>(&mut target, "DBSIZE") + call::<u64>(&mut target, "SELECT 1; DBSIZE");
    assert_eq!((&report["copied_count"], &report["complete"]), (&json!(held - 1), &json!(false)));
    assert_eq!(call::<u32>(&mut target, "SELECT 0; GET own"), 1);

    let raise = advice.split('`').find_map(|part| part.strip_prefix("ringhold ")).expect("a command");
    Shell::new().run(&cluster.api(), raise, 0).await;
    migrate(&cluster, &url, 0, &[&format!("Copied {} keys", 2_401 - held)]);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn eviction_can_be_allowed() {
    let config = CacheConfig { max_memory: 100_000, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { nodes: 1, config, ..Options::default() }).await;
    let redis = Server::start_redis("").await;
    fill(&mut connect(redis.address), 2_000);
    let url = format!("redis://{}", redis.address);
    migrate(&cluster, &format!("{url} --dry-run"), 1, &["do not fit", "config set max_memory=1MiB"]);
    migrate(&cluster, &format!("{url} --allow-eviction"), 0, &["Copied 2000 keys;", "items were evicted"]);
}

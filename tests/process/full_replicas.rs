//! Tests of replicas that are full of pending write-behind items, which no node can evict.

use ringhold_harness::{client::Api, fleet::Fleet, server::Server, wait};
use serde_json::json;

use crate::warm_restart::{resume, start, store};

const ITEMS_MAX: u64 = 4;

/// Starts three nodes, and returns them with a small namespace that writes behind to `redis`.
async fn start_small(redis: &Server) -> (Fleet, Api) {
    let url = format!("redis://{}", redis.address);
    let fleet = start(3, &[("CACHE_WRITE_STORE", "redis"), ("REDIS_URL", &url)]).await;
    let small = fleet.api().in_namespace("small");
    small.patch("/api/cache/config", &json!({"strategy": "write_behind", "max_items": ITEMS_MAX})).await.ok();
    (fleet, small)
}

/// Fills all primaries at once, so that none has room for the items of the others. Most of the writes are refused.
async fn flood(api: &Api, prefix: &str) {
    let items = (0..100).map(|n| json!({"key": format!("{prefix}{n}"), "value": n}));
    api.post("/api/cache/set-batch", &items.collect()).await;
}

async fn pending(api: &Api) -> Option<u64> {
    let status = api.get("/api/cache/write-behind").await.json();
    status["waiting_items"].as_u64().filter(|_| status["complete"] == true)
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn other_namespaces_do_not_wait_for_the_backend() {
    let redis = Server::redis().await;
    let (fleet, small) = start_small(&redis).await;
    assert_eq!(redis.ask("CONFIG SET min-replicas-to-write 1\r\n").unwrap(), "+OK\r\n");
    for prefix in ["a", "b"] {
        flood(&small, prefix).await;
        store(&fleet.api(), "memory", 300).await;
    }
    assert!((ITEMS_MAX..=3 * ITEMS_MAX).contains(&pending(&small).await.unwrap()));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn full_nodes_do_not_wait_for_each_other() {
    let redis = Server::redis().await;
    let (_fleet, small) = start_small(&redis).await;
    for prefix in ["a", "b", "c"] {
        flood(&small, prefix).await;
        wait::slowly_until("the flush", async || pending(&small).await.filter(|items| *items == 0)).await;
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn pending_items_above_the_limit_survive_a_crash_of_all_nodes() {
    const ALL: [usize; 3] = [0, 1, 2];
    let redis = Server::redis().await;
    let (mut fleet, small) = start_small(&redis).await;
    assert_eq!(redis.ask("CONFIG SET min-replicas-to-write 1\r\n").unwrap(), "+OK\r\n");
    // A flood also takes nodes above their limit, but by an amount that depends on timing.
    small.patch("/api/cache/config", &json!({"max_items": 0})).await.ok();
    for n in 0..30 {
        small.set(&format!("k{n}"), json!(n)).await;
    }
    small.patch("/api/cache/config", &json!({"max_items": ITEMS_MAX})).await.ok();
    fleet.kill(&ALL);
    assert_eq!(redis.ask("CONFIG SET min-replicas-to-write 0\r\n").unwrap(), "+OK\r\n");
    resume(&mut fleet, &ALL).await;
    wait::slowly_until("the flush", async || pending(&small).await.filter(|items| *items == 0)).await;
    for n in 0..30 {
        assert_eq!(small.strict_value(&format!("k{n}")).await, Some(json!(n)));
    }
}

//! Bursts of writes during a failover, which exceed what a range buffers: they wait, and none fails.

use futures_util::future::join_all;
use ringhold_harness::{direct, redis_library::connect_async};
use ringhold_model::cluster::ClusterState;
use serde_json::json;

use crate::ground::{Ground, Plan};

const PLAN: Plan = Plan { nodes: 3, routers: 1, replicas: 2, proxies: false };

/// Starts a cluster whose request timeout outlasts a failover even on a busy machine.
async fn start() -> (Ground, ClusterState) {
    let mut ground = Ground::start(PLAN).await;
    let flags = ["--cache-request-timeout-ms", "20000", "--cache-access-log-enabled", "false", "--workers", "1"];
    ground.fleet.start_router_with(&flags, &[("RINGHOLD_REDIS_PORT", "0")]).await;
    ground.fleet.wait_healthy().await;
    let state = ground.state().await;
    (ground, state)
}

fn keys_in(state: &ClusterState, range: usize) -> impl Iterator<Item = String> {
    let is_in_range = move |key: &String| usize::from(state.range_of(direct::route(state, key).0).0) == range;
    (0..).map(|n| format!("key-{n}")).filter(is_in_range)
}

#[tokio::test]
async fn writes_that_overflow_the_tail_outlast_a_dead_replica() {
    let (mut ground, state) = start().await;
    let (range, [_, replica]) = ground.range_of_two_followers(&state).await;
    let items: Vec<_> = keys_in(&state, range).take(3_000).map(|key| json!({"key": key, "value": 1})).collect();
    let api = ground.fleet.api();
    ground.fleet.kill(&[replica]);
    let batches = items.chunks(100).map(async |batch| api.post("/api/cache/set-batch", &json!(batch)).await);
    for response in join_all(batches).await {
        assert_eq!(response.ok()["failed_count"], 0, "{}", response.text);
    }
}

/// The counter's range keeps every result for as long as the router waits for the earlier write to the dead node.
#[tokio::test]
async fn a_hot_counter_outlasts_the_failover_of_another_range() {
    const CLIENTS: u64 = 4;
    const INCREMENTS: u64 = 10_000;
    let (mut ground, state) = start().await;
    let (range, _) = ground.range_of_two_followers(&state).await;
    let victim = ground.leader().await;
    let stalled_range = ground.primaries_of(&state, victim).pop_first().expect("the node is a primary");
    let [counter, stalled] = [range, stalled_range].map(|range| keys_in(&state, range).next().expect("a key"));
    let (api, address) = (ground.fleet.api(), ground.fleet.router().redis());
    let mut increments = redis::pipe();
    (0..INCREMENTS).for_each(|_| _ = increments.incr(&counter, 1));
    ground.fleet.kill(&[victim]);

    let item = json!({"key": stalled, "value": 1});
    let count = async |_| increments.query_async::<Vec<u64>>(&mut connect_async(address, 0).await).await;
    let (set, counts) = tokio::join!(api.post("/api/cache/set", &item), join_all((0..CLIENTS).map(count)));
    set.ok();
    let mut counts: Vec<u64> = counts.into_iter().flat_map(|counts| counts.expect("no increment fails")).collect();
    counts.sort_unstable();
    assert!(counts.into_iter().eq(1..=CLIENTS * INCREMENTS), "each increment is applied once");
}

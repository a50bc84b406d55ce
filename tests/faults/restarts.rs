//! Restarts of all nodes at once, and repeated restarts of one node.

use std::time::{Duration, Instant};

use crate::ground::{Ground, Plan, options, sized, while_nothing_happens};

/// The documented time within which a cluster serves again after all of its nodes have restarted.
const SERVING_MAX: Duration = Duration::from_secs(10);

#[tokio::test]
async fn a_restart_of_all_nodes_serves_soon_and_empty_says_so_and_returns_nothing_old() {
    let mut ground = Ground::start(Plan { nodes: 3, routers: 2, replicas: 2, proxies: false }).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    load.stop().await;
    load.read_back().await;
    let before = ground.cluster().await.expect("an answer");
    assert_eq!(before["ranges"]["resets"], 0, "{before}");

    ground.fleet.kill(&[0, 1, 2]);
    load.reset();
    ground.fleet.start_nodes(&[0, 1, 2]);
    let started = Instant::now();
    // The load starts immediately, to check that even the earliest acknowledged writes survive.
    load.start();
    ground.wait_full().await;
    let serving = started.elapsed();
    println!("all ranges served {} ms after the last start", serving.as_millis());
    load.report().assert_unless_starved(serving < SERVING_MAX, &format!("serving resumed after {serving:?}"));
    load.requests_of(while_nothing_happens()).await;
    load.stop().await;
    load.read_back().await;
    println!("restart of all nodes:\n{}", load.report());
    load.report().assert_consistent();
    let after = ground.cluster().await.expect("an answer");
    assert_eq!(after["ranges"]["resets"], after["ranges"]["total"], "each range lost its copies once: {after}");
    assert_eq!(after["cluster"], before["cluster"]);
}

#[tokio::test]
async fn a_node_that_flaps_moves_nothing_to_others_and_loses_nothing() {
    let mut ground = Ground::start(Plan { nodes: 4, routers: 2, replicas: 2, proxies: false }).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let plan = ground.cluster().await.expect("an answer")["plan"]["version"].clone();
    let flapping = (ground.leader().await + 1) % 4;
    for _ in 0..sized(3, 20) {
        ground.fleet.kill(&[flapping]);
        load.requests_of(Duration::from_millis(sized(500, 3_000))).await;
        ground.fleet.start_nodes(&[flapping]);
        load.requests_of(Duration::from_millis(sized(1_500, 3_000))).await;
    }
    ground.wait_full().await;
    load.stop().await;
    load.read_back().await;
    println!("a node flapped:\n{}", load.report());
    let report = load.report();
    report.assert_consistent();
    report.assert_no_read_failed();
    let cluster = ground.cluster().await.expect("an answer");
    assert_eq!(cluster["plan"]["version"], plan, "no plan is made because of it");
    assert_eq!(cluster["ranges"]["resets"], 0, "{cluster}");
}

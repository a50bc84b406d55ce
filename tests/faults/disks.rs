//! Stalled and full disks: a node acknowledges no Raft write that is not durable, and no key is lost.

use std::time::{Duration, Instant};

use ringhold_harness::disk::Disk;
use serde_json::json;

use crate::ground::{Ground, Plan, options, while_nothing_happens};

/// Starts a cluster whose disks can be made to fail.
async fn start(replicas: u8) -> (Ground, Vec<Disk>) {
    let mut disks = Vec::new();
    let plan = Plan { nodes: 3, routers: 1, replicas, proxies: false };
    let ground = Ground::start_prepared(plan, &["--cache-max-items", "0"], |fleet| {
        disks = Disk::several(fleet.folder(), plan.nodes);
        for (member, disk) in fleet.members.iter_mut().zip(&disks) {
            member.environment = disk.environment();
        }
    });
    (ground.await, disks)
}

/// A node whose fsyncs stall keeps running. It must not be treated as permanently dead, and no key may be lost.
#[tokio::test]
async fn a_disk_that_stalls_costs_no_key() {
    const SECONDS: u64 = 3;
    let (ground, disks) = start(1).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let leader = ground.leader().await;
    for (what, victim) in [("the leader", leader), ("a follower", (leader + 1) % 3)] {
        disks[victim].set_stalled(true);
        let stalled = Instant::now();
        // The other nodes must commit this change without the stalled node.
        ground.settings_when_possible(&json!({"rehome_after_s": 61})).await;
        println!("the disk of {what} stalled: settings were taken after {} ms", stalled.elapsed().as_millis());
        load.requests_of(Duration::from_secs(SECONDS)).await;
        disks[victim].set_stalled(false);
        ground.wait_full().await;
        load.read_back().await;
    }
    load.stop().await;
    load.read_back().await;
    println!("disks stalled:\n{}", load.report());
    load.report().assert_consistent();
    let cluster = ground.cluster().await.expect("an answer");
    assert_eq!(cluster["ranges"]["resets"], 0, "{cluster}");
}

/// A node with a full disk exits instead of acknowledging Raft writes, logs the reason, and can restart once there is
/// space.
#[tokio::test]
async fn a_full_disk_ends_its_node_and_costs_no_key() {
    let (mut ground, disks) = start(2).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let leader = ground.leader().await;
    for (what, victim) in [("a follower", (leader + 1) % 3), ("the leader", leader)] {
        disks[victim].set_full(true);
        ground.settings_when_possible(&json!({"rehome_after_s": 61})).await;
        let log = ground.fleet.process(victim).log.clone();
        let status = ground.fleet.wait_end(victim);
        assert!(!status.success(), "{what} ended with {status}");
        let logged = std::fs::read_to_string(log).expect("the log can be read");
        assert!(logged.contains("No space left on device"), "{what} says why it ended");
        ground.wait_taken_over(&[victim]).await;
        load.requests_of(while_nothing_happens()).await;
        disks[victim].set_full(false);
        ground.restart(victim).await;
        load.read_back().await;
    }
    load.stop().await;
    load.read_back().await;
    println!("disks were full:\n{}", load.report());
    let report = load.report();
    report.assert_consistent();
    report.assert_no_read_failed();
    let cluster = ground.cluster().await.expect("an answer");
    assert_eq!(cluster["ranges"]["resets"], 0, "{cluster}");
}

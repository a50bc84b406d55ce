//! Stalled, slow and full disks must not hold up requests for data in memory.

use std::{net::SocketAddr, time::Duration};

use ringhold_harness::{disk::Disk, redis_library::connect_async};
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{Grey, INTERRUPTED, PLAN, POLL_INTERVAL, bound};
use crate::ground::{Ground, Plan, options};

/// The duration of a disk's stall.
const STALLED: Duration = Duration::from_secs(10);
/// The time within which all nodes must apply a cluster change, which may require an election first.
const APPLIED_MAX: Duration = Duration::from_secs(3);
const SLOW_DISKS_PLAN: Plan = Plan { nodes: 3, routers: 1, replicas: 2, proxies: false };

#[tokio::test]
async fn a_disk_that_stalls_keeps_no_node_from_a_new_state() {
    let (mut grey, disks) = Grey::start_on_disks().await;
    for (whose, behind) in [("a follower", 1), ("the leader", 0)] {
        let node = (grey.ground.leader().await + behind) % PLAN.nodes;
        grey.begin();
        disks[node].set_stalled(true);
        let applied = applied_by_all(&grey, STALLED).await;
        let what = format!("the disk of {whose} stalls for {} s", STALLED.as_secs());
        println!("{what}: all nodes had applied a change after {applied:?}");
        grey.expect(applied.is_some_and(|after| after <= bound(APPLIED_MAX)), || {
            format!("{what}: all nodes had applied a change after {applied:?}")
        });
        grey.lasts(STALLED).await;
        disks[node].set_stalled(false);
        let unanswered = grey.end(&what, INTERRUPTED).await;
        grey.expect(unanswered == 0, || format!("{what}: {unanswered} requests were not answered"));
    }
    grey.finish().await;
}

/// Starts a cluster in which every fsync of every node takes `sync_ms`.
async fn start_on_slow_disks(sync_ms: u64) -> Ground {
    let ground = Ground::start_prepared(SLOW_DISKS_PLAN, &["--cache-max-items", "0"], |fleet| {
        let disks = Disk::several(fleet.folder(), SLOW_DISKS_PLAN.nodes);
        for (member, disk) in fleet.members.iter_mut().zip(&disks) {
            member.environment = disk.throttled_environment(sync_ms);
        }
    });
    ground.await
}

/// Sends a command to a database at intervals until `stop`, and returns the errors. It does not wait for earlier replies,
/// so that a request begins in every phase of an election.
async fn errors_of(router: SocketAddr, (database, line): (u8, &'static str), stop: CancellationToken) -> Vec<String> {
    let (mut requests, mut ticks) = (JoinSet::new(), tokio::time::interval(Duration::from_millis(200)));
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        requests.spawn(async move {
            let mut command = redis::Cmd::new();
            command.arg(line.split(' ').collect::<Vec<_>>());
            let result = command.exec_async(&mut connect_async(router, database).await).await;
            result.err().map(|error| format!("{line}: {error}"))
        });
    }
    requests.join_all().await.into_iter().flatten().collect()
}

/// The election outlasts all leases, while the ranges that the leader has given up have one replica.
// A multi-threaded runtime keeps the clients running while the test blocks on the leader's exit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_wait_for_the_successor_of_a_leader_that_restarts_on_slow_disks() {
    let mut ground = start_on_slow_disks(400).await;
    let mut load = ground.load(options()).await;
    load.start();
    // Each of these commands waits for the cluster in another way. Database 5 has no namespace.
    let commands = [(0, "PUBLISH news hello"), (0, "KEYS absent:*"), (5, "GET absent"), (0, "PING")];
    let (router, stop) = (ground.fleet.routers()[0].redis(), CancellationToken::new());
    let clients = JoinSet::from_iter(commands.map(|command| errors_of(router, command, stop.clone())));
    let leader = ground.leader().await;
    assert_eq!(ground.fleet.terminate(leader).code(), Some(0));
    ground.restart(leader).await;
    stop.cancel();
    let errors = clients.join_all().await.concat();
    load.stop().await;
    load.read_back().await;
    let report = load.report();
    println!("restart of the leader, with 400 ms per fsync on every node:\n{report}");
    report.assert_consistent();
    report.assert_unless_starved(report.unanswered() == 0, "requests failed");
    report.assert_unless_starved(errors.is_empty(), &format!("commands failed: {errors:?}"));
}

#[tokio::test]
async fn a_cluster_on_equally_slow_disks_forms_and_keeps_its_leader_through_a_drain() {
    let ground = start_on_slow_disks(500).await;
    let mut load = ground.load(options()).await;
    load.start();
    let term = async || ground.cluster().await.expect("an answer")["term"].as_u64().expect("a term");
    let (before, follower) = (term().await, (ground.leader().await + 1) % SLOW_DISKS_PLAN.nodes);
    let drain = format!("/api/cluster/nodes/{}/drain", ground.id_in(&ground.state().await, follower).0);
    for cancel in [false, true] {
        ground.fleet.api().post(&drain, &json!({"cancel": cancel})).await.ok();
        ground.wait_settled().await;
    }
    load.stop().await;
    load.read_back().await;
    println!("500 ms per fsync on every node:\n{}", load.report());
    assert_eq!(term().await, before, "the leader was replaced");
    for node in 0..SLOW_DISKS_PLAN.nodes {
        assert!(
            !ground.fleet.process(node).logged().contains("was not reached"),
            "a node's ranges waited for its disk"
        );
    }
    load.report().assert_consistent();
    load.report().assert_no_request_failed();
}

/// Changes a setting and returns how long after the fault's start all nodes, including the stalled one, had applied it.
/// Returns `None` if that took longer than `time`.
async fn applied_by_all(grey: &Grey, time: Duration) -> Option<Duration> {
    let api = grey.ground.fleet.api();
    while grey.elapsed() < time {
        let response = api.patch("/api/cluster/settings", &json!({"rehome_after_s": 61})).await;
        if response.status == 200 {
            let version = response.json()["version"].as_u64();
            return grey.told_by(PLAN.nodes, time, |node| node["applied"].as_u64() >= version).await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    None
}

/// A node may exit when it cannot write its Raft log, which must affect clients no more than a crash.
#[tokio::test]
async fn a_full_disk_costs_no_more_than_a_crash() {
    let (mut grey, disks) = Grey::start_on_disks().await;
    for (whose, behind) in [("a follower", 1), ("the leader", 0)] {
        let node = (grey.ground.leader().await + behind) % PLAN.nodes;
        grey.begin();
        disks[node].set_full(true);
        grey.ground.settings_when_possible(&json!({"rehome_after_s": 61})).await;
        grey.lasts(Duration::from_secs(5)).await;
        disks[node].set_full(false);
        grey.ground.start_again_if_ended(node);
        let what = format!("the disk of {whose} is full");
        let unanswered = grey.end(&what, INTERRUPTED).await;
        grey.expect(unanswered == 0, || format!("{what}: {unanswered} requests were not answered"));
    }
    grey.finish().await;
}

//! A node that stops copies its last replicas to any node that stays, whatever else is down or stopping.

use futures_util::future::join_all;
use ringhold_harness::{
    cluster::{Cluster, Options},
    wait,
};
use ringhold_model::cluster::{Command, SettingsPatch};
use ringhold_rpc::Deadline;

use super::{KEYS, fill, holds, read_all, settle};

#[tokio::test]
async fn a_leader_that_stops_while_another_node_is_down_loses_nothing() {
    let mut cluster = filled(3, 2).await;
    let down = cluster.follower().await;
    kill_until_noticed(&mut cluster, &[down]).await;
    let leader = cluster.leader().await;
    stop_and_restart(cluster, &[leader], 2).await;
}

#[tokio::test]
async fn a_node_that_stops_before_a_crash_is_noticed_loses_nothing() {
    let mut cluster = filled(3, 2).await;
    let (leader, down) = (cluster.leader().await, cluster.follower().await);
    cluster.nodes[down].kill();
    stop_and_restart(cluster, &[3 - leader - down], 2).await;
}

#[tokio::test]
async fn a_node_that_stops_with_one_replica_per_range_loses_nothing() {
    let cluster = filled(3, 1).await;
    stop_and_restart(cluster, &[0], 1).await;
}

#[tokio::test]
async fn two_of_three_nodes_that_stop_together_lose_nothing() {
    stop_and_restart(filled(3, 2).await, &[0, 1], 2).await;
}

/// Only three of the five nodes run, so Raft loses its majority as soon as one of the two stopping nodes exits. Neither
/// may therefore exit before the other has handed over its ranges.
#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn two_of_five_nodes_that_stop_while_two_are_down_lose_nothing() {
    let mut cluster = filled(5, 3).await;
    wait::until("five voters", async || (cluster.nodes[0].handle().status().voters.len() == 5).then_some(())).await;
    kill_until_noticed(&mut cluster, &[3, 4]).await;
    stop_and_restart(cluster, &[0, 1], 3).await;
}

#[tokio::test]
async fn a_drained_node_takes_the_last_replicas_if_no_other_node_can() {
    let cluster = filled(2, 1).await;
    let drained = cluster.follower().await;
    let (node, deadline) = (cluster.id(drained), Deadline::after(wait::TIMEOUT));
    let handle = cluster.nodes[drained].handle();
    handle.propose(Command::Drain { node, cancel: false }, deadline).await.expect("another node is active");
    wait::until("the drain to end", async || (!holds(&cluster.state(), node)).then_some(())).await;
    stop_and_restart(cluster, &[1 - drained], 1).await;
}

async fn filled(nodes: usize, copies: u8) -> Cluster {
    let settings = SettingsPatch { replication_factor: Some(copies), ..SettingsPatch::default() };
    let cluster = Cluster::start_with(Options { nodes, settings, ..Options::for_faults() }).await;
    settle(&cluster, copies.into()).await;
    fill(&cluster.api(), KEYS, 1).await;
    cluster
}

/// Kills nodes, and waits until other nodes are the primaries of their ranges.
async fn kill_until_noticed(cluster: &mut Cluster, numbers: &[usize]) {
    let ids: Vec<_> = numbers.iter().map(|number| cluster.id(*number)).collect();
    numbers.iter().for_each(|number| cluster.nodes[*number].kill());
    wait::until("other primaries", async || {
        let state = cluster.state();
        ids.iter().all(|id| state.primaries_of(*id).next().is_none()).then_some(())
    })
    .await;
}

/// Stops nodes at the same time, starts all nodes that do not run, and checks that every item is still there.
async fn stop_and_restart(mut cluster: Cluster, numbers: &[usize], copies: usize) {
    join_all(numbers.iter().map(|number| cluster.nodes[*number].stopping()).collect::<Vec<_>>()).await;
    for number in 0..cluster.nodes.len() {
        if !cluster.nodes[number].is_running() {
            cluster.restart(number);
        }
    }
    cluster.wait_healthy().await;
    settle(&cluster, copies).await;
    read_all(&cluster.api(), KEYS, 1).await;
}

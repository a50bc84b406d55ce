//! The control plane's loops slow down in a healthy cluster, and resume on the nodes that have to deal with a failure.

use std::time::Duration;

use ringhold_raft::Handle;

use crate::cluster::{Cluster, assert_keeps_holding, wait_for};

/// An observation period that is longer than a healthy cluster needs to become idle.
const OBSERVED_FOR: Duration = Duration::from_secs(2);

fn idle_cluster() -> Cluster {
    let cluster = Cluster::started(3);
    wait_for("all nodes to become idle", || cluster.handles().iter().all(Handle::is_idle));
    cluster
}

/// Asserts that the node leaves idle mode and stays active while it leads. On a busy machine another node may take
/// over, and the former leader may then be idle as a follower.
fn assert_active_while_it_leads(leader: &Handle) {
    let is_active = || !leader.is_idle() || leader.status().leader != leader.node_id();
    wait_for("the leader to resume", is_active);
    // The expired lease causes log entries, which alone keep the leader active for a while. Observe for longer than
    // that effect lasts.
    assert_keeps_holding("the leader's usual pace", OBSERVED_FOR * 3, is_active);
}

#[test]
fn the_leader_is_not_idle_while_a_node_is_down() {
    let mut cluster = idle_cluster();
    let follower = cluster.follower();
    let leader = cluster.handle(cluster.leader());
    cluster.stop(follower);
    assert_active_while_it_leads(&leader);
}

#[test]
fn a_follower_is_not_idle_without_a_leader() {
    let mut cluster = idle_cluster();
    let (leader, survivor) = (cluster.leader(), cluster.follower());
    let other = 3 - leader - survivor;
    [other, leader].into_iter().for_each(|at| cluster.stop(at));
    let survivor = cluster.handle(survivor);
    wait_for("the follower to resume", || !survivor.is_idle());
    assert_keeps_holding("the follower's usual pace", OBSERVED_FOR, || !survivor.is_idle());
}

#[test]
fn the_leader_is_not_idle_while_a_node_is_stopping() {
    let cluster = idle_cluster();
    cluster.handle(cluster.follower()).set_stopping();
    assert_active_while_it_leads(&cluster.handle(cluster.leader()));
}

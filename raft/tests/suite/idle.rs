//! The control plane's loops slow down in a healthy cluster, and only there.

use std::time::Duration;

use ringhold_raft::Handle;

use crate::cluster::{Cluster, stays, wait_for};

/// Longer than it takes a healthy cluster to become idle.
const WATCHED_FOR: Duration = Duration::from_secs(2);

fn idle_cluster() -> Cluster {
    let cluster = Cluster::started(3);
    wait_for("all nodes to become idle", || cluster.handles().iter().all(Handle::is_idle));
    cluster
}

#[test]
fn the_leader_is_not_idle_while_a_node_is_down() {
    let mut cluster = idle_cluster();
    let follower = cluster.follower();
    let leader = cluster.handle(cluster.leader());
    cluster.stop(follower);
    wait_for("the leader to resume", || !leader.is_idle());
    stays("the leader's usual pace", WATCHED_FOR * 2, || !leader.is_idle());
}

#[test]
fn a_follower_is_not_idle_without_a_leader() {
    let mut cluster = idle_cluster();
    let (leader, survivor) = (cluster.leader(), cluster.follower());
    let other = 3 - leader - survivor;
    [other, leader].into_iter().for_each(|at| cluster.stop(at));
    let survivor = cluster.handle(survivor);
    wait_for("the follower to resume", || !survivor.is_idle());
    stays("the follower's usual pace", WATCHED_FOR, || !survivor.is_idle());
}

#[test]
fn the_leader_is_not_idle_while_a_node_is_stopping() {
    let cluster = idle_cluster();
    cluster.handle(cluster.follower()).set_stopping();
    let leader = cluster.handle(cluster.leader());
    wait_for("the leader to resume", || !leader.is_idle());
    stays("the leader's usual pace", WATCHED_FOR * 2, || !leader.is_idle());
}

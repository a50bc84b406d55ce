//! A leader that is removed and then stopped leaves a cluster that can elect another one.

use ringhold_model::cluster::Command;
use ringhold_raft::RunError;
use ringhold_rpc::Deadline;

use crate::cluster::{Cluster, WAIT_TIMEOUT, block_on, must_write, wait_for};

#[test]
fn a_leader_may_be_stopped_as_soon_as_its_removal_is_acknowledged() {
    for nodes in [2, 3] {
        let mut cluster = Cluster::started(nodes);
        let (leader, last) = (cluster.leader(), cluster.follower());
        for at in (0..nodes).filter(|at| ![leader, last].contains(at)).chain([leader]) {
            remove(&cluster, at, leader);
            cluster.stop(at);
        }
        must_write(&cluster.handle(last), "since");
    }
}

/// The only other node is down, so the change of voters cannot finish before the leader is stopped.
#[test]
fn a_removed_leader_that_is_started_again_passes_its_vote_on_before_it_ends() {
    let mut cluster = Cluster::started(2);
    let (leader, last) = (cluster.leader(), cluster.follower());
    cluster.stop(last);
    remove(&cluster, leader, leader);
    cluster.stop(leader);

    cluster.start_all();
    assert!(matches!(cluster.end_of(leader), Err(RunError::Removed(_))));
    wait_for("the last node to serve", || cluster.handle(last).is_ready());
    must_write(&cluster.handle(last), "since");
}

/// The removed leader never hears of its successor, so its stored vote still names itself as the leader.
#[test]
fn a_removed_leader_that_is_started_after_its_succession_learns_of_its_removal() {
    let mut cluster = Cluster::started(3);
    let (leader, other) = (cluster.leader(), cluster.follower());
    let removed = cluster.handle(leader).node_id().unwrap();
    remove(&cluster, leader, leader);
    wait_for("a successor", || cluster.handle(other).status().leader.is_some_and(|leader| leader != removed));
    cluster.stop(leader);

    cluster.start(leader);

    assert!(matches!(cluster.end_of(leader), Err(RunError::Removed(_))));
}

fn remove(cluster: &Cluster, at: usize, through: usize) {
    let command = Command::RemoveNode { node: cluster.handle(at).node_id().unwrap(), force: true };
    block_on(cluster.handle(through).propose(command, Deadline::after(WAIT_TIMEOUT))).unwrap();
}

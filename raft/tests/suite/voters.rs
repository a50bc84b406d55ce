//! Tests that voters lose their vote if they stay down, and regain it when they return.

use ringhold_model::cluster::{Command, SettingsPatch};
use ringhold_rpc::Deadline;

use crate::cluster::{Cluster, WAIT_TIMEOUT, block_on, must_write, wait_for};

#[test]
fn nodes_that_stay_away_lose_their_votes_and_regain_them() {
    let mut cluster = Cluster::started(5);
    let handle = cluster.handle(0);
    let patch = SettingsPatch { rehome_after_s: Some(1), ..SettingsPatch::default() };
    block_on(async { handle.propose(Command::PatchSettings { patch }, Deadline::after(WAIT_TIMEOUT)).await }).unwrap();
    let mut living: Vec<_> = (0..3).filter_map(|at| cluster.handle(at).node_id()).collect();
    living.sort();
    cluster.stop(3);
    cluster.stop(4);
    wait_for("the three living nodes to be the only voters", || handle.status().voters == living);

    // Stop a third node. The remaining two are a majority of three voters, but would not be one of five.
    let third = cluster.handle(2).node_id().unwrap();
    cluster.stop(2);
    wait_for("a plan without the third node", || {
        handle.state().plan.as_ref().is_some_and(|plan| plan.absent.contains(&third))
    });
    must_write(&handle, "two-of-three");
    assert_eq!(handle.status().voters, living, "there are never fewer than three voters");

    cluster.start_all();
    wait_for("five voters", || handle.status().voters.len() == 5);
}

#[test]
fn a_voter_that_is_down_gives_its_vote_to_a_learner_long_before_its_ranges_move() {
    let mut cluster = Cluster::started(4);
    let leader = cluster.handle(cluster.leader());
    let patch = SettingsPatch { rehome_after_s: Some(3_600), ..SettingsPatch::default() };
    block_on(async { leader.propose(Command::PatchSettings { patch }, Deadline::after(WAIT_TIMEOUT)).await }).unwrap();
    for round in 0..2 {
        let voters = leader.status().voters;
        let is_voting_follower = |at: &usize| {
            cluster.handle(*at).node_id().is_some_and(|id| voters.contains(&id) && Some(id) != leader.node_id())
        };
        let at = cluster.running().into_iter().find(is_voting_follower).unwrap();
        let id = cluster.handle(at).node_id().unwrap();
        cluster.stop(at);
        if round == 0 {
            wait_for("the vote to move", || !leader.status().voters.contains(&id));
        }
        must_write(&leader, &format!("round-{round}"));
    }
}

/// Were it to resume its term, an outdated copy of its data folder could lead too (rule C8).
#[test]
fn a_leader_that_has_given_its_vote_away_does_not_lead_after_a_restart() {
    let mut cluster = Cluster::started(2);
    let (leader, other) = (cluster.leader(), cluster.follower());
    let (handle, term) = (cluster.handle(leader), cluster.handle(leader).status().term);
    handle.set_stopping();
    assert!(block_on(handle.loses_vote(Deadline::after(WAIT_TIMEOUT))));
    must_write(&handle, "before");
    cluster.stop(other);
    cluster.stop(leader);

    cluster.start(leader);
    cluster.start(other);

    must_write(&cluster.handle(leader), "after");
    assert_eq!(cluster.leader(), other);
    assert!(cluster.handle(other).status().term > term);
}

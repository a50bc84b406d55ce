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

//! Tests that nodes form exactly one cluster.

use std::{thread, time::Duration};

use ringhold_model::{
    NodeId,
    cluster::{Command, NodeState},
};
use ringhold_raft::{BuildError, Formation, Listen, Node, Options};
use ringhold_rpc::Deadline;

use crate::cluster::{Cluster, WAIT_TIMEOUT, assert_keeps_holding, block_on, must_write, wait_for};

#[test]
fn a_node_alone_is_a_cluster_at_once() {
    let mut cluster = Cluster::of_seeds(1);
    cluster.slots[0].formation = Formation::Alone;
    cluster.start_all();
    cluster.wait_healthy();
    let handle = cluster.handle(0);
    assert_eq!(handle.node_id(), Some(NodeId(1)));
    let state = handle.state();
    assert_eq!(state.ranges.len(), 64);
    assert!(state.ranges.iter().all(|range| range.primary == Some(NodeId(1))));
    must_write(&handle, "x");
}

#[test]
fn three_seeds_started_in_any_order_form_exactly_one_cluster() {
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
        let mut cluster = Cluster::of_seeds(3);
        for at in order {
            cluster.start(at);
        }
        cluster.wait_healthy();
        let ids: Vec<_> = cluster.handles().iter().map(|handle| handle.cluster_id()).collect();
        assert!(ids.iter().all(|id| *id == ids[0] && id.0 != 0), "{ids:?}");
        let mut addresses: Vec<_> = cluster.slots.iter().map(|slot| slot.address.clone()).collect();
        addresses.sort();
        for (at, slot) in cluster.slots.iter().enumerate() {
            let seat = addresses.iter().position(|address| *address == slot.address).unwrap() as u64 + 1;
            assert_eq!(cluster.handle(at).node_id(), Some(NodeId(seat)));
        }
        let state = cluster.handle(0).state();
        assert!(state.ranges.iter().all(|range| range.primary.is_some()), "every range has an owner");
        assert_eq!(cluster.handle(0).status().voters.len(), 3);
    }
}

#[test]
fn no_cluster_forms_while_a_seed_is_missing() {
    let mut cluster = Cluster::of_seeds(3);
    cluster.start(0);
    cluster.start(1);
    assert_keeps_holding("no cluster without the third seed", Duration::from_secs(2), || {
        cluster.handles().iter().all(|handle| !handle.state().is_formed() && !handle.is_ready())
    });
    cluster.start(2);
    cluster.wait_healthy();
}

#[test]
fn five_seeds_have_five_voters_and_two_seeds_one() {
    let cluster = Cluster::started(5);
    assert_eq!(cluster.handle(0).status().voters.len(), 5);
    let pair = Cluster::started(2);
    assert_eq!(pair.handle(0).status().voters.len(), 1);
    assert_eq!(pair.handle(0).status().learners.len(), 1);
}

#[test]
fn a_fourth_seed_gets_its_id_from_the_formed_cluster() {
    let cluster = Cluster::started(4);
    let mut ids: Vec<_> = cluster.handles().iter().filter_map(|handle| handle.node_id()).collect();
    ids.sort();
    assert_eq!(ids, [1, 2, 3, 4].map(NodeId));
}

#[test]
fn seeds_with_different_lists_do_not_form_a_cluster() {
    let mut cluster = Cluster::of_seeds(2);
    let mut longer: Vec<_> = cluster.slots.iter().map(|slot| slot.address.clone()).collect();
    longer.push("127.0.0.1:1".to_owned());
    longer.sort();
    let last = cluster.slots.iter().position(|slot| slot.address == longer[longer.len() - 1]).unwrap();
    cluster.slots[last].formation = Formation::Seeds(longer);
    cluster.start_all();
    assert_keeps_holding("no cluster from two lists", Duration::from_secs(2), || {
        cluster.handles().iter().all(|handle| !handle.state().is_formed())
    });
}

/// A seed that consented under the wrong list got a different node id than the corrected list gives it.
#[test]
fn a_list_of_seeds_can_be_corrected_before_the_cluster_is_formed() {
    let mut cluster = Cluster::of_seeds(3);
    cluster.slots.sort_by(|one, other| one.address.cmp(&other.address));
    let addresses: Vec<_> = cluster.slots.iter().map(|slot| slot.address.clone()).collect();
    cluster.slots[2].formation = Formation::Seeds(addresses[1..].to_vec());
    cluster.start_all();
    wait_for("the second seed's consent to the wrong list", || cluster.handle(1).node_id() == Some(NodeId(2)));
    cluster.stop(0);
    cluster.stop(1);
    cluster.slots[1].formation = Formation::Seeds(addresses[1..].to_vec());
    cluster.slots[0].formation = Formation::Join(addresses[1..].to_vec());
    cluster.start(1);
    cluster.start(0);
    cluster.wait_healthy();
    assert_eq!(cluster.handle(1).node_id(), Some(NodeId(1)));
    let mut ids: Vec<_> = cluster.handles().iter().filter_map(|handle| handle.node_id()).collect();
    ids.sort();
    assert_eq!(ids, [1, 2, 3].map(NodeId));
    must_write(&cluster.handle(0), "x");
}

#[test]
fn a_seed_that_is_not_in_its_own_list_is_told_so_at_its_start() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options {
        formation: Formation::Seeds(vec!["a:1".to_owned(), "b:1".to_owned()]),
        ..Options::new(dir.path(), Listen::At("127.0.0.1:0".to_owned()))
    };
    let Err(BuildError::Settings(why)) = Node::build(options) else { panic!("it was built") };
    assert!(why.contains("a:1") && why.contains("--join"), "{why}");
}

#[test]
fn a_node_that_listens_everywhere_must_say_where_it_is_reached() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options::new(dir.path(), Listen::At("0.0.0.0:0".to_owned()));
    assert!(matches!(Node::build(options), Err(BuildError::Settings(_))));
}

#[test]
fn a_node_that_stops_while_it_joins_goes_on_later() {
    for delay_ms in [0, 60, 120, 180, 250] {
        let mut cluster = Cluster::started(1);
        let at = cluster.add_slot(Formation::Join(vec![cluster.slots[0].address.clone()]));
        cluster.start(at);
        thread::sleep(Duration::from_millis(delay_ms));
        cluster.stop(at);
        cluster.start(at);
        cluster.wait_healthy();
        assert_eq!(cluster.handle(at).node_id(), Some(NodeId(2)), "it registered once");
    }
}

#[test]
fn a_node_joins_a_running_cluster_through_any_member() {
    let mut cluster = Cluster::started(3);
    must_write(&cluster.handle(0), "before");
    let through = cluster.slots[cluster.follower()].address.clone();
    let at = cluster.add_slot(Formation::Join(vec![through]));
    cluster.start(at);
    cluster.wait_healthy();
    let joined = cluster.handle(at);
    assert_eq!(joined.node_id(), Some(NodeId(4)));
    assert!(joined.state().namespace_id("before").is_some());
    assert_eq!(joined.status().voters.len(), 3);
    must_write(&joined, "after");
}

#[test]
fn joining_nodes_make_a_single_node_cluster_one_of_three_voters() {
    let mut cluster = Cluster::started(1);
    let through = cluster.slots[0].address.clone();
    for _ in 0..2 {
        let at = cluster.add_slot(Formation::Join(vec![through.clone()]));
        cluster.start(at);
    }
    cluster.wait_healthy();
    wait_for("three voters", || cluster.handle(0).status().voters.len() == 3);
}

#[test]
fn a_wiped_seed_that_is_cut_off_forms_no_cluster_of_its_own() {
    let mut cluster = Cluster::started(3);
    // Wipe the seed with the lowest address, because only that seed could propose a second cluster.
    let lowest = (0..3).min_by_key(|at| cluster.slots[*at].address.clone()).unwrap();
    for at in 0..3 {
        cluster.stop(at);
    }
    cluster.wipe(lowest);
    cluster.start(lowest);
    assert_keeps_holding("a wiped seed stays without a cluster", Duration::from_secs(2), || {
        let handle = cluster.handle(lowest);
        !handle.state().is_formed() && !handle.is_ready()
    });
    for at in 0..3 {
        if at != lowest {
            cluster.start(at);
        }
    }
    cluster.wait_healthy();
    assert!(cluster.handle(lowest).node_id() > Some(NodeId(3)));
}

#[test]
fn a_wiped_seed_comes_back_under_a_new_id_and_the_voters_are_three_again() {
    let mut cluster = Cluster::started(3);
    let wiped = cluster.follower();
    let old = cluster.handle(wiped).node_id().unwrap();
    cluster.stop(wiped);
    cluster.wipe(wiped);
    cluster.start(wiped);
    cluster.wait_healthy();
    let new = cluster.handle(wiped).node_id().unwrap();
    assert!(new > old, "{new} after {old}");
    let other = cluster.running().into_iter().find(|at| *at != wiped).unwrap();
    assert_eq!(cluster.handle(other).state().nodes[&old].state, NodeState::Gone);
    wait_for("the old id to leave the membership", || {
        let status = cluster.handle(other).status();
        status.voters.contains(&new) && status.voters.len() == 3 && !status.learners.contains(&old)
    });
}

/// A removed node that still votes would cost the others their majority, and a removed leader must not keep leading.
#[test]
fn a_cluster_is_scaled_in_to_one_node() {
    // The leader is removed first, second, or not at all.
    for slot in 0..3 {
        let mut cluster = Cluster::started(3);
        let leader = cluster.leader();
        let mut order: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
        order.insert(slot, leader);
        let stays = cluster.handle(order[2]);
        for at in &order[..2] {
            let id = cluster.handle(*at).node_id().unwrap();
            let remove = Command::RemoveNode { node: id, force: true };
            block_on(stays.propose(remove, Deadline::after(WAIT_TIMEOUT))).unwrap();
            wait_for("one voter that stays", || {
                let voters = stays.status().voters;
                let agrees = |other: usize| other == *at || cluster.handle(other).status().voters == voters;
                voters.len() == 1 && voters[0] != id && cluster.running().into_iter().all(agrees)
            });
            cluster.stop(*at);
        }
        must_write(&stays, "since");
    }
}

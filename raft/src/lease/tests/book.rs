//! Tests of when the lease book grants a lease, and when it counts one as ended.

use ringhold_model::{
    Incarnation, NodeId,
    cluster::NodeState,
    wire::{LeaseRefusal, LeaseRequest},
};

use super::world::{BEGAN, LEASE, LOG_END, World};
use crate::lease::{Beginning, LeaseBook};

/// The lease duration as the leader counts it, including the 2 % clock margin.
const COUNTED: u64 = 1_020;

fn settled() -> World {
    World::settled()
}

#[test]
fn a_lease_ends_when_it_is_not_renewed_and_may_come_back() {
    let mut world = settled();
    assert_eq!(world.possible_holders(), [0; 0]);
    world.renew(2).unwrap();
    assert_eq!((world.holders(), world.possible_holders()), (vec![2], vec![2]));
    assert_eq!(world.take_from(2), Err(NodeId(2)));
    world.pass(COUNTED - 1);
    assert_eq!(world.holders(), [2]);
    world.pass(1);
    assert!(world.holders().is_empty() && world.possible_holders().is_empty());
    assert_eq!(world.leases().nodes[&NodeId(2)].down_ms, Some(0));
    world.pass(70);
    assert_eq!(world.leases().nodes[&NodeId(2)].down_ms, Some(70));
    world.renew(2).unwrap();
    assert_eq!(world.holders(), [2], "it is the same process, with its data");
}

#[test]
fn a_lease_counts_from_when_it_was_asked_for_also_if_it_is_granted_late() {
    let mut world = settled();
    let (request, arrived) = (world.request(2), world.now);
    let admission = world.admit(&request).unwrap();
    world.pass(300);
    world.decide(&request, admission, arrived).unwrap();
    world.pass(COUNTED - 301);
    assert_eq!(world.holders(), [2]);
    world.pass(1);
    assert!(world.possible_holders().is_empty());
}

#[test]
fn an_admitted_node_counts_as_a_possible_lease_holder() {
    let mut world = settled();
    let (request, arrived) = (world.request(2), world.now);
    let admission = world.admit(&request).unwrap();
    assert_eq!((world.holders(), world.possible_holders()), (vec![], vec![2]), "barriers wait for it");
    assert_eq!(world.take_from(2), Err(NodeId(2)), "and nothing is taken from it");
    let index = world.entry();
    world.state.barrier_at = index;
    world.node(2).touched_at = index;
    world.pass(LEASE / 2 - 1);
    assert_eq!(world.decide(&request, admission, arrived), Ok(()), "it did act by all there was");
    world.pass(2 * LEASE);
    let admission = world.admit(&world.request(2)).unwrap();
    world.pass(LEASE / 2);
    assert_eq!(world.possible_holders(), [0; 0], "nobody answered");
    assert_eq!(world.decide(&request, admission, world.now), Err(LeaseRefusal::NoMajority), "it is too late now");
}

#[test]
fn a_lagging_node_is_refused_at_once_and_delays_no_removal() {
    let mut world = settled();
    let index = world.entry();
    world.node(2).touched_at = index;
    for _ in 0..5 {
        let request = ringhold_model::wire::RenewRequest { data_plane_index: index - 1, ..world.request(2) };
        assert_eq!(world.admit(&request).map(|_| ()), Err(LeaseRefusal::Behind(index)));
    }
    assert!(world.take_from(2).is_ok());
}

/// Returns a world whose leader has yet to apply the last entry of its initial log (rule L3).
fn behind() -> World {
    let mut world = World::new();
    world.log_applied = LOG_END - 1;
    world.state.applied = LOG_END - 1;
    let voters = vec![world.state.nodes.keys().copied().collect()];
    let beginning = Beginning { me: NodeId(1), voters, log_end: LOG_END, now_ms: BEGAN, lost: None };
    world.book = LeaseBook::open(LEASE, beginning);
    world
}

#[test]
fn what_a_leader_admits_before_it_has_caught_up_is_checked_when_it_has() {
    let mut world = behind();
    let (request, arrived) = (world.request(2), world.now);
    let admission = world.admit(&request).unwrap();
    assert_eq!(world.decide(&request, admission, arrived), Err(LeaseRefusal::NoMajority));
    let index = world.entry();
    assert_eq!(index, LOG_END);
    world.node(2).touched_at = index;
    assert_eq!(world.decide(&request, admission, arrived), Err(LeaseRefusal::Behind(index)), "it did not know of that");
}

#[test]
fn only_the_current_process_of_a_living_node_gets_one() {
    let mut world = settled();
    let old = world.request(2);
    let index = world.entry();
    world.node(2).incarnation = Some(Incarnation(index));
    world.node(3).state = NodeState::Gone;
    assert_eq!(world.ask(&old), Err(LeaseRefusal::NotCurrent));
    assert_eq!(world.renew(3), Err(LeaseRefusal::NotCurrent));
    world.renew(2).unwrap();
    world.node(1).incarnation = None;
    let never_started = ringhold_model::wire::RenewRequest { node: NodeId(1), ..old };
    assert_eq!(world.ask(&never_started), Err(LeaseRefusal::NotCurrent));
    world.node(2).state = NodeState::Leaving;
    world.renew(2).unwrap();
}

#[test]
fn a_process_that_has_just_started_has_time_to_ask() {
    let mut world = settled();
    world.pass_with(3 * LEASE, &[1]);
    let index = world.entry();
    world.node(2).incarnation = Some(Incarnation(index));
    world.look();
    assert!(world.book.may_hold(NodeId(2), world.now), "nobody removes it yet");
    assert_eq!(world.holders(), [1], "but nobody counts on it either");
    world.pass_with(COUNTED, &[1]);
    assert!(!world.book.may_hold(NodeId(2), world.now));
}

#[test]
fn a_process_gets_a_lease_as_soon_as_its_start_is_applied() {
    let mut world = settled();
    let index = world.entry();
    world.node(2).incarnation = Some(Incarnation(index));
    let request = world.request(2);
    assert!(world.book.admit(&request, world.now, &world.state).is_ok(), "also before the next look");
}

#[test]
fn while_a_lease_runs_the_node_has_to_keep_up_but_not_with_the_very_last_entry() {
    let mut world = settled();
    world.renew(2).unwrap();
    for _ in 0..40 {
        let data_plane_index = world.log_applied;
        let index = world.entry();
        world.node(2).touched_at = index;
        world.state.barrier_at = index;
        assert_eq!(
            world.renew_at_index(2, data_plane_index),
            Ok(()),
            "barriers wait for it, and nothing goes without its word"
        );
        world.pass(100);
    }
    world.pass(COUNTED);
    let index = world.entry();
    world.node(2).touched_at = index;
    assert_eq!(world.renew_at_index(2, index - 1), Err(LeaseRefusal::Behind(index)), "now it has none");
    assert_eq!(world.renew_at_index(2, index), Ok(()));
}

#[test]
fn a_node_that_lags_by_a_lease_duration_is_refused() {
    let mut world = settled();
    world.renew(2).unwrap();
    let data_plane_index = world.log_applied;
    let index = world.entry();
    world.pass_with(LEASE - 200, &[2]);
    assert_eq!(world.renew_at_index(2, data_plane_index), Ok(()), "not for so long");
    world.pass(300);
    assert_eq!(world.renew_at_index(2, data_plane_index), Err(LeaseRefusal::Behind(index)));
}

#[test]
fn a_new_leader_grants_at_once_and_removes_later() {
    let mut world = World::new();
    world.renew(2).unwrap();
    assert_eq!(world.holders(), [2]);
    assert_eq!(world.possible_holders(), [1, 2, 3], "leases of an earlier leader may run");
    assert!(!world.leases().may_remove && world.leases().may_hold(NodeId(3)));
    world.book.heard(NodeId(1), BEGAN, 300);
    world.book.heard(NodeId(3), BEGAN + 20, 270);
    assert_eq!(world.book.unheard(world.now).len(), 1);
    world.pass(770);
    assert!(world.leases().may_remove);
    assert!(world.book.unheard(world.now).is_empty(), "nobody is asked any more");
    assert_eq!(world.possible_holders(), [2]);
}

#[test]
fn after_a_pause_of_the_leader_holders_count_as_neither_down_nor_alive() {
    let mut world = settled();
    world.pass_with(2 * LEASE, &[1, 2]);
    world.now += 5 * LEASE;
    world.look();
    assert_eq!(world.holders(), [0; 0]);
    assert_eq!(world.possible_holders(), [1, 2], "3 was down before");
    assert_eq!(world.leases().nodes[&NodeId(3)].down_ms, Some(0), "the time it is down counts anew");
    world.pass(COUNTED);
    assert_eq!(world.possible_holders(), [0; 0]);
    world.pass(400);
    assert_eq!(world.leases().nodes[&NodeId(2)].down_ms, Some(400));
}

#[test]
fn a_leader_that_was_paused_restarts_its_wait_for_earlier_leases() {
    let mut world = World::new();
    world.now += 4 * LEASE;
    world.look();
    assert_eq!(world.possible_holders(), [1, 2, 3]);
    world.pass(COUNTED);
    assert_eq!(world.possible_holders(), [0; 0]);
}

#[test]
fn a_node_gets_no_lease_until_its_removal_is_applied_or_cancelled() {
    let mut world = settled();
    let taking = world.take_from(2).unwrap();
    assert_eq!(world.renew(2), Err(LeaseRefusal::Leaving));
    world.renew(3).unwrap();
    world.book.placed(taking, LOG_END + 2);
    world.entry();
    assert_eq!(world.renew(2), Err(LeaseRefusal::Leaving), "another entry was applied");
    world.entry();
    world.renew(2).unwrap();
    world.pass(COUNTED);
    let taking = world.take_from(2).unwrap();
    world.book.given_up(taking);
    world.renew(2).unwrap();
}

#[test]
fn a_refused_node_loses_its_lease_and_may_get_one_later() {
    let mut world = settled();
    world.renew(2).unwrap();
    world.book.turn_away(NodeId(2), world.now);
    assert_eq!(world.renew(2), Err(LeaseRefusal::Leaving));
    assert_eq!(world.take_from(2), Err(NodeId(2)));
    world.pass(COUNTED);
    assert_eq!(world.renew(2), Err(LeaseRefusal::Leaving));
    assert!(world.take_from(2).is_ok());
    let mut world = settled();
    world.book.turn_away(NodeId(2), world.now);
    world.pass(LEASE * 5 / 4);
    world.renew(2).unwrap();
}

#[test]
fn reports_are_recorded_even_if_the_lease_is_refused() {
    let mut world = settled();
    let request = ringhold_model::wire::RenewRequest { is_stopping: true, data_plane_index: 0, ..world.request(2) };
    world.node(2).touched_at = LOG_END;
    assert!(world.ask(&request).is_err());
    assert!(world.leases().nodes[&NodeId(2)].is_stopping);
    world.renew(3).unwrap();
    assert!(world.leases().stays(NodeId(3)) && !world.leases().stays(NodeId(2)));
}

#[test]
fn the_reply_to_routers_lists_everyone_who_is_not_gone() {
    let mut world = settled();
    world.node(3).state = NodeState::Gone;
    world.node(2).incarnation = None;
    world.look();
    world.renew(1).unwrap();
    world.pass(30);
    let reply = world.leases().reply(&world.state);
    let listed: Vec<_> = reply.nodes.iter().map(|node| (node.node.0, node.is_held, node.since_ms)).collect();
    assert_eq!(listed, [(1, true, 30), (2, false, 530)]);
    let mut new = World::new();
    new.look();
    assert!(new.leases().reply(&new.state).nodes.iter().all(|node| node.is_held), "an earlier leader's may run");
}

/// Returns a request from node 2 that reports `given_up` leases as given up.
fn after(world: &World, given_up: u64) -> LeaseRequest {
    LeaseRequest { given_up, ..world.request(2).into() }
}

#[test]
fn a_lease_that_was_given_up_has_ended_for_the_leader_too() {
    let mut world = settled();
    world.renew(2).unwrap();
    let (late, arrived) = (world.request(2), world.now);
    let admission = world.admit(&late).unwrap();
    world.pass(100);
    assert_eq!(world.take_from(2), Err(NodeId(2)));
    assert_eq!(world.book.take_word(&after(&world, 1), world.now), Ok(()));
    assert!(world.holders().is_empty() && world.possible_holders().is_empty());
    assert_eq!(world.decide(&late, admission, arrived), Err(LeaseRefusal::NoMajority), "the node would not take it");
    assert!(world.take_from(2).is_ok());
}

#[test]
fn only_the_lease_that_was_given_up_ends() {
    let mut world = settled();
    for report in [after(&world, 1), after(&world, 1), after(&world, 0)] {
        assert_eq!(world.book.take_word(&report, world.now), Ok(()));
        world.renew(2).unwrap();
        world.pass(100);
    }
    assert_eq!((world.holders(), world.possible_holders()), (vec![2], vec![2]));
    let (again, overtaken) = (after(&world, 1), after(&world, 0));
    assert_eq!(world.book.take_word(&again, world.now), Ok(()));
    assert_eq!(world.book.take_word(&overtaken, world.now), Ok(()));
    assert_eq!((world.holders(), world.possible_holders()), (vec![2], vec![2]), "it was asked for since");
}

#[test]
fn of_renewals_that_overlap_the_one_asked_last_counts() {
    let mut world = settled();
    let (request, asked) = (world.request(2), world.now);
    let first = world.admit(&request).unwrap();
    world.pass(200);
    let second = world.admit(&request).unwrap();
    world.pass(100);
    world.decide(&request, second, world.now).unwrap();
    world.decide(&request, first, world.now).unwrap();
    world.pass(asked + 200 + COUNTED - world.now - 1);
    assert_eq!((world.holders(), world.possible_holders()), (vec![2], vec![2]));
}

#[test]
fn a_node_that_does_not_hear_the_leader_gets_no_lease() {
    let mut world = settled();
    let unheard = |unheard_ms| LeaseRequest { unheard_ms, ..after(&world, 0) };
    let (deaf, slow) = (unheard(LEASE / 2 + 1), unheard(LEASE / 2));
    assert_eq!(world.book.take_word(&deaf, world.now), Err(LeaseRefusal::Unheard));
    assert_eq!(world.book.take_word(&slow, world.now), Ok(()));
}

#[test]
fn a_leader_does_not_wait_for_its_own_first_entry_unless_others_follow_it() {
    for (first, is_caught_up) in [(LOG_END, true), (LOG_END - 1, false)] {
        let mut world = behind();
        world.look();
        assert!(!world.book.is_caught_up());
        world.book.begins_with(first);
        world.book.begins_with(first);
        assert_eq!(world.book.is_caught_up(), is_caught_up, "the leadership begins with entry {first}");
    }
}

//! Proves that each lease rule is needed: its scenario is safe with the rule, and unsafe when a fail point disables the
//! rule.

use std::thread;

use ringhold_model::{
    fail_point::FailPoint::{self, *},
    wire::{LeaseRefusal, LeaseRequest},
};

use super::world::{BEGAN, LEASE, LOG_END, World};
use crate::lease::{Beginning, Holder, LeaseBook};

/// A scenario. It returns true if the unsafe outcome occurred.
type Harm = fn() -> bool;

/// A grant is delayed for longer than the lease lasts. Returns whether the node still serves when the leader removes it
/// (rule L1).
fn late_grant() -> bool {
    let mut world = World::settled();
    let sent = world.now;
    world.renew(2).unwrap();
    world.pass(LEASE + LEASE / 10);
    let mut holder = Holder::default();
    holder.granted(holder.ask(sent), world.now, LEASE as u32);
    let taken = world.take_from(2).is_ok();
    assert!(taken, "its time is up, as the leader counts");
    holder.holds(world.now)
}

/// The round that confirmed the leader began before the request arrived. Returns whether the lease is granted anyway
/// (rule L2).
fn old_round() -> bool {
    let mut world = World::settled();
    let request = world.request(2);
    let admission = world.admit(&request).unwrap();
    let arrived = world.now;
    world.pass(40);
    let answer = world.decide(&request, admission, arrived - 1);
    assert!(matches!(answer, Ok(()) | Err(LeaseRefusal::NoMajority)));
    answer.is_ok()
}

/// A restarted leader has yet to apply the end of its log, which might hold a removal. Returns whether it grants a
/// lease (rule L3).
fn unapplied_log() -> bool {
    let mut world = World::new();
    let voters = vec![world.state.nodes.keys().copied().collect()];
    let beginning = Beginning { me: world.request(1).node, voters, log_end: LOG_END + 1, now_ms: BEGAN, lost: None };
    world.book = LeaseBook::open(LEASE, beginning);
    world.look();
    let granted = world.renew(2).is_ok();
    world.entry();
    assert!(world.renew(2).is_ok(), "once it is applied");
    granted
}

/// A node requests a lease while its removal is in flight. Returns whether the lease is granted (rule L4).
fn renewal_meets_removal() -> bool {
    let mut world = World::settled();
    let taking = world.take_from(2).unwrap();
    world.book.placed(taking, LOG_END + 1);
    let granted = world.renew(2).is_ok();
    let index = world.entry();
    world.node(2).touched_at = index;
    assert!(world.renew(2).is_ok(), "once it is applied here and there");
    granted
}

/// A node without a lease has not applied its own removal yet. Returns whether it gets a lease (rule L5).
fn behind_its_removal() -> bool {
    let mut world = World::settled();
    let index = world.entry();
    world.node(2).touched_at = index;
    world.renew_at_index(2, index - 1).is_ok()
}

/// A node without a lease has not applied a clear, whose barrier did not wait for it. Returns whether it gets a lease
/// (rule L5).
fn behind_a_barrier() -> bool {
    let mut world = World::settled();
    world.state.barrier_at = world.entry();
    world.renew_at_index(2, world.state.barrier_at - 1).is_ok()
}

/// A node keeps renewing while its data plane falls further and further behind. Returns whether all renewals are
/// granted (rule L5).
fn falls_behind() -> bool {
    let mut world = World::settled();
    let data_plane_index = world.entry();
    for _ in 0..30 {
        if world.renew_at_index(2, data_plane_index).is_err() {
            return false;
        }
        world.entry();
        world.pass(100);
    }
    true
}

/// An earlier leader may have granted a lease 400 ms before this one took office. Returns whether a node can be removed
/// at once (rule L6).
fn forgotten_lease() -> bool {
    let mut world = World::new();
    world.book.heard(world.request(1).node, BEGAN, 400);
    world.book.heard(world.request(2).node, BEGAN, 400);
    let taken = world.take_from(3).is_ok();
    world.pass(LEASE * 102 / 100 - 401);
    assert!(world.take_from(3).is_err() || taken, "not a moment earlier");
    world.pass(1);
    assert!(world.take_from(3).is_ok(), "in the end it ended");
    taken
}

/// The leader is paused for three lease durations. Returns whether it can then remove a node that had no chance to
/// renew (rule L7).
fn paused_leader() -> bool {
    let mut world = World::settled();
    world.renew(2).unwrap();
    world.now += 3 * LEASE;
    world.look();
    world.take_from(2).is_ok()
}

/// A node's request is admitted but not granted yet. Returns whether the node can be removed meanwhile (rule L1).
fn removal_meets_admission() -> bool {
    let mut world = World::settled();
    let request = world.request(2);
    world.admit(&request).unwrap();
    world.take_from(2).is_ok()
}

/// A node gives up its lease while a grant is in flight. Returns whether that grant lets it serve after its removal
/// (rule L10).
fn grant_after_giving_up() -> bool {
    let mut world = World::settled();
    let mut holder = Holder::default();
    let asked = holder.ask(world.now);
    world.renew(2).unwrap();
    holder.give_up();
    let report = LeaseRequest { given_up: holder.given_up(), ..world.request(2).into() };
    world.book.take_word(&report, world.now).unwrap();
    assert!(world.take_from(2).is_ok(), "it said so itself");
    holder.granted(asked, world.now, LEASE as u32);
    holder.holds(world.now)
}

#[test]
fn every_rule_prevents_its_unsafe_outcome() {
    let table: [(FailPoint, Harm); 11] = [
        (CountLeaseFromAnswer, late_grant),
        (GrantUnconfirmed, old_round),
        (LeadBeforeCaughtUp, unapplied_log),
        (RenewWhileTaking, renewal_meets_removal),
        (GrantToLaggards, behind_its_removal),
        (GrantToLaggards, behind_a_barrier),
        (GrantToLaggards, falls_behind),
        (ForgetAdmissions, removal_meets_admission),
        (ForgetFormerLeases, forgotten_lease),
        (IgnoreStandstill, paused_leader),
        (TakeLeaseGivenUp, grant_after_giving_up),
    ];
    for (rule, harm) in table {
        assert!(!harm(), "{rule:?} is not set");
        let broken = thread::spawn(move || {
            rule.set();
            harm()
        });
        assert!(broken.join().unwrap() || !cfg!(debug_assertions), "{rule:?} is set, and nothing came of it");
    }
}

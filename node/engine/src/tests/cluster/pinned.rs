//! Regression tests for replication. Each one fails if the rule in its name is broken.

use ringhold_model::{
    cluster::{Command, Reply},
    config::CacheConfig,
    wire::{Action, Fault, Selection},
};

use super::{
    calm::{WIDE, commit_outcome, settled},
    world::World,
};
use crate::{
    GatherLimits, Outcome,
    tests::rig::{New, unlimited},
};

/// Returns a cluster with one replica of each range. Range 0 is on the node at index 0.
pub(super) fn single() -> World {
    let mut world = World::with(unlimited(), 1, false, 300);
    world.deliver_all();
    world
}

#[test]
fn effects_are_kept_for_a_pending_member_while_its_fill_starts() {
    let mut world = World::calm();
    let keys: Vec<String> = (0..3).map(|n| world.key_in(0, n)).collect();
    world.plan_for(&[0, 1, 2]);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    assert!(world.send((0, 2), WIDE), "the beginning");
    for key in &keys {
        drop(world.set(0, key, "1"));
        world.exchange((0, 1));
    }
    world.deliver_all();
    let changes = world.promotions(0);
    assert_eq!(changes.len(), 1);
    world.log.propose(Command::Promote { changes }).unwrap();
    world.apply_state_on_all();
    world.nudge_all();
    world.assert_equal(0);
    assert_eq!(world.get_at_replica(2, &keys[0]), Ok(Some("1".into())));
}

#[test]
fn a_replica_is_not_promoted_before_it_holds_what_was_committed_without_it() {
    let mut world = single();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    world.add_pending(0, 2);
    world.apply_state_on_all();
    while world.send((0, 2), GatherLimits { bytes_max: 1, ..WIDE }) {
        world.deliver((0, 2), true);
        let is_compared = world.has_compared((0, 2));
        if is_compared {
            break;
        }
        world.deliver_response((0, 2));
    }
    // The pending member does not have to acknowledge writes yet, so this one is committed without it. The member must
    // then not be promoted until it has received the write.
    let set = world.set(0, &key, "2");
    assert!(set.commit.is_none());
    assert!(world.deliver_response((0, 2)), "digests are equal");
    assert_eq!(world.promotions(0), []);
    world.exchange((0, 2));
    assert_eq!(world.promotions(0).len(), 1);
}

#[test]
fn a_commit_notice_on_a_lost_connection_is_resent() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    drop(world.set(0, &key, "1"));
    world.exchange((0, 1));
    assert!(!world.send((0, 1), GatherLimits { tells: false, ..WIDE }), "it waits while others are under way");
    assert!(world.send((0, 1), WIDE), "that it is committed");
    world.lose((0, 1));
    assert_eq!(world.get_at_replica(1, &key), Err(Fault::NotCommitted));
    world.deliver_all();
    assert_eq!(world.get_at_replica(1, &key), Ok(Some("1".into())));
}

#[test]
fn a_range_opens_though_its_new_primary_holds_nothing_but_replicas() {
    let mut world = World::calm_with(CacheConfig { max_items: 10, ..unlimited() });
    world.hand_over(1, 2);
    world.apply_state_on_all();
    world.deliver_all();
    for n in 0..5 {
        for (range, primary) in [(0, 0), (1, 2)] {
            let key = world.key_in(range, n);
            world.put(primary, &key, "1");
        }
    }
    let keys: Vec<String> = (5..8).map(|n| world.key_in(0, n)).collect();
    let mut sets: Vec<_> = keys.iter().map(|key| world.set(0, key, "1")).collect();
    world.hand_over(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    assert_eq!(commit_outcome(&mut sets[0]).map(|result| result.lost), Some(vec![]));
    assert!(world.get(1, &keys[0]).is_ok(), "it is open");
    world.nudge_all();
    assert!(world.nodes[1].engine.shared.total.items() <= 10, "what was too much went at once");
    world.assert_equal(0);
    world.assert_equal(1);
}

#[test]
fn a_retry_over_a_loss_of_all_replicas_is_unknown() {
    let mut world = single();
    let key = world.key_in(0, 0);
    let n = world.n();
    let set = || Action::Set { n, record: New::value(b"1").record() };
    assert!(matches!(settled(world.execute(0, &key, set(), false)), Outcome::Stored { .. }));
    world.nodes[0].set_lease(false);
    assert_eq!(world.reset_range(0, 1), Ok(Reply::Moved(1)));
    world.apply_state_on_all();
    let again = settled(world.execute_as(1, &key, set(), false, true));
    assert!(matches!(again, Outcome::Failed(Fault::Unknown)), "{again:?}");
    assert_eq!(world.get(1, &key), Ok(None));
    world.put(1, &key, "2");
    world.mono_ms += 60_000;
    let late = world.n();
    let set = Action::Set { n: late, record: New::value(b"3").record() };
    assert!(matches!(settled(world.execute_as(1, &key, set, false, true)), Outcome::Stored { .. }));
}

#[test]
fn a_long_history_comes_in_several_promises() {
    let mut world = World::calm();
    let keys: Vec<String> = (0..5).map(|n| world.key_in(0, n)).collect();
    let value = format!("\"{}\"", "x".repeat(700_000));
    let mut sets: Vec<_> = keys.iter().map(|key| world.set(0, key, &value)).collect();
    world.hand_over(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    for set in &mut sets {
        assert_eq!(commit_outcome(set).map(|result| result.lost), Some(vec![]));
    }
    assert_eq!(world.get(1, &keys[4]), Ok(Some(value)));
    world.assert_equal(0);
}

#[test]
fn a_range_that_is_wiped_takes_nothing_before_the_end() {
    let mut world = single();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    world.nodes[0].set_lease(false);
    // Reset the range onto another node, and make the former primary its pending member. That member must wipe its old
    // records before it accepts new ones.
    world.reset_range(0, 1).unwrap();
    world.plan_for(&[1, 0]);
    world.add_pending(0, 0);
    world.apply_state_on_all();
    world.put(1, &key, "2");
    world.deliver_all();
    assert_eq!(world.nodes[0].engine.shared.total.items(), 1, "the old one");
    while world.nodes[0].engine.step(world.now()) {}
    world.nudge_all();
    let changes = world.promotions(1);
    world.log.propose(Command::Promote { changes }).unwrap();
    world.apply_state_on_all();
    world.deliver_all();
    world.assert_equal(0);
    assert_eq!(world.nodes[0].engine.shared.total.items(), 1, "the new one");
}

#[test]
fn an_eviction_is_shown_only_when_it_is_committed() {
    let mut world = World::calm_with(CacheConfig { max_items: 2, ..unlimited() });
    let keys: Vec<String> = (0..3).map(|n| world.key_in(0, n)).collect();
    world.put(0, &keys[0], "1");
    world.put(0, &keys[1], "1");
    let set = world.set(0, &keys[2], "1");
    assert_eq!(world.get(0, &keys[0]), Ok(Some("1".into())), "a copy may still answer it");
    assert_eq!(world.get_at_replica(1, &keys[0]), Ok(Some("1".into())));
    world.deliver_all();
    assert!(matches!(settled(set), Outcome::Stored { copies: 2, .. }));
    assert_eq!(world.get(0, &keys[0]), Ok(None));
}

#[test]
fn a_clear_in_between_does_not_fill_a_replica_anew() {
    let mut world = single();
    for n in 0..4 {
        let key = world.key_in(0, n);
        world.put(0, &key, "1");
    }
    world.add_pending(0, 2);
    world.apply_state_on_all();
    while !world.is_compare_under_way((0, 2)) {
        world.exchange_slowly((0, 2));
    }
    let (namespace, backend) = (world.log.namespaces()[0], World::backend());
    world.log.propose(Command::Clear { namespace, backend }).unwrap();
    let newest = world.log.now().applied;
    world.apply_state(2, newest);
    world.deliver((0, 2), true);
    world.deliver_response((0, 2));
    assert_eq!(world.promotions(0), [], "one of both still has the records");
    world.apply_state(0, newest);
    world.nudge_all();
    assert_eq!(world.promotions(0).len(), 1);
    assert_eq!(world.nodes[0].engine.progress(world.now()).filled.records, 4, "once");
}

#[test]
fn a_range_opens_only_when_all_its_members_hold_its_history() {
    let mut world = World::with(unlimited(), 3, false, 300);
    world.deliver_all();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    drop(world.set(0, &key, "2"));
    assert!(world.send((0, 1), WIDE) && world.deliver((0, 1), true), "the third member lacks it");
    world.down(0);
    world.apply_state_on_all();
    // Get the remaining member's promise to the new primary. That member still lacks the last write, so the primary
    // must not serve reads yet.
    world.send((1, 2), WIDE);
    world.deliver((1, 2), true);
    world.deliver_response((1, 2));
    assert_eq!(world.get(1, &key), Err(Fault::Busy), "it knows neither what was before nor whether this stays");
    world.deliver_all();
    assert_eq!(world.get(1, &key), Ok(Some("2".into())));
}

#[test]
fn replicas_serve_no_reads_while_their_space_is_cleared() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    world.nudge_all();
    let (namespace, backend) = (world.log.namespaces()[0], World::backend());
    world.log.propose(Command::Silence { namespace, backend }).unwrap();
    world.apply_state_on_all();
    world.log.propose(Command::Clear { namespace, backend }).unwrap();
    world.apply_state(0, world.log.now().applied);
    assert_eq!(world.get(0, &key), Ok(None));
    assert_eq!(world.get_at_replica(1, &key), Err(Fault::NotCommitted), "it has not heard of the clear");
}

/// If cleared records were counted by whichever node is the primary when they are freed, a handover would count them
/// twice or not at all.
#[test]
fn a_clear_is_counted_once_whoever_leads_a_range_when_its_records_are_freed() {
    let mut world = World::calm();
    for n in 0..6 {
        let key = world.key_in(0, n);
        world.put(0, &key, "1");
    }
    let (namespace, backend) = (world.log.namespaces()[0], World::backend());
    world.log.propose(Command::Clear { namespace, backend }).unwrap();
    let cleared_at = world.log.now().applied;
    let removed_at = |world: &mut World, node: usize| {
        let selection = Selection { view: cleared_at, ..world.selection(node, 0) };
        world.nodes[node].engine.purge(&selection, world.now(), &|| false).unwrap().removed
    };
    world.apply_state(0, cleared_at);
    assert_eq!(removed_at(&mut world, 0), 6);
    // The new primary applies the clear and the handover in one step. It must not count the cleared records again.
    world.hand_over(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    assert_eq!([0, 1, 2].map(|node| removed_at(&mut world, node)), [6, 0, 0]);
}

#[test]
fn what_was_there_before_a_clear_is_not_shown_after_it() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    let set = world.set(0, &key, "2");
    let (namespace, backend) = (world.log.namespaces()[0], World::backend());
    world.log.propose(Command::Clear { namespace, backend }).unwrap();
    world.apply_state_on_all();
    assert_eq!(world.get(0, &key), Ok(None));
    world.deliver_all();
    assert!(matches!(settled(set), Outcome::Stored { .. }));
    assert_eq!(world.get(0, &key), Ok(None));
    world.put(0, &key, "3");
    world.nudge_all();
    assert_eq!(world.get_at_replica(1, &key), Ok(Some("3".into())));
    world.assert_equal(0);
}

#[test]
fn a_replica_is_not_promoted_while_what_it_never_had_is_uncommitted() {
    let mut world = World::calm();
    let key = world.key_in(0, 0);
    // This write stays uncommitted, because it is not delivered to the other in-sync member. The pending member joins
    // afterwards and never gets the write's effect, so it could not supply it in a takeover. It must therefore not be
    // promoted before the commit.
    let mut set = world.set(0, &key, "1");
    world.plan_for(&[0, 1, 2]);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    while world.exchange((0, 2)) {}
    assert_eq!(world.promotions(0), []);
    world.deliver_all();
    assert!(commit_outcome(&mut set).is_some());
    assert_eq!(world.promotions(0).len(), 1);
}

#[test]
fn a_write_waits_for_a_pending_member_whose_fill_is_complete() {
    let mut world = single();
    let key = world.key_in(0, 0);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    world.deliver_all();
    let changes = world.promotions(0);
    assert_eq!(changes.len(), 1);
    let mut set = world.set(0, &key, "1");
    assert_eq!(commit_outcome(&mut set), None, "the promotion may be on its way");
    world.log.propose(Command::Promote { changes }).unwrap();
    world.down(0);
    world.apply_state_on_all();
    assert_eq!(commit_outcome(&mut set).map(|result| result.lost), Some(vec![0]));
    world.deliver_all();
    assert_eq!(world.get(2, &key), Ok(None));
}

#[test]
fn a_filled_replica_knows_the_results_of_earlier_operations() {
    let mut world = single();
    let key = world.key_in(0, 0);
    let n = world.n();
    let add = || Action::Increment { n, by: 5, initial: 0, record: New::value(b"").record() };
    assert!(matches!(settled(world.execute(0, &key, add(), false)), Outcome::Counted { value: 5, .. }));
    world.plan_for(&[0, 1]);
    world.add_pending(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    let changes = world.promotions(0);
    world.log.propose(Command::Promote { changes }).unwrap();
    world.hand_over(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    let again = settled(world.execute_as(1, &key, add(), false, true));
    assert!(matches!(again, Outcome::Counted { value: 5, .. }), "{again:?}");
}

#[test]
fn a_chunk_that_comes_late_is_not_taken() {
    let mut world = single();
    let keys: Vec<String> = (0..6).map(|n| world.key_in(0, n)).collect();
    keys.iter().for_each(|key| world.put(0, key, "1"));
    world.add_pending(0, 1);
    world.apply_state_on_all();
    world.exchange((0, 1));
    while world.promotions(0).is_empty() {
        // Send a chunk, overwrite its records, and deliver those writes first, so that the chunk arrives outdated.
        world.send((0, 1), GatherLimits { bytes_max: 1, ..WIDE });
        keys.iter().for_each(|key| drop(world.set(0, key, "2")));
        world.send((0, 1), WIDE);
        world.deliver_last((0, 1));
        while world.deliver((0, 1), true) {}
        while world.deliver_response((0, 1)) {}
        world.deliver_all();
    }
    let changes = world.promotions(0);
    world.log.propose(Command::Promote { changes }).unwrap();
    world.apply_state_on_all();
    world.deliver_all();
    world.assert_equal(0);
}

#[test]
fn what_a_deposed_primary_sent_is_refused() {
    let mut world = World::with(unlimited(), 3, false, 300);
    world.deliver_all();
    let key = world.key_in(0, 0);
    world.put(0, &key, "1");
    drop(world.set(0, &key, "lost"));
    assert!(world.send((0, 2), WIDE), "it is still on its way when its sender is taken out");
    world.down(0);
    world.apply_state_on_all();
    let late = world.bodies((0, 2));
    world.deliver_all();
    let set = world.set(1, &key, "2");
    late.iter().for_each(|body| world.deliver_body(2, body));
    world.deliver_all();
    assert!(matches!(settled(set), Outcome::Stored { copies: 2, .. }));
    world.assert_equal(0);
}

//! Tests that, even without reservations, no namespace can take all of a node's memory or shared tables.

use ringhold_model::{
    config::CacheConfig,
    members::Member,
    value::Kind,
    wire::{Action, Edit, Fault, Pick},
};

use super::rig::{DEFAULT, LISTS, New, OTHER, Rig, unlimited};
use crate::{Options, Outcome, table::stored_replies::KEPT_BYTES_MAX};

/// Writes sets without a TTL.
fn write_sets(rig: &mut Rig, count: u64) {
    for at in 0..count {
        let edit = Edit { put: vec![Member { name: b"a", value: b"" }], ..Edit::new(Kind::Set) };
        let n = rig.next();
        assert!(matches!(rig.run(&format!("set{at}"), Action::Edit { n, edit }), Outcome::Edited { .. }));
        rig.advance(1);
    }
}

/// Writes strings, and returns how many of them remain.
fn write_strings(rig: &mut Rig, count: u64) -> usize {
    let keys: Vec<String> = (0..count).map(|at| format!("string{at}")).collect();
    for key in &keys {
        rig.put(key, b"1");
        rig.advance(1);
    }
    keys.iter().filter(|key| rig.peek(key).is_some()).count()
}

#[test]
fn idle_structures_keep_at_most_half_of_the_room_in_their_own_namespace() {
    for strategy in LISTS {
        let mut rig = Rig::new(CacheConfig { strategy, max_items: 400, ..unlimited() });
        write_sets(&mut rig, 800);
        assert_eq!(write_strings(&mut rig, 200), 200, "{strategy}");
    }
}

#[test]
fn idle_structures_go_before_the_newer_items_of_another_namespace() {
    for strategy in LISTS {
        let mut rig = Rig::new(CacheConfig { strategy, max_items: 400, ..unlimited() });
        write_sets(&mut rig, 800);
        rig.namespace = OTHER;
        assert_eq!(write_strings(&mut rig, 350), 350, "{strategy}");
    }
}

#[test]
fn structures_that_are_in_use_outlive_idle_strings_beyond_their_share() {
    let mut rig = Rig::with(Options { shards: 1, ..Options::new(5) }, CacheConfig { max_items: 400, ..unlimited() });
    write_strings(&mut rig, 400);
    write_sets(&mut rig, 380);
    let is_there = |at: &u64| matches!(rig.run(&format!("set{at}"), Action::Pick(Pick::Count)), Outcome::Hit(_));
    assert_eq!((0..380).filter(is_there).count(), 380);
}

#[test]
fn unanswered_swaps_of_one_namespace_do_not_stop_those_of_another() {
    let mut rig = Rig::new(unlimited());
    let large = vec![b'1'; KEPT_BYTES_MAX as usize * 3 / 8];
    let swap = |rig: &Rig, n| rig.send(rig.op("a", Action::Swap { n, record: New::value(&large).record() }), false, 1);
    (1..=3).for_each(|n| assert!(matches!(swap(&rig, n), Outcome::Swapped { .. })));
    rig.namespace = OTHER;
    (4..=5).for_each(|n| assert!(matches!(swap(&rig, n), Outcome::Swapped { .. }), "{n}"));
    rig.namespace = DEFAULT;
    assert!(matches!(swap(&rig, 6), Outcome::Failed(Fault::Overloaded)));
}

#[test]
fn a_write_does_not_evict_the_idle_structure_that_it_edits() {
    let large = vec![b'1'; 30_000];
    for strategy in LISTS {
        let mut rig = Rig::new(CacheConfig { strategy, max_memory: 100_000, ..unlimited() });
        let edit = |rig: &mut Rig, edit| {
            let n = rig.next();
            assert!(matches!(rig.run("set0", Action::Edit { n, edit }), Outcome::Edited { .. }), "{strategy}");
        };
        write_sets(&mut rig, 1);
        rig.namespace = OTHER;
        for at in 0..16 {
            rig.put(&format!("string{at}"), &large[..5_000]);
            rig.advance(1);
        }
        rig.namespace = DEFAULT;
        edit(&mut rig, Edit { put: vec![Member { name: &large, value: b"" }], ..Edit::new(Kind::Set) });
        edit(&mut rig, Edit { remove: vec![&large], ..Edit::new(Kind::Set) });
        let rest = rig.run("set0", Action::Pick(Pick::Count));
        assert!(matches!(rest, Outcome::Hit(_)), "{strategy}: the first member is lost");
    }
}

//! Tests that compaction frees slots in bounded steps, and changes nothing that a client can see.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use ringhold_model::{
    config::{CacheConfig, Strategy},
    members::{Member, Score, append},
    structure::{Relocator, Structure, size_class},
    value::Kind,
    wire::{RemoveRequest, Ttl},
};

use super::{
    policies::check_lists,
    rig::{DEFAULT, LISTS, New, Rig, unlimited},
};
use crate::{Compaction, Options, WalkLimits, records::visits};

const WRITTEN: u64 = 3_000;
const KEPT: u64 = WRITTEN / 5;

/// Returns an engine with one shard, in which every fifth slot holds a record with a tag and a TTL.
fn sparse(strategy: Strategy) -> Rig {
    let mut rig = Rig::with(Options { shards: 1, ..Options::new(2) }, CacheConfig { strategy, ..unlimited() });
    for n in 0..WRITTEN {
        let (key, ttl) = (n.to_string(), Ttl::Millis(1_000 + n * 7 % 5_000));
        let write = if n % 3 == 0 { Rig::warm } else { Rig::set };
        write(&mut rig, &key, &New { tags: vec!["all", &key], ttl, ..New::value(key.as_bytes()) });
        rig.get(&(n * 13 % (n + 7)).to_string());
    }
    for n in (0..WRITTEN).map(|n| n * 7 % WRITTEN).filter(|n| n % 5 != 0) {
        assert!(rig.delete(&n.to_string()));
    }
    rig
}

/// Runs a whole compaction, and returns the number of slots that are left.
fn compact(rig: &Rig) -> usize {
    let engines = [&rig.engine];
    let mut compaction = Compaction::new(&engines, 0, 0);
    while compaction.step() {}
    rig.engine.shards[0].lock().slots.capacity()
}

#[test]
fn records_keep_their_values_tags_ttls_and_eviction_order() {
    for strategy in LISTS {
        let mut rigs = [sparse(strategy), sparse(strategy)];
        assert_eq!(compact(&rigs[0]), 768, "{strategy}");
        check_lists(&rigs[0]);
        let [compacted, untouched] = rigs.each_mut().map(|rig| {
            rig.configure(DEFAULT, CacheConfig { strategy, max_items: KEPT / 2, ..unlimited() });
            rig.settle();
            rig.advance(3_000);
            rig.settle();
            let keys = rig.keys(None, 100);
            assert!(keys.iter().all(|key| rig.peek(key).unwrap() == key.as_bytes()));
            assert_eq!((rig.engine.occupancy().0, rig.remove(None, &["all"])), (keys.len() as u64, keys.len() as u64));
            keys
        });
        // W-TinyLFU's smaller sketch gives other estimates.
        assert!(compacted == untouched || strategy == Strategy::WTinyLfu, "{strategy}");
    }
}

#[test]
fn an_invalidation_misses_no_record_beside_a_compaction() {
    let (rig, compactions) = (sparse(Strategy::Lru), AtomicU32::new(0));
    let between_locks = || {
        if !rig.engine.shards[0].is_locked() && rig.engine.occupancy().0 < KEPT {
            compactions.fetch_add(1, Relaxed);
            compact(&rig);
        }
        false
    };
    let request = RemoveRequest { selection: rig.selection(None), tags: vec!["all"] };
    assert_eq!(rig.engine.remove(None, &request, rig.now, WalkLimits::whole(&between_locks)).unwrap().removed, KEPT);
    assert!(compactions.into_inner() > 0);
}

#[test]
fn a_change_of_primary_misses_no_record_beside_a_compaction() {
    let mut rig = sparse(Strategy::Lru);
    rig.lead(|_| false);
    rig.settle();
    rig.lead(|_| true);
    while rig.engine.relist_one() {
        compact(&rig);
    }
    check_lists(&rig);
}

#[test]
fn records_stay_in_their_slots_during_a_change_of_policy() {
    let rig = sparse(Strategy::Lru);
    let _moving = rig.engine.jobs.switches.drain();
    assert!(compact(&rig) >= WRITTEN as usize);
}

#[test]
fn a_step_does_bounded_work() {
    let mut rig = Rig::with(Options { shards: 1, ..Options::new(2) }, unlimited());
    (0..20_000).for_each(|n| rig.put(&n.to_string(), b"1"));
    (0..10_000).for_each(|n| assert!(rig.delete(&n.to_string())));
    let engines = [&rig.engine];
    let (mut compaction, mut has_more) = (Compaction::new(&engines, 0, 0), true);
    while has_more {
        assert!(visits::count(|| has_more = compaction.step()) < 4_000);
    }
}

/// Moves everything, and pauses as often as it can.
#[derive(Default)]
struct MovingAll {
    bytes: u64,
}

impl Relocator for MovingAll {
    fn should_move(&mut self, _: usize, _: usize) -> bool {
        true
    }

    fn note_moved(&mut self, _: usize, bytes: usize) {
        self.bytes += size_class(bytes as u64);
    }

    fn is_spent(&self) -> bool {
        true
    }
}

#[test]
fn a_large_structure_moves_in_slices_and_each_part_moves_once() {
    let mut value = Vec::new();
    for n in 0..5_000 {
        append(&mut value, Member { name: n.to_string().as_bytes(), value: &Score::new(n.into()).unwrap().to_bytes() });
    }
    for kind in [Kind::Hash, Kind::SortedSet] {
        let mut structure = Structure::read(kind, &value).unwrap();
        let (before, mut next, mut moved) = (structure.value(), Some(0), 0);
        while let Some(from) = next {
            let mut slice = MovingAll::default();
            next = structure.relocate(from, &mut slice);
            assert!(slice.bytes < 4_096);
            moved += slice.bytes;
        }
        assert_eq!((structure.value(), moved), (before, structure.bytes()));
    }
}

//! Tests that every eviction policy admits the items of a warm-up, and lets them go again if nobody reads them.

use ringhold_model::config::{CacheConfig, Strategy};

use super::{
    policies::check_lists,
    rig::{LISTS, New, Rig, unlimited},
};
use crate::Options;

const CAPACITY: usize = 800;
const WARMED: usize = 200;

/// Returns a full engine whose items have all been read several times.
fn full(strategy: Strategy, shards: usize) -> Rig {
    let config = CacheConfig { strategy, max_items: CAPACITY as u64, ..unlimited() };
    let mut rig = Rig::with(Options { shards, ..Options::new(6) }, config);
    (0..4).for_each(|_| read_through(&mut rig, "old", CAPACITY));
    rig
}

fn read_through(rig: &mut Rig, prefix: &str, count: usize) {
    for key in (0..count).map(|n| format!("{prefix}{n}")) {
        while rig.get(&key).is_none() {
            rig.put(&key, b"1");
        }
    }
}

fn count(rig: &Rig, pattern: &str) -> usize {
    rig.keys(Some(pattern), 1_000).len()
}

#[test]
fn a_full_cache_keeps_the_warmed_items_beside_other_writes() {
    for strategy in LISTS {
        for shards in [1, 8] {
            let mut rig = full(strategy, shards);
            for n in 0..WARMED {
                rig.warm(&format!("warm{n}"), &New::value(b"1"));
                rig.put(&format!("other{n}"), b"1");
            }
            assert_eq!((count(&rig, "warm*"), count(&rig, "*")), (WARMED, CAPACITY), "{strategy}, {shards} shards");
            check_lists(&rig);
        }
    }
}

#[test]
fn a_warm_up_that_exceeds_the_capacity_fills_most_of_it() {
    for strategy in LISTS {
        let mut rig = full(strategy, 8);
        (0..3 * CAPACITY).for_each(|n| drop(rig.warm(&format!("warm{n}"), &New::value(b"1"))));
        let warmed = count(&rig, "warm*");
        assert!(warmed >= CAPACITY * 3 / 4 && count(&rig, "*") == CAPACITY, "{strategy}: {warmed}");
        check_lists(&rig);
    }
}

#[test]
fn warmed_items_that_nobody_reads_give_way_to_those_in_use() {
    for strategy in LISTS {
        let mut rig = full(strategy, 8);
        (0..WARMED).for_each(|n| drop(rig.warm(&format!("warm{n}"), &New::value(b"1"))));
        (0..30).for_each(|_| read_through(&mut rig, "old", CAPACITY));
        let warmed = count(&rig, "warm*");
        assert!(warmed <= WARMED / 10, "{strategy}: {warmed}");
    }
}

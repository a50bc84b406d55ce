//! Tests requests that contain many reads.

use ringhold_model::{
    config::{CacheConfig, Strategy},
    wire::Action,
};

use super::rig::{LISTS, Rig, unlimited};
use crate::Outcome;

const ITEMS: u64 = 300;

/// Returns a hit's value and access count, or `None` for a miss.
fn hit(outcome: Outcome) -> Option<(Vec<u8>, u64)> {
    match outcome {
        Outcome::Hit(item) => Some((item.full().value.to_vec(), item.access_count)),
        Outcome::Miss => None,
        other => panic!("{other:?}"),
    }
}

#[test]
fn batched_reads_match_single_reads_in_results_and_eviction_order() {
    // Use more keys than the engine reads in one batch (`ROUND`). Some occur twice, and some do not exist.
    let keys: Vec<String> = (0..2 * ITEMS).map(|n| format!("k{}", n * n % (ITEMS + 50))).collect();
    // W-TinyLFU is excluded. Its eviction order depends on the order in which shards are accessed, which differs
    // between batched and single reads.
    for strategy in LISTS.into_iter().filter(|strategy| *strategy != Strategy::WTinyLfu) {
        let read = |at_once: bool| {
            let mut rig = Rig::new(CacheConfig { strategy, max_items: ITEMS, ..unlimited() });
            (0..ITEMS).for_each(|n| rig.put(&format!("k{n}"), n.to_string().as_bytes()));
            let hits: Vec<_> = if at_once {
                rig.get_all(&keys).into_iter().map(hit).collect()
            } else {
                keys.iter().map(|key| hit(rig.run(key, Action::Get))).collect()
            };
            (0..ITEMS / 2).for_each(|n| rig.put(&format!("new{n}"), b"1"));
            (hits, rig.keys(None, 1_000), rig.stats().hits, rig.stats().misses)
        };
        assert_eq!(read(true), read(false), "{strategy}");
    }
}

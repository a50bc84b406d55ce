//! Tests that no request, and nothing that a request may wait for, does work that grows with the size of the cache.

use ringhold_model::{
    Epoch,
    config::{Backend, CacheConfig, Strategy},
    wire::Action,
};

use super::{
    rig::{DEFAULT, LISTS, New, OTHER, Rig, unlimited},
    tiers::written,
};
use crate::{Options, eviction::Switcher, records::visits};

/// The numbers of records. Even the smaller one takes several background steps.
const SIZES: [u64; 2] = [8_000, 32_000];
/// The most visits of a write and a read together, or of applying a cluster state.
const REQUEST_VISITS_MAX: u64 = 2_000;
/// The most records that background work may examine in one hold of a lock.
const HOLD_RECORDS_MAX: u32 = 256;

/// The most work that was done at once in a situation.
#[derive(Debug, Default)]
struct Peaks {
    situation: &'static str,
    request_visits: u64,
    step_visits: u64,
    hold_records: u32,
}

/// Writes a new key with a shared and a unique tag, reads it, and returns the visits. With `is_anywhere` unset, the key
/// is in range 0, which this node always leads.
fn request(rig: &mut Rig, is_anywhere: bool) -> u64 {
    let mut keys = (0..1_000).map(|attempt| format!("{}:{attempt}", rig.n));
    let key = keys.find(|key| is_anywhere || rig.range_of(key).0 == 0).expect("a quarter of all keys is in range 0");
    rig.advance(1);
    visits::count(|| {
        rig.put_in_epoch(&key, &New { tags: vec!["all", &key], ..New::value(b"1") });
        rig.run_in_epoch(&key, Action::Get);
    })
}

/// Makes a change, and then alternates between requests and background steps until the work is done.
fn measure(rig: &mut Rig, situation: &'static str, change: impl FnOnce(&mut Rig) -> u64) -> Peaks {
    let mut peaks = Peaks { situation, request_visits: change(rig), ..Peaks::default() };
    let mut has_work = true;
    while has_work {
        for _ in 0..4 {
            peaks.request_visits = peaks.request_visits.max(request(rig, false));
        }
        peaks.step_visits = peaks.step_visits.max(visits::count(|| has_work = rig.engine.step(rig.now)));
    }
    assert!(!rig.engine.has_bulk_work(), "{situation}");
    peaks.hold_records = std::mem::take(&mut rig.engine.shards[0].lock().examined).0;
    peaks
}

fn situations(records: u64) -> Vec<Peaks> {
    let limited = |max_items| CacheConfig { max_items, ..unlimited() };
    let rig = &mut one_shard(limited(records));
    rig.namespace = OTHER;
    let peaks = vec![
        measure(rig, "growing indexes", |rig| (0..records).map(|_| request(rig, true)).max().unwrap_or(0)),
        measure(rig, "fewer primaries", |rig| visits::count(|| rig.lead(|range| range == 0))),
        measure(rig, "more primaries", |rig| visits::count(|| rig.lead(|_| true))),
        measure(rig, "first primaries", |rig| {
            rig.lead(|_| false);
            rig.settle();
            visits::count(|| rig.lead(|_| true))
        }),
        measure(rig, "lower max_items", |rig| visits::count(|| rig.configure(DEFAULT, limited(records * 5 / 6)))),
        measure(rig, "lower max_memory", |rig| {
            let max_memory = rig.engine.occupancy().1 * 4 / 5;
            visits::count(|| rig.configure(DEFAULT, CacheConfig { max_memory, ..unlimited() }))
        }),
        measure(rig, "first limit of a namespace", |rig| {
            rig.configure(OTHER, limited(records / 2));
            request(rig, true)
        }),
        measure(rig, "wipe", |rig| {
            assert_eq!(rig.engine.occupancy().0, records / 2);
            for record in &mut rig.state.ranges[1..] {
                (record.resets, record.epoch) = (1, Epoch(1_000));
            }
            visits::count(|| rig.apply())
        }),
    ];
    assert!(rig.engine.occupancy().0 < records / 4);
    peaks
}

#[test]
fn requests_steps_and_holds_of_a_lock_visit_no_more_records_in_a_larger_cache() {
    let [small, large] = SIZES.map(situations);
    let grows = |(small, large): &(Peaks, Peaks)| {
        small.request_visits.max(large.request_visits) > REQUEST_VISITS_MAX
            || small.hold_records.max(large.hold_records) > HOLD_RECORDS_MAX
            || large.step_visits > small.step_visits * 3 / 2
    };
    let pairs = small.into_iter().zip(large).inspect(|pair| println!("{pair:?}"));
    let growing: Vec<_> = pairs.filter(grows).map(|(small, _)| small.situation).collect();
    assert!(growing.is_empty(), "{growing:?}");
}

fn one_shard(config: CacheConfig) -> Rig {
    Rig::with(Options { shards: 1, ..Options::new(2) }, config)
}

#[test]
fn the_slots_of_large_tags_are_collected_in_slices() {
    let mut rig = one_shard(unlimited());
    for n in 0..2_000 {
        let tags = [("even", n % 2 == 0), ("fifth", n % 5 == 0), ("one", n == 1_001)];
        let tags = tags.into_iter().filter_map(|(tag, has)| has.then_some(tag)).collect();
        rig.put_in_epoch(&n.to_string(), &New { tags, ..New::value(b"1") });
    }
    let space = rig.engine.view.load().space(DEFAULT, Backend::Memory).unwrap().number;
    let (slice, _) = rig.engine.shards[0].lock().some_tagged_slots(space, &["even"], 0);
    assert_eq!(slice.len(), HOLD_RECORDS_MAX as usize);
    let tags = ["even", "fifth", "one"];
    assert_eq!((rig.engine.tagged_slots(0, space, &tags).slots.len(), rig.remove(None, &tags)), (1_201, 1_201));
}

#[test]
fn a_switch_merges_few_records_into_a_long_list_in_slices() {
    for strategy in LISTS {
        let before = if strategy == Strategy::Lru { Strategy::Fifo } else { Strategy::Lru };
        let mut rig = one_shard(CacheConfig { strategy: before, ..unlimited() });
        for n in 0..SIZES[0] {
            let strategy = (n % 1_000 != 500).then_some(strategy);
            rig.put_in_epoch(&n.to_string(), &New { strategy, ..New::value(b"1") });
        }
        rig.state.configs.get_mut(&(DEFAULT, Backend::Memory)).unwrap().config.strategy = strategy;
        assert!(visits::count(|| rig.begin()) <= REQUEST_VISITS_MAX);
        let (engine, view) = (&rig.engine, rig.engine.view.load());
        let switcher = Switcher { engine, info: view.default_space().unwrap(), aging_changed: false };
        let moves = switcher.collect_all(0..1);
        let mut rest = &moves[..];
        while !rest.is_empty() {
            let hold = || switcher.move_some(&mut engine.shards[0].lock(), &mut rest, &mut Vec::new());
            let visits = visits::count(hold);
            assert!(visits <= REQUEST_VISITS_MAX, "{strategy}: {visits}");
        }
        assert_eq!((moves.len(), switcher.collect_all(0..1).len()), (8, 0));
    }
}

#[test]
fn dropping_a_cached_value_does_not_walk_the_stubs() {
    let mut rig = one_shard(CacheConfig { max_items: 1, ..unlimited() });
    (0..SIZES[0]).for_each(|n| rig.put(&n.to_string(), written(1).as_bytes()));
    // The last use of the only cached value is then in the middle of those of the stubs.
    (0..SIZES[0] / 2).for_each(|n| drop(rig.run(&n.to_string(), Action::Get)));
    let visits = request(&mut rig, true);
    assert!(visits <= REQUEST_VISITS_MAX, "{visits}");
    assert_eq!(rig.stats().items, SIZES[0] + 1);
}

//! Tests moving a namespace's many records to a new pool when it gets its own limits.

use ringhold_model::{
    cluster::ConfigRecord,
    config::{Backend, CacheConfig, Strategy},
};

use super::{
    policies::check_lists,
    rig::{LISTS, New, OTHER, Rig, unlimited, value_only},
};
use crate::{Options, eviction::Switcher};

const RECORDS: u64 = 1_800;

/// Returns a rig with the records `k0`, `k1`, … in a namespace that has no configuration of its own. `k0` is the most
/// recently used.
fn filled(strategy: Strategy) -> Rig {
    let options = Options { shards: 2, charge: value_only, ..Options::new(6) };
    let mut rig = Rig::with(options, CacheConfig { strategy, ..unlimited() });
    rig.put("of another namespace", b"1");
    rig.namespace = OTHER;
    for n in 0..RECORDS {
        rig.put(&format!("k{n}"), b"1");
        rig.advance(1);
    }
    rig.get("k0");
    rig
}

fn limit(rig: &mut Rig, strategy: Strategy, max_items: u64) {
    let config = CacheConfig { strategy, max_items, ..unlimited() };
    rig.state.configs.insert((OTHER, Backend::Memory), ConfigRecord { config, version: rig.state.applied + 1 });
}

fn own_items(rig: &Rig) -> u64 {
    let view = rig.engine.view.load();
    let info = view.space(OTHER, Backend::Memory).expect("the namespace is there");
    info.pool.budget.as_ref().expect("it has limits of its own").items()
}

#[test]
fn records_change_pools_in_bounded_steps_and_keep_their_eviction_order() {
    for strategy in [Strategy::Lru, Strategy::Fifo] {
        let mut rig = filled(Strategy::Lru);
        limit(&mut rig, strategy, RECORDS);
        rig.engine.shards.iter().for_each(|shard| shard.lock().examined = (0, 0));
        rig.begin();
        assert_eq!(own_items(&rig), 0, "nobody waits for them: a lease would end meanwhile");
        check_lists(&rig);
        rig.engine.finish_switches();
        assert_eq!(own_items(&rig), RECORDS);
        for shard in &rig.engine.shards {
            let (most, holds) = shard.lock().examined;
            assert!((1..=256).contains(&most) && holds >= 6, "{most} looks, {holds} holds");
        }
        check_lists(&rig);
        (0..3).for_each(|n| rig.put(&format!("new{n}"), b"1"));
        let gone: Vec<_> = (0..RECORDS).filter(|n| rig.peek(&format!("k{n}")).is_none()).collect();
        let expected = if strategy == Strategy::Lru { [1, 2, 3] } else { [0, 1, 2] };
        assert_eq!(gone, expected, "{strategy}");
    }
}

#[test]
fn records_can_be_read_written_and_cleared_before_they_change_pools() {
    let mut rig = filled(Strategy::Lru);
    limit(&mut rig, Strategy::Lru, 10);
    rig.begin();
    rig.put("k1", b"longer");
    rig.put("new", b"1");
    assert!(rig.delete("k2"));
    assert_eq!((rig.get("k1"), rig.peek("k2"), own_items(&rig)), (Some(b"longer".to_vec()), None, 1));
    check_lists(&rig);
    rig.engine.finish_switches();
    assert_eq!(own_items(&rig), RECORDS);
    rig.settle();
    assert_eq!((own_items(&rig), rig.stats().items), (10, 10), "then the new limit holds");
    assert!(rig.peek("k1").is_some() && rig.peek("new").is_some(), "what was used last stays");
    check_lists(&rig);

    let mut rig = filled(Strategy::Lru);
    limit(&mut rig, Strategy::Lru, 10);
    rig.begin();
    assert_eq!(rig.clear(), RECORDS);
    rig.put("new", b"1");
    rig.settle();
    assert_eq!((own_items(&rig), rig.engine.shared.total.items()), (1, 2));
    check_lists(&rig);
}

#[test]
fn records_used_during_a_pool_change_move_too_and_are_evicted_last() {
    for before in [Strategy::Lru, Strategy::Fifo] {
        for after in [Strategy::Lru, Strategy::Fifo] {
            let mut rig = filled(before);
            limit(&mut rig, after, RECORDS);
            rig.begin();
            let view = rig.engine.view.load_full();
            let info = view.space(OTHER, Backend::Memory).expect("the namespace is there");
            let shards = 0..rig.engine.shards.len();
            let moves = Switcher { engine: &rig.engine, info, aging_changed: false }.collect_all(shards.clone());
            rig.put("k0", b"2");
            rig.put("k1", b"2");
            rig.set("k2", &New { strategy: Some(Strategy::Lfu), ..New::value(b"2") });
            Switcher { engine: &rig.engine, info, aging_changed: false }.move_collected(shards, &moves);
            assert_eq!(own_items(&rig), RECORDS, "{before} to {after}");
            check_lists(&rig);
            (0..2).for_each(|n| rig.put(&format!("new{n}"), b"1"));
            let gone: Vec<_> = (0..RECORDS).filter(|n| rig.peek(&format!("k{n}")).is_none()).collect();
            assert_eq!(gone, [3, 4], "{before} to {after}");
        }
    }
}

#[test]
fn a_second_config_during_a_pool_change_sets_the_eviction_order() {
    let mut rig = filled(Strategy::Lru);
    (1..RECORDS / 2).rev().for_each(|n| drop(rig.get(&format!("k{n}"))));
    limit(&mut rig, Strategy::Lru, RECORDS);
    rig.begin();
    limit(&mut rig, Strategy::Fifo, RECORDS);
    rig.apply();
    check_lists(&rig);
    (0..3).for_each(|n| rig.put(&format!("new{n}"), b"1"));
    let gone: Vec<_> = (0..RECORDS).filter(|n| rig.peek(&format!("k{n}")).is_none()).collect();
    assert_eq!(gone, [0, 1, 2], "the oldest, not the least recently used");
}

#[test]
fn a_record_written_during_a_pool_change_outlives_older_ones() {
    for strategy in LISTS {
        let mut rig = filled(strategy);
        limit(&mut rig, strategy, RECORDS + 1);
        rig.begin();
        rig.put("new", b"1");
        if matches!(strategy, Strategy::S3Fifo | Strategy::WTinyLfu) {
            // These policies quickly evict an item that was used only once, so read the new one a few times.
            (0..3).for_each(|_| drop(rig.get("new")));
        }
        rig.engine.finish_switches();
        check_lists(&rig);
        (0..RECORDS / 2).for_each(|n| rig.put(&format!("later{n}"), b"1"));
        assert!(rig.peek("new").is_some(), "{strategy}");
        check_lists(&rig);
    }
}

//! Tests the replication of two-tier and write-behind records.

use ringhold_model::config::{Backend, CacheConfig};

use super::world::World;
use crate::tests::{
    rig::unlimited,
    tiers::{TEXT, unwritten, written},
};

#[test]
fn replicas_drop_the_same_cached_values_and_keep_the_rest_after_a_takeover() {
    let mut world = World::calm_with(CacheConfig { max_items: 10, ..unlimited() });
    let keys: Vec<String> = (0..30).map(|n| world.key_in(0, n)).collect();
    for (n, key) in keys.iter().enumerate() {
        world.put(0, key, &written(n as u64));
        world.check_limits();
    }
    world.assert_equal(0);
    world.check_accounts();
    let shown = |world: &mut World, at: usize| -> Vec<bool> {
        let reads = keys.iter().map(|key| world.get(at, key).unwrap().expect("it is there") == TEXT);
        reads.collect()
    };
    let before = shown(&mut world, 0);
    assert_eq!(before.iter().filter(|is_cached| **is_cached).count(), 10, "as many as there is room for");
    world.hand_over(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    assert_eq!(shown(&mut world, 1), before);
    world.check_accounts();
}

#[test]
fn replicas_learn_what_the_backend_has_and_know_what_it_lacks_after_a_takeover() {
    let mut world = World::calm_with(unlimited());
    let keys: Vec<String> = (0..6).map(|n| world.key_in(0, n)).collect();
    for (n, key) in keys.iter().enumerate() {
        world.put(0, key, &unwritten(n as u64));
    }
    world.deliver_all();
    let count = |world: &World, at: usize| world.nodes[at].engine.dirty_count();
    assert_eq!((count(&world, 0), count(&world, 1)), (6, 6));
    let clean = |world: &World, at: usize, max: usize| {
        let (engine, now) = (&world.nodes[at].engine, world.now());
        for location in engine.dirty_locations(Backend::Memory, None, (u64::MAX, max)) {
            for record in engine.dirty(location, now) {
                assert!(engine.clean(location, &record.block));
            }
        }
    };
    clean(&world, 0, 2);
    world.deliver_all();
    assert_eq!((count(&world, 0), count(&world, 1)), (4, 4));
    world.assert_equal(0);
    world.hand_over(0, 1);
    world.apply_state_on_all();
    world.deliver_all();
    clean(&world, 1, 10);
    world.deliver_all();
    assert_eq!((count(&world, 0), count(&world, 1)), (0, 0));
    world.check_accounts();
}

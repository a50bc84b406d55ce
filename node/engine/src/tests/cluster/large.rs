//! Tests that a large record in use outlives idle records, at its primary and at its replica.

use ringhold_model::{
    config::{CacheConfig, Strategy},
    members::Member,
    value::Kind,
    wire::{Action, Edit, Fault, Pick, Ttl},
};

use super::{
    calm::settled,
    log::{Log, NODES},
    requests::poll,
    world::World,
};
use crate::{
    Outcome,
    tests::rig::{LISTS, New, unlimited},
};

const MAX_MEMORY: usize = 100_000;
/// The bytes that each write adds to the large record.
const STEP_BYTES: usize = 4_000;
/// The number of writes after which the large record takes more than four fifths of a node's memory.
const STEPS: usize = 20;

/// The data type of the large record.
#[derive(Clone, Copy, Debug)]
enum Large {
    Hash(Ttl),
    String,
}

/// Returns a cluster of three full nodes with two replicas of each range.
fn full_world(strategy: Strategy, range_bits: u8) -> World {
    let config = CacheConfig { strategy, max_memory: MAX_MEMORY as u64, ..unlimited() };
    let mut world = World::of(Log::new(config.clone(), 2, false, range_bits), config, 300);
    world.apply_state_on_all();
    world.deliver_all();
    (0..600).for_each(|n| set(&mut world, &format!("idle{n}"), 200));
    world.mono_ms += 1_000;
    world
}

fn primary_of(world: &World, key: &str) -> usize {
    world.log.now().ranges[world.key_range(key)].primary.unwrap().0 as usize - 1
}

/// Executes a write, and retries it while the node is busy, as a router does.
fn write<'a>(world: &mut World, key: &str, action: impl Fn(u64) -> Action<'a>) {
    for _ in 0..10 {
        let n = world.n();
        let mut executed = world.execute(primary_of(world, key), key, action(n), false);
        world.deliver_all();
        let mut nudges = 0;
        while !poll(&mut executed.commit, &mut |outcome| outcome.settle(&mut executed.outcomes)) {
            nudges += 1;
            assert!(nudges < 10, "the write to {key} is not committed");
            world.mono_ms += 50;
            world.nudge_all();
        }
        world.check_limits();
        match executed.outcomes.pop().unwrap() {
            Outcome::Stored { .. } | Outcome::Edited { .. } => return,
            Outcome::Failed(Fault::MakingRoom) => world.mono_ms += 20,
            other => panic!("{key}: {other:?}"),
        }
    }
    panic!("there is no room for {key}");
}

fn set(world: &mut World, key: &str, bytes: usize) {
    let value = vec![b'1'; bytes];
    write(world, key, |n| Action::Set { n, record: New::value(&value).record() });
}

fn grow(world: &mut World, large: Large, step: usize) {
    world.mono_ms += 1;
    let Large::Hash(ttl) = large else { return set(world, "large", step * STEP_BYTES) };
    let member = Member { name: &[step as u8], value: &[b'1'; STEP_BYTES] };
    let edit = Edit { put: vec![member], ttl: Some(ttl), ..Edit::new(Kind::Hash) };
    write(world, "large", |n| Action::Edit { n, edit: edit.clone() });
}

/// Returns the size of a record, or 0 if it is missing.
fn size(world: &mut World, key: &str) -> usize {
    match settled(world.execute(primary_of(world, key), key, Action::Pick(Pick::Nothing), false)) {
        Outcome::Hit(item) => u64::from_le_bytes(*item.full().value.last_chunk().unwrap()) as usize,
        _ => 0,
    }
}

#[test]
fn a_growing_record_is_never_evicted_for_itself() {
    for strategy in LISTS {
        let mut world = full_world(strategy, 3);
        for step in 1..=STEPS {
            grow(&mut world, Large::Hash(Ttl::Millis(100_000)), step);
            assert!(size(&mut world, "large") >= step * STEP_BYTES, "{strategy}, step {step}");
        }
    }
}

#[test]
fn a_large_record_in_use_outlives_idle_ones_while_other_keys_are_written() {
    // Cover both cases of eviction for a full replica. With few ranges, the primary finds victims in the range that is
    // being written. With many, it has to take them from other ranges.
    for range_bits in [2, 6] {
        for large in [Large::Hash(Ttl::Never), Large::Hash(Ttl::Millis(100_000)), Large::String] {
            let mut world = full_world(Strategy::Lru, range_bits);
            for step in 1..=STEPS {
                grow(&mut world, large, step);
                (0..10).for_each(|n| set(&mut world, &format!("new{step}:{n}"), 200));
                assert!(size(&mut world, "large") >= step * STEP_BYTES, "{large:?}, {range_bits} bits, step {step}");
            }
        }
    }
}

#[test]
fn a_large_record_that_is_no_longer_used_is_evicted() {
    let mut world = full_world(Strategy::Lru, 3);
    (1..=STEPS).for_each(|step| grow(&mut world, Large::Hash(Ttl::Never), step));
    world.mono_ms += 61_000;
    (0..300).for_each(|n| set(&mut world, &format!("new{n}"), 200));
    assert_eq!(size(&mut world, "large"), 0);
}

#[test]
fn large_records_in_use_make_room_for_each_other() {
    let mut world = full_world(Strategy::Lru, 3);
    for n in 0..20 {
        world.mono_ms += 100;
        set(&mut world, &format!("large{n}"), MAX_MEMORY * 2 / 5);
    }
    assert!(size(&mut world, "large19") > 0);
}

#[test]
fn the_primary_of_a_large_record_keeps_room_for_its_other_keys() {
    let mut world = full_world(Strategy::Lru, 6);
    (1..=STEPS * 3 / 5).for_each(|step| grow(&mut world, Large::Hash(Ttl::Never), step));
    let primary = primary_of(&world, "large");
    let keys: Vec<_> =
        (0..).map(|n| format!("new{n}")).filter(|key| primary_of(&world, key) == primary).take(20).collect();
    for key in &keys {
        world.mono_ms += 100;
        (0..NODES).for_each(|at| while world.nodes[at].engine.step(world.now()) {});
        world.deliver_all();
        set(&mut world, key, 200);
    }
    assert_eq!(keys.iter().filter(|key| size(&mut world, key) > 0).count(), keys.len());
}

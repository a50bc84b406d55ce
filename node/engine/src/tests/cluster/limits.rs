//! Tests the item and memory limits together with replication.

use ringhold_model::{
    Version,
    config::{CacheConfig, Strategy},
    value::{Kind, Stub, Tier},
    wire::{Action, Fault, NewRecord},
};

use super::{
    calm::settled,
    log::{Log, id},
    world::World,
};
use crate::{Executed, GatherLimits, Outcome, table::Shortage, tests::rig::unlimited};

fn limited(max_items: u64, max_memory: u64) -> World {
    World::calm_with(CacheConfig { max_items, max_memory, ..unlimited() })
}

fn items(world: &World, at: usize) -> u64 {
    world.nodes[at].engine.shared.total.items()
}

#[test]
fn a_primary_leaves_a_fiftieth_to_replicas() {
    let mut world = limited(100, 0);
    for n in 0..150 {
        let key = world.key_in(0, n);
        world.put(0, &key, "1");
        world.check_limits();
    }
    assert_eq!((items(&world, 0), items(&world, 1)), (98, 98));
    world.assert_equal(0);
    assert_eq!(world.get(0, &world.key_in(0, 51)), Ok(None));
    assert_eq!(world.get(0, &world.key_in(0, 52)), Ok(Some("1".into())), "the last used stay");
}

#[test]
fn a_full_replica_makes_way_until_it_leads_its_share_and_then_refuses() {
    let mut world = limited(10, 0);
    // Nearly fill the node at index 1 with records of range 1, which it leads. It also replicates range 0, so it will
    // have to evict some of them when range 0 is written.
    for n in 0..8 {
        let key = world.key_in(1, n);
        world.put(1, &key, "1");
    }
    let mut stored = 0;
    for n in 0..8 {
        let key = world.key_in(0, n);
        let set = world.set(0, &key, "1");
        world.deliver_all();
        stored += u32::from(matches!(settled(set), Outcome::Stored { copies: 2, .. }));
        world.check_limits();
    }
    assert_eq!(stored, 8);
    assert_eq!((items(&world, 0), items(&world, 1), items(&world, 2)), (5, 10, 5));
    world.assert_equal(0);
    world.assert_equal(1);
}

/// Returns a full cluster in which one node leads both ranges, and an unreplicated write to range 0 that has evicted a
/// record of range 1. Range 0's messages are sent first, so the replicas get the write before the eviction that makes
/// room for it.
fn full_and_about_to_store() -> (World, Executed) {
    let mut world = World::with(CacheConfig { max_items: 10, ..unlimited() }, 3, false, 300);
    world.deliver_all();
    world.hand_over(1, 0);
    world.apply_state_on_all();
    world.deliver_all();
    for (range, n) in (0..5).map(|n| (1, n)).chain((0..5).map(|n| (0, n))) {
        world.mono_ms += 1;
        let key = world.key_in(range, n);
        world.put(0, &key, "1");
    }
    let again = world.key_in(0, 0);
    drop(world.set(0, &again, "2"));
    let new = world.key_in(0, 5);
    let set = world.set(0, &new, "1");
    (world, set)
}

#[test]
fn later_effects_in_a_batch_make_room_for_earlier_ones() {
    let (mut world, set) = full_and_about_to_store();
    assert!(world.send((0, 1), super::calm::WIDE));
    world.deliver((0, 1), true);
    world.deliver_response((0, 1));
    assert_eq!(super::account::held(&world.nodes[1].engine, 0), super::account::held(&world.nodes[0].engine, 0));
    assert_eq!(items(&world, 1), 10);
    world.deliver_all();
    assert!(matches!(settled(set), Outcome::Stored { copies: 3, .. }));
    assert_eq!(items(&world, 0), 10);
}

#[test]
fn nothing_is_evicted_for_a_replica_while_a_removal_is_in_flight() {
    let (mut world, set) = full_and_about_to_store();
    let one = GatherLimits { bytes_max: 1, ..super::calm::WIDE };
    while world.send((0, 1), one) {}
    world.deliver((0, 1), true);
    world.deliver_response((0, 1));
    assert_eq!(items(&world, 0), 10);
    world.deliver_all();
    assert!(matches!(settled(set), Outcome::Stored { copies: 3, .. }));
    assert_eq!((items(&world, 0), items(&world, 1), items(&world, 2)), (10, 10, 10));
}

#[test]
fn a_warmed_item_is_not_evicted_for_a_replica_while_another_shard_has_a_victim() {
    for strategy in [Strategy::Lfu, Strategy::Ttl, Strategy::Gdsf] {
        let config = CacheConfig { strategy, ..unlimited() };
        let mut world = World::of(Log::new(config.clone(), 2, false, 3), config, 300);
        world.deliver_all();
        world.hand_over(2, 0);
        world.apply_state_on_all();
        world.deliver_all();
        // The first node leads all three ranges. The second lacks range 2, which shares its shard with range 0.
        let [oldest, old, warmed] = [2, 6, 0].map(|range| world.key_in(range, 0));
        world.put(0, &oldest, "1");
        world.put(0, &old, "1");
        world.warm(0, &warmed);
        let shortage = Shortage { space: None, items: 1, bytes: 0 };
        assert!(world.nodes[0].engine.make_room_at(id(1), None, shortage, world.now()));
        world.deliver_all();
        let kept = [oldest, old, warmed].map(|key| world.get(0, &key).unwrap().is_some());
        assert_eq!(kept, [true, false, true], "{strategy}");
    }
}

#[test]
fn removals_that_follow_make_room_in_one_step() {
    let mut world = limited(0, 1_000);
    let keys: Vec<String> = (0..6).map(|n| world.key_in(0, n)).collect();
    world.put(0, &keys[0], "1");
    let mut waiting = Vec::new();
    for key in &keys[1..] {
        waiting.push(world.set(0, key, &"1".repeat(200)));
    }
    // The writes in this batch fit on the replica only together with the evictions that follow them in the batch.
    assert!(world.send((0, 1), super::calm::WIDE));
    world.deliver((0, 1), true);
    world.check_limits();
    world.deliver_response((0, 1));
    world.deliver_all();
    for executed in waiting {
        let outcome = settled(executed);
        assert!(matches!(outcome, Outcome::Stored { .. } | Outcome::Failed(Fault::NoRoom)), "{outcome:?}");
    }
    world.check_limits();
    world.assert_equal(0);
}

#[test]
fn a_node_full_of_replicas_asks_for_room() {
    let mut world = limited(10, 0);
    for n in 0..12 {
        let key = world.key_in(0, n);
        world.put(0, &key, "1");
    }
    assert_eq!(items(&world, 1), 10);
    let key = world.key_in(1, 0);
    let form = Stub { stamp: Version::default(), size: 1, tier: Tier::Both, field_deadline_ms: 0 }.into();
    let record = NewRecord { form, strategy: Some(Strategy::WriteThrough), ..NewRecord::new(b"1", Kind::Number) };
    let written_through = Action::Set { n: world.n(), record };
    let uncached = settled(world.execute(1, &key, written_through, false));
    assert!(matches!(uncached, Outcome::Failed(Fault::MakingRoom)), "{uncached:?}");
    let refused = settled(world.set(1, &key, "1"));
    assert!(matches!(refused, Outcome::Failed(Fault::MakingRoom)), "{refused:?}");
    world.deliver_all();
    world.put(1, &key, "1");
    world.check_limits();
    world.assert_equal(0);
    world.assert_equal(1);
}

#[test]
fn after_a_takeover_records_are_evicted_by_their_last_use() {
    let mut world = limited(20, 0);
    for n in 0..10 {
        let key = world.key_in(0, n);
        world.mono_ms += 1;
        world.put(0, &key, "1");
    }
    world.down(0);
    world.apply_state_on_all();
    world.deliver_all();
    let first = world.key_in(0, 0);
    assert_eq!(world.get(1, &first), Ok(Some("1".into())), "used now");
    for n in 0..15 {
        let key = world.key_in(0, 100 + n);
        world.put(1, &key, "1");
    }
    assert_eq!(items(&world, 1), 20, "it has no copies any more");
    for (n, is_there) in [(0, true), (1, false), (5, false), (6, true), (9, true)] {
        let key = world.key_in(0, n);
        assert_eq!(world.get(1, &key).map(|value| value.is_some()), Ok(is_there), "{n}");
    }
}

#[test]
fn a_large_record_finds_room_among_thousands_of_small_ones() {
    let mut world = limited(0, 700_000);
    world.hand_over(1, 2);
    world.apply_state_on_all();
    world.deliver_all();
    // The node at index 1 replicates both ranges and leads neither, so it is full before the primaries are.
    for n in 0..4_800 {
        let name = format!("key{n}");
        let primary = if world.key_range(&name) == 0 { 0 } else { 2 };
        drop(world.set(primary, &name, "1"));
        if n % 200 == 0 {
            world.deliver_all();
        }
    }
    world.deliver_all();
    let key = world.key_in(0, 3_000);
    let set = world.set(0, &key, &"1".repeat(300_000));
    for _ in 0..20 {
        world.deliver_all();
        world.nudge_all();
    }
    assert!(matches!(settled(set), Outcome::Stored { copies: 2, .. }));
    world.check_limits();
    world.assert_equal(0);
    world.assert_equal(1);
}

#[test]
fn a_lowered_limit_takes_from_all_replicas_alike() {
    let mut world = World::calm();
    for n in 0..40 {
        let key = world.key_in(0, n);
        world.put(0, &key, "1");
        let key = world.key_in(1, n);
        world.put(1, &key, "1");
    }
    world.limit(CacheConfig { max_items: 40, ..unlimited() });
    for _ in 0..20 {
        for at in 0..2 {
            while world.nodes[at].engine.step(world.now()) {}
        }
        world.deliver_all();
    }
    assert!(items(&world, 1) <= 40 && items(&world, 1) > 30, "{}", items(&world, 1));
    assert_eq!(items(&world, 0) + items(&world, 2), items(&world, 1));
    world.assert_equal(0);
    world.assert_equal(1);
}

#[test]
fn a_node_over_a_lowered_limit_that_holds_replicas_alone_has_their_primaries_evict() {
    let mut world = World::calm();
    world.hand_over(1, 2);
    world.apply_state_on_all();
    world.deliver_all();
    for n in 0..15 {
        for (primary, range) in [(0, 0), (2, 1)] {
            let key = world.key_in(range, n);
            world.put(primary, &key, "1");
        }
    }
    // Both primaries are within the new limit; only their shared replica exceeds it.
    world.limit(CacheConfig { max_items: 20, ..unlimited() });
    for _ in 0..20 {
        world.mono_ms += 1_000;
        for at in 0..3 {
            while world.nodes[at].engine.step(world.now()) {}
        }
        world.deliver_all();
    }
    assert!((15..=20).contains(&items(&world, 1)), "{}", items(&world, 1));
    world.assert_equal(0);
    world.assert_equal(1);
}

#[test]
fn writes_are_replicated_above_a_lowered_limit_and_its_evictions_wait_for_the_replicas() {
    let mut world = World::calm();
    for n in 0..4_000 {
        let key = format!("key{n}");
        drop(world.set(usize::from(world.key_range(&key) != 0), &key, "1"));
        if n % 200 == 199 {
            world.deliver_all();
        }
    }
    world.limit(CacheConfig { max_items: 100, ..unlimited() });
    let key = world.key_in(0, 3_000);
    world.put(0, &key, "1");
    assert_eq!(items(&world, 1), 4_000);
    let before = items(&world, 0);
    while world.nodes[0].engine.step(world.now()) {}
    assert!(world.nodes[0].engine.is_waiting_to_evict() && before - items(&world, 0) < 1_100);
    world.deliver_all();
    while world.nodes[0].engine.step(world.now()) {}
    assert_eq!((items(&world, 0), world.nodes[0].engine.is_waiting_to_evict()), (100, false));
}

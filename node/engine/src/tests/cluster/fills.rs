//! Tests that fills yield to writes, and that room is made before a chunk is sent.

use ringhold_model::{
    RangeId,
    config::CacheConfig,
    wire::{Action, decode},
};

use super::{
    calm::{WIDE, settled},
    log::id,
    world::World,
};
use crate::{
    GatherLimits, Outcome,
    replica::message::{Body, ChangeRef, Request},
    tests::rig::{New, unlimited},
};

#[test]
fn a_write_overtakes_the_chunks_of_other_ranges() {
    let mut world = World::calm();
    (0..20).for_each(|n| world.put(0, &world.key_in(0, n), "1"));
    world.hand_over(0, 1);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    assert!(world.exchange((1, 0)) && world.exchange((1, 2)) && world.exchange((1, 2)));
    drop(world.set(1, &world.key_in(1, 0), "1"));

    let next = || {
        let batch = world.nodes[1]
            .engine
            .gather(id(2), world.now(), GatherLimits { bytes_max: 1, ..WIDE }, usize::MAX)
            .unwrap();
        (batch.ranges().next().unwrap(), batch.fill_bytes > 0)
    };
    assert_eq!([next(), next()], [(RangeId(1), false), (RangeId(0), true)]);
}

#[test]
fn a_full_member_is_sent_each_record_once() {
    let mut world = World::with(CacheConfig { max_items: 45, ..unlimited() }, 2, false, 300);
    world.down(1);
    world.come_to_rest();
    (0..30).for_each(|n| world.put(0, &world.key_in(0, n), "1"));
    (0..45).for_each(|n| world.put(2, &world.key_in(1, n), "1"));
    world.add_pending(0, 2);
    world.apply_state_on_all();
    let mut sent = 0;
    for _ in 0..200 {
        world.nodes[0].engine.nudge();
        world.send((0, 2), WIDE);
        for body in world.bodies((0, 2)) {
            for message in decode::<Request<'_>>(&body).unwrap().messages {
                sent += if let Body::Chunk(chunk) = message.body { chunk.records.len() as u64 } else { 0 };
            }
        }
        while world.deliver((0, 2), true) && world.deliver_response((0, 2)) {}
        world.check_limits();
    }
    assert_eq!((sent, world.finish_fill(0)), (30, 30));
    assert_eq!(world.nodes[2].engine.occupancy().0, 45, "nothing was evicted in vain");
}

#[test]
fn a_chunk_is_no_larger_than_announced_if_the_window_has_grown_since() {
    let mut world = World::with(unlimited(), 2, false, 10_000);
    world.deliver_all();
    (0..40).for_each(|n| world.put(0, &world.key_in(0, n), "1"));
    world.add_pending(0, 2);
    world.apply_state_on_all();
    let filled = [300, 10_000, 10_000].map(|window| {
        while world.send((0, 2), GatherLimits { fill_bytes_max: 0, ..WIDE }) {
            assert!(world.deliver((0, 2), true) && world.deliver_response((0, 2)));
        }
        world.send_chunks((0, 2), window);
        assert!(world.deliver((0, 2), true) && world.deliver_response((0, 2)));
        world.nodes[0].engine.progress(world.now()).fills[0].records
    });
    assert_eq!(filled, [0, 3, 40]);
}

#[test]
fn an_eviction_travels_without_its_hash() {
    let mut world = World::calm_with(CacheConfig { max_items: 1, ..unlimited() });
    let victim = world.key_in(1, 0);
    world.put(1, &victim, "1");
    drop(world.set(1, &world.key_in(1, 1), "1"));
    world.send((1, 2), WIDE);

    let bodies = world.bodies((1, 2));
    let sent = decode::<Request<'_>>(&bodies[0]).unwrap().messages.into_iter().find_map(|message| match message.body {
        Body::Append { effect, .. } if matches!(effect.change, ChangeRef::Remove { .. }) => Some(effect.hash),
        _ => None,
    });
    assert_eq!(sent, Some(0));
    world.deliver_all();
    world.assert_equal(1);
}

#[test]
fn the_removal_of_a_marker_with_the_hash_zero_reaches_the_replica() {
    let mut world = World::calm_with(unlimited());
    let (set, delete) = (world.n(), world.n());
    let stored = world.execute_on_marker(Action::Set { n: set, record: New::value(b"1").record() });
    let deleted = world.execute_on_marker(Action::Delete { n: delete, when: Vec::new() });
    world.deliver_all();
    assert!(matches!(settled(stored), Outcome::Stored { .. }));
    assert!(matches!(settled(deleted), Outcome::Deleted { found: true }));
}

/// Fills ten records into a node with a limit of 2,000 items that holds `held`. Returns the records that were filled, and
/// those that the node then holds.
fn fill_ten_records_beside(held: usize) -> (u64, u64) {
    let mut world = World::with(CacheConfig { max_items: 2_000, ..unlimited() }, 2, false, 300);
    world.down(1);
    world.come_to_rest();
    (0..10).for_each(|n| world.put(0, &world.key_in(0, n), "1"));
    let keys = (0..).map(|n| format!("key{n}")).filter(|key| world.key_range(key) == 1);
    let keys: Vec<_> = keys.take(held).collect();
    drop(world.set_all(2, &keys));
    assert_eq!(world.nodes[2].engine.occupancy().0, held as u64);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    (world.finish_fill(0), world.nodes[2].engine.occupancy().0)
}

#[test]
fn a_fill_leaves_room_for_writes() {
    assert_eq!([2_000, 1_991].map(fill_ten_records_beside), [(10, 1_998); 2]);
}

#[test]
fn a_fill_that_just_fits_evicts_nothing() {
    assert_eq!([1_989, 1_990].map(fill_ten_records_beside), [(10, 1_999), (10, 2_000)]);
}

#[test]
fn a_full_member_slows_a_fill_down_while_its_own_replica_lags() {
    let mut world = World::calm_with(CacheConfig { max_items: 600, ..unlimited() });
    world.hand_over(1, 2);
    world.come_to_rest();
    (0..40).for_each(|n| world.put(0, &world.key_in(0, n), "1"));
    let keys = (0..).map(|n| format!("key{n}")).filter(|key| world.key_range(key) == 1);
    let keys: Vec<_> = keys.take(600).collect();
    drop(world.set_all(2, &keys));
    world.add_pending(0, 2);
    world.apply_state_on_all();
    let filled_after_ms = [0, 0, 50].map(|ms| {
        world.mono_ms += ms;
        for _ in 0..50 {
            world.nodes[0].engine.nudge();
            world.exchange((0, 2));
        }
        world.nodes[0].engine.progress(world.now()).fills[0].records
    });
    let [first, at_once, later] = filled_after_ms;
    assert!(first == at_once && first < later && later < 40, "{filled_after_ms:?}");
}

//! Tests large writes during a fill.

use ringhold_model::RangeId;

use super::{
    calm::{WIDE, settled},
    pinned::single,
};
use crate::Outcome;

/// If a large write restarted the fill, a frequently written item of several megabytes would keep its range from ever
/// getting a second replica.
#[test]
fn a_replica_that_keeps_up_does_not_begin_anew_for_a_large_write() {
    let mut world = single();
    let (small, large) = ("1".repeat(100_000), "1".repeat(3 << 20));
    for n in 0..40 {
        let key = world.key_in(0, n);
        world.put(0, &key, &small);
    }
    let key = world.key_in(0, 40);
    world.put(0, &key, &large);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    for _ in 0..60 {
        // Exchange twice per large write, so that both the write and at least one chunk of the fill are delivered.
        world.exchange((0, 2));
        world.exchange((0, 2));
        if !world.promotions(0).is_empty() {
            return;
        }
        drop(world.set(0, &key, &large));
    }
    panic!("it is never complete");
}

/// The primary keeps only a bounded tail for an unresponsive pending member, so large writes must still succeed once
/// that tail is full.
#[test]
fn a_replica_that_is_silent_while_it_is_filled_holds_up_no_large_writes() {
    let mut world = single();
    let (key, large) = (world.key_in(0, 0), "1".repeat(4_500_000));
    world.put(0, &key, &large);
    world.add_pending(0, 2);
    world.apply_state_on_all();
    assert!(world.send((0, 2), WIDE), "the beginning");
    for _ in 0..4 {
        let set = settled(world.set(0, &key, &large));
        assert!(matches!(set, Outcome::Stored { .. }), "{set:?}");
    }
}

#[test]
fn a_replica_that_is_silent_while_it_is_filled_holds_up_no_removal() {
    let mut world = single();
    let (one, other) = (world.key_in(0, 0), world.key_in(0, 1));
    world.put(0, &one, "1");
    world.add_pending(0, 2);
    world.apply_state_on_all();
    assert!(world.send((0, 2), WIDE), "the beginning");
    // These two writes take the range's tail over its byte limit, which must not block the removal that follows.
    drop(world.set(0, &one, &"1".repeat(4_100_000)));
    drop(world.set(0, &other, &"1".repeat(4_500_000)));
    let removal = world.remove_all(0, &[RangeId(0)]);
    assert!(removal.unfinished.is_empty() && removal.removed == 2, "{removal:?}");
}

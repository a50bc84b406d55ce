//! Tests a primary whose lease has ended and that has not learned of its replacement yet (rule L1).

use std::thread;

use ringhold_model::{
    cluster::Reply,
    fail_point::FailPoint,
    wire::{Action, Fault},
};

use super::{calm::settled, pinned::single};
use crate::{Outcome, tests::rig::New};

/// Resets a range whose only replica has lost its lease, and then writes to that replica using the old view. Returns
/// whether the write was accepted, in which case it would be lost.
fn is_written_without_a_lease() -> bool {
    let mut world = single();
    let (key, before, n) = (world.key_in(0, 0), world.log.now().clone(), world.n());
    world.nodes[0].set_lease(false);
    assert_eq!(world.reset_range(0, 1), Ok(Reply::Moved(1)));
    world.apply_state(1, world.log.now().applied);
    let set = Action::Set { n, record: New::value(b"1").record() };
    let outcome = settled(world.execute_by(&before, 0, &key, set, (false, false)));
    assert_eq!(world.get(1, &key), Ok(None));
    assert!(matches!(outcome, Outcome::Stored { .. } | Outcome::Failed(Fault::NoLease)), "{outcome:?}");
    matches!(outcome, Outcome::Stored { .. })
}

#[test]
fn a_primary_without_a_lease_takes_no_write() {
    assert!(!is_written_without_a_lease());
    let broken = thread::spawn(|| {
        FailPoint::WriteWithoutLease.set();
        is_written_without_a_lease()
    });
    assert!(broken.join().unwrap() || !cfg!(debug_assertions), "the rule is off, and nothing came of it");
}

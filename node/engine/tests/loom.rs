//! Checks the engine's lock-free code under all thread interleavings: the reservation of room, and the tracking of the
//! earliest expiry.
//!
//! The engine's own source files are compiled here against loom's atomics.

#[path = "../src/records/budget.rs"]
#[expect(dead_code, reason = "the test needs a part of it")]
mod budget;
#[path = "../src/records/due.rs"]
mod due;

mod atomic {
    pub(super) use loom::sync::atomic::{AtomicU64, Ordering};
}

use loom::{
    sync::{Arc, Mutex},
    thread,
};

use budget::{Budget, Margin};
use due::NextDue;

/// While two writers reserve and release room, a third thread never sees the limit exceeded, and no room is leaked.
#[test]
fn a_limit_is_not_passed_for_a_moment() {
    loom::model(|| {
        let budget = Arc::new(Budget::default());
        budget.limit(0, 100);
        let writer = |bytes: u64| {
            let budget = budget.clone();
            thread::spawn(move || {
                let has_room = budget.reserve(1, bytes, Margin::None);
                if has_room {
                    budget.release(1, bytes);
                }
                has_room
            })
        };
        let (first, second) = (writer(60), writer(50));
        assert!(budget.bytes() <= 100);
        let stored = [first, second].map(|writer| writer.join().expect("a limit was passed"));
        assert!(stored.contains(&true), "one of them has room whatever the order");
        assert_eq!((budget.items(), budget.bytes()), (0, 0));
    });
}

/// If there is room for only one of two writers, exactly one succeeds.
#[test]
fn room_is_given_once() {
    loom::model(|| {
        let budget = Arc::new(Budget::default());
        budget.limit(1, 0);
        let writer = || {
            let budget = budget.clone();
            thread::spawn(move || budget.reserve(1, 10, Margin::None))
        };
        let stored = [writer(), writer()].map(|writer| writer.join().expect("it returns"));
        assert_eq!(stored.iter().filter(|stored| **stored).count(), 1);
        assert_eq!((budget.items(), budget.bytes()), (1, 10));
    });
}

/// After a sweep has raced with inserts into two shards, the node's earliest expiry is no later than any shard's, so no
/// expiry is missed.
#[test]
fn a_sweep_loses_no_deadline() {
    loom::model(|| {
        let next = Arc::new(NextDue::default());
        let shards = Arc::new([Mutex::new(5), Mutex::new(u64::MAX)]);
        next.lower(5);
        let inserts = {
            let (next, shards) = (next.clone(), shards.clone());
            thread::spawn(move || {
                for (shard, deadline) in shards.iter().zip([7, 9]) {
                    let mut shard = shard.lock().expect("nobody panics under it");
                    *shard = (*shard).min(deadline);
                    next.lower(deadline);
                }
            })
        };
        next.begin_sweep();
        for shard in shards.iter() {
            let mut shard = shard.lock().expect("nobody panics under it");
            // The sweep frees the expired record and leaves the others.
            if *shard == 5 {
                *shard = u64::MAX;
            }
            next.lower(*shard);
        }
        inserts.join().expect("it returns");
        let least = shards.iter().map(|shard| *shard.lock().expect("nobody panics under it")).min();
        assert!(next.get() <= least.expect("there are two"), "something is due before");
    });
}

/// While a sweep runs that leaves an expired record behind, a writer that needs room never concludes that nothing has
/// expired.
#[test]
fn a_sweep_hides_nothing_that_is_due() {
    loom::model(|| {
        let next = Arc::new(NextDue::default());
        next.lower(5);
        let sweep = {
            let next = next.clone();
            thread::spawn(move || {
                next.begin_sweep();
                next.lower(5);
                next.end_sweep();
            })
        };
        assert!(next.may_be_due(5));
        sweep.join().expect("it returns");
        assert!(!next.may_be_due(4));
    });
}

/// Above a lowered limit, freed room is given once, and the limit binds again as soon as it is reached.
#[test]
fn an_excess_does_not_grow() {
    loom::model(|| {
        let budget = Arc::new(Budget::default());
        budget.admit(10, 0);
        budget.limit(5, 0);
        budget.release(1, 0);
        let other = budget.clone();
        let writer = thread::spawn(move || other.reserve(1, 0, Margin::None));
        assert_ne!(budget.reserve(1, 0, Margin::None), writer.join().expect("it returns"));
        budget.release(5, 0);
        assert!(!budget.reserve(1, 0, Margin::None));
    });
}

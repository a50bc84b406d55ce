//! Each structure member, lock and counter that the Redis clients use is linearizable.

use ringhold_harness::linear::judge::{Verdict, check as judge};

use super::writes::{Histories, range_of_name};

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let (world, mut found) = (histories.world, Vec::new());
    for (place, operations) in world.work.places.all() {
        let range = range_of_name(world, world.work.counters, &place.key);
        // Skip this key if it may have been evicted or its range has lost its data. Either removes the value without an
        // operation in the history.
        if histories.has_evictions || histories.losses.any_between(range, 0, u64::MAX) {
            continue;
        }
        let verdict = judge(&operations);
        if verdict != Verdict::Linearizable {
            found.push(format!("{place:?}: {verdict:?}: {operations:?}"));
        }
    }
    found
}

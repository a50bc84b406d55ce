//! Each structure member, lock and counter that the Redis clients use is linearizable.

use ringhold_harness::linear::judge::{Verdict, check as judge};

use super::writes::{Story, range_of_name};

pub(super) fn check(story: &Story<'_>) -> Vec<String> {
    let (world, mut found) = (story.world, Vec::new());
    for (place, operations) in world.work.places.all() {
        let range = range_of_name(world, world.work.counters, &place.key);
        // A loss or an eviction resets the value, so its history cannot be checked.
        if story.has_evictions || story.losses.any_between(range, 0, u64::MAX) {
            continue;
        }
        let verdict = judge(&operations);
        if verdict != Verdict::Linearizable {
            found.push(format!("{place:?}: {verdict:?}: {operations:?}"));
        }
    }
    found
}

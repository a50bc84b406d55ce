//! Each structure member, lock and counter that the Redis clients use is linearizable.

use ringhold_harness::linear::judge::{Operation, Output, Verdict, check as judge};

use super::writes::{Histories, range_of_name};

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let (world, mut found) = (histories.world, Vec::new());
    for (place, mut operations) in world.work.places.all() {
        let range = range_of_name(world, world.work.counters, &place.key);
        // Skip this key if it may have been evicted or its range has lost its data. Either removes the value without an
        // operation in the history.
        if histories.has_evictions || histories.losses.any_between(range, 0, u64::MAX) {
            continue;
        }
        if world.scenario.storage.is_some() {
            let power_cuts = world.crashes_ms.array_windows().filter(|[one, next]| one == next);
            power_cuts.for_each(|[at_ms, _]| drop_undone_reads(&mut operations, 2 * at_ms));
        }
        let verdict = judge(&operations);
        if verdict != Verdict::Linearizable {
            found.push(format!("{place:?}: {verdict:?}: {operations:?}"));
        }
    }
    found
}

/// Removes the reads whose result a power cut at `cut` may have undone. A write with an unknown outcome can be read before the
/// disks have it, and only a later acknowledged change proves that they do.
fn drop_undone_reads(operations: &mut Vec<Operation>, cut: u64) {
    let is_read = |op: &Operation| matches!(op.output, Some(Output::Value(_) | Output::Changed(false)));
    let changes = operations.iter().filter(|op| op.output.is_some() && !is_read(op) && op.end < cut);
    let synced = changes.map(|op| op.begin).max().unwrap_or(0);
    let Some(doubt) = operations.iter().filter(|op| op.output.is_none()).map(|op| op.begin).min() else { return };
    operations.retain(|op| !(is_read(op) && op.begin <= cut && op.end >= synced.max(doubt)));
}

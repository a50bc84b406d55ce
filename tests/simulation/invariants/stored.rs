//! No read returns a stored value that an acknowledged write or removal has replaced, and none misses an acknowledged value.
//!
//! This stands in for the checks that compare versions, because a restored item gets a new one. It relies only on
//! acknowledgements, because a read can see a write before the disks have it.

use ringhold_model::config::Strategy;
use ringhold_router::simulated::Answer;

use super::writes::{Histories, KeyHistory, Observation};
use crate::{history::Call, scenario::Storage};

/// An acknowledged write of a value, or an acknowledged removal.
#[derive(Debug)]
struct Change {
    value: Option<u64>,
    began_ms: u64,
    ended_ms: u64,
}

/// A write that is acknowledged from memory reaches the disks within this time.
pub(super) const UNSYNCED_MS: u64 = 1_500;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for (key, history) in histories.keys.iter().enumerate() {
        let changes = acknowledged(histories, key);
        for read in &history.observations {
            let problem = match (read.value, read.version) {
                (Some(value), _) => check_hit(histories, history, &changes, (read, value)),
                (None, None) => check_miss(histories, history, &changes, read),
                (None, Some(_)) => None,
            };
            found.extend(
                problem
                    .map(|problem| format!("{} ({:?}): {problem}: {}", history.name, history.range, read.description)),
            );
        }
    }
    found
}

fn acknowledged(histories: &Histories<'_>, key: usize) -> Vec<Change> {
    let own = histories.events.iter().filter(|event| event.key == Some(key)).filter_map(|event| {
        let value = match (&event.call, &event.response) {
            (Call::Set { value, .. }, Answer::Stored(_)) => Some(*value),
            (Call::Delete, Answer::Deleted(false)) => None,
            _ => return None,
        };
        Some(Change { value, began_ms: event.began_ms, ended_ms: event.ended_ms })
    });
    let removals = histories.keys[key].removals.iter();
    own.chain(
        removals
            .filter_map(|removal| Some(Change { value: None, began_ms: removal.began_ms, ended_ms: removal.done_ms? })),
    )
    .collect()
}

fn check_hit(
    histories: &Histories<'_>,
    history: &KeyHistory,
    changes: &[Change],
    (read, value): (&Observation, u64),
) -> Option<String> {
    if history.writes.get(&value).is_none_or(|write| write.began_ms > read.ended_ms) {
        return Some("nobody stored what was seen".to_owned());
    }
    let written_ms = changes.iter().find(|change| change.value == Some(value))?.ended_ms;
    // A write that was only in the journals is lost with the range's last member, and the backend's row then shows again.
    let is_behind = histories.world.scenario.storage == Some(Storage::Shared(Strategy::WriteBehind));
    let is_lost = |change: &Change| {
        let has_lost_range = histories.losses.any_between(history.range, change.began_ms, read.ended_ms);
        change.value.is_some() && ((is_behind && has_lost_range) || is_unsynced_at_crash(histories, change, read))
    };
    let later = changes
        .iter()
        .find(|change| change.began_ms > written_ms && change.ended_ms < read.began_ms && !is_lost(change))?;
    Some(format!("{value} came back after {later:?}"))
}

fn check_miss(
    histories: &Histories<'_>,
    history: &KeyHistory,
    changes: &[Change],
    read: &Observation,
) -> Option<String> {
    let writes = changes.iter().filter(|change| change.value.is_some() && change.ended_ms < read.began_ms);
    let writes = writes.filter(|write| !is_unsynced_at_crash(histories, write, read));
    let last = writes.max_by_key(|write| write.began_ms)?;
    let is_excused = history.may_be_removed_between(last.began_ms, read.ended_ms)
        || histories.losses.any_between(history.range, last.began_ms, read.ended_ms);
    (!is_excused).then(|| format!("{last:?} is lost"))
}

/// Returns whether a crash before the read may have undone a write that was acknowledged from memory.
fn is_unsynced_at_crash(histories: &Histories<'_>, write: &Change, read: &Observation) -> bool {
    let window = write.began_ms..=read.ended_ms.min(write.ended_ms + UNSYNCED_MS);
    histories.world.scenario.acks_from_memory && histories.world.crashes_ms.iter().any(|at_ms| window.contains(at_ms))
}

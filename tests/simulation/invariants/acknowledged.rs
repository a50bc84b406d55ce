//! An acknowledged write stays readable until it is overwritten or removed, unless all replicas of its range are lost.

use super::writes::Histories;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    if histories.has_evictions {
        return Vec::new();
    }
    let mut found = Vec::new();
    for history in &histories.keys {
        for read in history.observations.iter().filter(|read| read.version.is_none()) {
            let before = history.writes.values().filter(|write| write.done_ms.is_some_and(|done| done < read.began_ms));
            let Some(last) = before.max_by_key(|write| write.began_ms) else { continue };
            let is_excused = history.may_be_removed_between(last.began_ms, read.ended_ms)
                || histories.losses.any_between(history.range, last.began_ms, read.ended_ms);
            if !is_excused {
                found.push(format!("{} ({:?}): {last:?} is lost: {}", history.name, history.range, read.description));
            }
        }
    }
    found
}

//! No read returns a version older than a write that was acknowledged before the read began.

use super::writes::Histories;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for history in &histories.keys {
        for read in &history.observations {
            let Some(seen) = read.version else { continue };
            let newer = history.writes.values().find(|write| {
                write.is_acknowledged
                    && write.done_ms.is_some_and(|done| done < read.began_ms)
                    && write.version.is_some_and(|version| version > seen)
            });
            if let Some(newer) = newer {
                found.push(format!("{}: {newer:?} was acknowledged before {}", history.name, read.description));
            }
        }
    }
    found
}

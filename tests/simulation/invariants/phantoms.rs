//! No read returns a value that was never stored. A value always has the same version, since otherwise replicas would
//! disagree about its place in the history.

use super::writes::Histories;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for history in &histories.keys {
        for read in &history.observations {
            let Some(value) = read.value else { continue };
            let is_refused = history.refused.contains(&value);
            let is_early = history.writes.get(&value).is_some_and(|write| write.began_ms > read.ended_ms);
            if is_refused || is_early || !history.writes.contains_key(&value) {
                found.push(format!("{}: nobody stored what was seen: {}", history.name, read.description));
            }
            let stored = history.writes.get(&value).and_then(|write| write.version);
            if stored != read.version {
                found.push(format!("{}: it was stored as {stored:?}: {}", history.name, read.description));
            }
        }
    }
    found
}

//! No read returns a value that was never stored. A value always has the same version, since otherwise replicas would
//! disagree about its place in the history.

use super::writes::Story;

pub(super) fn check(story: &Story<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for tale in &story.tales {
        for look in &tale.looks {
            let Some(value) = look.value else { continue };
            let is_refused = tale.refused.contains(&value);
            let is_early = tale.writes.get(&value).is_some_and(|write| write.began_ms > look.ended_ms);
            if is_refused || is_early || !tale.writes.contains_key(&value) {
                found.push(format!("{}: nobody stored what was seen: {}", tale.name, look.told));
            }
            let stored = tale.writes.get(&value).and_then(|write| write.version);
            if stored != look.version {
                found.push(format!("{}: it was stored as {stored:?}: {}", tale.name, look.told));
            }
        }
    }
    found
}

//! Reads are monotonic: after any client has read a version of a key, no client reads an older one.

use super::writes::Histories;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for history in &histories.keys {
        for read in &history.observations {
            let Some(seen) = read.version else { continue };
            let earlier = history.observations.iter().find(|earlier| {
                earlier.ended_ms < read.began_ms && earlier.version.is_some_and(|version| version > seen)
            });
            if let Some(earlier) = earlier {
                found.push(format!("{}: {} and after it {}", history.name, earlier.description, read.description));
            }
        }
    }
    found
}

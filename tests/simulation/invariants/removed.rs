//! A removed value never comes back.

use super::writes::Histories;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for history in &histories.keys {
        for read in &history.observations {
            let Some(write) = read.value.and_then(|value| history.writes.get(&value)) else { continue };
            // Find the earliest time by which the write had certainly been applied: its acknowledgement, or an earlier
            // read of its value. Only a removal that began after that time must have removed it.
            let others =
                history.observations.iter().filter(|other| other.value == read.value && other.ended_ms < read.began_ms);
            let acknowledged = write.done_ms.filter(|_| write.is_acknowledged);
            let Some(stored_ms) = others.map(|other| other.ended_ms).chain(acknowledged).min() else { continue };
            let removal = history.removals.iter().find(|removal| {
                removal.began_ms > stored_ms && removal.done_ms.is_some_and(|done| done < read.began_ms)
            });
            if let Some(removal) = removal {
                found.push(format!(
                    "{}: {write:?} was removed by {removal:?} before {}",
                    history.name, read.description
                ));
            }
            let missed = history.observations.iter().find(|missed| {
                missed.version.is_none() && missed.began_ms > stored_ms && missed.ended_ms < read.began_ms
            });
            if let Some(missed) = missed {
                found.push(format!(
                    "{}: it was gone, {}, before {}",
                    history.name, missed.description, read.description
                ));
            }
        }
    }
    found
}

//! A complete listing contains no key twice and no key that was never stored, and it includes every key that existed
//! throughout the listing.

use std::collections::BTreeSet;

use ringhold_router::simulated::Answer;

use super::writes::{Histories, KeyHistory};
use crate::history::Event;

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for event in histories.events {
        let Answer::Keys(keys) = &event.response else { continue };
        let names: BTreeSet<&str> = keys.iter().map(|(key, _)| key.as_str()).collect();
        if names.len() != keys.len() {
            found.push(format!("a key is listed twice: {event:?}"));
        }
        for history in &histories.keys {
            let is_listed = names.contains(history.name.as_str());
            if is_listed && history.writes.values().all(|write| write.began_ms > event.ended_ms) {
                found.push(format!("{} is listed and was never stored: {event:?}", history.name));
            }
            if !is_listed && must_be_there(histories, history, event) {
                found.push(format!("{} is not listed: {event:?}", history.name));
            }
        }
    }
    found
}

fn must_be_there(histories: &Histories<'_>, history: &KeyHistory, event: &Event) -> bool {
    let before = history.writes.values().filter(|write| write.done_ms.is_some_and(|done| done < event.began_ms));
    before.max_by_key(|write| write.began_ms).is_some_and(|last| {
        !histories.has_evictions
            && !history.may_be_removed_between(last.began_ms, event.ended_ms)
            && !histories.losses.any_between(history.range, last.began_ms, event.ended_ms)
    })
}

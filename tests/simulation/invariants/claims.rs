//! A loaded value is stored only if the key was not written, removed or claimed again since the claim was granted.

use ringhold_router::simulated::Answer;

use super::writes::Histories;
use crate::{
    client::{name, tag_of},
    history::{Call, Event},
};

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for load in histories.events {
        let (Call::Load { token, claimed_ms, .. }, Answer::Stored(_), Some(key)) =
            (&load.call, &load.response, load.key)
        else {
            continue;
        };
        let concerns = |event: &Event| match (&event.call, &event.response) {
            (Call::Clear, Answer::Removed(_)) => true,
            (Call::RemoveByTag { tag }, Answer::Removed(_)) => *tag == tag_of(key),
            _ if event.key != Some(key) => false,
            (Call::Claim, Answer::Claimed(other)) => other.is_some_and(|other| other != *token),
            (Call::Set { .. } | Call::Load { .. }, Answer::Stored(_)) | (Call::Delete, Answer::Deleted(_)) => true,
            _ => false,
        };
        let is_between = |event: &&Event| event.began_ms > *claimed_ms && event.ended_ms < load.began_ms;
        if let Some(other) = histories.events.iter().filter(is_between).find(|event| concerns(event)) {
            found.push(format!("{}: {load:?} in spite of {other:?}", name(key)));
        }
    }
    found
}

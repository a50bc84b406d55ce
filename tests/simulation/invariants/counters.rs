//! Every increment is applied exactly once. All returned sums differ, and each lies between the number of increments
//! acknowledged before it and the number that may have been applied.

use ringhold_router::simulated::Answer;

use super::{
    stored::UNSYNCED_MS,
    writes::{Histories, range_of},
};
use crate::{
    client::name,
    history::{Call, Event, value_of},
};

pub(super) fn check(histories: &Histories<'_>) -> Vec<String> {
    let work = &histories.world.work;
    (work.keys..work.keys + work.counter_keys).flat_map(|key| of_one(histories, key)).collect()
}

fn of_one(histories: &Histories<'_>, key: usize) -> Vec<String> {
    // Skip this counter if it may have been evicted or its range has lost its data. Either resets it to zero.
    if histories.has_evictions || histories.losses.any_between(range_of(histories.world, key), 0, u64::MAX) {
        return Vec::new();
    }
    let events: Vec<&Event> = histories.events.iter().filter(|event| event.key == Some(key)).collect();
    let end_ms = first_undoing_crash_ms(histories, &events).unwrap_or(u64::MAX);
    let mut found = Vec::new();
    for event in events.iter().filter(|event| event.ended_ms < end_ms) {
        let (sum, own) = match (&event.call, &event.response) {
            (Call::Increment, Answer::Counted(sum, _)) => (*sum, 1),
            (Call::Get { .. }, Answer::Miss) => (0, 0),
            (Call::Get { .. }, response) => match value_of(response) {
                Some((sum, _)) => (sum as i64, 0),
                None => continue,
            },
            _ => continue,
        };
        let others = || events.iter().filter(|other| other.call == Call::Increment && !std::ptr::eq(**other, *event));
        let is_counted = |other: &Event| matches!(other.response, Answer::Counted(..));
        let least = others().filter(|other| is_counted(other) && other.ended_ms < event.began_ms).count() as i64 + own;
        let perhaps = others().filter(|other| other.began_ms <= event.ended_ms);
        let most = perhaps.filter(|other| !matches!(other.response, Answer::Refused(_))).count() as i64 + own;
        if sum < least || sum > most {
            found.push(format!("{}: {sum} is not between {least} and {most}: {event:?}", name(key)));
        }
        let is_twin = |other: &Event| matches!(other.response, Answer::Counted(counted, _) if counted == sum);
        let twin = others().find(|other| own == 1 && other.ended_ms < end_ms && is_twin(other));
        if let Some(twin) = twin {
            found.push(format!("{}: {sum} came twice: {event:?} and {twin:?}", name(key)));
        }
    }
    found
}

/// Returns the time of the first crash that may have undone an increment which was acknowledged from memory.
fn first_undoing_crash_ms(histories: &Histories<'_>, events: &[&Event]) -> Option<u64> {
    let counted = || events.iter().filter(|event| matches!(event.response, Answer::Counted(..)));
    let undoes = |at_ms: &u64| counted().any(|event| (event.began_ms..=event.ended_ms + UNSYNCED_MS).contains(at_ms));
    histories
        .world
        .crashes_ms
        .iter()
        .copied()
        .filter(undoes)
        .min()
        .filter(|_| histories.world.scenario.acks_from_memory)
}

//! Arranges the history by key: each key's writes, removals and reads, with the bounds on when each took effect.

use std::collections::BTreeMap;

use ringhold_model::{NamespaceId, RangeId, Version, key::key_hash};
use ringhold_router::simulated::Answer;

use crate::{
    client::{name, tag_of},
    history::{Call, Event, Losses, value_of},
    world::World,
};

/// A write that was, or may have been, applied.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) began_ms: u64,
    /// The time by which the write had certainly been applied, because it was acknowledged or read.
    pub(super) done_ms: Option<u64>,
    pub(super) is_acknowledged: bool,
    /// The write's version, which is known if it was acknowledged or read.
    pub(super) version: Option<Version>,
}

/// A delete, clear or invalidation that covers the key.
#[derive(Clone, Debug)]
pub(super) struct Removal {
    pub(super) began_ms: u64,
    /// The time of the acknowledgement. With `None`, the removal may take effect at any later time, or never.
    pub(super) done_ms: Option<u64>,
}

/// An observation of a key's state, by a read or through the response to a conditional write or a delete.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    pub(super) began_ms: u64,
    pub(super) ended_ms: u64,
    /// The observed version, or `None` if the key was missing.
    pub(super) version: Option<Version>,
    /// The observed value, if the response contained it.
    pub(super) value: Option<u64>,
    pub(super) description: String,
}

/// The history of one key.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyHistory {
    pub(super) name: String,
    pub(super) range: RangeId,
    pub(super) writes: BTreeMap<u64, Write>,
    pub(super) removals: Vec<Removal>,
    pub(super) observations: Vec<Observation>,
    /// The values of writes that certainly had no effect.
    pub(super) refused: Vec<u64>,
}

/// The history of all keys.
pub(super) struct Histories<'a> {
    pub(super) world: &'a World,
    pub(super) events: &'a [Event],
    /// The histories of the plain keys, indexed by key number.
    pub(super) keys: Vec<KeyHistory>,
    pub(super) losses: &'a Losses,
    /// Whether the scenario has an item limit, so that records can be evicted.
    pub(super) has_evictions: bool,
}

impl<'a> Histories<'a> {
    pub(super) fn new(world: &'a World, events: &'a [Event]) -> Self {
        let keys = (0..world.work.keys).map(|key| history(world, events, key)).collect();
        // The item limit costs a stored item only its cached value.
        let has_evictions = world.scenario.max_items > 0 && world.scenario.storage.is_none();
        Self { world, events, keys, losses: &world.losses, has_evictions }
    }
}

pub(super) fn range_of(world: &World, key: usize) -> RangeId {
    range_of_name(world, world.work.namespace(key), &name(key))
}

pub(super) fn range_of_name(world: &World, namespace: NamespaceId, name: &str) -> RangeId {
    let state = world.state();
    state.range_of(key_hash(state.hash_seed, namespace, name))
}

fn history(world: &World, events: &[Event], key: usize) -> KeyHistory {
    let mut history = KeyHistory { name: name(key), range: range_of(world, key), ..KeyHistory::default() };
    for event in events {
        match &event.call {
            _ if event.key == Some(key) => history.take(event),
            Call::Clear => history.removals.push(removal(event)),
            Call::RemoveByTag { tag } if *tag == tag_of(key) => history.removals.push(removal(event)),
            _ => {}
        }
    }
    for read in &history.observations {
        let write = read.value.and_then(|value| history.writes.get_mut(&value));
        if let Some(write) = write {
            write.done_ms = Some(write.done_ms.map_or(read.ended_ms, |done| done.min(read.ended_ms)));
            write.version = write.version.or(read.version);
        }
    }
    history
}

/// Converts a call to a removal. A failed removal may have been applied partially, whatever error it returned.
fn removal(event: &Event) -> Removal {
    let is_done = matches!(event.response, Answer::Removed(_) | Answer::Deleted(_));
    Removal { began_ms: event.began_ms, done_ms: is_done.then_some(event.ended_ms) }
}

impl KeyHistory {
    fn take(&mut self, event: &Event) {
        match (&event.call, &event.response) {
            (Call::Set { value, .. } | Call::Load { value, .. }, Answer::Refused(_)) => self.refused.push(*value),
            (Call::Set { value, .. } | Call::Load { value, .. }, Answer::Conflict(version)) => {
                self.refused.push(*value);
                self.observe(event, *version, None);
            }
            (Call::Set { value, .. } | Call::Load { value, .. }, response) => {
                let version = if let Answer::Stored(version) = response { Some(*version) } else { None };
                let write = Write {
                    began_ms: event.began_ms,
                    done_ms: version.map(|_| event.ended_ms),
                    is_acknowledged: version.is_some(),
                    version,
                };
                self.writes.insert(*value, write);
                if matches!(event.call, Call::Set { if_absent: true, .. }) && version.is_some() {
                    self.observe(event, None, None);
                }
            }
            (Call::Delete, Answer::Deleted(false)) => {
                self.observe(event, None, None);
            }
            (Call::Delete, Answer::Refused(_)) => {}
            (Call::Delete, _) => self.removals.push(removal(event)),
            (Call::Get { .. }, Answer::Miss) => self.observe(event, None, None),
            (Call::Get { .. }, response) => {
                if let Some((value, version)) = value_of(response) {
                    self.observe(event, Some(version), Some(value));
                }
            }
            _ => {}
        }
    }

    fn observe(&mut self, event: &Event, version: Option<Version>, value: Option<u64>) {
        self.observations.push(Observation {
            began_ms: event.began_ms,
            ended_ms: event.ended_ms,
            version,
            value,
            description: format!(
                "client {} {:?} {:?} {}..{}",
                event.client, event.call, event.response, event.began_ms, event.ended_ms
            ),
        });
    }

    /// Returns whether a removal of the key may have taken effect between `since_ms` and `until_ms`.
    pub(super) fn may_be_removed_between(&self, since_ms: u64, until_ms: u64) -> bool {
        let may =
            |removal: &Removal| removal.began_ms <= until_ms && removal.done_ms.is_none_or(|done| done >= since_ms);
        self.removals.iter().any(may)
    }
}

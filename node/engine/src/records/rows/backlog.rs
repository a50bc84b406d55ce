//! A set of records that wait for a store, with the memory that each of them pins.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::RangeBounds,
};

use ringhold_model::{NamespaceId, config::Backend};

use super::RecordLocation;

/// The locations of waiting records. There is at most one entry per record.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    entries: BTreeMap<RecordLocation, Waiting>,
    /// The sum of the entries' bytes, for each space in which it is not zero.
    bytes: BTreeMap<(NamespaceId, Backend), u64>,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    since_ms: u64,
    bytes: u64,
}

impl Backlog {
    /// Adds a location whose record pins `bytes`. One that is there already keeps its earlier time.
    pub(crate) fn add(&mut self, location: RecordLocation, now_ms: u64, bytes: u64) {
        let entry = self.entries.entry(location).or_insert(Waiting { since_ms: now_ms, bytes: 0 });
        let before = std::mem::replace(&mut entry.bytes, bytes);
        self.recount(location, before, bytes);
    }

    pub(crate) fn remove(&mut self, location: RecordLocation) {
        if let Some(entry) = self.entries.remove(&location) {
            self.recount(location, entry.bytes, 0);
        }
    }

    pub(crate) fn has(&self, location: RecordLocation) -> bool {
        self.entries.contains_key(&location)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Lists some locations in ascending order, each with the time since which it waits.
    pub(crate) fn range(&self, range: impl RangeBounds<RecordLocation>) -> impl Iterator<Item = (RecordLocation, u64)> {
        self.entries.range(range).map(|(location, entry)| (*location, entry.since_ms))
    }

    /// Returns the bytes that are pinned in the selected spaces.
    pub(crate) fn bytes(&self, is_selected: impl Fn((NamespaceId, Backend)) -> bool) -> u64 {
        self.bytes.iter().filter(|(space, _)| is_selected(**space)).map(|(_, bytes)| bytes).sum()
    }

    fn recount(&mut self, location: RecordLocation, before: u64, after: u64) {
        match self.bytes.entry((location.namespace, location.backend)) {
            Entry::Vacant(_) if after == 0 => {}
            Entry::Vacant(entry) => drop(entry.insert(after)),
            Entry::Occupied(entry) if *entry.get() + after == before => drop(entry.remove()),
            Entry::Occupied(mut entry) => *entry.get_mut() = *entry.get() + after - before,
        }
    }
}

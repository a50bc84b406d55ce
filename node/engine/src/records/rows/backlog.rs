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
    /// The number of entries and the sum of their bytes, for each space that has any.
    totals: BTreeMap<(NamespaceId, Backend), (u64, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    since_ms: u64,
    bytes: u64,
}

impl Backlog {
    /// Adds a location whose record pins `bytes`. One that is there already keeps its earlier time.
    pub(crate) fn add(&mut self, location: RecordLocation, now_ms: u64, bytes: u64) {
        let (count, sum) = self.totals.entry((location.namespace, location.backend)).or_default();
        let entry = self.entries.entry(location).or_insert_with(|| {
            *count += 1;
            Waiting { since_ms: now_ms, bytes: 0 }
        });
        *sum = *sum + bytes - std::mem::replace(&mut entry.bytes, bytes);
    }

    pub(crate) fn remove(&mut self, location: RecordLocation) {
        let Some(entry) = self.entries.remove(&location) else { return };
        match self.totals.entry((location.namespace, location.backend)) {
            Entry::Occupied(mut total) if total.get().0 > 1 => {
                *total.get_mut() = (total.get().0 - 1, total.get().1 - entry.bytes)
            }
            Entry::Occupied(total) => drop(total.remove()),
            Entry::Vacant(_) => {}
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
        self.totals.iter().filter(|(space, _)| is_selected(**space)).map(|(_, (_, bytes))| bytes).sum()
    }

    /// Returns the number of entries in the selected spaces.
    pub(crate) fn count(&self, is_selected: impl Fn((NamespaceId, Backend)) -> bool) -> u64 {
        self.totals.iter().filter(|(space, _)| is_selected(**space)).map(|(_, (count, _))| count).sum()
    }
}

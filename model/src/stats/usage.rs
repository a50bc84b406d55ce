//! Merges the nodes' usage counters of one namespace on one backend.

use std::collections::{BTreeMap, BTreeSet};

use super::rows;
use crate::wire::{
    EvictionCauses, HotKey, HotKeys, KeyUse, Minute, MinuteEnd, OperationTimes, Prefixes, Recent, Usage,
};

/// The number of minutes of usage history that are kept and reported.
pub const MINUTES_KEPT: u64 = 60;

impl Usage {
    /// Adds another node's usage counters.
    pub fn add(&mut self, other: &Self) {
        self.hot_keys.add(&other.hot_keys);
        self.prefixes.add(&other.prefixes);
        self.add_minutes(&other.minutes);
        self.recent.add(other.recent);
        self.evictions.add(other.evictions);
        self.add_operations(&other.operations);
        self.failed = self.failed.saturating_add(other.failed);
        self.deferred = self.deferred.saturating_add(other.deferred);
    }

    fn add_minutes(&mut self, other: &[Minute]) {
        let mut minutes: Vec<(u64, Minute)> = Vec::new();
        for minute in self.minutes.iter().chain(other) {
            rows::entry(&mut minutes, minute.minute).add(minute);
        }
        self.minutes = minutes.into_iter().map(|(minute, sums)| Minute { minute, ..sums }).collect();
    }

    fn add_operations(&mut self, other: &[OperationTimes]) {
        for times in other {
            match self.operations.binary_search_by_key(&times.operation, |known| known.operation) {
                Ok(at) => {
                    let known = &mut self.operations[at];
                    known.count = known.count.saturating_add(times.count);
                    known.sum_us = known.sum_us.saturating_add(times.sum_us);
                    known.times_us.add(&times.times_us);
                }
                Err(at) => self.operations.insert(at, times.clone()),
            }
        }
    }
}

impl HotKeys {
    /// Merges the hot keys of another node or shard that has counted other keys, so `unlisted_max` becomes the larger of the
    /// two values. The counts and the errors of a key that is in both lists are added.
    pub fn add(&mut self, other: &Self) {
        let mut keys: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for key in self.keys.iter().chain(&other.keys) {
            let (count, error) = keys.entry(&key.key).or_default();
            *count = count.saturating_add(key.count);
            *error = error.saturating_add(key.error);
        }
        let merged = keys.into_iter().map(|(key, (count, error))| HotKey { key: key.to_owned(), count, error });
        self.keys = ordered(merged.collect());
        self.window_ms = self.window_ms.max(other.window_ms);
        self.unlisted_max = self.unlisted_max.max(other.unlisted_max);
    }

    /// Merges the hot keys of a node that may have counted the same keys, as the successor of a primary has. A key that one
    /// list lacks may have been used `unlisted_max` times there.
    pub fn add_overlapping(&mut self, other: &Self) {
        let widened = |own: &Self, rest: &Self| {
            let known: BTreeSet<&str> = rest.keys.iter().map(|key| key.key.as_str()).collect();
            let mut own = own.clone();
            for key in own.keys.iter_mut().filter(|key| !known.contains(key.key.as_str())) {
                key.error = key.error.saturating_add(rest.unlisted_max);
            }
            Self { unlisted_max: own.unlisted_max.saturating_add(rest.unlisted_max), ..own }
        };
        let other_widened = widened(other, self);
        *self = widened(self, other);
        self.add(&other_widened);
    }

    /// Keeps the `keys_max` most used keys, and raises `unlisted_max` to cover the keys that are dropped.
    pub fn truncate(&mut self, keys_max: usize) {
        self.keys = ordered(std::mem::take(&mut self.keys));
        let cut = self.keys.split_off(keys_max.min(self.keys.len()));
        let most = cut.iter().map(HotKey::at_most).max().unwrap_or_default();
        self.unlisted_max = self.unlisted_max.max(most);
    }
}

impl HotKey {
    /// Returns the upper bound on the key's number of uses.
    pub fn at_most(&self) -> u64 {
        self.count.saturating_add(self.error)
    }
}

/// Sorts keys by descending use count, and equal counts by key.
fn ordered(mut keys: Vec<HotKey>) -> Vec<HotKey> {
    keys.sort_unstable_by(|a, b| b.count.cmp(&a.count).then_with(|| a.key.cmp(&b.key)));
    keys
}

impl Prefixes {
    /// Adds another node's counters.
    ///
    /// If only one of the nodes tracks a prefix, the second node has counted that prefix's operations in the catch-all
    /// field `other`. The total stays exact, but the prefix's own counters are then a lower bound.
    pub fn add(&mut self, other: &Self) {
        rows::merge(&mut self.rows, &other.rows, KeyUse::add);
        self.other.add(other.other);
    }

    /// Keeps the `rows_max` most used prefixes, and adds the rest to `other`.
    pub fn truncate(&mut self, rows_max: usize) {
        for keys in rows::keep_heaviest(&mut self.rows, rows_max, KeyUse::operations) {
            self.other.add(keys);
        }
    }
}

impl KeyUse {
    /// Adds the counters of `other`.
    pub fn add(&mut self, other: Self) {
        self.hits = self.hits.saturating_add(other.hits);
        self.misses = self.misses.saturating_add(other.misses);
        self.writes = self.writes.saturating_add(other.writes);
    }

    /// Returns the sum of hits, misses and writes.
    pub fn operations(&self) -> u64 {
        self.hits.saturating_add(self.misses).saturating_add(self.writes)
    }

    /// Returns the percentage of reads that were hits, or 0 if there were no reads.
    pub fn hit_rate(&self) -> f64 {
        super::percent(self.hits, self.misses)
    }
}

impl Minute {
    /// Adds another node's counters for the same minute.
    pub fn add(&mut self, other: &Self) {
        for (sum, part) in [
            (&mut self.operations, other.operations),
            (&mut self.hits, other.hits),
            (&mut self.misses, other.misses),
            (&mut self.sets, other.sets),
            (&mut self.deletes, other.deletes),
            (&mut self.evictions, other.evictions),
            (&mut self.expired, other.expired),
        ] {
            *sum = sum.saturating_add(part);
        }
    }

    /// Returns the percentage of reads that were hits, or 0 if there were no reads.
    pub fn hit_rate(&self) -> f64 {
        super::percent(self.hits, self.misses)
    }
}

impl MinuteEnd {
    /// Adds another node's sample for the same minute.
    pub fn add(&mut self, other: &Self) {
        self.ranges = self.ranges.saturating_add(other.ranges);
        self.items = self.items.saturating_add(other.items);
        self.fullest = self.fullest.max(other.fullest);
        self.times_us.add(&other.times_us);
    }

    /// Estimates the number of items in a cluster of `ranges` ranges, or returns `None` if no range was reported.
    ///
    /// Keys are spread evenly, so ranges whose node has stopped or did not respond are assumed to be as full as the
    /// others.
    pub fn items_in(&self, ranges: u64) -> Option<u64> {
        let items = u128::from(self.items) * u128::from(ranges);
        u64::try_from(items.checked_div(self.ranges.into())?).ok()
    }
}

impl Recent {
    /// Adds another node's operation counts.
    pub fn add(&mut self, other: Self) {
        self.minute = self.minute.saturating_add(other.minute);
        self.minutes_5 = self.minutes_5.saturating_add(other.minutes_5);
        self.minutes_15 = self.minutes_15.saturating_add(other.minutes_15);
    }

    /// Returns the operations per second over the last 1, 5 and 15 minutes.
    pub fn per_second(self) -> [f64; 3] {
        [(self.minute, 60.0), (self.minutes_5, 300.0), (self.minutes_15, 900.0)]
            .map(|(operations, seconds)| operations as f64 / seconds)
    }
}

impl EvictionCauses {
    /// Adds another node's eviction counts.
    pub fn add(&mut self, other: Self) {
        self.max_items = self.max_items.saturating_add(other.max_items);
        self.max_memory = self.max_memory.saturating_add(other.max_memory);
        self.lowered_limit = self.lowered_limit.saturating_add(other.lowered_limit);
        self.room_for_copies = self.room_for_copies.saturating_add(other.room_for_copies);
    }

    /// Returns the name of each cause with its number of evictions.
    pub fn by_cause(&self) -> [(&'static str, u64); 4] {
        [
            ("max_items", self.max_items),
            ("max_memory", self.max_memory),
            ("lowered_limit", self.lowered_limit),
            ("room_for_copies", self.room_for_copies),
        ]
    }
}

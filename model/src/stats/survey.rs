//! Merges the nodes' surveys of one namespace on one backend by summing all their counts.

use super::rows;
use crate::wire::{Amount, Survey, TTL_BOUNDS_S, TTL_BUCKETS};

impl Survey {
    /// Adds another node's survey.
    pub fn add(&mut self, other: &Self) {
        self.total.add(other.total);
        self.looked_at = self.looked_at.saturating_add(other.looked_at);
        rows::merge(&mut self.types, &other.types, Amount::add);
        rows::merge(&mut self.prefixes, &other.prefixes, Amount::add);
        self.other_prefixes.add(other.other_prefixes);
        for (mine, theirs) in self.ttl.iter_mut().zip(other.ttl) {
            mine.add(theirs);
        }
    }

    /// Returns whether the distributions were extrapolated from a sample of the records.
    pub fn is_sample(&self) -> bool {
        self.looked_at < self.total.items
    }

    /// Keeps the `rows_max` prefixes with the most bytes, and adds the rest to `other_prefixes`.
    pub fn truncate_prefixes(&mut self, rows_max: usize) {
        for amount in rows::keep_heaviest(&mut self.prefixes, rows_max, |amount| amount.bytes) {
            self.other_prefixes.add(amount);
        }
    }
}

impl Amount {
    /// Adds the count and size of another group of records.
    pub fn add(&mut self, other: Self) {
        self.items = self.items.saturating_add(other.items);
        self.bytes = self.bytes.saturating_add(other.bytes);
    }
}

/// Returns the index of the survey bucket for a remaining TTL. `None` stands for a record that never expires.
pub fn ttl_bucket(ttl_ms: Option<u64>) -> usize {
    match ttl_ms {
        None => TTL_BUCKETS - 1,
        Some(ttl) => TTL_BOUNDS_S.iter().position(|bound| ttl <= bound * 1_000).unwrap_or(TTL_BUCKETS - 2),
    }
}

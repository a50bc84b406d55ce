//! Compares a pending member's retained records with the primary's, by their fingerprints (rule C9, decision 33).

use ringhold_model::fail_point::FailPoint;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    records::Slot,
    replica::message::{Digest, Fingerprint, Reuse},
    table::{Shard, Shared},
};

/// The primary's comparison of a chunk's records with an inventory.
pub(super) struct Matcher {
    /// The inventory's fingerprints in ascending order, each with whether a record has matched it.
    listed: Vec<(u64, bool)>,
    current: Digest,
}

impl Matcher {
    pub(super) fn new(fingerprints: &[Fingerprint]) -> Self {
        let mut listed: Vec<_> = fingerprints.iter().map(|bytes| (u64::from_le_bytes(*bytes), false)).collect();
        listed.sort_unstable_by_key(|(fingerprint, _)| *fingerprint);
        Self { listed, current: Digest::default() }
    }

    /// Returns whether the member has the record with this fingerprint, and notes that it stays.
    pub(super) fn confirms(&mut self, fingerprint: impl FnOnce() -> Option<u64>) -> bool {
        let Some(fingerprint) = (!self.listed.is_empty()).then(fingerprint).flatten() else { return false };
        let Ok(at) = self.listed.binary_search_by_key(&fingerprint, |(listed, _)| *listed) else { return false };
        self.listed[at].1 = true;
        add(&mut self.current, fingerprint);
        true
    }

    pub(super) fn finish(self) -> Reuse {
        let outdated = self.listed.into_iter().filter(|(_, is_matched)| !is_matched);
        Reuse { outdated: outdated.map(|(fingerprint, _)| fingerprint.to_le_bytes()).collect(), current: self.current }
    }
}

impl Shard {
    /// Returns a record's fingerprint, or `None` if it cannot be reused.
    pub(super) fn fingerprint(&self, shared: &Shared, slot: &Slot) -> Option<u64> {
        let space = self.space_at(slot.space).filter(|_| self.is_reusable(shared, slot))?;
        let head = if FailPoint::ReuseOutdatedRecords.is_set() { [0; 3] } else { slot.block().head_words() };
        let words = [slot.hash, space.namespace.0, space.generation.0, head[0], head[1], head[2]];
        Some(xxh3_64(words.map(u64::to_le_bytes).as_flattened()))
    }
}

/// Counts a fingerprint in a digest.
pub(super) const fn add(digest: &mut Digest, fingerprint: u64) {
    digest.items += 1;
    digest.sum = digest.sum.wrapping_add(fingerprint);
}

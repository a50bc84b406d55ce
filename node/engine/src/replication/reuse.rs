//! Compares a pending member's retained records with the primary's, by their fingerprints (rule C9, decision 33).

use std::collections::HashSet;

use ringhold_model::fail_point::FailPoint;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    records::Slot,
    replica::message::{ChunkRef, Digest, Fingerprint, Inventory, Reuse},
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

    /// Lists about `bytes_max` of a range's retained records, from the hash `from` on. The chunk will not go beyond them,
    /// which also bounds the records that it removes.
    pub(super) fn inventory(&self, shared: &Shared, part: usize, from: u64, bytes_max: usize) -> Inventory {
        let range = &self.parts[part].range;
        if !range.has_retained() {
            return Inventory { from, until: None, fingerprints: Vec::new() };
        }
        let (slots, until) = self.chunk_slots(shared, (from, self.hashes_of(shared, part).1), bytes_max);
        let fingerprints = slots.filter(|_| range.may_reuse()).filter_map(|slot| self.fingerprint(shared, slot));
        Inventory { from, until, fingerprints: fingerprints.map(u64::to_le_bytes).collect() }
    }

    /// Returns the retained records that a chunk replaces. Returns `None` if the others in its interval are not exactly
    /// those that the primary has confirmed.
    pub(super) fn outdated_by(
        &self,
        shared: &Shared,
        part: usize,
        chunk: &ChunkRef<'_>,
        reuse: &Reuse,
    ) -> Option<Vec<&Slot>> {
        let (mut slots, mut current) = (Vec::new(), Digest::default());
        if self.parts[part].range.has_retained() {
            let outdated: HashSet<u64> = reuse.outdated.iter().copied().map(u64::from_le_bytes).collect();
            let last = chunk.next.map_or(self.hashes_of(shared, part).1, |next| next - 1);
            for slot in self.chunk_slots(shared, (chunk.from, last), usize::MAX).0 {
                match self.fingerprint(shared, slot) {
                    Some(own) if reuse.current.items > 0 && !outdated.contains(&own) => add(&mut current, own),
                    _ if FailPoint::KeepUnverifiedRecords.is_set() => {}
                    _ => slots.push(slot),
                }
            }
        }
        (current == reuse.current).then_some(slots)
    }
}

const fn add(digest: &mut Digest, fingerprint: u64) {
    digest.items += 1;
    digest.sum = digest.sum.wrapping_add(fingerprint);
}

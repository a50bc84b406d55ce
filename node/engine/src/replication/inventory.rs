//! Lists a pending member's retained records for its primary, and finds those that a chunk replaces (rule C9).

use std::collections::HashSet;

use ringhold_model::fail_point::FailPoint;

use super::reuse::add;
use crate::{
    records::Slot,
    replica::message::{ChunkRef, Digest, Inventory, Reuse},
    table::{Shard, Shared},
};

impl Shard {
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

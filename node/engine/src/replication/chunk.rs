//! Reads a range's records in hash order, one bounded chunk at a time, to fill a pending member (rule C1).

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{Generation, NamespaceId, config::Backend};

use super::reuse::Matcher;
use crate::{
    records::{Slot, Values},
    replica::message::{ChunkRecord, ChunkRef, Inventory, OpRecord, Preparation, Reuse},
    table::{Record, Shard, Shared},
};

/// The estimated overhead of one record in a chunk, in bytes, on top of its payload.
const RECORD_BYTES: usize = 96;

/// A chunk that has been read from the table. Its records share their blocks with the table.
#[derive(Debug)]
pub(crate) struct Chunk {
    from: u64,
    at: u64,
    pub next: Option<u64>,
    records: Vec<ChunkEntry>,
    operations: Vec<OpRecord>,
    /// The estimated size of `records`.
    pub bytes: usize,
    /// The estimated size of all records in the interval, including the reused ones.
    pub covered_bytes: usize,
    pub reuse: Reuse,
}

#[derive(Debug)]
struct ChunkEntry {
    namespace: NamespaceId,
    backend: Backend,
    generation: Generation,
    hash: u64,
    record: Record,
}

/// A record that was selected for a chunk.
struct Selected {
    hash: u64,
    slot: u32,
    /// The record's estimated size in the chunk.
    bytes: usize,
}

impl Chunk {
    /// Returns the number of records.
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns the chunk's wire form, with TTLs relative to `now_ms`.
    pub(crate) fn to_ref(&self, now_ms: u64) -> ChunkRef<'_> {
        let records = self.records.iter().map(|entry| ChunkRecord {
            namespace: entry.namespace,
            backend: entry.backend,
            generation: entry.generation,
            hash: entry.hash,
            record: entry.record.to_ref(now_ms),
        });
        let mut chunk = ChunkRef {
            from: self.from,
            at: self.at,
            next: self.next,
            records: records.collect(),
            operations: self.operations.clone(),
            checksum: 0,
        };
        chunk.checksum = chunk.sum();
        chunk
    }
}

impl Shard {
    /// Returns the announcement of the chunk that starts at the hash `from`.
    pub(super) fn preparation(&self, shared: &Shared, part: usize, from: u64, chunk_bytes: usize) -> Preparation {
        let spaces = self.parts[part].sums.all().filter(|sum| sum.items > 0).filter_map(|sum| {
            let space = self.space_at(sum.space)?;
            Some(((space.namespace, space.backend), sum.items, sum.bytes))
        });
        let may_evict = !shared.ranges.fills_without_evicting.load(Relaxed);
        Preparation { from, chunk_bytes, may_evict, spaces: spaces.collect() }
    }

    /// Reads a chunk of about `bytes_max` from the start of the inventory's interval, without the records that it lists.
    ///
    /// Expired records are included until this node, their primary, has ordered their removal (rule E1).
    pub(super) fn read_chunk(&self, shared: &Shared, part: usize, inventory: &Inventory, bytes_max: usize) -> Chunk {
        let (first, last) = self.hashes_of(shared, part);
        let (from, until) = (inventory.from, inventory.until.filter(|until| *until <= last));
        let (mut found, next) = self.find_chunk(shared, (from, until.map_or(last, |until| until - 1)), bytes_max);
        let covered_bytes = found.iter().map(|record| record.bytes).sum();
        let mut matcher = Matcher::new(&inventory.fingerprints);
        found.retain(|record| !matcher.confirms(|| self.fingerprint(shared, self.slots.get(record.slot))));
        let range = &self.parts[part].range;
        let mut values = if shared.local.is_any() {
            shared.loads.take(range.id(), |node| shared.ranges.outbox.wake(node))
        } else {
            Values::new()
        };
        let mut entry = |&Selected { hash, slot, .. }: &Selected| {
            let slot = self.slots.get(slot);
            let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
            let mut record = Record::of(slot);
            if let Some(stub) = self.local_stub(shared, slot)
                && let Some(whole) = values.remove(&(stub.stamp, record.block.version()))
            {
                record.block = whole;
            }
            ChunkEntry {
                namespace: space.namespace,
                backend: space.backend,
                generation: space.generation,
                hash,
                record,
            }
        };
        Chunk {
            from,
            at: range.applied(),
            next: next.or(until),
            covered_bytes,
            reuse: matcher.finish(),
            records: found.iter().map(&mut entry).collect(),
            operations: if from == first { range.operations.records().collect() } else { Vec::new() },
            bytes: found.iter().map(|record| record.bytes).sum(),
        }
    }

    /// Returns the slots of the first `bytes_max` of records in an inclusive interval of hashes, and the hash at which the
    /// rest begins.
    pub(super) fn chunk_slots(
        &self,
        shared: &Shared,
        hashes: (u64, u64),
        bytes_max: usize,
    ) -> (impl Iterator<Item = &Slot>, Option<u64>) {
        let (found, next) = self.find_chunk(shared, hashes, bytes_max);
        (found.into_iter().map(|record| self.slots.get(record.slot)), next)
    }

    /// Selects the records of a chunk, and returns them with the first hash of the next chunk. Records with the same
    /// hash always go into the same chunk.
    ///
    /// The largest space is searched first. It fills a chunk within the shortest interval of hashes, and the other
    /// spaces then have to be searched only in that interval.
    fn find_chunk(&self, shared: &Shared, (from, last): (u64, u64), bytes_max: usize) -> (Vec<Selected>, Option<u64>) {
        let mut spaces: Vec<usize> = (0..self.spaces.len()).filter(|at| self.spaces[*at].is_some()).collect();
        spaces.sort_by_key(|at| std::cmp::Reverse(self.spaces[*at].as_ref().map_or(0, |space| space.index.len())));
        let (mut found, mut end) = (Vec::new(), last.checked_add(1));
        for space in spaces {
            let before = found.len();
            end = self.find_in_space(shared, space, (from, last), (end, bytes_max), &mut found);
            if found.len() > before {
                found.sort_by_key(|record| record.hash);
                end = cut(&mut found, end, bytes_max);
            }
        }
        (found, end.filter(|end| *end <= last))
    }

    /// Adds one space's records below `end` to `found`, until they alone fill a chunk. Returns the hash at which the
    /// search stopped.
    fn find_in_space(
        &self,
        shared: &Shared,
        space: usize,
        (from, last): (u64, u64),
        (end, bytes_max): (Option<u64>, usize),
        found: &mut Vec<Selected>,
    ) -> Option<u64> {
        let Some(space) = &self.spaces[space] else { return end };
        let is_before_end = |hash: u64| hash <= last && end.is_none_or(|end| hash < end);
        let (mut next, mut bytes) = (Some(from), 0);
        while let Some(hash) = next.filter(|hash| is_before_end(*hash)) {
            if bytes >= bytes_max {
                return Some(hash);
            }
            let bucket = space.index.bucket_of(hash);
            for at in space.index.chain(&self.slots, bucket) {
                let slot = self.slots.get(at);
                if slot.hash >= from && is_before_end(slot.hash) && slot.generation() == space.ordinal {
                    let outside = self.local_stub(shared, slot).map_or(0, |stub| stub.size as usize);
                    let size = slot.block().payload_bytes() + RECORD_BYTES + outside;
                    bytes += size;
                    found.push(Selected { hash: slot.hash, slot: at, bytes: size });
                }
            }
            next = space.index.bucket_end(hash, bucket);
        }
        end
    }
}

/// Truncates `found`, which is sorted by hash, to one chunk. Returns the first hash of the next chunk.
fn cut(found: &mut Vec<Selected>, end: Option<u64>, bytes_max: usize) -> Option<u64> {
    let mut bytes = 0;
    for at in 0..found.len() {
        let is_new_hash = at > 0 && found[at - 1].hash != found[at].hash;
        if is_new_hash && bytes >= bytes_max {
            let next = found[at].hash;
            found.truncate(at);
            return Some(next);
        }
        bytes += found[at].bytes;
    }
    // The search of some space stopped at `end`, so the chunk must end there too. Drop the records at or beyond `end`
    // that were found in other spaces; the next chunk includes them.
    found.retain(|record| end.is_none_or(|end| record.hash < end));
    end
}

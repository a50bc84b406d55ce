//! Reads a range's records in hash order, one bounded chunk at a time, to fill a pending member (rule C1).

use ringhold_model::{Generation, NamespaceId, config::Backend};

use crate::{
    records::{Slot, Values},
    replica::message::{ChunkRecord, ChunkRef, OpRecord},
    table::{Record, Shard, Shared},
};

/// The estimated overhead of one record in a chunk, in bytes, on top of its payload.
const RECORD_BYTES: usize = 96;

/// A chunk that has been read from the table. Its records share their blocks with the table.
#[derive(Debug)]
pub(crate) struct Chunk {
    from: u64,
    at: u64,
    next: Option<u64>,
    records: Vec<ChunkEntry>,
    operations: Vec<OpRecord>,
    pub bytes: usize,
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
    /// Reads the next chunk of a range, starting at the hash `from`. `at` must be the range's last applied sequence
    /// number.
    ///
    /// Expired records are included until this node, their primary, has ordered their removal (rule E1).
    pub(crate) fn read_chunk(&self, shared: &Shared, part: usize, from: u64, at: u64) -> Chunk {
        let (first, last) = self.hashes_of(shared, part);
        let (found, next) = self.find_chunk(shared, (from, last));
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
            if let Some(whole) = self.local_stub(shared, slot).and_then(|stub| values.remove(&stub.stamp)) {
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
            at,
            next,
            records: found.iter().map(&mut entry).collect(),
            operations: if from == first { range.operations.records().collect() } else { Vec::new() },
            bytes: found.iter().map(|record| record.bytes).sum(),
        }
    }

    /// Returns the slots of the records in the chunk that starts at `from`.
    pub(crate) fn chunk_slots(&self, shared: &Shared, part: usize, from: u64) -> impl Iterator<Item = &Slot> {
        let (found, _) = self.find_chunk(shared, (from, self.hashes_of(shared, part).1));
        found.into_iter().map(|record| self.slots.get(record.slot))
    }

    /// Selects the records of a chunk, and returns them with the first hash of the next chunk. Records with the same
    /// hash always go into the same chunk.
    ///
    /// The largest space is searched first. It fills a chunk within the shortest interval of hashes, and the other
    /// spaces then have to be searched only in that interval.
    fn find_chunk(&self, shared: &Shared, (from, last): (u64, u64)) -> (Vec<Selected>, Option<u64>) {
        let bytes_max = shared.chunk_bytes;
        let mut spaces: Vec<usize> = (0..self.spaces.len()).filter(|at| self.spaces[*at].is_some()).collect();
        spaces.sort_by_key(|at| std::cmp::Reverse(self.spaces[*at].as_ref().map_or(0, |space| space.index.len())));
        let (mut found, mut end) = (Vec::new(), last.checked_add(1));
        for space in spaces {
            end = self.find_in_space(shared, space, (from, last), end, &mut found);
            found.sort_by_key(|record| record.hash);
            end = cut(&mut found, end, bytes_max);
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
        end: Option<u64>,
        found: &mut Vec<Selected>,
    ) -> Option<u64> {
        let Some(space) = &self.spaces[space] else { return end };
        let is_before_end = |hash: u64| hash <= last && end.is_none_or(|end| hash < end);
        let (mut next, mut bytes) = (Some(from), 0);
        while let Some(hash) = next.filter(|hash| is_before_end(*hash)) {
            if bytes >= shared.chunk_bytes {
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

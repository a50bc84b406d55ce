//! A hash index that is ordered by hash, so that a scan can resume at any hash and costs only what it returns.
//!
//! A hash's bucket is its top bits after the shard's bits, and a bucket's entries are chained through their slots. The
//! index grows and shrinks by one bucket at a time (linear hashing, Litwin 1980). Bucket b of the old table becomes
//! buckets 2b and 2b+1 of the new one, so the order is kept, no step takes long, and the load factor stays near one.
//!
//! ```text
//! hashes   0 ........................................ max
//!          | split: twice as many, short | not yet split |
//! tables   | fine                        | coarse        |
//! ```

use super::{
    prefetch::prefetch_line,
    slab::{NIL, SLOTS_MAX, Slab, Slot},
};

const BUCKET_BITS_MIN: u32 = 4;
/// The number of buckets in one 2 KiB chunk of a table.
const CHUNK_BUCKETS: usize = 512;
/// A bucket is split when there are more than this many entries per eight buckets.
const LOAD_MAX: usize = 9;
/// Two buckets are merged when there are fewer than this many entries per eight buckets.
const LOAD_MIN: usize = 7;
/// The flag in a bucket's head that says that the bucket has only one slot, so a lookup need not follow its chain.
const ALONE: u32 = SLOTS_MAX as u32;
/// The maximum number of bucket merges that removing one entry may cause.
const JOINS_MAX: usize = 2;

/// The index of one space's records in one shard.
#[derive(Debug)]
pub(crate) struct Index {
    /// The number of top hash bits that select the shard.
    shard_bits: u32,
    /// The base 2 logarithm of the number of buckets in the coarse table.
    bucket_bits: u32,
    /// The index of the next bucket of `coarse` to split. The entries of all lower buckets have moved to `fine`.
    split: usize,
    coarse: Table,
    /// Holds two buckets for each coarse bucket that has been split.
    fine: Table,
    entries: usize,
}

/// A bucket's position. Any insertion or removal can invalidate it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bucket {
    at: usize,
    is_fine: bool,
}

/// The bucket heads, in chunks that are allocated on demand. A head holds the chain's first slot number in its low 23
/// bits. Above them are the `ALONE` flag, a marker bit, and seven bits of the slot's hash, which let a lookup skip a
/// slot with another key. All these upper bits are zero if the slot's hash was not available when the head was written.
#[derive(Debug, Default)]
struct Table(Vec<Box<[u32]>>);

/// The state of a lookup that runs in steps, each of which prefetches the memory for the next. Its result is only a
/// hint, because the index may change between the steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// This slot may have the hash.
    At(u32),
    /// A later slot in this slot's chain may have the hash.
    After(u32),
    /// The search has ended.
    Over,
}

impl Probe {
    fn at(slots: &Slab, at: u32) -> Self {
        slots.prefetch(at);
        if at == NIL { Self::Over } else { Self::At(at) }
    }

    /// Returns the current slot if it has the hash.
    pub(crate) fn found(self, slots: &Slab, hash: u64) -> Option<(u32, &Slot)> {
        let Self::At(at) = self else { return None };
        slots.live(at).filter(|slot| slot.hash == hash).map(|slot| (at, slot))
    }

    /// Advances to the next slot of the bucket and prefetches it.
    pub(crate) fn next(self, slots: &Slab) -> Self {
        match self {
            Self::At(at) | Self::After(at) if slots.has(at) => Self::at(slots, slots.chain(at)),
            _ => Self::Over,
        }
    }
}

impl Index {
    pub(crate) fn new(shard_bits: u32) -> Self {
        let mut coarse = Table::default();
        coarse.open_all(1 << BUCKET_BITS_MIN);
        Self { shard_bits, bucket_bits: BUCKET_BITS_MIN, split: 0, coarse, fine: Table::default(), entries: 0 }
    }

    /// Returns the number of entries, including those of cleared generations.
    pub(crate) fn len(&self) -> usize {
        self.entries
    }

    /// Returns the slot that holds this key.
    pub(crate) fn find(&self, slots: &Slab, hash: u64, key: &[u8]) -> Option<u32> {
        let mut at = self.first(slots, hash);
        while at != NIL {
            slots.prefetch_links(at);
            let slot = slots.get(at);
            if slot.hash == hash {
                // Prefetch the item's neighbours in its eviction list while the key is fetched from memory, because
                // recording the access will relink them.
                slots.prefetch_neighbours(at);
                if slot.block().key_bytes() == key {
                    return Some(at);
                }
            }
            at = slots.chain(at);
        }
        None
    }

    /// Prefetches the bucket of a hash.
    pub(crate) fn prefetch(&self, hash: u64) {
        prefetch_line(self.head(self.bucket_of(hash)));
    }

    /// Starts a stepwise lookup, after [`Index::prefetch`] has fetched the bucket. It prefetches the bucket's first
    /// slot, or only that slot's links if the slot is known to have another hash.
    pub(crate) fn probe(&self, slots: &Slab, hash: u64) -> Probe {
        let head = *self.head(self.bucket_of(hash));
        if may_be(head, hash) {
            Probe::at(slots, slot_of(head))
        } else if head & ALONE == 0 {
            slots.prefetch_links(slot_of(head));
            Probe::After(slot_of(head))
        } else {
            Probe::Over
        }
    }

    /// Returns the first slot in the bucket's chain that may have this hash, or `NIL`.
    fn first(&self, slots: &Slab, hash: u64) -> u32 {
        let head = *self.head(self.bucket_of(hash));
        if may_be(head, hash) {
            slot_of(head)
        } else if head & ALONE == 0 {
            slots.chain(slot_of(head))
        } else {
            NIL
        }
    }

    /// Adds a slot whose key is not in the index.
    pub(crate) fn insert(&mut self, slots: &mut Slab, at: u32) {
        self.link(slots, at);
        self.entries += 1;
        if self.entries * 8 > self.buckets() * LOAD_MAX {
            self.split(slots);
        }
    }

    /// Removes a slot from the index.
    pub(crate) fn remove(&mut self, slots: &mut Slab, at: u32) {
        let (hash, chain) = (slots.get(at).hash, slots.chain(at));
        let head = self.head_mut(self.bucket_of(hash));
        let first = slot_of(*head);
        if first == at {
            *head = chain;
        } else {
            let mut before = first;
            while slots.chain(before) != at {
                before = slots.chain(before);
            }
            slots.set_chain(before, chain);
        }
        self.entries -= 1;
        for _ in 0..JOINS_MAX {
            if self.entries * 8 < self.buckets() * LOAD_MIN {
                self.join(slots);
            }
        }
    }

    /// Returns the bucket of a hash that belongs to this shard.
    pub(crate) fn bucket_of(&self, hash: u64) -> Bucket {
        let fine = ((hash << self.shard_bits) >> (63 - self.bucket_bits)) as usize;
        let is_fine = fine / 2 < self.split;
        Bucket { at: if is_fine { fine } else { fine / 2 }, is_fine }
    }

    /// Returns the lowest hash of the next bucket, or `None` after the shard's last one. `shard_hash` is any hash of
    /// this shard.
    pub(crate) fn bucket_end(&self, shard_hash: u64, bucket: Bucket) -> Option<u64> {
        let bits = self.bucket_bits + u32::from(bucket.is_fine);
        let next = bucket.at as u64 + 1;
        if next == 1 << bits {
            return None;
        }
        let shard = shard_hash.checked_shr(64 - self.shard_bits).unwrap_or(0);
        let base = shard.checked_shl(64 - self.shard_bits).unwrap_or(0);
        Some(base | ((next << (64 - bits)) >> self.shard_bits))
    }

    /// Iterates over the slots of a bucket, in no particular order.
    pub(crate) fn chain<'a>(&'a self, slots: &'a Slab, bucket: Bucket) -> impl Iterator<Item = u32> + 'a {
        chain(slots, slot_of(*self.head(bucket)))
    }

    /// Returns the slots of `count` buckets, beginning with that of `from`, and prefetches them with their keys. Also
    /// returns the lowest hash of the next bucket. The chains are followed side by side, so that their misses overlap.
    pub(crate) fn read_ahead(&self, slots: &Slab, from: u64, count: usize) -> (Vec<u32>, Option<u64>) {
        let (mut found, mut next) = (Vec::with_capacity(2 * count), Some(from));
        let fetched = |at: u32| Some(at).filter(|at| *at != NIL).inspect(|at| slots.prefetch(*at));
        for _ in 0..count {
            let Some(bucket) = next.map(|hash| self.bucket_of(hash)) else { break };
            found.extend(fetched(slot_of(*self.head(bucket))));
            next = self.bucket_end(from, bucket);
        }
        let mut followed = 0;
        while let Some(&at) = found.get(followed) {
            slots.get(at).prefetch_key();
            found.extend(fetched(slots.chain(at)));
            followed += 1;
        }
        (found, next)
    }

    /// Iterates over all slots, in no particular order.
    pub(crate) fn all<'a>(&'a self, slots: &'a Slab) -> impl Iterator<Item = u32> + 'a {
        let tables = self.fine.0.iter().chain(&self.coarse.0);
        tables.flat_map(|chunk| chunk.iter()).flat_map(move |head| chain(slots, slot_of(*head)))
    }

    fn buckets(&self) -> usize {
        (1 << self.bucket_bits) + self.split
    }

    fn head(&self, bucket: Bucket) -> &u32 {
        let table = if bucket.is_fine { &self.fine } else { &self.coarse };
        &table.0[bucket.at / CHUNK_BUCKETS][bucket.at % CHUNK_BUCKETS]
    }

    fn head_mut(&mut self, bucket: Bucket) -> &mut u32 {
        let table = if bucket.is_fine { &mut self.fine } else { &mut self.coarse };
        &mut table.0[bucket.at / CHUNK_BUCKETS][bucket.at % CHUNK_BUCKETS]
    }

    fn link(&mut self, slots: &mut Slab, at: u32) {
        let hash = slots.get(at).hash;
        let head = self.head_mut(self.bucket_of(hash));
        let next = slot_of(*head);
        *head = at | mark(hash) | if next == NIL { ALONE } else { 0 };
        slots.set_chain(at, next);
    }

    fn relink_all(&mut self, slots: &mut Slab, mut at: u32) {
        while at != NIL {
            let next = slots.chain(at);
            self.link(slots, at);
            at = next;
        }
    }

    /// Splits the next bucket.
    fn split(&mut self, slots: &mut Slab) {
        let at = self.split;
        self.fine.open(2 * at, 2 << self.bucket_bits);
        let first = self.coarse.take(at);
        self.split += 1;
        self.relink_all(slots, first);
        let total = 1 << self.bucket_bits;
        if self.split.is_multiple_of(CHUNK_BUCKETS) || self.split == total {
            self.coarse.close(at);
        }
        if self.split == total {
            self.coarse = std::mem::take(&mut self.fine);
            self.bucket_bits += 1;
            self.split = 0;
        }
    }

    /// Merges the two buckets that were split last.
    fn join(&mut self, slots: &mut Slab) {
        if self.split == 0 {
            if self.bucket_bits == BUCKET_BITS_MIN {
                return;
            }
            self.bucket_bits -= 1;
            self.fine = std::mem::take(&mut self.coarse);
            self.split = 1 << self.bucket_bits;
        }
        let at = self.split - 1;
        self.coarse.open(at, 1 << self.bucket_bits);
        let (first, second) = (self.fine.take(2 * at), self.fine.take(2 * at + 1));
        self.split = at;
        self.relink_all(slots, first);
        self.relink_all(slots, second);
        if at == 0 || (2 * at).is_multiple_of(CHUNK_BUCKETS) {
            self.fine.close(2 * at);
        }
    }
}

impl Table {
    /// Allocates the chunk for bucket `at`, in a table that will have `total` buckets.
    fn open(&mut self, at: usize, total: usize) {
        let chunk = at / CHUNK_BUCKETS;
        if self.0.len() <= chunk {
            self.0.resize_with(chunk + 1, Box::default);
        }
        if self.0[chunk].is_empty() {
            self.0[chunk] = vec![NIL; total.min(CHUNK_BUCKETS)].into_boxed_slice();
        }
    }

    fn open_all(&mut self, total: usize) {
        for at in (0..total).step_by(CHUNK_BUCKETS) {
            self.open(at, total);
        }
    }

    fn take(&mut self, at: usize) -> u32 {
        slot_of(std::mem::replace(&mut self.0[at / CHUNK_BUCKETS][at % CHUNK_BUCKETS], NIL))
    }

    /// Frees the chunk that contains bucket `at`. All its buckets must be empty.
    fn close(&mut self, at: usize) {
        self.0[at / CHUNK_BUCKETS] = Box::default();
    }
}

/// Returns the top byte of a bucket's head: seven bits of the first slot's hash, and a bit that marks them as valid.
fn mark(hash: u64) -> u32 {
    (hash as u32 | 1) << 24
}

/// Extracts the slot number from a bucket's head, or `NIL`.
fn slot_of(head: u32) -> u32 {
    if head > NIL { head & (ALONE - 1) } else { head }
}

/// Returns false if the head's hash bits prove that its slot has another hash.
fn may_be(head: u32, hash: u64) -> bool {
    head <= NIL || head & !NIL == mark(hash)
}

fn chain(slots: &Slab, first: u32) -> impl Iterator<Item = u32> + '_ {
    let mut at = first;
    std::iter::from_fn(move || {
        let found = (at != NIL).then_some(at)?;
        at = slots.chain(found);
        Some(found)
    })
}

#[cfg(test)]
mod tests;

//! An index whose order is the order of the hashes, so that a walk from any hash costs only what it returns.
//!
//! A bucket is the top bits of a hash below the shard's bits; entries of a bucket are chained through their slots. It grows
//! and shrinks by one bucket at a time (linear hashing, Litwin 1980): bucket b of the old table becomes 2b and 2b+1 of the new
//! one, so the order stays, no step takes long, and the load is always about one entry a bucket.
//!
//! ```text
//! hashes   0 ........................................ max
//!          | split: twice as many, short | not yet split |
//! tables   | fine                        | coarse        |
//! ```

use super::{
    prefetch::fetch_line,
    slab::{NIL, SLOTS_MAX, Slab, Slot},
};

const BUCKET_BITS_MIN: u32 = 4;
/// Buckets of one chunk of a table: 2 KiB.
const CHUNK_BUCKETS: usize = 512;
/// Entries for eight buckets at which one is split.
const LOAD_MAX: usize = 9;
/// Entries for eight buckets below which two are joined.
const LOAD_MIN: usize = 7;
/// What a table holds of a slot that is alone in its bucket.
const ALONE: u32 = SLOTS_MAX as u32;
/// Most pairs that one removal joins.
const JOINS_MAX: usize = 2;

/// Entries of one (shard, space).
#[derive(Debug)]
pub(crate) struct Index {
    /// Bits of the hash that choose the shard.
    shard_bits: u32,
    /// Log2 of the buckets of the coarse table.
    bucket_bits: u32,
    /// Buckets of the coarse table that are split: those below.
    split: usize,
    coarse: Table,
    /// Two buckets for each that is split.
    fine: Table,
    entries: usize,
}

/// A place in the index; changes with every insertion and removal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bucket {
    at: usize,
    is_fine: bool,
}

/// First slots of chains, in chunks that come and go; one that is not needed is empty. Above the 23 bits of a slot's number there are a one
/// if surely none follows it, another one, and seven bits of its hash, so that another key's need not be looked at; or zeros, where its
/// hash was not at hand.
#[derive(Debug, Default)]
struct Table(Vec<Box<[u32]>>);

/// How far the search for a hash is that prefetches what it will look at next. Only a hint: the slots may change between its steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// This slot may have the hash.
    At(u32),
    /// One behind this slot may.
    After(u32),
    /// There is nothing more to look at.
    Over,
}

impl Probe {
    fn at(slots: &Slab, at: u32) -> Self {
        slots.fetch(at);
        if at == NIL { Self::Over } else { Self::At(at) }
    }

    /// The slot that it has come to, if that has the hash.
    pub(crate) fn found(self, slots: &Slab, hash: u64) -> Option<(u32, &Slot)> {
        let Self::At(at) = self else { return None };
        slots.live(at).filter(|slot| slot.hash == hash).map(|slot| (at, slot))
    }

    /// Goes on to the next slot of the bucket.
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

    /// Entries, of every generation.
    pub(crate) fn len(&self) -> usize {
        self.entries
    }

    /// The slot that holds this key.
    pub(crate) fn find(&self, slots: &Slab, hash: u64, key: &[u8]) -> Option<u32> {
        let mut at = self.first(slots, hash);
        while at != NIL {
            slots.fetch_links(at);
            let slot = slots.get(at);
            if slot.hash == hash {
                // While the block comes: a use links them to each other.
                slots.fetch_neighbours(at);
                if slot.bytes().key_bytes() == key {
                    return Some(at);
                }
            }
            at = slots.chain(at);
        }
        None
    }

    /// The bucket of a hash begins to come into the processor's caches.
    pub(crate) fn fetch(&self, hash: u64) {
        fetch_line(self.head(self.bucket_of(hash)));
    }

    /// After that: the first slot of the bucket, or its links if one behind it is wanted.
    pub(crate) fn probe(&self, slots: &Slab, hash: u64) -> Probe {
        let head = *self.head(self.bucket_of(hash));
        if may_be(head, hash) {
            Probe::at(slots, slot_of(head))
        } else if head & ALONE == 0 {
            slots.fetch_links(slot_of(head));
            Probe::After(slot_of(head))
        } else {
            Probe::Over
        }
    }

    /// The first slot that may have this hash, or `NIL`; others may follow in its chain.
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

    /// Takes a slot out.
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

    /// The bucket of a hash of this shard.
    pub(crate) fn bucket_of(&self, hash: u64) -> Bucket {
        let fine = ((hash << self.shard_bits) >> (63 - self.bucket_bits)) as usize;
        let is_fine = fine / 2 < self.split;
        Bucket { at: if is_fine { fine } else { fine / 2 }, is_fine }
    }

    /// The lowest hash of the bucket after `bucket`, given any hash of the shard; `None`: it is the shard's last.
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

    /// The slots of a bucket, in no order.
    pub(crate) fn chain<'a>(&'a self, slots: &'a Slab, bucket: Bucket) -> impl Iterator<Item = u32> + 'a {
        chain(slots, slot_of(*self.head(bucket)))
    }

    /// All slots, in no order.
    #[cfg(test)]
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

    /// Joins the two buckets that were split last.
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
    /// Makes room for a bucket of a table that has `total` at last.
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

    /// Frees the chunk of a bucket, whose buckets are empty.
    fn close(&mut self, at: usize) {
        self.0[at / CHUNK_BUCKETS] = Box::default();
    }
}

/// What a table holds of a hash.
fn mark(hash: u64) -> u32 {
    (hash as u32 | 1) << 24
}

/// The slot that a table names, or `NIL`.
fn slot_of(head: u32) -> u32 {
    if head > NIL { head & (ALONE - 1) } else { head }
}

/// False: the slot that a table names, if any, has another hash.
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

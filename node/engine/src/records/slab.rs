//! The slots of a shard: what is known of each item besides its bytes, in chunks that never move.
//!
//! A slot is 40 bytes, and 16 for its links, which lie apart from it: to move an item in its list changes two others, and their links are
//! nearer to the processor than the whole slots would be. Links are 24 bits (8 million items a shard), deadlines 40 (34 years).

use super::{
    block::Block,
    prefetch::{fetch, fetch_line},
};

/// "No slot" in every link: links are 24 bits.
pub(crate) const NIL: u32 = (1 << 24) - 1;
/// Slots of one chunk: 10 KiB and 4 KiB for their links, size classes of the allocator, so that growing never copies and costs little
/// at a time.
const CHUNK_SLOTS: usize = 256;
/// Most slots of one shard, a power of two; links above are flags of the wheel. 64 shards hold 500 million items.
pub(super) const SLOTS_MAX: usize = 1 << 23;

/// One item, but for its links.
#[derive(Clone, Debug)]
#[repr(C)]
pub(crate) struct Slot {
    /// Hash of (namespace, key).
    pub hash: u64,
    /// The bytes; `None`: the slot is free.
    pub block: Option<Block>,
    /// Reads that hit; stays at its highest value.
    pub access_count: u32,
    /// Number of the space.
    pub space: u16,
    /// Ordinal of the space's generation in which the item was written (12 bits), and above it which of its pool's lists the item is in
    /// (4 bits).
    stamp: u16,
    /// Wall clock of the last access, in milliseconds since 1970 until the year 2109 (42 bits), and above it whether the item is in the
    /// pool that its space has changed to (1 bit) and what its policy notes of it (5 bits).
    accessed_at: [u8; 6],
    /// Monotonic milliseconds at which the item expires, 34 years of them; zero: never.
    deadline: [u8; 5],
    /// What the policy orders by, but for its highest byte.
    rank: [u8; 5],
}

/// The links of an item, slot numbers of the same shard. Apart from the rest, so that those of many items are near the processor: to
/// link others to each other touches nothing else of them.
#[derive(Clone, Copy, Debug)]
#[repr(C, align(16))]
struct Links {
    /// Next slot of the index bucket, or of the free list.
    chain: Link,
    /// Neighbours in the policy's list.
    list_prev: Link,
    list_next: Link,
    /// Neighbours in the expiry wheel's slot; see `wheel.rs` for the coding.
    wheel_prev: Link,
    wheel_next: Link,
    /// Highest byte of the rank.
    rank: u8,
}

/// Highest time of a last access.
const ACCESSED_MAX: u64 = (1 << 42) - 1;
/// Highest ordinal of a generation.
pub(crate) const ORDINAL_MAX: u16 = (1 << 12) - 1;
/// Most lists of a pool.
pub(crate) const LISTS_MAX: usize = 1 << 4;

/// A slot number, `NIL`, or what the wheel puts in its place.
type Link = [u8; 3];

const NO_LINK: Link = pack(NIL as u64);

/// The low bytes of a value.
const fn pack<const BYTES: usize>(value: u64) -> [u8; BYTES] {
    let all = value.to_le_bytes();
    let mut low = [0; BYTES];
    let mut at = 0;
    while at < BYTES {
        low[at] = all[at];
        at += 1;
    }
    low
}

const fn unpack<const BYTES: usize>(low: [u8; BYTES]) -> u64 {
    let mut all = [0; 8];
    let mut at = 0;
    while at < BYTES {
        all[at] = low[at];
        at += 1;
    }
    u64::from_le_bytes(all)
}

/// Reads and writes a packed link.
macro_rules! links {
    ($($(#[$about:meta])* $link:ident $set:ident;)*) => {
        impl Slab {
            $(
                $(#[$about])*
                pub(crate) fn $link(&self, at: u32) -> u32 {
                    unpack(self.links(at).$link) as u32
                }

                $(#[$about])*
                pub(crate) fn $set(&mut self, at: u32, to: u32) {
                    self.links_mut(at).$link = pack(u64::from(to));
                }
            )*
        }
    };
}

links! {
    /// Next slot of the index bucket, or of the free list.
    chain set_chain;
    /// The neighbour in the policy's list that goes before.
    list_prev set_list_prev;
    /// The neighbour in the policy's list that goes after.
    list_next set_list_next;
    /// See `wheel.rs`.
    wheel_prev set_wheel_prev;
    /// See `wheel.rs`.
    wheel_next set_wheel_next;
}

impl Slot {
    /// Wall clock of the last access.
    pub(crate) fn accessed_at_ms(&self) -> u64 {
        unpack(self.accessed_at) & ACCESSED_MAX
    }

    pub(crate) fn set_accessed_at_ms(&mut self, wall_ms: u64) {
        let above = unpack(self.accessed_at) & !ACCESSED_MAX;
        self.accessed_at = pack(above | wall_ms.min(ACCESSED_MAX));
    }

    /// Which of its pool's lists the item is in, if it is listed; see `policy::LISTS`.
    pub(crate) fn list(&self) -> usize {
        usize::from(self.stamp >> 12)
    }

    pub(crate) fn set_list(&mut self, list: usize) {
        self.stamp = (self.stamp & ORDINAL_MAX) | (list as u16) << 12;
    }

    /// Ordinal of the space's generation in which the item was written.
    pub(crate) fn generation(&self) -> u16 {
        self.stamp & ORDINAL_MAX
    }

    pub(crate) fn set_generation(&mut self, ordinal: u16) {
        self.stamp = (self.stamp & !ORDINAL_MAX) | (ordinal & ORDINAL_MAX);
    }

    /// What the policy notes of the item: five bits.
    pub(crate) fn mark(&self) -> u8 {
        self.accessed_at[5] >> 3
    }

    pub(crate) fn set_mark(&mut self, mark: u8) {
        self.accessed_at[5] = (self.accessed_at[5] & 7) | mark << 3;
    }

    /// Whether the item is in the pool that its space has changed to; see `Space::pool_of`.
    pub(crate) fn has_changed_pool(&self) -> bool {
        self.accessed_at[5] & 4 != 0
    }

    pub(crate) fn set_changed_pool(&mut self) {
        self.accessed_at[5] |= 4;
    }

    /// Monotonic milliseconds at which the item expires; zero: never.
    pub(crate) fn deadline_ms(&self) -> u64 {
        unpack(self.deadline)
    }

    pub(crate) fn set_deadline_ms(&mut self, deadline_ms: u64) {
        self.deadline = pack(deadline_ms);
    }

    /// True when the item's time is over.
    pub(crate) fn is_due(&self, now_ms: u64) -> bool {
        let deadline = self.deadline_ms();
        deadline != 0 && deadline <= now_ms
    }

    /// When it goes, if it is not stale for ever: after its time, and the time for which it is kept as a stale one.
    pub(crate) fn end_ms(&self) -> u64 {
        self.deadline_ms() + self.bytes().stale_ms()
    }

    /// Milliseconds that remain; `None`: it never expires.
    pub(crate) fn ttl_ms(&self, now_ms: u64) -> Option<u64> {
        let deadline = self.deadline_ms();
        (deadline != 0).then(|| deadline.saturating_sub(now_ms))
    }

    /// The item's bytes.
    pub(crate) fn bytes(&self) -> &Block {
        self.block.as_ref().expect("a linked slot holds a block")
    }

    const FREE: Self = Self {
        hash: 0,
        block: None,
        access_count: 0,
        space: 0,
        stamp: 0,
        accessed_at: [0; 6],
        deadline: [0; 5],
        rank: [0; 5],
    };
}

impl Links {
    const fn free(chain: u32) -> Self {
        Self {
            chain: pack(chain as u64),
            list_prev: NO_LINK,
            list_next: NO_LINK,
            wheel_prev: NO_LINK,
            wheel_next: NO_LINK,
            rank: 0,
        }
    }
}

/// All slots of a shard.
#[derive(Debug)]
pub(crate) struct Slab {
    chunks: Vec<Chunk>,
    free: u32,
    live: usize,
}

/// A fixed number of slots that never move in memory.
#[derive(Debug)]
pub(crate) struct Chunk {
    slots: Box<[Slot; CHUNK_SLOTS]>,
    links: Box<[Links; CHUNK_SLOTS]>,
}

impl Slab {
    pub(crate) fn new() -> Self {
        Self { chunks: Vec::new(), free: NIL, live: 0 }
    }

    /// Number of slots in use.
    pub(crate) fn len(&self) -> usize {
        self.live
    }

    /// True when no slot can be added.
    pub(crate) fn is_full(&self) -> bool {
        self.live >= SLOTS_MAX
    }

    /// Takes a slot for a block; all its links are `NIL`.
    pub(crate) fn insert(&mut self, hash: u64, block: Block) -> u32 {
        if self.free == NIL {
            self.grow();
        }
        let at = self.free;
        *self.get_mut(at) = Slot { hash, block: Some(block), ..Slot::FREE };
        self.free = self.chain(at);
        *self.links_mut(at) = Links::free(NIL);
        self.live += 1;
        at
    }

    /// Frees a slot and gives its block back, for the caller to drop after unlocking.
    pub(crate) fn remove(&mut self, at: u32) -> Option<Block> {
        let block = self.get_mut(at).block.take();
        *self.get_mut(at) = Slot::FREE;
        *self.links_mut(at) = Links::free(self.free);
        self.free = at;
        self.live -= 1;
        block
    }

    pub(crate) fn get(&self, at: u32) -> &Slot {
        &self.chunks[at as usize / CHUNK_SLOTS].slots[at as usize % CHUNK_SLOTS]
    }

    pub(crate) fn get_mut(&mut self, at: u32) -> &mut Slot {
        &mut self.chunks[at as usize / CHUNK_SLOTS].slots[at as usize % CHUNK_SLOTS]
    }

    fn links(&self, at: u32) -> &Links {
        &self.chunks[at as usize / CHUNK_SLOTS].links[at as usize % CHUNK_SLOTS]
    }

    fn links_mut(&mut self, at: u32) -> &mut Links {
        &mut self.chunks[at as usize / CHUNK_SLOTS].links[at as usize % CHUNK_SLOTS]
    }

    /// What the policy orders by (48 bits).
    pub(crate) fn rank(&self, at: u32) -> u64 {
        unpack(self.get(at).rank) | u64::from(self.links(at).rank) << 40
    }

    pub(crate) fn set_rank(&mut self, at: u32, rank: u64) {
        self.get_mut(at).rank = pack(rank);
        self.links_mut(at).rank = (rank >> 40) as u8;
    }

    /// A slot and its links, if there is one of this number, begin to come into the processor's caches.
    pub(crate) fn fetch(&self, at: u32) {
        if let Some(chunk) = self.chunks.get(at as usize / CHUNK_SLOTS) {
            fetch(&chunk.slots[at as usize % CHUNK_SLOTS]);
            fetch_line(&raw const chunk.links[at as usize % CHUNK_SLOTS]);
        }
    }

    /// The same for the links of its neighbours in the list of eviction.
    pub(crate) fn fetch_neighbours(&self, at: u32) {
        self.fetch_links(self.list_prev(at));
        self.fetch_links(self.list_next(at));
    }

    /// The links of a slot, if there is one of this number, begin to come into the processor's caches.
    pub(crate) fn fetch_links(&self, at: u32) {
        if let Some(chunk) = self.chunks.get(at as usize / CHUNK_SLOTS) {
            fetch_line(&raw const chunk.links[at as usize % CHUNK_SLOTS]);
        }
    }

    /// The same for its neighbours in the expiry wheel.
    pub(crate) fn fetch_wheel_neighbours(&self, at: u32) {
        self.fetch_links(self.wheel_prev(at));
        self.fetch_links(self.wheel_next(at));
    }

    /// Whether there is a slot of this number, in use or not.
    pub(crate) fn has(&self, at: u32) -> bool {
        at as usize / CHUNK_SLOTS < self.chunks.len()
    }

    /// The slot, if it is in use.
    pub(crate) fn live(&self, at: u32) -> Option<&Slot> {
        let slot = self.chunks.get(at as usize / CHUNK_SLOTS)?.slots.get(at as usize % CHUNK_SLOTS)?;
        slot.block.is_some().then_some(slot)
    }

    /// The chunks of a slab without any item, which begins anew. To be dropped after unlocking: to free them takes longer than a lock is
    /// to be held.
    pub(crate) fn take_unused(&mut self) -> Vec<Chunk> {
        if self.live == 0 { std::mem::replace(self, Self::new()).chunks } else { Vec::new() }
    }

    fn grow(&mut self) {
        let first = (self.chunks.len() * CHUNK_SLOTS) as u32;
        let last = first + CHUNK_SLOTS as u32 - 1;
        let chain = |at: u32| if at == last { NIL } else { at + 1 };
        let slots: Box<[Slot]> = (first..=last).map(|_| Slot::FREE).collect();
        let links: Box<[Links]> = (first..=last).map(|at| Links::free(chain(at))).collect();
        let slots = slots.try_into().expect("as many slots as a chunk has");
        self.chunks.push(Chunk { slots, links: links.try_into().expect("as many links as a chunk has") });
        self.free = first;
    }
}

#[cfg(test)]
mod tests;

//! The eviction policies, one per file, except that `lru` also has FIFO. [`LISTS`] describes each policy's capabilities, and [`Strategy`] has its public
//! name.
//!
//! A pool has one *list* per policy. A list has one to three *queues*, and each shard holds a part of each queue.
//! Queues are sorted by *rank*, and ranks are comparable across shards, so a policy is exact for the whole node and not
//! only within a shard. After every change, a shard publishes the rank of each queue's first item (see `pool.rs`).
//!
//! To find a victim, the caller examines the first item of a queue. The policy either selects it or spares it, in which
//! case another item becomes the first. State that spans shards is in [`Common`](common::Common).
//!
//! Lists are linked through the slots and need no other memory. The exceptions are `lfu` (4 bytes per item, 12 with
//! aging), `gdsf` (8 bytes), and lists with `warmed` items (8 more). Those bytes are not charged to the item, because a
//! charge that depended on the policy would let a policy change exceed the limit.
//!
//! Reading order: `order` (the `Policy` trait), `lru` (the simplest policy), `lists`, `pool`, then the other policies.

mod chain;
mod column;
pub(crate) mod common;
mod departures;
mod gdsf;
mod ghost;
mod lfu;
pub(crate) mod lists;
mod lru;
mod occupied;
pub(crate) mod order;
pub(crate) mod pool;
mod rank;
mod s3fifo;
mod shortlist;
mod sieve;
mod sketch;
mod treap;
mod ttl;
mod w_tinylfu;
mod warmed;

pub(crate) use self::{
    common::Common,
    lists::Lists,
    occupied::{Occupied, Pools},
    order::Verdict,
    pool::{Pool, PoolCharge},
    rank::Rank,
    shortlist::{IdlePools, Shortlist},
};

use std::ops::Range;

use ringhold_model::config::Strategy;

use super::{
    policy::{order::Policy, warmed::WithWarmed},
    records::{Block, LISTS_MAX, Slab, items},
};

/// The static description of one eviction list: its policy and that policy's properties.
pub(crate) struct List {
    pub strategy: Strategy,
    /// Creates an empty instance of the policy.
    pub open: fn() -> Box<dyn Policy>,
    /// The number of queues, at most three.
    queues: usize,
    /// Chooses the queue to evict from, given the length of each.
    next_queue: fn([u64; 3], &Common) -> usize,
    /// Whether this list's ranks can be compared across pools, so that several pools can share one eviction order.
    pub ranks_comparable: bool,
    /// Whether items that join the list in bulk, after a failover or a config change, are sorted by last access.
    /// Otherwise they are sorted by creation time.
    pub enters_by_use: bool,
    /// Whether the victim is chosen by a clock hand that sweeps all shards in rounds, as in SIEVE.
    pub has_hand: bool,
    /// Whether the list is a tree, in which finding an item's successor takes a search.
    pub is_tree: bool,
}

/// All lists of a pool, indexed by the list number in a slot. The last two belong to no strategy and use LRU: one for
/// records whose value is only in a backend, and one for structures without a TTL.
pub(crate) static LISTS: [List; POOL_LISTS] = [
    List { ranks_comparable: true, enters_by_use: true, ..list::<lru::Lru>(Strategy::Lru) },
    List { ranks_comparable: true, enters_by_use: true, ..list::<WithWarmed<lfu::Lfu>>(Strategy::Lfu) },
    List { ranks_comparable: true, ..list::<lru::Fifo>(Strategy::Fifo) },
    List { ranks_comparable: true, is_tree: true, ..list::<WithWarmed<ttl::Soonest>>(Strategy::Ttl) },
    List { has_hand: true, ..list::<sieve::Sieve>(Strategy::Sieve) },
    List { queues: 2, next_queue: s3fifo::next_queue, ..list::<s3fifo::S3Fifo>(Strategy::S3Fifo) },
    List {
        queues: 3,
        next_queue: w_tinylfu::next_queue,
        enters_by_use: true,
        ..list::<w_tinylfu::WTinyLfu>(Strategy::WTinyLfu)
    },
    List { is_tree: true, enters_by_use: true, ..list::<WithWarmed<gdsf::Gdsf>>(Strategy::Gdsf) },
    List { ranks_comparable: true, enters_by_use: true, ..list::<lru::Lru>(Strategy::Lru) },
    List { ranks_comparable: true, enters_by_use: true, ..list::<lru::Lru>(Strategy::Lru) },
];

const _: () = assert!(LISTS.len() <= LISTS_MAX, "a slot has no room for the number of one more list");

/// The number of lists in a pool. This and [`QUEUES`] are literals because array types depend on them; deriving them
/// from [`LISTS`] would cause a cycle in optimised builds.
pub(crate) const POOL_LISTS: usize = 10;
/// The index in [`LISTS`] of the list for write-through and write-behind records whose value is not cached.
pub(crate) const UNCACHED: usize = POOL_LISTS - 2;
/// The index in [`LISTS`] of the list for structures without a TTL. They are kept apart because they often index other
/// items and should outlive them; see `eviction/structures.rs`.
pub(crate) const STRUCTURES_LIST: usize = POOL_LISTS - 1;
/// The total number of queues in a pool's lists.
pub(crate) const QUEUES: usize = 13;

const _: () = assert!(QUEUES == FIRST_QUEUES[POOL_LISTS], "the lists have more queues, or fewer");

/// The pool-wide index of each list's first queue, followed by the total number of queues.
static FIRST_QUEUES: [usize; POOL_LISTS + 1] = {
    let (mut first, mut list) = ([0; POOL_LISTS + 1], 0);
    while list < POOL_LISTS {
        first[list + 1] = first[list] + LISTS[list].queues;
        list += 1;
    }
    first
};

/// Maps each strategy to its list. Strategies that only define how writes reach a backend have no list of their own and
/// use LRU. `auto` is replaced by the chosen policy before it gets here.
static OF_STRATEGY: [usize; Strategy::ALL.len()] = {
    let (mut lists, mut list) = ([0; Strategy::ALL.len()], 0);
    while list < UNCACHED {
        lists[LISTS[list].strategy as usize] = list;
        list += 1;
    }
    lists
};

/// Describes a list with one queue and all optional properties off.
const fn list<P: Policy + Default + 'static>(strategy: Strategy) -> List {
    List {
        strategy,
        open: || Box::new(P::default()),
        queues: 1,
        next_queue: |_, _| 0,
        ranks_comparable: false,
        enters_by_use: false,
        has_hand: false,
        is_tree: false,
    }
}

pub(crate) fn list_of(strategy: Strategy) -> usize {
    OF_STRATEGY[strategy as usize]
}

/// Returns the list in which a record with this strategy belongs.
pub(crate) fn list_for(block: &Block, expires: bool, strategy: Strategy) -> usize {
    match items(block) {
        0 => UNCACHED,
        _ if !expires && block.structure().is_some() => STRUCTURES_LIST,
        _ => list_of(strategy),
    }
}

/// Returns the pool-wide indexes of a list's queues.
pub(crate) fn queues_of(list: usize) -> Range<usize> {
    FIRST_QUEUES[list]..FIRST_QUEUES[list + 1]
}

/// Returns the queue of a list to evict from next, given the length of each queue.
pub(crate) fn queue_of(list: usize, common: &Common, items: impl Fn(usize) -> u64) -> usize {
    let queues = queues_of(list);
    if queues.len() == 1 {
        return queues.start;
    }
    let held = |at| if at < queues.len() { items(queues.start + at) } else { 0 };
    queues.start + (LISTS[list].next_queue)([0, 1, 2].map(held), common)
}

/// For W-TinyLFU's admission test: returns the queue whose first item is evicted if the
/// [contending](order::Verdict::Contends) item was used more often.
pub(crate) fn rival_of(list: usize, items: impl Fn(usize) -> u64) -> usize {
    let first = queues_of(list).start;
    first + w_tinylfu::rival_queue(items(first + 1))
}

/// Returns the sort key for items that are added to a list in bulk; see `listing.rs` and `switch.rs`. Policies that
/// order by access count or deadline read those from the slot themselves.
pub(crate) fn entry_order(list: usize, slots: &Slab, at: u32) -> (u64, u64) {
    let slot = slots.get(at);
    let time = if LISTS[list].enters_by_use { slot.accessed_at_ms() } else { slot.block().created_at_ms() };
    (time, slots.rank(at))
}

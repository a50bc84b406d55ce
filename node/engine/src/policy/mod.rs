//! Eviction policies, one a file: which item goes first when room is needed. What each offers says the table [`LISTS`]; its name and what
//! users are told of it are in [`Strategy`].
//!
//! The items of a pool are in *lists*, one a policy; a list has one to three *queues*, and every shard has its part of each.
//! A queue is in ascending order of *ranks*, which are comparable over the shards: the lowest is the first of the whole pool,
//! so a policy is exact for the node and not only within a shard. The rank of every queue's first item is published after
//! every change (see `pool.rs`).
//!
//! Who looks for a victim looks at the first item of one queue after the other; the policy gives it up or spares it, and then
//! another is the first. What such a step needs to know of other shards is in [`Common`](common::Common).
//!
//! Lists are linked through the slots, so they take nothing besides. The exceptions are `lfu` (4 bytes an item for its uses, 12 with aging)
//! and `gdsf` (8), in chunks and not charged to the item: a charge by policy would let a change of policy pass the limit.

mod chain;
mod column;
pub(crate) mod common;
mod fifo;
mod gdsf;
mod ghost;
mod lfu;
pub(crate) mod lists;
mod lru;
pub(crate) mod order;
pub(crate) mod pool;
mod rank;
mod s3fifo;
mod sieve;
mod sketch;
mod treap;
mod ttl;
mod w_tinylfu;

pub(crate) use self::{
    lists::Lists,
    order::Look,
    pool::{Pool, PoolCharge},
    rank::Rank,
};

use std::ops::Range;

use ringhold_model::config::Strategy;

use super::{
    policy::order::Policy,
    records::{Block, LISTS_MAX, Slab, items},
};

/// What one list of a pool is ordered by, and what follows from that.
pub(crate) struct List {
    pub strategy: Strategy,
    /// An empty one.
    open: fn() -> Box<dyn Policy>,
    /// At most three.
    queues: usize,
    /// Which queue gives up an item next, by the items in each.
    next_queue: fn([u64; 3]) -> usize,
    /// Its ranks compare with those of the same list of other pools.
    pub compares: bool,
    /// Items that enter it together do so in the order of their last use, else of their creation.
    pub enters_by_use: bool,
    /// What goes first is the item that a hand meets, which passes all shards in rounds.
    pub has_hand: bool,
    /// It is a tree: to find the item behind the first takes many looks.
    pub is_tree: bool,
}

/// All lists of a pool, in the order in which slots number them. The last two have no strategy: records that count no items, because only a
/// backend has their values, and structures without a time to live. Both go by last use.
pub(crate) static LISTS: [List; POOL_LISTS] = [
    List { compares: true, enters_by_use: true, ..list::<lru::Lru>(Strategy::Lru) },
    List { compares: true, enters_by_use: true, ..list::<lfu::Lfu>(Strategy::Lfu) },
    List { compares: true, ..list::<fifo::Fifo>(Strategy::Fifo) },
    List { compares: true, is_tree: true, ..list::<ttl::Soonest>(Strategy::Ttl) },
    List { has_hand: true, ..list::<sieve::Sieve>(Strategy::Sieve) },
    List { queues: 2, next_queue: s3fifo::next_queue, ..list::<s3fifo::S3Fifo>(Strategy::S3Fifo) },
    List {
        queues: 3,
        next_queue: w_tinylfu::next_queue,
        enters_by_use: true,
        ..list::<w_tinylfu::WTinyLfu>(Strategy::WTinyLfu)
    },
    List { is_tree: true, enters_by_use: true, ..list::<gdsf::Gdsf>(Strategy::Gdsf) },
    List { compares: true, enters_by_use: true, ..list::<lru::Lru>(Strategy::Lru) },
    List { compares: true, enters_by_use: true, ..list::<lru::Lru>(Strategy::Lru) },
];

const _: () = assert!(LISTS.len() <= LISTS_MAX, "a slot has no room for the number of one more list");

/// How many lists a pool has. This and the next are numbers, not read off the table: types depend on them, and an optimising compiler wants
/// the types of the whole crate before it looks into the table.
pub(crate) const POOL_LISTS: usize = 10;
/// That of records without a cached value.
pub(crate) const UNCACHED: usize = POOL_LISTS - 2;
/// That of structures without a time to live. They often index other items, such as those of a tag; see `eviction/structures.rs`.
pub(crate) const KEPT: usize = POOL_LISTS - 1;
/// Queues of all lists of a pool.
pub(crate) const QUEUES: usize = 13;

const _: () = assert!(QUEUES == FIRST_QUEUES[POOL_LISTS], "the lists have more queues, or fewer");

/// The first queue of each list among those of its pool, and how many there are.
static FIRST_QUEUES: [usize; POOL_LISTS + 1] = {
    let (mut first, mut list) = ([0; POOL_LISTS + 1], 0);
    while list < POOL_LISTS {
        first[list + 1] = first[list] + LISTS[list].queues;
        list += 1;
    }
    first
};

/// The list of each strategy. Those without one only say how writes reach a backend: what memory has of them goes by last use.
static OF_STRATEGY: [usize; Strategy::ALL.len()] = {
    let (mut lists, mut list) = ([0; Strategy::ALL.len()], 0);
    while list < UNCACHED {
        lists[LISTS[list].strategy as usize] = list;
        list += 1;
    }
    lists
};

/// A list with one queue, and none of the rest.
const fn list<P: Policy + Default + 'static>(strategy: Strategy) -> List {
    List {
        strategy,
        open: || Box::new(P::default()),
        queues: 1,
        next_queue: |_| 0,
        compares: false,
        enters_by_use: false,
        has_hand: false,
        is_tree: false,
    }
}

/// The list of a strategy.
pub(crate) fn list_of(strategy: Strategy) -> usize {
    OF_STRATEGY[strategy as usize]
}

/// The list in which a record stands that is under a strategy.
pub(crate) fn list_for(block: &Block, expires: bool, strategy: Strategy) -> usize {
    match items(block) {
        0 => UNCACHED,
        _ if !expires && block.structure().is_some() => KEPT,
        _ => list_of(strategy),
    }
}

/// The queues of a list among those of its pool.
pub(crate) fn queues_of(list: usize) -> Range<usize> {
    FIRST_QUEUES[list]..FIRST_QUEUES[list + 1]
}

/// The queue of a list that gives up an item next, by the items in each.
pub(crate) fn queue_of(list: usize, items: impl Fn(usize) -> u64) -> usize {
    let queues = queues_of(list);
    if queues.len() == 1 {
        return queues.start;
    }
    let held = |at| if at < queues.len() { items(queues.start + at) } else { 0 };
    queues.start + (LISTS[list].next_queue)([0, 1, 2].map(held))
}

/// The queue with whose first item one that [contends](order::Look::Contends) is compared.
pub(crate) fn rival_of(list: usize, items: impl Fn(usize) -> u64) -> usize {
    let first = queues_of(list).start;
    first + w_tinylfu::rival_queue(items(first + 1))
}

/// Orders items that enter a list together, by what their slots tell; see `listing.rs` and `switch.rs`. Uses and deadlines are
/// for the policy itself to read.
pub(crate) fn entry_order(list: usize, slots: &Slab, at: u32) -> (u64, u64) {
    let slot = slots.get(at);
    let time = if LISTS[list].enters_by_use { slot.accessed_at_ms() } else { slot.bytes().created_at_ms() };
    (time, slots.rank(at))
}

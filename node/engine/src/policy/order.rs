//! The trait that every eviction policy implements.

use std::sync::atomic::AtomicU64;

use super::{chain::Chain, common::Common, rank::Rank};
use crate::records::Slab;

/// A policy's decision about the first item of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Evict the item in this slot.
    Victim(u32),
    /// The item was spared, and another one is first now.
    Spared,
    /// The item must pass an admission test: it is compared with the first item of another queue, and whichever was
    /// used less often is evicted.
    Contends {
        /// The item's estimated recent access count.
        uses: u64,
    },
    /// The queue is empty.
    Empty,
}

/// Keeps the items of one shard, pool and strategy in eviction order.
pub(crate) trait Policy: Send + std::fmt::Debug {
    /// Adds an item whose slot already holds the record. `tick` is its position in the order of all accesses on the
    /// node.
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64);

    /// Favours a listed item that a warm-up has just written, so that the following writes evict other items. The default
    /// suits a policy that evicts the newest item last anyway.
    fn warm(&mut self, _slots: &mut Slab, _common: &Common, _at: u32, _tick: u64) {}

    /// Whether an item has the standing that [`Policy::warm`] gives.
    fn is_warm(&self, _slots: &Slab, _at: u32) -> bool {
        false
    }

    /// Whether a warmed item must be passed over by an eviction that gives no second chances, although it may be first.
    fn awaits_read(&self, _slots: &Slab, _at: u32) -> bool {
        false
    }

    /// Searches for the position of a past `tick`, so that a [`Policy::insert`] of the item takes no search. Each item
    /// that is passed is deducted from `budget`. Returns false if the budget ran out; the next call continues the
    /// search. The default suits a tree, which finds any position quickly.
    fn seek(&mut self, _slots: &Slab, _common: &Common, _at: u32, _tick: u64, _budget: &mut u32) -> bool {
        true
    }

    /// Adds an item that another primary has led, at the position of a past `tick`. Returns false, without adding the
    /// item, if `budget` ran out as in [`Policy::seek`].
    fn merge(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64, budget: &mut u32) -> bool {
        let is_found = self.seek(slots, common, at, tick, budget);
        if is_found {
            self.insert(slots, common, at, tick);
        }
        is_found
    }

    /// Records a read, or the start of an overwrite. Returns whether a queue's first item or length may have changed.
    fn touch(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) -> bool;

    /// Called before an item's deadline changes. [`Policy::renew`] follows.
    fn prepare(&mut self, _slots: &mut Slab, _at: u32) {}

    /// Called after an item's value or deadline has changed; [`Policy::touch`] has already recorded the access.
    /// `is_new` is true for an overwrite, and false for an increment or a TTL change. Returns whether this call or
    /// [`Policy::prepare`] may have changed a queue's first item or length.
    fn renew(&mut self, _slots: &mut Slab, _common: &Common, _at: u32, _tick: u64, _is_new: bool) -> bool {
        false
    }

    /// Removes an item.
    fn remove(&mut self, slots: &mut Slab, common: &Common, at: u32);

    /// Follows an item that has moved to another slot, keeping its place in the order. See [`Slab::shrink`].
    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32);

    /// Frees the memory that was sized for more items, after the shard has shrunk to this number of slots.
    fn shrink(&mut self, _slots: usize) {}

    /// Returns the queue if it is a plain [`Chain`]. A policy with another data structure returns `None`, and overrides
    /// the methods below whose defaults read the chain.
    fn chain(&self, _queue: usize) -> Option<&Chain> {
        None
    }

    /// Returns the first item of a queue. Queues are numbered from 0 within the list.
    fn first(&self, queue: usize) -> Option<u32> {
        self.chain(queue)?.first()
    }

    /// Returns the rank of a queue's first item, or [`Rank::NONE`] if the queue is empty.
    fn rank(&self, queue: usize) -> Rank {
        self.chain(queue).map_or(Rank::NONE, Chain::rank)
    }

    /// Returns the rank of the item in slot `at`.
    fn rank_of(&self, slots: &Slab, at: u32) -> Rank {
        Rank { major: 0, minor: slots.rank(at) }
    }

    /// Returns the number of items in a queue.
    fn len(&self, queue: usize) -> u64 {
        self.chain(queue).map_or(0, Chain::len)
    }

    /// Returns the successor of `at` in its queue.
    fn after(&self, slots: &Slab, at: u32) -> Option<u32> {
        Chain::after(slots, at)
    }

    /// Decides whether to evict the first item of a queue. A spared item may get a new rank from the node's `ticks`.
    fn examine(&mut self, _slots: &mut Slab, _common: &Common, queue: usize, _ticks: &AtomicU64) -> Verdict {
        self.first(queue).map_or(Verdict::Empty, Verdict::Victim)
    }

    /// Returns an item's estimated recent access count, for policies with an admission test.
    fn uses(&self, _slots: &Slab, _at: u32) -> u64 {
        0
    }

    /// Called when the first item has won the admission test (see [`Verdict::Contends`]).
    fn admit(&mut self, _slots: &mut Slab, _common: &Common, _ticks: &AtomicU64) {}

    /// Called when an item is evicted, just before [`Policy::remove`].
    fn evict(&mut self, _slots: &Slab, _common: &Common, _at: u32) {}

    /// Whether all queues are empty.
    fn is_empty(&self) -> bool {
        (0..3).all(|queue| self.len(queue) == 0)
    }
}

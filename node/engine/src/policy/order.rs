//! What every policy does: it keeps items in the order in which they go.

use std::sync::atomic::AtomicU64;

use super::{chain::Chain, common::Common, rank::Rank};
use crate::records::Slab;

/// What became of the first item of a queue that was looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Look {
    /// It is to go.
    Victim(u32),
    /// It stays; another one is the first now.
    Spared,
    /// It goes unless it was used more often than the first of another queue, which then goes for it.
    Contends {
        /// How often, about.
        uses: u64,
    },
    /// There was none.
    Empty,
}

/// The items of one (shard, pool, strategy) in the order in which they go.
pub(crate) trait Policy: Send + std::fmt::Debug {
    /// Adds an item whose slot is filled; `tick` is its place in the order of all accesses of the node.
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64);

    /// The item was read or is being overwritten. True: a queue may have another first item or length now.
    fn touch(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) -> bool;

    /// The item's deadline is about to change; [`Policy::renew`] follows.
    fn prepare(&mut self, _slots: &mut Slab, _at: u32) {}

    /// The item, which was touched, has other bytes or another deadline now. `is_new`: it is another item under the same key;
    /// else it was counted up or got another time to live. True: as with [`Policy::touch`], by this or by its preparation.
    fn renew(&mut self, _slots: &mut Slab, _common: &Common, _at: u32, _tick: u64, _is_new: bool) -> bool {
        false
    }

    /// Takes an item out.
    fn remove(&mut self, slots: &mut Slab, common: &Common, at: u32);

    /// A queue that is linked in the order of its ranks alone. Who has others says below what they hold.
    fn chain(&self, _queue: usize) -> Option<&Chain> {
        None
    }

    /// The first item of a queue; 0 is the list's first queue.
    fn first(&self, queue: usize) -> Option<u32> {
        self.chain(queue)?.first()
    }

    /// Its rank, [`Rank::NONE`] if there is none.
    fn rank(&self, queue: usize) -> Rank {
        self.chain(queue).map_or(Rank::NONE, Chain::rank)
    }

    /// Rank of any item.
    fn rank_of(&self, slots: &Slab, at: u32) -> Rank {
        Rank { major: 0, minor: slots.rank(at) }
    }

    /// Items in a queue.
    fn len(&self, queue: usize) -> u64 {
        self.chain(queue).map_or(0, Chain::len)
    }

    /// The item of the same queue that goes after `at`; with [`Policy::first`] it walks a queue.
    fn after(&self, slots: &Slab, at: u32) -> Option<u32> {
        Chain::after(slots, at)
    }

    /// Looks at the first item of a queue because room is needed. What is spared may get a new place by the node's `ticks`.
    fn look(&mut self, _slots: &mut Slab, _common: &Common, queue: usize, _ticks: &AtomicU64) -> Look {
        self.first(queue).map_or(Look::Empty, Look::Victim)
    }

    /// How often an item was used lately, about; for policies that compare it.
    fn uses(&self, _slots: &Slab, _at: u32) -> u64 {
        0
    }

    /// The first item contended and won.
    fn admit(&mut self, _slots: &mut Slab, _common: &Common, _ticks: &AtomicU64) {}

    /// The item is evicted and taken out next.
    fn evict(&mut self, _slots: &Slab, _common: &Common, _at: u32) {}

    /// True when no queue has an item.
    fn is_empty(&self) -> bool {
        (0..3).all(|queue| self.len(queue) == 0)
    }
}

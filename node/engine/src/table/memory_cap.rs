//! The bound that a node's container puts on `max_memory`, and the stubs that count against it too.

use std::iter::Sum;

use ringhold_model::config::{Backend, CacheConfig};

use crate::records::{Block, charge};

/// The highest `max_memory` that a node accepts, and the limit that it uses in place of a higher one.
#[derive(Clone, Copy, Debug)]
pub struct MemoryCap {
    accepted: u64,
    fallback: u64,
}

impl MemoryCap {
    /// Creates a cap from two numbers of bytes.
    pub const fn new(accepted: u64, fallback: u64) -> Self {
        Self { accepted, fallback }
    }

    /// Returns the limit to use if `max_memory` is too high, or 0 for unlimited.
    pub fn lowered(self, max_memory: u64) -> Option<u64> {
        (!(1..=self.accepted).contains(&max_memory)).then_some(self.fallback)
    }

    /// Returns the most bytes that may be loaded under this `max_memory`.
    pub(crate) fn loadable(self, max_memory: u64) -> u64 {
        self.lowered(max_memory).unwrap_or(self.accepted)
    }
}

/// The stubs of the external backends' items in a shard or a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stubs {
    pub count: u64,
    /// The memory that they take.
    pub bytes: u64,
}

impl Stubs {
    /// Counts a block, if its backend is an external one.
    #[inline]
    pub(crate) fn add(&mut self, backend: Backend, block: &Block) {
        if backend != Backend::Memory {
            (self.count, self.bytes) = (self.count + 1, self.bytes + charge::of_stub(block));
        }
    }

    /// Undoes [`Self::add`].
    #[inline]
    pub(crate) fn remove(&mut self, backend: Backend, block: &Block) {
        if backend != Backend::Memory {
            (self.count, self.bytes) =
                (self.count.saturating_sub(1), self.bytes.saturating_sub(charge::of_stub(block)));
        }
    }
}

impl Sum for Stubs {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self { count: sum.count + one.count, bytes: sum.bytes + one.bytes })
    }
}

/// How the stubs lower the configured limits in a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StubLimits {
    /// The memory that the stubs take.
    pub bytes: u64,
    /// The most items in any pool of an external backend, while the stubs are short of room.
    pub items_max: Option<u64>,
}

impl StubLimits {
    /// Returns the node's byte limit for the items in memory.
    pub(crate) fn memory_limit(self, max_memory: u64, cap: Option<MemoryCap>) -> u64 {
        let Some(room) = cap.map(|cap| cap.loadable(max_memory)) else { return max_memory };
        let left = room - self.bytes.min(room / 2);
        if max_memory == 0 { left } else { max_memory.min(left) }
    }

    /// Returns the configuration of an external backend with the item limit that is in force.
    pub(crate) fn applied_to(self, config: &CacheConfig) -> CacheConfig {
        let limits = self.items_max.into_iter().chain(Some(config.max_items).filter(|limit| *limit != 0));
        CacheConfig { max_items: limits.min().unwrap_or(0), ..config.clone() }
    }
}

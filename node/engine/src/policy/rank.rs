//! Places in queues.

use std::cmp::Ordering;

/// The place of an item in its queue; the lowest goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rank {
    /// What the policy orders by first: uses, deadlines, rounds.
    pub major: u64,
    /// What decides between equals: a tick of the node's order of accesses.
    pub minor: u64,
}

impl Rank {
    /// Rank of "nothing there".
    pub(crate) const NONE: Self = Self { major: u64::MAX, minor: u64::MAX };

    const fn whole(self) -> u128 {
        (self.major as u128) << 64 | self.minor as u128
    }
}

/// As one number: who looks for the lowest of many cannot foresee how a comparison ends, and so must not branch by it.
impl Ord for Rank {
    fn cmp(&self, other: &Self) -> Ordering {
        self.whole().cmp(&other.whole())
    }
}

impl PartialOrd for Rank {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }

    fn lt(&self, other: &Self) -> bool {
        self.whole() < other.whole()
    }
}

//! The sort key that makes eviction order comparable across shards.

use std::cmp::Ordering;

/// An item's position in its queue. The lowest rank is evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rank {
    /// The policy's primary sort key: an LFU or GDSF priority, an expiry time, or the pass number of SIEVE's hand.
    pub major: u64,
    /// The tie-breaker: a tick in the order of all accesses on the node.
    pub minor: u64,
}

impl Rank {
    /// The rank of an empty queue, which sorts after all others.
    pub(crate) const NONE: Self = Self { major: u64::MAX, minor: u64::MAX };

    const fn whole(self) -> u128 {
        (self.major as u128) << 64 | self.minor as u128
    }
}

/// Compares ranks as one 128-bit number. The comparisons in a search for the minimum are unpredictable, so they should
/// compile without branches.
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

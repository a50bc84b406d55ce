//! The ranges that a node has saved at a clean stop, as its next start reports them (rule C7).

use serde::{Deserialize, Serialize};

use super::state::Member;
use crate::ids::{MembershipId, RangeId};

/// The memberships whose data a starting node has loaded from its file.
///
/// It has one bit per range instead of a membership id, so that it fits into a log entry with any number of ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedRanges {
    /// The boot count of the incarnation that wrote the file. Any later start that is in the log voids the file.
    pub boot: u64,
    /// The highest of the saved membership ids.
    newest: MembershipId,
    bits: Vec<u8>,
}

impl SavedRanges {
    /// Creates an empty set for a file that was written by the incarnation with this boot count.
    pub fn new(boot: u64) -> Self {
        Self { boot, ..Self::default() }
    }

    /// Adds a saved membership.
    pub fn insert(&mut self, range: RangeId, membership: MembershipId) {
        let at = usize::from(range.0 / 8);
        self.bits.resize(self.bits.len().max(at + 1), 0);
        self.bits[at] |= 1 << (range.0 % 8);
        self.newest = self.newest.max(membership);
    }

    /// Returns whether `member`, the node's current membership in `range`, is the one that it has saved.
    ///
    /// Membership ids are log indexes, and the node had applied the log up to `newest` when it saved. So a membership
    /// that replaced a saved one has a higher id.
    pub fn contains(&self, range: RangeId, member: Member) -> bool {
        let is_listed = self.bits.get(usize::from(range.0 / 8)).is_some_and(|bits| bits >> (range.0 % 8) & 1 == 1);
        is_listed && member.membership <= self.newest
    }

    /// Returns the number of saved ranges.
    pub fn count(&self) -> usize {
        self.bits.iter().map(|bits| bits.count_ones() as usize).sum()
    }
}

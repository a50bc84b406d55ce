//! A node's shortage of room, and the eviction request that it sends to a primary.

use ringhold_model::{Epoch, MembershipId, NamespaceId, RangeId, config::Backend};

/// The items and bytes that must be freed before a change fits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shortage {
    /// The space whose own limit is reached, or `None` if it is the node's limit.
    pub space: Option<(NamespaceId, Backend)>,
    pub items: u64,
    pub bytes: u64,
}

/// A full replica's request that the primary of a range evict records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RoomRequest {
    pub range: RangeId,
    pub epoch: Epoch,
    /// This node's membership in the range.
    pub membership: MembershipId,
    pub shortage: Shortage,
}

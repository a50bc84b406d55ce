//! Room that a node lacks.

use ringhold_model::{Epoch, MembershipId, NamespaceId, RangeId, config::Backend};

/// Room that is short.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shortage {
    /// The space whose own limit is reached; `None`: it is the node's.
    pub space: Option<(NamespaceId, Backend)>,
    pub items: u64,
    pub bytes: u64,
}

/// What is asked of a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Demand {
    pub range: RangeId,
    pub epoch: Epoch,
    /// This node's membership in the range.
    pub membership: MembershipId,
    pub shortage: Shortage,
}

//! The changes to single ranges (*steps*) that commands such as `Handover` and `Promote` list. Each step records the
//! range's epoch at the time of the proposal, and has no effect if the epoch has changed since.

use serde::{Deserialize, Serialize};

use super::state::Member;
use crate::ids::{Epoch, NodeId, RangeId};

/// A proposed change that makes a node a pending member or the new primary of a range. It has no effect if the range's
/// epoch has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The range to change.
    pub range: RangeId,
    /// The range's epoch when this change was proposed.
    pub epoch: Epoch,
    /// The node that gets the role.
    pub to: NodeId,
}

/// A proposed reset of one range to empty. It has no effect if the range's epoch or its in-sync members have changed
/// (rule C6).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    /// The range to reset.
    pub range: RangeId,
    /// The range's epoch when the reset was proposed.
    pub epoch: Epoch,
    /// The node that becomes the primary and only member.
    pub to: NodeId,
    /// The range's in-sync members when the reset was proposed, all of which were down.
    pub members: Vec<Member>,
}

/// A proposed promotion or removal of one member of a range. It has no effect if the range's epoch has changed or the
/// membership has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The range to change.
    pub range: RangeId,
    /// The range's epoch when this change was proposed.
    pub epoch: Epoch,
    /// The member to promote or remove.
    pub member: Member,
}

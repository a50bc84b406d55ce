//! The per-range steps that commands contain. Each step names the state on which it was based, and has no effect if
//! that state has changed.

use serde::{Deserialize, Serialize};

use super::state::Member;
use crate::ids::{Epoch, NodeId, RangeId};

/// A step that gives a node a role in a range, as a pending member or as the new primary. It has no effect if the
/// range's epoch has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The range to change.
    pub range: RangeId,
    /// The range's epoch when the step was proposed.
    pub epoch: Epoch,
    /// The node that gets the role.
    pub to: NodeId,
}

/// A step that resets a range to empty. It has no effect if the range's epoch or its in-sync members have changed (rule
/// C6).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    /// The range to reset.
    pub range: RangeId,
    /// The range's epoch when the step was proposed.
    pub epoch: Epoch,
    /// The node that becomes the primary and only member.
    pub to: NodeId,
    /// The range's in-sync members when the step was proposed, all of which were down.
    pub members: Vec<Member>,
}

/// A step that promotes or removes one member of a range. It has no effect if the range's epoch has changed or the
/// membership has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The range to change.
    pub range: RangeId,
    /// The range's epoch when the step was proposed.
    pub epoch: Epoch,
    /// The member to promote or remove.
    pub member: Member,
}

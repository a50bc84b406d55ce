//! Dry runs, which show the replicas that a change would move before it is made.
//!
//! To preview a drain, call `state.preview(&[drain])` for the resulting state, `target_without(&absent)` on that state
//! for the plan that the leader would compute, and `moves_towards(&owners)` for the steps to reach that plan.

use super::{
    command::{Command, Proposal, Rejection, RequestId},
    state::{ClusterState, RangeRecord},
};
use crate::ids::{NodeId, RangeId};

/// The changes that bring one range in line with the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    /// The range that changes.
    pub range: RangeId,
    /// The current primary, which fills the new replicas.
    pub from: NodeId,
    /// The planned nodes that have no in-sync replica yet, in the order of the plan.
    pub fills: Vec<NodeId>,
    /// The nodes whose replicas are removed.
    pub drops: Vec<NodeId>,
    /// The new primary, or `None` if the primary stays the same.
    pub primary: Option<NodeId>,
}

impl ClusterState {
    /// Returns the state that would result from applying `commands` now, or the first rejection. `self` is not changed.
    ///
    /// The result is only a forecast, because other entries may be committed before the real commands. It omits the
    /// audit log and the remembered outcomes of proposals.
    pub fn preview(&self, commands: &[Command]) -> Result<Self, Rejection> {
        let mut state = self.without_memory();
        for command in commands {
            let proposal = Proposal { request: RequestId::default(), command: command.clone() };
            state.apply(state.applied + 1, &proposal)?;
        }
        Ok(state)
    }

    /// Returns the moves that turn the current layout into `owners`, which lists each range's replicas with the primary
    /// first.
    ///
    /// Ranges that already match are omitted, and so are unassigned ranges, which the first plan assigns directly. A
    /// pending member counts as a missing replica.
    pub fn moves_towards(&self, owners: &[Vec<NodeId>]) -> Vec<PlannedMove> {
        let ranges = (0..=u16::MAX).map(RangeId).zip(&self.ranges).zip(owners);
        ranges.filter_map(|((range, record), wanted)| planned(range, record, wanted)).collect()
    }
}

fn planned(range: RangeId, record: &RangeRecord, wanted: &[NodeId]) -> Option<PlannedMove> {
    let from = record.primary?;
    let members = || record.in_sync.iter().map(|member| member.node);
    let fills: Vec<_> = wanted.iter().copied().filter(|id| !members().any(|member| member == *id)).collect();
    let drops: Vec<_> = members().filter(|id| !wanted.contains(id)).collect();
    let primary = wanted.first().copied().filter(|id| *id != from);
    let is_settled = fills.is_empty() && drops.is_empty() && primary.is_none();
    (!is_settled).then_some(PlannedMove { range, from, fills, drops, primary })
}

#[cfg(test)]
mod tests;

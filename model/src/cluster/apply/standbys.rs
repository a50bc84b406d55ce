//! Makes a restarted node a standby, releases standbys, and lets one restore a range (rule C10).

use crate::{
    cluster::{
        state::{ClusterState, Member, RangeRecord},
        step::Change,
    },
    ids::{NodeId, RangeId},
};

impl ClusterState {
    /// Records that `member` has left a range with all its rows, unless one of the remaining members is `serving`.
    pub(super) fn stand_by(&mut self, range: RangeId, member: Member, serving: &[NodeId]) {
        if self.range(range).is_some_and(|record| !serving.iter().any(|node| record.has_member(*node))) {
            self.standbys.entry(range).or_default().push(member);
            // A member gets no new lease until it knows that it must wait for the standby (rule L5).
            for other in &self.ranges[usize::from(range.0)].in_sync {
                self.nodes.entry(other.node).and_modify(|node| node.touched_at = self.applied);
            }
        }
    }

    /// Removes the standbys that `changes` name, and returns their number.
    pub(super) fn release_standbys(&mut self, changes: &[Change]) -> u32 {
        let is_named = |range, member| changes.iter().any(|change| (change.range, change.member) == (range, member));
        self.remove_standbys(is_named)
    }

    pub(super) fn remove_standbys(&mut self, is_removed: impl Fn(RangeId, Member) -> bool) -> u32 {
        let mut removed = 0;
        self.standbys.retain(|range, members| {
            removed += members.extract_if(.., |member| is_removed(*range, *member)).count() as u32;
            !members.is_empty()
        });
        removed
    }
}

impl RangeRecord {
    /// Returns the layout of this range after a reset to `standby`. It gets its former membership back, which tells it
    /// that its rows are valid, whichever states it has skipped.
    pub(super) fn restored_by(&self, index: u64, standby: Member) -> Self {
        Self { in_sync: vec![standby], ..self.restarted_empty(index, standby.node, true) }
    }
}

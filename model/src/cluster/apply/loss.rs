//! Handles the loss of members: chooses new primaries, and resets ranges that have no replica left.

use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        saved_ranges::SavedRanges,
        state::{ClusterState, Node, NodeState, RangeRecord},
    },
    ids::{Incarnation, NodeId, RangeId},
};

/// The effect of a node's loss on the ranges.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RangeChanges {
    /// The number of ranges that changed.
    pub(super) touched: u32,
    /// The number of changed ranges that lost their data.
    pub(super) reset: u32,
}

/// The data that a node still has of the ranges that it leaves.
#[derive(Clone, Copy, Default)]
pub(super) struct Retained<'a> {
    pub(super) saved: Option<&'a SavedRanges>,
    /// If its disks have all their rows, the nodes in whose ranges it need not stand by, because they are serving.
    pub(super) rows_unless: Option<&'a [NodeId]>,
}

impl From<RangeChanges> for Reply {
    fn from(changes: RangeChanges) -> Self {
        Self::Ranges { touched: changes.touched, reset: changes.reset }
    }
}

impl ClusterState {
    /// Removes a node whose lease has expired from every range that has another live in-sync member. The other ranges
    /// keep the node and wait for it to return (rule L7).
    pub(super) fn node_down(
        &mut self,
        index: u64,
        id: NodeId,
        incarnation: Incarnation,
        alive: &[(NodeId, Incarnation)],
    ) -> Outcome {
        let node = self.nodes.get(&id).ok_or(Rejection::UnknownNode(id))?;
        if node.state == NodeState::Gone {
            return Err(Rejection::NodeGone(id));
        }
        if node.incarnation != Some(incarnation) {
            return Err(Rejection::OldIncarnation(id));
        }
        let alive: Vec<_> =
            alive.iter().filter(|(id, run)| self.is_current_incarnation(*id, *run)).map(|(id, _)| *id).collect();
        let is_alive = |other: NodeId| alive.contains(&other);
        let mut changes = RangeChanges::default();
        for range in self.range_ids() {
            let Some(record) =
                self.range(range).and_then(|record| self.without_member(index, range, record, id, &is_alive))
            else {
                continue;
            };
            changes.touched += u32::from(self.put_range(index, range, record));
        }
        Ok(changes.into())
    }

    pub(super) fn forget_loss(&mut self, latest: u64) -> Reply {
        Reply::Moved(self.recent_loss.take_if(|loss| loss.index == latest).map_or(0, |_| 1))
    }

    /// Removes the node `leaver` from every range.
    ///
    /// If `leaver` was a range's last member, a standby restores it. Without one, it restarts empty on the next node
    /// that `heirs` yields, so `heirs` must not run out. The range's count of resets increases only if `had_data` is set, which means that `leaver` may
    /// have held data.
    pub(super) fn end_memberships(
        &mut self,
        index: u64,
        leaver: NodeId,
        heirs: impl IntoIterator<Item = NodeId>,
        had_data: bool,
    ) -> RangeChanges {
        self.end_unsaved_memberships(index, (leaver, Retained::default()), heirs, had_data)
    }

    /// Like [`Self::end_memberships`], but `leaver` stays in the ranges that it has saved and in which it is still in
    /// sync (rule C7).
    ///
    /// Those ranges start a new epoch. That voids earlier proposals to remove the replica, which may have retired, and
    /// makes the primary repeat its takeover, because the file holds neither holds nor the progress of other members.
    pub(super) fn end_unsaved_memberships(
        &mut self,
        index: u64,
        (leaver, Retained { saved, rows_unless }): (NodeId, Retained<'_>),
        heirs: impl IntoIterator<Item = NodeId>,
        had_data: bool,
    ) -> RangeChanges {
        let mut heirs = heirs.into_iter();
        if rows_unless.is_none() {
            self.remove_standbys(|_, standby| standby.node == leaver);
        }
        let mut changes = RangeChanges::default();
        for range in self.range_ids() {
            let Some(record) = self.range(range) else { continue };
            let member = record.in_sync.iter().find(|member| member.node == leaver).copied();
            let is_kept = member.zip(saved).is_some_and(|(member, saved)| saved.contains(range, member));
            let is_last = member.is_some() && record.in_sync.len() == 1 && !is_kept;
            let next = match is_last {
                _ if is_kept => record.primary.map(|primary| record.with_primary(index, primary)),
                true => match self.standbys(range).first().filter(|_| rows_unless.is_none()) {
                    Some(standby) => Some(record.restored_by(index, *standby)),
                    None => heirs.next().map(|heir| record.restarted_empty(index, heir, had_data)),
                },
                false => self.without_member(index, range, record, leaver, &|_| true),
            };
            let Some(record) = next else { continue };
            changes.touched += u32::from(self.put_range(index, range, record));
            changes.reset += u32::from(is_last && had_data);
            if let Some((member, serving)) = member.zip(rows_unless).filter(|_| !is_last && !is_kept) {
                self.stand_by(range, member, serving);
            }
        }
        changes
    }

    /// Returns `record` without `leaver`, with a new primary if necessary. Returns `None` if nothing changes, because
    /// `leaver` is not a member or no other in-sync member is alive.
    fn without_member(
        &self,
        index: u64,
        range: RangeId,
        record: &RangeRecord,
        leaver: NodeId,
        is_alive: &impl Fn(NodeId) -> bool,
    ) -> Option<RangeRecord> {
        if record.pending.is_some_and(|member| member.node == leaver) {
            return Some(RangeRecord { pending: None, ..record.clone() });
        }
        if !record.has_member(leaver) {
            return None;
        }
        let rest = record.without(leaver);
        let next = self.successor(range, &rest, is_alive)?;
        Some(if record.primary == Some(leaver) { rest.with_primary(index, next) } else { rest })
    }

    /// Chooses a new primary among the live in-sync members: the first one in the plan, or else the one that has been
    /// in sync longest.
    fn successor(&self, range: RangeId, record: &RangeRecord, is_alive: &impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let fits = |id: &NodeId| record.has_member(*id) && is_alive(*id);
        let planned = self.plan.as_ref().and_then(|plan| plan.owners.get(usize::from(range.0)));
        let by_plan = planned.and_then(|owners| owners.iter().copied().find(fits));
        by_plan.or_else(|| record.in_sync.iter().map(|member| member.node).find(fits))
    }

    /// Returns whether `incarnation` is the node's current one and the node is not `Gone`.
    pub(super) fn is_current_incarnation(&self, id: NodeId, incarnation: Incarnation) -> bool {
        let is_current = |node: &Node| node.state != NodeState::Gone && node.incarnation == Some(incarnation);
        self.nodes.get(&id).is_some_and(is_current)
    }

    /// Returns the ids of all ranges in ascending order.
    pub(super) fn range_ids(&self) -> impl Iterator<Item = RangeId> + use<> {
        (0..=u16::MAX).map(RangeId).take(self.ranges.len())
    }
}

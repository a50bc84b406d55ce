//! Applies the steps that change one range: adding, promoting and removing members, handing over the primary role, and
//! resetting.
//!
//! Every step names the epoch in which it was proposed, and most also name a membership. A step has no effect if either
//! has changed.

use crate::{
    cluster::{
        command::Reply,
        state::{ClusterState, Member, NodeState, RangeRecord},
        step::{Change, Move, Restart},
    },
    ids::{Epoch, MembershipId, NodeId, RangeId},
};

impl ClusterState {
    pub(super) fn add_pending(&mut self, index: u64, moves: &[Move]) -> Reply {
        self.apply_steps(index, moves, |state, record, wanted| {
            let may_add = record.primary.is_some() && record.pending.is_none() && !record.has_member(wanted.to);
            let pending = Some(Member { node: wanted.to, membership: MembershipId(index) });
            (may_add && state.may_get_replicas(wanted.to)).then(|| RangeRecord { pending, ..record.clone() })
        })
    }

    pub(super) fn cancel_pending(&mut self, index: u64, changes: &[Change]) -> Reply {
        self.apply_steps(index, changes, |_, record, change| {
            (record.pending == Some(change.member)).then(|| RangeRecord { pending: None, ..record.clone() })
        })
    }

    pub(super) fn promote(&mut self, index: u64, changes: &[Change]) -> Reply {
        self.apply_steps(index, changes, |_, record, change| {
            let member = record.pending.filter(|pending| pending.is(change.member))?;
            let in_sync = record.in_sync.iter().copied().chain([member]).collect();
            Some(RangeRecord { in_sync, pending: None, ..record.clone() })
        })
    }

    /// Removes standbys, and in-sync members that have stopped serving or are unreachable. The primary is never removed, so the range
    /// always keeps a member.
    pub(super) fn removed(&mut self, index: u64, changes: &[Change]) -> Reply {
        let released = self.release_standbys(changes);
        let removed = self.count_steps(index, changes, |_, record, change| {
            let may_remove = record.in_sync.contains(&change.member) && record.primary != Some(change.member.node);
            may_remove.then(|| record.without(change.member.node))
        });
        Reply::Moved(released + removed)
    }

    pub(super) fn hand_over(&mut self, index: u64, moves: &[Move]) -> Reply {
        self.apply_steps(index, moves, |_, record, wanted| {
            let may_lead = record.has_member(wanted.to) && record.primary != Some(wanted.to);
            may_lead.then(|| record.with_primary(index, wanted.to))
        })
    }

    pub(super) fn reset(&mut self, index: u64, restarts: &[Restart]) -> Reply {
        self.apply_steps(index, restarts, |state, record, wanted| {
            let has_same_members = record.primary.is_some() && record.in_sync == wanted.members;
            match state.standbys(wanted.range).iter().find(|standby| standby.node == wanted.to) {
                _ if !has_same_members => None,
                Some(standby) => Some(record.restored_by(index, *standby)),
                None => state.is_active(wanted.to).then(|| record.restarted_empty(index, wanted.to, true)),
            }
        })
    }

    fn apply_steps<S: Step>(
        &mut self,
        index: u64,
        steps: &[S],
        decide: impl Fn(&Self, &RangeRecord, &S) -> Option<RangeRecord>,
    ) -> Reply {
        Reply::Moved(self.count_steps(index, steps, decide))
    }

    /// Applies a command's per-range changes (`steps`), and returns the number that took effect. A change is skipped if
    /// the range's epoch has changed since the proposal, or if `decide` returns no new layout.
    fn count_steps<S: Step>(
        &mut self,
        index: u64,
        steps: &[S],
        decide: impl Fn(&Self, &RangeRecord, &S) -> Option<RangeRecord>,
    ) -> u32 {
        let mut applied = 0;
        for step in steps {
            let (range, epoch) = step.range_and_epoch();
            let current = self.range(range).filter(|record| record.epoch == epoch);
            if let Some(record) = current.and_then(|record| decide(self, record, step)) {
                applied += u32::from(self.put_range(index, range, record));
            }
        }
        applied
    }

    /// Returns whether a replica may be added on this node. Draining nodes qualify too,
    /// because a stopping node may have nowhere else to evacuate its last replicas to.
    pub fn may_get_replicas(&self, id: NodeId) -> bool {
        let is_draining = self.nodes.get(&id).is_some_and(|node| node.state == NodeState::Leaving);
        self.is_active(id) || (is_draining && self.rules().fills_draining_nodes())
    }

    pub(super) fn is_active(&self, id: NodeId) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.state == NodeState::Active)
    }
}

/// A proposed change to one range, which is valid only in the epoch in which it was proposed.
trait Step {
    fn range_and_epoch(&self) -> (RangeId, Epoch);
}

impl Step for Move {
    fn range_and_epoch(&self) -> (RangeId, Epoch) {
        (self.range, self.epoch)
    }
}

impl Step for Restart {
    fn range_and_epoch(&self) -> (RangeId, Epoch) {
        (self.range, self.epoch)
    }
}

impl Step for Change {
    fn range_and_epoch(&self) -> (RangeId, Epoch) {
        (self.range, self.epoch)
    }
}

impl RangeRecord {
    /// Returns the layout of an empty range in a new epoch. All `owners` are in sync because there is no data yet.
    /// `owners` must not be empty.
    pub(super) fn new_empty(index: u64, owners: &[NodeId]) -> Self {
        Self {
            epoch: Epoch(index),
            primary: owners.first().copied(),
            in_sync: owners.iter().map(|node| Member { node: *node, membership: MembershipId(index) }).collect(),
            pending: None,
            resets: 0,
        }
    }

    /// Returns the layout of this range after it restarts empty with `primary` as its only member. `is_loss` increments
    /// the count of resets.
    pub(super) fn restarted_empty(&self, index: u64, primary: NodeId, is_loss: bool) -> Self {
        let resets = self.resets.saturating_add(u32::from(is_loss));
        Self { resets, ..Self::new_empty(index, &[primary]) }
    }

    /// Returns this layout in a new epoch under `primary`. The pending member is dropped, because the former primary
    /// was filling it.
    pub(super) fn with_primary(&self, index: u64, primary: NodeId) -> Self {
        Self { epoch: Epoch(index), primary: Some(primary), pending: None, ..self.clone() }
    }

    /// Returns this layout with `node` removed from the in-sync members. If `node` is the primary, the caller must
    /// choose a new one.
    pub(super) fn without(&self, node: NodeId) -> Self {
        let mut record = self.clone();
        record.in_sync.retain(|member| member.node != node);
        record
    }

    /// Returns whether `node` is an in-sync member.
    pub(in crate::cluster) fn has_member(&self, node: NodeId) -> bool {
        self.in_sync.iter().any(|member| member.node == node)
    }
}

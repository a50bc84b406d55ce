//! The only place that writes range layouts, so that it can record the nodes whose role an entry changed.
//!
//! A node gets a lease only after it has applied the last entry that changed its role (rule L5), so no command may
//! bypass this module.

use crate::{
    cluster::state::{ClusterState, RangeRecord, RecentLoss},
    ids::{MembershipId, NodeId, RangeId},
};

/// A node's role in one range. It includes the membership id, so resetting a range changes the role even if the same
/// node stays the primary.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Role {
    in_sync: Option<MembershipId>,
    pending: Option<MembershipId>,
    is_primary: bool,
}

impl ClusterState {
    /// Replaces the layout of `range`, and updates `touched_at` and `deposed_at` for the affected nodes. Returns
    /// whether the layout changed.
    pub(super) fn put_range(&mut self, index: u64, range: RangeId, record: RangeRecord) -> bool {
        let rules = self.rules();
        let Some(place) = self.ranges.get_mut(usize::from(range.0)) else { return false };
        if *place == record {
            return false;
        }
        let before = std::mem::replace(place, record);
        let after = &*place;
        let is_filled = after.pending.is_some() && after.pending != before.pending;
        if (after.resets != before.resets || is_filled)
            && let Some(mut standbys) = self.standbys.remove(&range)
        {
            // The rows of the standbys are void now, unless one of them restores the range. It may be dead, so the others stay.
            let is_restored = standbys.extract_if(.., |standby| after.in_sync.contains(standby)).count() > 0;
            if is_restored && !standbys.is_empty() {
                self.standbys.insert(range, standbys);
            }
        }
        if after.resets > before.resets && rules.counts_losses() {
            let resets = self.recent_loss.map_or(1, |loss| loss.resets.saturating_add(1));
            self.recent_loss = Some(RecentLoss { resets, index });
        }
        if let Some(former) = before.primary.filter(|_| before.epoch != after.epoch && rules.notes_deposed_nodes()) {
            self.deposed_at.insert(former, index);
        }
        for id in members(&before).chain(members(after)) {
            if role(&before, id) != role(after, id)
                && let Some(node) = self.nodes.get_mut(&id)
            {
                node.touched_at = index;
            }
        }
        true
    }
}

fn role(record: &RangeRecord, node: NodeId) -> Role {
    Role {
        in_sync: record.in_sync.iter().find(|member| member.node == node).map(|member| member.membership),
        pending: record.pending.filter(|member| member.node == node).map(|member| member.membership),
        is_primary: record.primary == Some(node),
    }
}

fn members(record: &RangeRecord) -> impl Iterator<Item = NodeId> + '_ {
    record.in_sync.iter().chain(&record.pending).map(|member| member.node)
}

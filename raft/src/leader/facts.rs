//! What the leader's duties are decided by, at one moment.

use ringhold_model::{
    NodeId, RangeId,
    cluster::{ClusterState, NodeState, RangeRecord},
};

use crate::lease::Leases;

/// The replicated state, and who lives.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// The newest applied.
    pub state: &'a ClusterState,
    /// By this leader's book.
    pub leases: &'a Leases,
    /// Now, on the clock of leases.
    pub now_ms: u64,
    /// Whether the first plan may be made: the seeds are there, or have been waited for.
    pub may_plan: bool,
}

/// A range, and who should own it.
#[derive(Clone, Copy)]
pub(super) struct Assignment<'a> {
    pub(super) range: RangeId,
    pub(super) record: &'a RangeRecord,
    /// The wanted primary first.
    pub(super) wanted: &'a [NodeId],
}

impl<'a> Facts<'a> {
    /// Ranges that are assigned, by id; none before the first plan.
    pub(super) fn assignments(&self) -> impl Iterator<Item = Assignment<'a>> + use<'a> {
        let owners = self.state.plan.as_ref().map_or(&[][..], |plan| &plan.owners);
        let ranges = (0..=u16::MAX).map(RangeId).zip(&self.state.ranges).zip(owners);
        ranges
            .map(|((range, record), wanted)| Assignment { range, record, wanted })
            .filter(|assignment| assignment.record.primary.is_some())
    }

    /// Nodes that may get roles: active, alive, and meaning to stay.
    pub(super) fn is_able(&self, node: NodeId) -> bool {
        self.is_active(node) && self.leases.stays(node)
    }

    pub(super) fn is_active(&self, node: NodeId) -> bool {
        self.state.nodes.get(&node).is_some_and(|node| node.state == NodeState::Active)
    }

    /// All that are able and take ranges at all, by id.
    pub(super) fn able(&self) -> Vec<NodeId> {
        let nodes = self.state.nodes.iter().filter(|(id, node)| self.is_able(**id) && node.weight() > 0);
        nodes.map(|(id, _)| *id).collect()
    }

    /// Whether the node surely holds no lease and stays a member of its ranges all the same (rule L9). Not for longer than
    /// ranges without a living member wait, nor than copies are to be missing.
    ///
    /// A node that others cannot reach gets no lease while it shares ranges with them. If it holds the last living replica of some range,
    /// it leaves the shared ranges at once, so that it can serve that range again.
    pub(super) fn is_away(&self, node: NodeId) -> bool {
        let settings = &self.state.settings;
        let patience_ms = u64::from(settings.reset_after_s.min(settings.rehome_after_s)) * 1_000;
        let is_left_out = self.state.plan.as_ref().is_some_and(|plan| plan.absent.contains(&node));
        let is_expected = self.leases.down_ms(node).is_some_and(|down_ms| down_ms < patience_ms);
        self.state.keeps_members() && is_expected && !is_left_out && !self.is_cut_off_but_needed(node)
    }

    fn is_cut_off_but_needed(&self, node: NodeId) -> bool {
        if !self.leases.nodes.get(&node).is_some_and(|standing| standing.is_cut_off) {
            return false;
        }
        // Those that it leaves its ranges to must have been heard since it became needed: they may have died with the other replicas.
        let holders = self.leases.nodes.values().filter(|standing| standing.holds);
        let unheard_ms = holders.map(|standing| standing.since_ms).max().unwrap_or_default();
        let is_lost = |other: NodeId| self.leases.down_ms(other).is_some_and(|down_ms| down_ms >= unheard_ms);
        let needs_it = |record: &RangeRecord| {
            let mut members = record.in_sync.iter().map(|member| member.node);
            members.clone().any(|member| member == node) && members.all(|member| member == node || is_lost(member))
        };
        self.state.ranges.iter().any(needs_it)
    }

    /// In-sync copies whose nodes are alive.
    pub(super) fn living_copies(&self, record: &RangeRecord) -> usize {
        record.in_sync.iter().filter(|member| self.leases.holds(member.node)).count()
    }
}

impl Assignment<'_> {
    pub(super) fn has_copy(&self, node: NodeId) -> bool {
        self.record.in_sync.iter().any(|member| member.node == node)
    }
}

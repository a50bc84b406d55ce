//! The fixture of the leader's tests: a cluster state and the lease status of its nodes.

use std::collections::BTreeSet;

use ringhold_model::{
    ClusterId, Epoch, FeatureLevel, Incarnation, MembershipId, NodeId, RangeId,
    cluster::{Addresses, Change, ClusterState, Member, Move, Node, NodeState, Plan, RangeRecord},
};

use crate::{
    leader::facts::Facts,
    lease::{Leases, Standing},
};

/// The log index of the plan, which is also the first epoch of every range.
pub(super) const PLANNED: u64 = 10;

pub(super) struct World {
    pub(super) state: ClusterState,
    pub(super) leases: Leases,
    pub(super) now_ms: u64,
    pub(super) may_plan: bool,
}

impl World {
    /// Creates the active, live nodes 1 to `nodes`. Each range is written as `planned>members`, with the primary first
    /// on both sides. `12>1` is planned on nodes 1 and 2 but only node 1 has it, and `12>1+2` also has a pending
    /// replica on node 2.
    pub(super) fn of(nodes: u64, ranges: &str) -> Self {
        let mut state = ClusterState::default();
        state.cluster = ClusterId(1);
        (state.applied, state.level) = (PLANNED, FeatureLevel::CURRENT);
        state.settings.replication_factor = 2;
        state.nodes.extend((1..=nodes).map(|id| (NodeId(id), node(id))));
        let words: Vec<_> = ranges.split_whitespace().map(|word| word.split_once('>').unwrap()).collect();
        state.ranges = words.iter().map(|(_, members)| record(members)).collect();
        state.range_bits = u8::try_from(words.len().next_power_of_two().trailing_zeros()).unwrap();
        let owners = words.iter().map(|(owners, _)| ids(owners)).collect();
        state.plan = Some(Plan { id: PLANNED, owners, absent: BTreeSet::new() });
        let standings = (1..=nodes).map(|id| (NodeId(id), standing(id))).collect();
        let leases = Leases { nodes: standings, may_remove: true, led_ms: 1_000_000, missing: None };
        Self { state, leases, now_ms: 1_000_000, may_plan: true }
    }

    pub(super) fn facts(&self) -> Facts<'_> {
        Facts { state: &self.state, leases: &self.leases, now_ms: self.now_ms, may_plan: self.may_plan }
    }

    /// Marks the node as down, with a lease that ended `ago_ms` milliseconds ago.
    pub(super) fn dies(&mut self, id: u64, ago_ms: u64) {
        let standing = self.standing(id);
        (standing.holds, standing.may_hold, standing.down_ms) = (false, false, Some(ago_ms));
    }

    /// Marks the node as not renewing, although it may still hold a lease.
    pub(super) fn is_silent(&mut self, id: u64) {
        self.standing(id).holds = false;
    }

    pub(super) fn standing(&mut self, id: u64) -> &mut Standing {
        self.leases.nodes.get_mut(&NodeId(id)).unwrap()
    }

    pub(super) fn node(&mut self, id: u64) -> &mut Node {
        self.state.nodes.get_mut(&NodeId(id)).unwrap()
    }

    pub(super) fn leaves(&mut self, id: u64) {
        self.node(id).state = NodeState::Leaving;
    }

    /// Makes node `by` report node `id` as unreachable.
    pub(super) fn is_unreachable(&mut self, id: u64, by: u64) {
        self.standing(by).unreachable.insert(NodeId(id));
    }
}

/// Formats each move as `range:node`, so that `0:2` means range 0 and node 2.
pub(super) fn steps(moves: &[Move]) -> Vec<String> {
    moves.iter().map(|step| text(step.range, step.to)).collect()
}

pub(super) fn changes(changes: &[Change]) -> Vec<String> {
    changes.iter().map(|change| text(change.range, change.member.node)).collect()
}

fn text(range: RangeId, node: NodeId) -> String {
    format!("{range}:{node}")
}

fn record(members: &str) -> RangeRecord {
    let (in_sync, pending) = members.split_once('+').unwrap_or((members, ""));
    let member = |node: NodeId| Member { node, membership: MembershipId(PLANNED) };
    RangeRecord {
        epoch: Epoch(PLANNED),
        primary: ids(in_sync).first().copied(),
        in_sync: ids(in_sync).into_iter().map(member).collect(),
        pending: ids(pending).first().copied().map(member),
        resets: 0,
    }
}

fn ids(digits: &str) -> Vec<NodeId> {
    digits.chars().map(|c| NodeId(c.to_digit(10).unwrap().into())).collect()
}

fn node(id: u64) -> Node {
    Node {
        birth: id,
        boot: 1,
        incarnation: Some(Incarnation(id)),
        addresses: Addresses { rpc: format!("n{id}:1"), health: String::new() },
        zone: String::new(),
        weight: 100,
        state: NodeState::Active,
        touched_at: 0,
        set_weight: None,
    }
}

fn standing(id: u64) -> Standing {
    Standing {
        incarnation: Incarnation(id),
        holds: true,
        may_hold: true,
        is_stopping: false,
        down_ms: None,
        since_ms: 0,
        unreachable: BTreeSet::new(),
        waits_for: Vec::new(),
        has_asked: true,
        is_cut_off: false,
    }
}

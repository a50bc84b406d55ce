//! Computes which replicas a plan would move, between which nodes, and how much data that is.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, PlannedMove},
};

use super::{
    node_report::{Amount, NodeReports},
    transfer::{self, Transfer},
};
use crate::endpoints::cluster::response::{DroppedCopies, NodeShare, Plan, PlannedCopies, PlannedHandovers};

/// Computes the moves from the layout in `state` to `goal`, which lists each range's nodes with the primary first.
/// Ranges that were never assigned need no moves.
pub(crate) fn layout_diff(state: &ClusterState, goal: &[Vec<NodeId>], reports: &NodeReports) -> Plan {
    let mut tally = Tally { running: transfer::running(reports), ..Tally::default() };
    state.moves_towards(goal).iter().for_each(|planned| tally.add(planned, reports));
    let Tally { moves, handovers, dropped, sent, .. } = tally;
    let (busiest, bound) =
        (sent.into_values().map(|(_, bytes)| bytes).max().unwrap_or_default(), state.settings.fill_bytes_per_s);
    let all = moves.values().map(|(_, amount)| *amount).fold(Amount::default(), Amount::plus);
    let copies = |((from, to), (ranges, amount)): ((Option<NodeId>, NodeId), (u32, Amount))| {
        let Amount { keys, bytes } = amount;
        PlannedCopies { from: from.map(|from| from.0), to: to.0, ranges, keys, bytes }
    };
    let handover =
        |((from, to), ranges): ((NodeId, NodeId), u32)| PlannedHandovers { from: Some(from.0), to: to.0, ranges };
    Plan {
        is_reached: moves.is_empty() && handovers.is_empty() && dropped.is_empty(),
        is_paused: state.settings.moves_paused,
        zone_rule_relaxed: shares_zones(state, goal),
        ranges: moves.values().map(|(ranges, _)| ranges).sum(),
        keys: all.keys,
        bytes: all.bytes,
        seconds_at_least: (bound > 0).then(|| busiest.div_ceil(bound)),
        moves: moves.into_iter().map(copies).collect(),
        handovers: handovers.into_iter().map(handover).collect(),
        dropped: dropped.into_iter().map(|(node, ranges)| DroppedCopies { node: node.0, ranges }).collect(),
        nodes: shares(state, goal),
    }
}

/// Returns the planned nodes of each range. If the stored plan is outdated, it computes the plan that the leader will
/// propose, which can be slow in a large cluster.
pub(crate) fn goal(state: &ClusterState) -> Vec<Vec<NodeId>> {
    match &state.plan {
        Some(plan) if plan.id >= state.nodes_changed_at => plan.owners.clone(),
        Some(plan) => state.target_without(&plan.absent).owners,
        None => state.target().owners,
    }
}

/// Returns the current and planned range counts of every node that holds ranges or will hold some.
fn shares(state: &ClusterState, goal: &[Vec<NodeId>]) -> Vec<NodeShare> {
    let mut shares: BTreeMap<NodeId, NodeShare> = BTreeMap::new();
    let mut count = |node: &NodeId, count: fn(&mut NodeShare) -> &mut u32| {
        *count(shares.entry(*node).or_insert_with(|| NodeShare { id: node.0, ..NodeShare::default() })) += 1;
    };
    for (record, owners) in state.ranges.iter().zip(goal) {
        record.primary.iter().for_each(|node| count(node, |share| &mut share.primary_ranges));
        record.in_sync.iter().for_each(|member| count(&member.node, |share| &mut share.ranges));
        owners.first().into_iter().for_each(|owner| count(owner, |share| &mut share.planned_primary_ranges));
        owners.iter().for_each(|owner| count(owner, |share| &mut share.planned_ranges));
    }
    shares.into_values().collect()
}

/// Returns whether `goal` spreads the replicas of some range over fewer zones than are available.
fn shares_zones(state: &ClusterState, goal: &[Vec<NodeId>]) -> bool {
    let zone = |node: &NodeId| state.nodes.get(node).map_or("", |node| node.zone.as_str());
    let all: BTreeSet<&str> = goal.iter().flatten().map(zone).collect();
    let is_crowded = |owners: &Vec<NodeId>| {
        let zones: BTreeSet<&str> = owners.iter().map(zone).collect();
        zones.len() < owners.len().min(all.len())
    };
    goal.iter().any(is_crowded)
}

#[derive(Default)]
struct Tally {
    running: Vec<Transfer>,
    /// The ranges and data of new replicas, by the node that is replaced (`None` for an additional replica) and the
    /// receiving node.
    moves: BTreeMap<(Option<NodeId>, NodeId), (u32, Amount)>,
    /// The number of ranges that change their primary, by old and new primary.
    handovers: BTreeMap<(NodeId, NodeId), u32>,
    /// The number of replicas that each node drops without a replacement.
    dropped: BTreeMap<NodeId, u32>,
    /// The number of ranges and bytes that each primary has to send.
    sent: BTreeMap<NodeId, (u64, u64)>,
}

impl Tally {
    fn add(&mut self, planned: &PlannedMove, reports: &NodeReports) {
        let PlannedMove { range, from, fills, drops, primary } = planned;
        for (nth, to) in fills.iter().enumerate() {
            let (sent_ranges, sent_bytes) = self.sent.entry(*from).or_default();
            let per_range = reports.amount_per_range(*from, *sent_ranges);
            let running = transfer::of(&self.running, *range, *to);
            let amount = running.map_or(per_range, |running| running.left(per_range));
            let (ranges, sum) = self.moves.entry((drops.get(nth).copied(), *to)).or_default();
            (*ranges, *sum) = (*ranges + 1, sum.plus(amount));
            (*sent_ranges, *sent_bytes) = (*sent_ranges + 1, *sent_bytes + amount.bytes);
        }
        for node in drops.iter().skip(fills.len()) {
            *self.dropped.entry(*node).or_default() += 1;
        }
        if let Some(primary) = primary {
            *self.handovers.entry((*from, *primary)).or_default() += 1;
        }
    }
}

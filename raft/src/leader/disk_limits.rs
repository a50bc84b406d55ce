//! Keeps every plan within the room on the nodes' disks (decision 59).
//!
//! A node keeps the ranges that it holds, and those planned for it while they fit. It gets further ones only up to a margin, so
//! that the noise of the measurements moves nothing back and forth.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{NodeId, cluster::ClusterState};

use super::room::{Capacities, Room, hosted_ranges};

/// The percentage of a node's room that a plan fills. The rest allows for large ranges and for further writes.
const FILLED_PERCENT: usize = 90;

/// The most ranges that a plan may give each node whose disks are a limit.
pub(super) struct DiskLimits<'a> {
    state: &'a ClusterState,
    room: &'a Room,
    planned: Capacities,
    limits: Capacities,
}

impl<'a> DiskLimits<'a> {
    pub(super) fn new(state: &'a ClusterState, room: &'a Room) -> Self {
        let (planned, held) = (counts(state.plan.as_ref().map_or(&[], |plan| &plan.owners)), hosted_ranges(state));
        let limit = |(node, capacity): (&NodeId, &usize)| {
            let fitting = Some(count(&planned, node)).filter(|planned| planned <= capacity).unwrap_or(0);
            (*node, fitting.max(count(&held, node)).max(capacity * FILLED_PERCENT / 100))
        };
        Self { state, room, limits: room.disks.iter().map(limit).collect(), planned }
    }

    /// Returns the number of ranges that the current plan gives a node.
    pub(super) fn planned(&self, node: NodeId) -> usize {
        count(&self.planned, &node)
    }

    /// Returns whether the current plan gives a node more ranges than fit.
    pub(super) fn is_exceeded(&self, node: NodeId) -> bool {
        self.planned(node) > self.limit(node)
    }

    /// Returns the nodes that have no room for more than their planned ranges.
    pub(super) fn full_nodes(&self) -> BTreeSet<NodeId> {
        self.filled_by(&self.planned)
    }

    /// Returns the nodes that have no room for more than these numbers of ranges.
    pub(super) fn filled_by(&self, counts: &Capacities) -> BTreeSet<NodeId> {
        self.limits.iter().filter(|(node, limit)| count(counts, node) >= **limit).map(|(node, _)| *node).collect()
    }

    /// Gives the new replicas in `owners` that do not fit to nodes that have room for them, in memory too. If there is none, the
    /// replica is omitted, unless its range needs it for a write.
    pub(super) fn fit(&self, absent: &BTreeSet<NodeId>, owners: &mut [Vec<NodeId>]) {
        let (state, mut counts) = (self.state, counts(owners));
        let Some(plan) = &state.plan else { return };
        let mut takers = state.candidates_without(absent);
        takers.retain(|node| node.weight > 0);
        let zone = |id: &NodeId| state.nodes.get(id).map(|node| &node.zone);
        // Replicas that are already planned go last. A member may take its replica back beyond its limit, which the last pass repairs.
        for spares_planned in [true, false, false] {
            for ((wanted, record), before) in owners.iter_mut().zip(&state.ranges).zip(&plan.owners) {
                let is_member = |id: &NodeId| record.in_sync.iter().any(|member| member.node == *id);
                for node in wanted.clone() {
                    let is_spared = is_member(&node) || (spares_planned && before.contains(&node));
                    if is_spared || count(&counts, &node) <= self.limit(node) {
                        continue;
                    }
                    let has_room = |id: &NodeId| {
                        let has_memory = before.contains(id) || count(&counts, id) < count(&self.room.memory, id);
                        is_member(id) || (has_memory && count(&counts, id) < self.limit(*id))
                    };
                    let others = takers.iter().filter(|other| !wanted.contains(&other.id) && has_room(&other.id));
                    let substitute = others.min_by_key(|other| {
                        let shares_zone = wanted.iter().any(|id| *id != node && zone(id) == Some(&other.zone));
                        let load = ((count(&counts, &other.id) as u64) << 32) / u64::from(other.weight);
                        (shares_zone, !is_member(&other.id), !before.contains(&other.id), load)
                    });
                    if substitute.is_some() || wanted.len() > usize::from(state.settings.min_in_sync).max(1) {
                        wanted.retain(|id| *id != node);
                        counts.entry(node).and_modify(|count| *count -= 1);
                        wanted.extend(
                            substitute.map(|other| other.id).inspect(|id| *counts.entry(*id).or_default() += 1),
                        );
                    }
                }
            }
        }
    }

    fn limit(&self, node: NodeId) -> usize {
        self.limits.get(&node).copied().unwrap_or(usize::MAX)
    }
}

/// Counts each node's replicas in a plan.
pub(super) fn counts(owners: &[Vec<NodeId>]) -> Capacities {
    let mut counts = BTreeMap::new();
    owners.iter().flatten().for_each(|node| *counts.entry(*node).or_default() += 1);
    counts
}

pub(super) fn count(counts: &Capacities, node: &NodeId) -> usize {
    counts.get(node).copied().unwrap_or(0)
}

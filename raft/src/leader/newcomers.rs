//! Lets a node that has just joined take the place of one that is missing, without waiting for `rehome_after_s`.
//!
//! An orchestrator adds a machine because another has ended, and ends the next one as soon as the new one is ready. So a
//! node is a *newcomer* from its first start until it has its planned replicas, and in that time it replaces one node that
//! is down. A restart makes no newcomer, and so moves no data between the other nodes.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::{Node, NodeState, Plan},
};

use super::facts::Facts;

/// The most milliseconds for which a join waits for the leader to learn which nodes are alive. That takes one renewal if
/// all are, and otherwise one lease.
const DELAY_MAX_MS: u64 = 5_000;

/// The nodes that have just joined.
#[derive(Clone, Debug, Default)]
pub(super) struct Newcomers {
    /// The time at which this leader first saw each newcomer that has not replaced a node yet.
    seen_ms: BTreeMap<NodeId, u64>,
    /// The newcomers that no plan includes yet.
    unplanned: BTreeSet<NodeId>,
    /// The latest result of [`Self::choose_heirs`].
    heirs: BTreeMap<NodeId, NodeId>,
}

impl Newcomers {
    /// Notes the nodes that have joined, and forgets those that are filled or have replaced a node. In maintenance mode
    /// all nodes are expected back, so there are no newcomers.
    pub(super) fn observe(&mut self, facts: &Facts<'_>) {
        let Some(plan) = facts.state.plan.as_ref().filter(|_| facts.state.maintenance.is_none()) else {
            *self = Self::default();
            return;
        };
        self.unplanned = unplanned(facts, plan);
        for id in &self.unplanned {
            self.seen_ms.entry(*id).or_insert(facts.now_ms);
        }
        let has_inherited =
            |id: &NodeId| self.heirs.iter().any(|(missing, heir)| heir == id && plan.absent.contains(missing));
        let is_filling = |id: &NodeId| {
            !facts.state.settings.moves_paused
                && facts.assignments().any(|one| one.wanted.contains(id) && !one.has_replica(*id))
        };
        self.seen_ms.retain(|id, _| {
            self.unplanned.contains(id) || (facts.is_active(*id) && !has_inherited(id) && is_filling(id))
        });
    }

    /// Returns whether the first plan with a newcomer must wait, because some node has neither renewed its lease since
    /// the join nor lost it. A lease outlasts a crash, and a new machine can start sooner than it ends.
    pub(super) fn delay_plan(&self, facts: &Facts<'_>) -> bool {
        let joined_ms = self.unplanned.iter().filter_map(|id| self.seen_ms.get(id)).min();
        let waited_ms = joined_ms.map(|joined_ms| facts.now_ms.saturating_sub(*joined_ms));
        waited_ms.filter(|waited_ms| *waited_ms < DELAY_MAX_MS).is_some_and(|waited_ms| {
            facts.leases.nodes.iter().any(|(id, standing)| match standing.holds {
                true => standing.since_ms > waited_ms,
                false => !facts.is_outlived(*id),
            })
        })
    }

    /// Gives each newcomer at most one planned node that is missing, preferably of its own zone. Returns the newcomer for
    /// each such node.
    ///
    /// A stopping node counts only for a newcomer's first plan. One that stops later may just be restarting.
    pub(super) fn choose_heirs(&mut self, facts: &Facts<'_>) -> &BTreeMap<NodeId, NodeId> {
        self.heirs.clear();
        let mut free: Vec<NodeId> = self.seen_ms.keys().copied().filter(|id| facts.is_eligible(*id)).collect();
        let Some(plan) = facts.state.plan.as_ref().filter(|_| !free.is_empty()) else { return &self.heirs };
        let is_missing = |id: &NodeId| facts.is_active(*id) && !facts.leases.stays(*id);
        let missing: BTreeSet<NodeId> = plan.owners.iter().flatten().copied().filter(is_missing).collect();
        let zone = |id: &NodeId| facts.state.nodes.get(id).map(|node| &node.zone);
        for is_zone_ignored in [false, true] {
            for id in &missing {
                let fits = |heir: &NodeId| {
                    (is_zone_ignored || zone(heir) == zone(id))
                        && (facts.is_outlived(*id) || (facts.leases.is_stopping(*id) && self.unplanned.contains(heir)))
                };
                if let Some(at) = free.iter().position(fits).filter(|_| !self.heirs.contains_key(id)) {
                    self.heirs.insert(*id, free.remove(at));
                }
            }
        }
        &self.heirs
    }
}

/// Returns the nodes that have started since the plan was made, and are unknown to it. A node that inherits the place of a
/// wiped one at its address is not among them.
fn unplanned(facts: &Facts<'_>, plan: &Plan) -> BTreeSet<NodeId> {
    let nodes = &facts.state.nodes;
    if plan.id >= facts.state.nodes_changed_at {
        return BTreeSet::new();
    }
    let known: BTreeSet<NodeId> = plan.owners.iter().flatten().chain(&plan.absent).copied().collect();
    let wiped = || known.iter().filter_map(|id| nodes.get(id)).filter(|node| node.state == NodeState::Gone);
    let is_new = |(id, node): &(&NodeId, &Node)| {
        facts.is_active(**id)
            && node.weight() > 0
            && node.incarnation.is_some_and(|incarnation| incarnation.0 > plan.id)
            && !known.contains(id)
            && wiped().all(|wiped| wiped.addresses.rpc != node.addresses.rpc)
    };
    nodes.iter().filter(is_new).map(|(id, _)| *id).collect()
}

//! Keeps the repair after the loss of a zone from evicting items for replicas that add little safety.
//!
//! A range is *safe* if it spans two living zones and has `min_in_sync` replicas. While a zone is lost, a safe range gets
//! further replicas only on nodes that have room for them. The others are omitted from the plan, so nothing waits for them.
//!
//! The limit also applies while a node with a sick disk is set aside, because it may return soon. A range then needs only one zone.

use std::collections::BTreeSet;

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Plan},
};

use super::{
    facts::{Facts, absence_timeout_ms},
    room::{Capacities, hosted_ranges},
};

/// The leader's knowledge of a zone's outage.
#[derive(Clone, Debug, Default)]
pub(super) struct ZoneOutage {
    /// The last time at which a zone was lost.
    lost_ms: Option<u64>,
    /// The node that is set aside because of its disk.
    pub(super) set_aside: Option<NodeId>,
}

impl ZoneOutage {
    /// Returns whether the nodes' room must be watched, because a plan may be limited by it.
    pub(super) fn needs_room(&self, facts: &Facts<'_>) -> bool {
        self.set_aside.is_some() || self.is_recent(facts)
    }

    /// Returns whether a plan that leaves out `absent` must be [limited](Self::limit). That is so while a zone is down and
    /// one of its nodes is left out. A zone returns one node at a time, so the others then have `rehome_after_s` to follow.
    pub(super) fn observe(&mut self, facts: &Facts<'_>, absent: &BTreeSet<NodeId>) -> bool {
        if absent.is_empty() {
            self.lost_ms = None;
            return false;
        }
        let down = down_zones(facts, absent);
        let is_in_lost_zone = |id: &NodeId| minds_zones(facts.state) && down.contains(zone(facts.state, *id));
        let is_lost = absent.iter().any(|id| self.set_aside == Some(*id) || is_in_lost_zone(id));
        // A new leader does not know when the zone began to return.
        if is_lost || (self.lost_ms.is_none() && omits_replicas(facts.state)) {
            self.lost_ms = Some(facts.now_ms);
        }
        self.is_recent(facts)
    }

    /// Removes the new replicas of safe ranges from `owners` that do not fit on their nodes. A replica that they were to
    /// replace stays where it is.
    pub(super) fn limit(
        &self,
        facts: &Facts<'_>,
        absent: &BTreeSet<NodeId>,
        memory: &Capacities,
        owners: &mut [Vec<NodeId>],
    ) {
        let (state, down, held) = (facts.state, down_zones(facts, absent), hosted_ranges(facts.state));
        let mut free = memory.clone();
        free.iter_mut().for_each(|(id, free)| *free = free.saturating_sub(held.get(id).copied().unwrap_or(0)));
        let mut take_room = |id: &NodeId| free.get_mut(id).filter(|free| **free > 0).map(|free| *free -= 1).is_some();
        let is_for_disk = !minds_zones(state) || (self.set_aside.is_some() && absent.len() == 1);
        let zones_min = if is_for_disk { 1 } else { 2 };
        let is_safe = |nodes: &[NodeId]| {
            let living = || nodes.iter().map(|id| zone(state, *id)).filter(|zone| !down.contains(zone));
            living().collect::<BTreeSet<_>>().len() >= zones_min
                && living().count() >= usize::from(state.settings.min_in_sync)
        };
        // The replicas that make a range safe are added even by evicting, so they take their room first.
        let mut allowed = holders(facts, absent);
        for (allowed, wanted) in allowed.iter_mut().zip(&*owners) {
            while !is_safe(allowed)
                && let Some(next) = widest(state, allowed, wanted)
            {
                take_room(&next);
                allowed.push(next);
            }
        }
        for (allowed, wanted) in allowed.iter().zip(owners) {
            let replicas = wanted.len();
            wanted.retain(|id| allowed.contains(id) || take_room(id));
            while wanted.len() < replicas
                && let Some(next) = widest(state, wanted, allowed)
            {
                wanted.push(next);
            }
        }
    }

    fn is_recent(&self, facts: &Facts<'_>) -> bool {
        let timeout_ms = absence_timeout_ms(facts.state, facts.state.settings.rehome_after_s);
        self.lost_ms.is_some_and(|lost_ms| facts.now_ms.saturating_sub(lost_ms) <= timeout_ms)
    }
}

/// Returns whether the plan leaves out nodes, and [lacks replicas](lacks_replicas).
pub(super) fn omits_replicas(state: &ClusterState) -> bool {
    state.plan.as_ref().is_some_and(|plan| !plan.absent.is_empty()) && lacks_replicas(state)
}

/// Returns whether the plan is current, and gives some range fewer replicas than its nodes could hold.
pub(super) fn lacks_replicas(state: &ClusterState) -> bool {
    let is_relevant = |plan: &&Plan| plan.id >= state.nodes_changed_at;
    state.plan.as_ref().filter(is_relevant).is_some_and(|plan| {
        let replicas = usize::from(state.settings.replication_factor).min(takers(state, &plan.absent).len());
        plan.owners.iter().any(|owners| owners.len() < replicas)
    })
}

/// With two replicas, a range that spans two zones needs no further one.
fn minds_zones(state: &ClusterState) -> bool {
    state.settings.replication_factor > 2
}

/// Returns the zones in which every node that takes ranges is left out, stopping or down.
fn down_zones<'a>(facts: &Facts<'a>, absent: &BTreeSet<NodeId>) -> BTreeSet<&'a str> {
    let nodes = takers(facts.state, &BTreeSet::new());
    let mut zones: BTreeSet<&str> = nodes.iter().map(|id| zone(facts.state, *id)).collect();
    for id in nodes.difference(absent).filter(|id| !is_missing(facts, **id)) {
        zones.remove(zone(facts.state, *id));
    }
    zones
}

/// Returns for each range the nodes that need no room for it: its members, and planned nodes that are expected back.
fn holders(facts: &Facts<'_>, absent: &BTreeSet<NodeId>) -> Vec<Vec<NodeId>> {
    let takers = takers(facts.state, absent);
    let of_range = facts.assignments().map(|range| {
        let expected = range.wanted.iter().copied().filter(|id| is_missing(facts, *id) && !range.has_replica(*id));
        range.record.in_sync.iter().map(|member| member.node).chain(expected).filter(|id| takers.contains(id)).collect()
    });
    of_range.collect()
}

/// Returns the first of `others` that is not among `nodes`, preferring one of another zone.
fn widest(state: &ClusterState, nodes: &[NodeId], others: &[NodeId]) -> Option<NodeId> {
    let shares_zone = |id: &NodeId| nodes.iter().any(|node| zone(state, *node) == zone(state, *id));
    others.iter().copied().filter(|id| !nodes.contains(id)).min_by_key(shares_zone)
}

fn takers(state: &ClusterState, absent: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    state.candidates_without(absent).into_iter().filter(|node| node.weight > 0).map(|node| node.id).collect()
}

fn is_missing(facts: &Facts<'_>, id: NodeId) -> bool {
    facts.leases.is_stopping(id) || !facts.leases.may_hold(id)
}

fn zone(state: &ClusterState, id: NodeId) -> &str {
    state.nodes.get(&id).map_or("", |node| node.zone.as_str())
}

//! Decides when the leader makes a new plan, and which nodes the plan leaves out.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Command, NodeState, Plan},
};

use super::{
    facts::{Facts, absence_timeout_ms},
    newcomers::Newcomers,
    zone_outage::{ZoneOutage, omits_replicas},
};

/// The timers and measurements on which the plans of one leadership depend.
#[derive(Clone, Debug, Default)]
pub(super) struct Planner {
    newcomers: Newcomers,
    pub(super) outage: ZoneOutage,
}

impl Planner {
    /// Returns a new plan if one is due and at least one node can take ranges. It must be called at every check of the
    /// duties. Apart from the cases of [`is_due`], a plan that omits replicas is replaced when more of them fit, and when
    /// the outage of the zone is over.
    pub(super) fn new_plan(&mut self, facts: &Facts<'_>) -> Option<Command> {
        let state = facts.state;
        self.newcomers.observe(facts);
        if self.newcomers.delay_plan(facts) {
            return None;
        }
        let (mut absent, heirs) = (absent(facts), self.newcomers.choose_heirs(facts));
        absent.extend(heirs.keys());
        let (is_due, is_limited) = (is_due(facts, &absent), self.outage.observe(facts, &absent));
        let may_grow = (self.outage.take_news() || !is_limited) && state.maintenance.is_none() && omits_replicas(state);
        if !(is_due || may_grow) || state.candidates_without(&absent).iter().all(|node| node.weight == 0) {
            return None;
        }
        let mut owners = with_heirs(state, heirs).target_without(&absent).owners;
        if is_limited {
            self.outage.limit(facts, &absent, &mut owners);
        }
        let replicas = |owners: &[Vec<NodeId>]| owners.iter().map(Vec::len).sum::<usize>();
        let grows = state.plan.as_ref().is_some_and(|plan| replicas(&owners) > replicas(&plan.owners));
        (is_due || grows).then_some(Command::SetPlan { owners, computed_at: state.applied, absent })
    }
}

/// Returns whether a plan that leaves out `absent` is due. That is so if:
///
/// - there is none yet, or the nodes have changed since it was made;
/// - the set of absent nodes has changed;
/// - it relies on a draining node that cannot provide its replicas, which can happen after `CancelMoves`.
fn is_due(facts: &Facts<'_>, absent: &BTreeSet<NodeId>) -> bool {
    let state = facts.state;
    match &state.plan {
        None => facts.may_plan,
        // A node that has lost its disk is about to start under a new id. A plan without it would make full nodes evict.
        Some(_) if state.maintenance.is_some() && in_state(facts, NodeState::Joining).next().is_some() => false,
        Some(plan) => {
            let left_out: BTreeSet<NodeId> = plan.absent.iter().filter(|id| facts.is_active(**id)).copied().collect();
            plan.id < state.nodes_changed_at || left_out != *absent || relies_on_draining_node(facts, plan)
        }
    }
}

/// Returns the state with each replaced node's place in the plan given to its heir. The heir of a removed node is the new
/// node at its address. The new plan then moves nothing between the other nodes, which would make full ones evict.
fn with_heirs(state: &ClusterState, heirs: &BTreeMap<NodeId, NodeId>) -> ClusterState {
    let mut next = state.without_memory();
    let Some(plan) = &mut next.plan else { return next };
    let mut planned: BTreeSet<NodeId> = plan.owners.iter().flatten().copied().collect();
    let wiped = state.nodes.iter().filter(|(_, node)| node.state == NodeState::Gone).filter_map(|(id, gone)| {
        let mut active = state.nodes.iter().filter(|(_, node)| node.state == NodeState::Active);
        Some((id, active.find(|(_, node)| node.addresses.rpc == gone.addresses.rpc)?.0))
    });
    for (id, heir) in wiped.chain(heirs) {
        if planned.contains(id) && planned.insert(*heir) {
            plan.owners.iter_mut().flatten().filter(|owner| *owner == id).for_each(|owner| *owner = *heir);
        }
    }
    next
}

/// Returns the active nodes that the plan should leave out, so that their replicas are restored elsewhere: those
/// without a lease for `rehome_after_s`. A node that is already left out remains so until it holds a lease and is
/// not stopping, because a new leader knows neither how long it has been down nor whether it was replaced.
fn absent(facts: &Facts<'_>) -> BTreeSet<NodeId> {
    let left_out = |id: &NodeId| facts.state.plan.as_ref().is_some_and(|plan| plan.absent.contains(id));
    let is_absent = |id: &NodeId| (left_out(id) && !facts.leases.stays(*id)) || is_down_too_long(facts, *id);
    in_state(facts, NodeState::Active).filter(is_absent).collect()
}

/// Returns whether the plan places a replica on a draining node that lacks it, or that has been down for
/// `rehome_after_s`. A draining node is not filled, so only a new plan can restore that replica.
fn relies_on_draining_node(facts: &Facts<'_>, plan: &Plan) -> bool {
    let leaving: Vec<NodeId> = in_state(facts, NodeState::Leaving).collect();
    if leaving.is_empty() {
        return false;
    }
    let is_wanted = |id: &NodeId| plan.owners.iter().flatten().any(|owner| owner == id);
    leaving.iter().any(|id| is_wanted(id) && is_down_too_long(facts, *id))
        || facts
            .assignments()
            .any(|assignment| assignment.wanted.iter().any(|id| leaving.contains(id) && !assignment.has_replica(*id)))
}

/// Returns whether the node has been without a lease for at least `rehome_after_s`.
fn is_down_too_long(facts: &Facts<'_>, id: NodeId) -> bool {
    let timeout_ms = absence_timeout_ms(facts.state, facts.state.settings.rehome_after_s);
    let down_ms = facts.leases.nodes.get(&id).and_then(|standing| standing.down_ms);
    !facts.leases.holds(id) && down_ms.is_some_and(|down| down >= timeout_ms)
}

fn in_state(facts: &Facts<'_>, state: NodeState) -> impl Iterator<Item = NodeId> {
    facts.state.nodes.iter().filter(move |(_, node)| node.state == state).map(|(id, _)| *id)
}

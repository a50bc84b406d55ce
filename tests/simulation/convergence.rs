//! Checks whether the cluster has converged ("is at rest"): every range is placed as planned, and its replicas are
//! identical.

use std::collections::BTreeSet;

use ringhold_model::{NodeId, RangeId, cluster::NodeState};
use ringhold_node::{engine::range_status::RangeStatus, replica::Role};

use crate::{invariants::excess, world::World};

/// Returns the reasons why the cluster has not converged, if any. With `are_equal`, the replicas' contents must also
/// match, which is possible only while no client writes.
pub(crate) fn convergence_problems(world: &World, are_equal: bool) -> Vec<String> {
    let state = world.state();
    let mut why = Vec::new();
    let Some(plan) = state.plan.as_ref().filter(|plan| plan.id >= state.nodes_changed_at) else {
        return vec!["there is no plan for the present nodes".to_owned()];
    };
    let proposed = world.uncommitted();
    if are_equal && !proposed.is_empty() {
        why.push(format!("it is not decided yet what becomes of {proposed:?}"));
    }
    if !plan.absent.is_empty() {
        why.push(format!("{:?} are left out of the plan", plan.absent));
    }
    for machine in &world.nodes {
        let is_wanted = state.nodes.get(&machine.id).is_some_and(|node| node.state != NodeState::Gone);
        let has_lease = machine.process.as_ref().is_some_and(|process| process.control.lease().holds_now());
        if is_wanted && !has_lease {
            why.push(format!("{:?} has no lease", machine.id));
        }
        let engine = machine.process.as_ref().and_then(|process| process.node.engine());
        // Require the node to have applied the whole log before comparing replicas: a clear whose client has timed out
        // may not have reached every node yet.
        if are_equal && engine.is_some_and(|engine| engine.applied_index() < state.applied) {
            why.push(format!("{:?} does not act by the newest state", machine.id));
        }
        if are_equal && engine.is_some_and(|engine| excess(engine.occupancy(), engine.limits()) != (0, 0)) {
            why.push(format!("{:?} holds more than it may", machine.id));
        }
        if are_equal
            && engine.is_some_and(|engine| !engine.decisions().is_empty() || !engine.intents().transactions.is_empty())
        {
            why.push(format!("{:?} still has an intent or a decision", machine.id));
        }
    }
    let candidates = state.nodes.values().filter(|node| node.state == NodeState::Active && node.weight() > 0).count();
    let replicas = usize::from(state.settings.replication_factor).min(candidates);
    for (at, (record, owners)) in state.ranges.iter().zip(&plan.owners).enumerate() {
        let members: BTreeSet<NodeId> = record.in_sync.iter().map(|member| member.node).collect();
        let wanted: BTreeSet<NodeId> = owners.iter().copied().collect();
        if record.pending.is_some() || members != wanted || record.primary != owners.first().copied() {
            why.push(format!("range {at} is not where the plan wants it: {record:?}, wanted {owners:?}"));
            continue;
        }
        if members.len() != replicas {
            why.push(format!("range {at} has {} copies, not {replicas}", members.len()));
        }
        why.extend(difference(world, RangeId(at as u16), owners, are_equal));
    }
    why
}

/// Describes how the replicas of a range differ, or why the range is not served. Returns `None` if all is well.
fn difference(world: &World, range: RangeId, owners: &[NodeId], are_equal: bool) -> Option<String> {
    let statuses: Vec<Option<RangeStatus>> = owners.iter().map(|owner| status(world, *owner, range)).collect();
    let Some(first) = statuses.first().copied().flatten() else {
        return Some(format!("range {} has no primary that runs", range.0));
    };
    let epoch = world.state().range(range).map(|record| record.epoch);
    let is_settled = |status: &RangeStatus| Some(status.epoch) == epoch && status.committed == status.applied;
    let is_equal = |status: &RangeStatus| {
        (status.applied, status.items, status.digest) == (first.applied, first.items, first.digest)
            && status.role == if status.member == first.member { Role::Primary } else { Role::Copy }
    };
    let is_right =
        |status: &Option<RangeStatus>| status.as_ref().is_some_and(|status| is_settled(status) && is_equal(status));
    if !are_equal {
        return (!first.is_open || Some(first.epoch) != epoch)
            .then(|| format!("range {} is not open: {first:?}", range.0));
    }
    let is_at_rest = first.is_open && statuses.iter().all(is_right);
    (!is_at_rest).then(|| format!("the copies of range {} differ: {statuses:?}", range.0))
}

fn status(world: &World, node: NodeId, range: RangeId) -> Option<RangeStatus> {
    let machine = world.nodes.iter().find(|machine| machine.id == node)?;
    let engine = machine.process.as_ref()?.node.engine()?;
    engine.range_statuses().get(usize::from(range.0)).copied()
}

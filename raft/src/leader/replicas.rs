//! Adds pending replicas where the plan wants them, and cancels those that are no longer wanted or cannot be filled
//! (rule C1).

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::{Change, Member, Move},
};

use super::{
    evacuation,
    facts::{Assignment, Facts},
};

/// The most pending replicas on one node, so that each fill finishes in reasonable time.
pub(super) const PENDING_PER_NODE_MAX: usize = 64;
/// The most pending replicas in the whole cluster.
pub(super) const PENDING_MAX: usize = 128;

/// Returns the pending replicas to add: at most one per range, on a planned node that has no replica yet. Ranges with
/// the fewest live replicas come first. While moves are paused, only lost replicas are restored.
///
/// A range is skipped while one of its members is away, because its primary would have to exclude that member to fill a
/// replica (rule L9). An `unsteady` node, which flaps or has a sick disk, gets only the ranges that have too few steady replicas for a write.
/// A node that is giving up replicas does not grow beyond its planned number meanwhile, except for a range's second live replica.
pub(super) fn additions(facts: &Facts<'_>, unsteady: &BTreeSet<NodeId>) -> Vec<Move> {
    let mut pending: BTreeMap<NodeId, usize> = BTreeMap::new();
    for member in facts.state.ranges.iter().filter_map(|record| record.pending) {
        *pending.entry(member.node).or_default() += 1;
    }
    let mut total: usize = pending.values().sum();
    let replicas_wanted = usize::from(facts.state.settings.replication_factor).min(facts.eligible_nodes().len());
    let lacks = |assignment: &Assignment<'_>| assignment.wanted.iter().any(|id| !assignment.has_replica(*id));
    let waits = |assignment: &Assignment<'_>| {
        let members = &assignment.record.in_sync;
        assignment.record.pending.is_some()
            || members.iter().any(|member| facts.is_away(member.node))
            || evacuation::is_needed(facts, assignment)
    };
    let mut assignments: Vec<_> =
        facts.assignments().filter(|assignment| lacks(assignment) && !waits(assignment)).collect();
    assignments.sort_by_key(|assignment| facts.live_replicas(assignment.record));
    let mut allowances = if assignments.is_empty() { BTreeMap::new() } else { allowances(facts, unsteady) };
    let mut moves = Vec::new();
    for assignment in assignments {
        if total >= PENDING_MAX {
            break;
        }
        let is_lost = facts.live_replicas(assignment.record) < replicas_wanted;
        if facts.state.settings.moves_paused && !is_lost {
            continue;
        }
        let has_capacity = |id: &NodeId| pending.get(id).is_none_or(|count| *count < PENDING_PER_NODE_MAX);
        let is_short = !facts.can_do_without(assignment.record, unsteady);
        let is_urgent = is_short || facts.live_replicas(assignment.record) < 2;
        let may_take =
            |id: &NodeId| (is_short || !unsteady.contains(id)) && (is_urgent || allowances.get(id) != Some(&0));
        if let Some(to) = missing(facts, &assignment).filter(may_take).find(has_capacity) {
            allowances.entry(to).and_modify(|allowance| *allowance = allowance.saturating_sub(1));
            *pending.entry(to).or_default() += 1;
            total += 1;
            moves.push(Move { range: assignment.range, epoch: assignment.record.epoch, to });
        }
    }
    moves
}

/// Returns the nodes that are about to give up a replica, each with the number of replicas that it may get before then. A full node
/// would evict to hold both. Only moves to nodes that give up nothing count, so no two nodes wait for each other.
fn allowances(facts: &Facts<'_>, unsteady: &BTreeSet<NodeId>) -> BTreeMap<NodeId, usize> {
    fn surplus(assignment: Assignment<'_>) -> impl Iterator<Item = NodeId> {
        assignment.record.in_sync.iter().map(|member| member.node).filter(move |id| !assignment.wanted.contains(id))
    }
    let givers: BTreeSet<NodeId> = facts.assignments().flat_map(surplus).collect();
    let proceeds = |assignment: &Assignment<'_>| {
        let lacking = assignment.wanted.iter().filter(|id| !assignment.has_replica(**id)).count();
        !facts.state.settings.moves_paused
            && missing(facts, assignment).filter(|id| !givers.contains(id)).count() == lacking
            && !assignment.wanted.iter().any(|id| unsteady.contains(id))
            && !assignment.record.in_sync.iter().any(|member| facts.is_away(member.node))
    };
    let mut allowances: BTreeMap<NodeId, usize> =
        facts.assignments().filter(proceeds).flat_map(surplus).map(|id| (id, 0)).collect();
    for id in facts.assignments().flat_map(|assignment| assignment.wanted) {
        allowances.entry(*id).and_modify(|allowance| *allowance += 1);
    }
    for member in facts.state.ranges.iter().flat_map(|record| record.in_sync.iter().chain(&record.pending)) {
        allowances.entry(member.node).and_modify(|allowance| *allowance = allowance.saturating_sub(1));
    }
    allowances
}

/// Returns the planned nodes that lack a replica and can be filled now, in the plan's order. The primary sends the
/// data, so it must be alive and reach them.
fn missing<'a>(facts: &'a Facts<'_>, assignment: &'a Assignment<'_>) -> impl Iterator<Item = NodeId> + 'a {
    let primary = assignment.record.primary.filter(|primary| facts.leases.holds(*primary));
    let can_be_filled = move |id: &NodeId| {
        let is_reached = primary.is_some_and(|primary| !facts.leases.is_unreachable(*id, primary));
        is_reached && !assignment.has_replica(*id) && facts.is_eligible(*id)
    };
    assignment.wanted.iter().copied().filter(can_be_filled)
}

/// Returns the pending replicas that are no longer wanted, or whose node is down, stopping, or unreachable from the
/// primary.
pub(super) fn cancellations(facts: &Facts<'_>) -> Vec<Change> {
    let should_cancel = |assignment: &Assignment<'_>, member: Member| {
        let by_primary = assignment.record.primary.is_some_and(|by| facts.leases.is_unreachable(member.node, by));
        let is_planned = assignment.wanted.contains(&member.node) && facts.is_active(member.node);
        let is_wanted = is_planned || evacuation::is_needed(facts, assignment);
        !is_wanted || by_primary || facts.leases.is_stopping(member.node) || !facts.leases.may_hold(member.node)
    };
    let change = |assignment: Assignment<'_>| {
        let member = assignment.record.pending.filter(|member| should_cancel(&assignment, *member))?;
        Some(Change { range: assignment.range, epoch: assignment.record.epoch, member })
    };
    facts.assignments().filter_map(change).collect()
}

//! Chooses handovers: from primaries that are stopping or have failed, and to the primaries that the plan wants (rule
//! C2).

use ringhold_model::{NodeId, cluster::Move};

use super::facts::{Assignment, Facts};

/// Returns the handovers from primaries that are stopping or away (rule L9). The successor is the first in-sync member,
/// in the plan's order, that is alive and not stopping. If the primary is away, a stopping member will do as well.
///
/// A previous leader that has fallen silent is treated as away, although its lease may still be valid. That is safe,
/// because the new primary serves only after the old one has given its promise or has been excluded (rule C2).
pub(super) fn urgent_handovers(facts: &Facts<'_>) -> Vec<Move> {
    let leases = facts.leases;
    let is_stopping = |id: NodeId| leases.nodes.get(&id).is_some_and(|standing| standing.is_stopping);
    // This runs many times per second, and usually no node is affected, so avoid scanning the ranges.
    let is_in_question = |id: &NodeId| leases.missing == Some(*id) || facts.is_away(*id) || is_stopping(*id);
    if !facts.state.nodes.keys().any(is_in_question) {
        return Vec::new();
    }
    let successor = |assignment: Assignment<'_>| {
        let primary = assignment.record.primary?;
        let is_missing = leases.missing == Some(primary);
        let is_gone = is_missing || facts.is_away(primary);
        if !is_gone && !is_stopping(primary) {
            return None;
        }
        // A new leader may not have granted any lease yet, so a request for one also counts as a sign of life.
        let is_alive = |id: NodeId| leases.holds(id) || (is_missing && leases.has_asked(id));
        let members = assignment.record.in_sync.iter().map(|member| member.node);
        let planned = assignment.wanted.iter().copied().filter(|id| assignment.has_replica(*id));
        let others: Vec<NodeId> = planned.chain(members).filter(|id| *id != primary).collect();
        let stays = others.iter().find(|id| leases.stays(**id));
        let to = stays.or_else(|| others.iter().find(|id| is_gone && is_alive(**id)))?;
        Some(step(&assignment, *to))
    };
    facts.assignments().filter_map(successor).collect()
}

/// Returns the handovers to the planned primaries. A range is handed over once it has no pending replica, and all its
/// planned nodes that are alive and not stopping are in sync. Both the current and the planned primary must be alive.
pub(super) fn balancing_handovers(facts: &Facts<'_>) -> Vec<Move> {
    if facts.state.settings.moves_paused {
        return Vec::new();
    }
    let is_elsewhere = |assignment: &Assignment<'_>| assignment.wanted.first() != assignment.record.primary.as_ref();
    let is_complete = |assignment: &Assignment<'_>| {
        let is_alive = assignment.record.primary.is_some_and(|primary| facts.leases.holds(primary));
        is_alive
            && assignment.record.pending.is_none()
            && assignment.wanted.iter().all(|id| assignment.has_replica(*id) || !facts.leases.stays(*id))
    };
    let moves = facts.assignments().filter(is_elsewhere).filter(is_complete).filter_map(|assignment| {
        let first = assignment.wanted.first().copied()?;
        let may_lead = assignment.has_replica(first) && facts.is_eligible(first);
        may_lead.then(|| step(&assignment, first))
    });
    moves.collect()
}

fn step(assignment: &Assignment<'_>, to: NodeId) -> Move {
    Move { range: assignment.range, epoch: assignment.record.epoch, to }
}

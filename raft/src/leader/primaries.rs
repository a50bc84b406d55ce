//! Primaries hand over: because they stop, are away, or because the plan wants another (rule C2).

use ringhold_model::{NodeId, cluster::Move};

use super::facts::{Assignment, Facts};

/// Primaries of nodes that are about to stop, or away (rule L9), go to another in-sync member that is alive and stays; the plan's
/// order decides. For one that is away a member that is about to stop will do. So do those of a former leader that nobody hears: its lease may
/// run, but the new primary needs its promise, or its exclusion, anyway.
pub(super) fn relieved(facts: &Facts<'_>) -> Vec<Move> {
    let leases = facts.leases;
    let is_stopping = |id: NodeId| leases.nodes.get(&id).is_some_and(|standing| standing.is_stopping);
    // This is asked many times a second, and nearly always all is well.
    let is_in_question = |id: &NodeId| leases.missing == Some(*id) || facts.is_away(*id) || is_stopping(*id);
    if !facts.state.nodes.keys().any(is_in_question) {
        return Vec::new();
    }
    let heir = |assignment: Assignment<'_>| {
        let primary = assignment.record.primary?;
        let is_missing = leases.missing == Some(primary) && facts.state.keeps_members();
        let is_gone = is_missing || facts.is_away(primary);
        if !is_gone && !is_stopping(primary) {
            return None;
        }
        // A new leader has given no leases yet.
        let lives = |id: NodeId| leases.holds(id) || (is_missing && leases.has_asked(id));
        let members = assignment.record.in_sync.iter().map(|member| member.node);
        let planned = assignment.wanted.iter().copied().filter(|id| assignment.has_copy(*id));
        let others: Vec<NodeId> = planned.chain(members).filter(|id| *id != primary).collect();
        let stays = others.iter().find(|id| leases.stays(**id));
        let to = stays.or_else(|| others.iter().find(|id| is_gone && lives(**id)))?;
        Some(step(&assignment, *to))
    };
    facts.assignments().filter_map(heir).collect()
}

/// Ranges all of whose living owners are in sync go to the first of them that the plan names, if that one is alive.
pub(super) fn balanced(facts: &Facts<'_>) -> Vec<Move> {
    if facts.state.settings.moves_paused {
        return Vec::new();
    }
    let is_elsewhere = |assignment: &Assignment<'_>| assignment.wanted.first() != assignment.record.primary.as_ref();
    let is_complete = |assignment: &Assignment<'_>| {
        let lives = assignment.record.primary.is_some_and(|primary| facts.leases.holds(primary));
        lives
            && assignment.record.pending.is_none()
            && assignment.wanted.iter().all(|id| assignment.has_copy(*id) || !facts.leases.stays(*id))
    };
    let moves = facts.assignments().filter(is_elsewhere).filter(is_complete).filter_map(|assignment| {
        let first = assignment.wanted.first().copied()?;
        let may_lead = assignment.has_copy(first) && facts.is_able(first);
        may_lead.then(|| step(&assignment, first))
    });
    moves.collect()
}

fn step(assignment: &Assignment<'_>, to: NodeId) -> Move {
    Move { range: assignment.range, epoch: assignment.record.epoch, to }
}

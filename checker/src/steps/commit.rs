//! Commits effects, propagates the commit position to the members, and responds to waiting clients (rule S5).
//!
//! A member learns the commit position in one step instead of through a message. A delayed message would carry no more
//! information than a fresh one, and a commit position never becomes false.

use super::{Successors, fill, invalidate, takeover};
use crate::{
    ids::{NodeId, Position},
    model::Model,
    mutation::Mutation,
    node::{Outcome, Waiter, Waiters},
    primary::Phase,
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    for primary in model.nodes() {
        for member in model.nodes().filter(|member| lags_behind_commit(state, primary, *member)) {
            all.offer(Step::Tell { primary, member }, |state| {
                let committed = commit_position_for(state, primary, member);
                learn(state, model, member, committed)
            });
        }
    }
}

fn lags_behind_commit(state: &State, primary: NodeId, member: NodeId) -> bool {
    let (node, role) = (state.node(member), &state.node(primary).primary);
    role.phase != Phase::Closed
        && member != primary
        && state.view(primary).has_member(member)
        && state.follows(member, primary)
        && node.committed < commit_position_for(state, primary, member)
}

/// Returns the primary's commit position, capped at the member's last position.
fn commit_position_for(state: &State, primary: NodeId, member: NodeId) -> Position {
    state.node(primary).committed.min(state.node(member).last)
}

/// Informs a node that all effects up to `committed` are committed. A former primary may still have clients that wait
/// for them.
pub(super) fn learn(state: &mut State, model: &Model, id: NodeId, committed: Position) -> Result<(), Violation> {
    let node = state.node_mut(id);
    if committed > node.committed {
        node.trim(committed);
    }
    respond_up_to(state, id, committed)?;
    invalidate::respond(state, model, id);
    Ok(())
}

/// Commits, in order, the effects that all required members have acknowledged. Then continues any takeover, promotion
/// or invalidation that was waiting for them.
pub(super) fn advance(state: &mut State, model: &Model, id: NodeId) -> Result<(), Violation> {
    while matches!(state.node(id).primary.phase, Phase::Streaming | Phase::Open) {
        let node = state.node(id);
        let is_all_committed = node.committed >= node.last;
        if is_all_committed && node.primary.phase == Phase::Streaming {
            takeover::open(state, model, id);
            fill::begin(state, id);
        } else if !is_all_committed && acknowledged(state, model, id) > node.committed {
            commit_next(state, id)?;
        } else {
            break;
        }
    }
    fill::propose_promotion(state, model, id);
    invalidate::respond(state, model, id);
    Ok(())
}

fn acknowledged(state: &State, model: &Model, id: NodeId) -> Position {
    let node = state.node(id);
    let role = &node.primary;
    if model.breaks(Mutation::OneAckIsEnough) && role.is_open() {
        let acks = role.ack_set.iter().map(|member| role.acked_by(member));
        return acks.max().unwrap_or(node.last).min(node.last);
    }
    if model.breaks(Mutation::CommitsWithoutAway) {
        let here = role.ack_set.iter().filter(|member| state.node(*member).lease);
        return here.map(|member| role.acked_by(member)).fold(node.last, Position::min);
    }
    role.acknowledged(node.last)
}

fn commit_next(state: &mut State, id: NodeId) -> Result<(), Violation> {
    let node = state.node_mut(id);
    let next = node.committed.next();
    let Some(effect) = node.tail.first().copied().filter(|effect| effect.version.position == next) else {
        // The next effect is missing from the tail, which only a mutation (a deliberate bug) can cause. Advance the
        // commit position past it.
        node.committed = next;
        return Ok(());
    };
    let node = state.node_mut(id);
    if node.primary.is_open() {
        effect.apply(&mut node.primary.shown);
    }
    node.trim(effect.version.position);
    respond_up_to(state, id, effect.version.position)
}

/// Responds to all of the node's clients that wait for `position` or an earlier one.
pub(super) fn respond_up_to(state: &mut State, id: NodeId, position: Position) -> Result<(), Violation> {
    let waiters = state.node(id).waiters;
    if waiters.iter().all(|waiter| waiter.position > position) {
        return Ok(());
    }
    let (ready, waiting): (Vec<_>, Vec<_>) = waiters.iter().copied().partition(|waiter| waiter.position <= position);
    state.node_mut(id).waiters = waiting.into_iter().collect::<Waiters>();
    ready.into_iter().try_for_each(|waiter| respond(state, waiter))
}

/// Delivers the response to a client, and checks it against what clients have observed so far.
pub(super) fn respond(state: &mut State, waiter: Waiter) -> Result<(), Violation> {
    let Waiter { key, op, observed, outcome, replaced, floor, .. } = waiter;
    let (ghost, rank) = (&mut state.ghost, observed.rank);
    if rank < floor || (rank == floor && outcome == Outcome::Done) {
        return Err(Violation::Misordered { op, rank, floor });
    }
    match outcome {
        Outcome::Done => ghost.know(key, op, rank)?,
        Outcome::Refused => ghost.refuse(op)?,
    }
    if let Some(replaced) = replaced {
        ghost.know_replaced(key, op, replaced)?;
    }
    ghost.promise(key, observed)
}

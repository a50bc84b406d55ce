//! The takeover by a new primary: it collects promises from all in-sync members, brings them to the longest history,
//! and then accepts operations (rule C2).

use super::{commit, fill, stream};
use crate::{
    ids::{NODES_MAX, NodeId, NodeSet, Position, Version},
    message::{Body, Letter},
    model::Model,
    mutation::Mutation,
    primary::{Phase, Primary},
    record::{Effect, Effects},
    state::State,
    step::Violation,
};

/// Starts a takeover by asking the other in-sync members for their promises and for the effects that the new primary
/// lacks.
pub(super) fn begin(state: &mut State, model: &Model, primary: NodeId) -> Result<(), Violation> {
    let view = *state.view(primary);
    let node = state.node_mut(primary);
    let others = view.in_sync.without(primary);
    node.primary = Primary { phase: Phase::Asking, epoch: view.epoch, ack_set: others, ..Primary::default() };
    let last = node.last;
    if model.breaks(Mutation::OpensWithoutAsking) {
        open(state, model, primary);
        return Ok(());
    }
    for member in others.iter() {
        state.tell(primary, member, Body::Take { last });
    }
    proceed(state, model, primary)?;
    commit::advance(state, model, primary)
}

/// Responds with a promise, which contains the member's last position and the effects that the primary lacks. The
/// member has already applied the new epoch, so it rejects older ones.
pub(super) fn on_take(state: &mut State, model: &Model, letter: Letter, last: Position) {
    let node = state.node(letter.to);
    let lacking = node.tail.iter().filter(|effect| effect.version.position > last).copied();
    let effects = if model.breaks(Mutation::PromiseWithoutTail) { Effects::default() } else { lacking.collect() };
    let (last, committed) = (node.last, node.committed);
    state.answer(letter, Body::Promise { last, committed, effects });
}

/// Adds the effects in a member's promise that the primary lacks to its history. The members' histories differ only in
/// length, so they cannot conflict.
pub(super) fn on_promise(
    state: &mut State,
    model: &Model,
    letter: Letter,
    (last, committed): (Position, Position),
    effects: Effects,
) -> Result<(), Violation> {
    let Letter { from, to, .. } = letter;
    let node = state.node_mut(to);
    if node.primary.phase != Phase::Asking {
        return Ok(());
    }
    node.primary.promised_by.insert(from);
    node.primary.acked[from.at()] = last;
    for effect in effects.iter().filter(|effect| effect.version.position > node.last).copied().collect::<Vec<_>>() {
        let is_next = effect.version.position == node.last.next();
        assert!(is_next || model.is_broken(), "a member forgot what is not committed");
        stream::take(node, model, effect);
    }
    let known = committed.min(node.last);
    commit::learn(state, model, to, known)?;
    proceed(state, model, to)?;
    commit::advance(state, model, to)
}

/// Sends each member the effects that it lacks, once all promises have arrived.
pub(super) fn proceed(state: &mut State, model: &Model, primary: NodeId) -> Result<(), Violation> {
    let away = model.nodes().filter(|node| !state.node(*node).lease).fold(NodeSet::default(), NodeSet::with);
    let passed_over = if model.breaks(Mutation::OpensWithoutAway) { away } else { NodeSet::default() };
    let role = &mut state.node_mut(primary).primary;
    if role.phase != Phase::Asking || !role.ack_set.minus(passed_over).within(role.promised_by) {
        return Ok(());
    }
    role.phase = Phase::Streaming;
    role.promised_by = Default::default();
    if model.breaks(Mutation::ResentGetsNewVersion) {
        give_new_versions(state, primary);
    }
    let node = state.node(primary);
    let (tail, last, members) = (node.tail, node.last, node.primary.ack_set);
    for member in members.iter() {
        let acked = state.node(primary).primary.acked_by(member);
        let lacking: Vec<_> = tail.iter().filter(|effect| effect.version.position > acked).copied().collect();
        let lacks = last.0.saturating_sub(acked.0);
        assert!(lacking.len() == usize::from(lacks) || model.is_broken(), "what a member lacks is not kept");
        for effect in lacking {
            state.tell(primary, member, Body::Append { effect });
        }
    }
    if model.breaks(Mutation::OpensBeforeTailCommitted) {
        open(state, model, primary);
        fill::begin(state, primary);
    }
    Ok(())
}

/// Gives the tail's effects new versions, for the `ResentGetsNewVersion` mutation.
fn give_new_versions(state: &mut State, primary: NodeId) {
    let node = state.node_mut(primary);
    let epoch = node.primary.epoch;
    let renewed = |effect: &Effect| Effect { version: Version { epoch, ..effect.version }, ..*effect };
    node.tail = node.tail.iter().map(renewed).collect();
    for effect in node.tail.iter() {
        effect.apply(&mut node.records);
    }
}

/// Ends the takeover, so that the primary accepts operations.
pub(super) fn open(state: &mut State, model: &Model, primary: NodeId) {
    let node = state.node_mut(primary);
    node.primary.phase = Phase::Open;
    node.primary.promised_by = Default::default();
    node.primary.shown = node.records;
    if model.breaks(Mutation::HistoryRestarts) {
        node.start_history(Position(0));
        node.primary.acked = [Position(0); NODES_MAX];
    }
}

//! The replication stream: the primary orders effects, and the members apply them in order and acknowledge them (rules
//! S1 to S4).

use super::{Reception, Successors, commit, retain};
use crate::{
    ids::{NodeId, Position, Version},
    message::{Body, Letter},
    model::Model,
    mutation::Mutation,
    node::{Filling, Node},
    record::{Change, Effect, Record},
    state::State,
    step::{Step, Violation},
};

/// Returns the version of the primary's next effect.
pub(super) fn next_version(state: &State, primary: NodeId) -> Version {
    let node = state.node(primary);
    Version { epoch: node.primary.epoch, position: node.last.next() }
}

/// Appends an effect to the primary's history, applies it and sends it to the members. The effect commits immediately
/// if no other member has to acknowledge it.
pub(super) fn submit(state: &mut State, model: &Model, primary: NodeId, effect: Effect) -> Result<(), Violation> {
    state.ghost.put_out = Default::default();
    let node = state.node_mut(primary);
    node.append(effect, false);
    if !effect.op.is_none() {
        node.operations.insert(effect.op);
    }
    for member in state.node(primary).primary.audience().iter() {
        state.tell(primary, member, Body::Append { effect });
    }
    commit::advance(state, model, primary)
}

/// Decides whether a replica applies an effect now. The effect is delayed if an earlier one is missing (rule S1), or if
/// the replica is still waiting for its fill to begin.
pub(super) fn reception_of_append(node: &Node, model: &Model, effect: Effect) -> Reception {
    let is_ready = node.filling != Filling::Empty || model.breaks(Mutation::StreamBeforeReady);
    let is_edit = matches!(effect.change, Change::Edit { .. });
    let skips_gaps = model.breaks(Mutation::GapIsSkipped) || (is_edit && model.breaks(Mutation::EditsSkipGaps));
    let is_in_order = effect.version.position <= node.last.next() || skips_gaps;
    if is_ready && is_in_order { Reception::Done } else { Reception::Held }
}

/// Applies an effect unless it is a duplicate, and acknowledges it.
pub(super) fn on_append(state: &mut State, model: &Model, letter: Letter, effect: Effect) {
    let generation = state.view(letter.to).generation;
    let effect =
        if model.breaks(Mutation::EffectsWithoutGeneration) { Effect { generation, ..effect } } else { effect };
    let node = state.node_mut(letter.to);
    if effect.version.position > node.last {
        take(node, model, effect);
    } else if model.breaks(Mutation::NoSequenceFilter) {
        effect.apply(&mut node.records);
    }
    let last = node.last;
    state.answer(letter, Body::Ack { last });
}

/// Appends the next effect to the node's history. During a fill, the effect is not applied to a key whose chunk is
/// still to come, because that chunk will include its result.
pub(super) fn take(node: &mut Node, model: &Model, effect: Effect) {
    let is_filling = matches!(node.filling, Filling::Keys(..));
    let is_skipped = effect.change != Change::RemoveAll
        && !model.breaks(Mutation::AppliesAheadOfChunks)
        && (node.filling.is_before(effect.key) || (is_filling && model.breaks(Mutation::SkipsWhatIsFilled)));
    if is_skipped && model.breaks(Mutation::EditRetainedRecords) {
        retain::edit_unverified(node, effect);
    }
    if is_skipped && model.breaks(Mutation::SkippedNotInTail) {
        node.last = effect.version.position;
    } else {
        node.append(effect, is_skipped);
    }
    if !effect.op.is_none() && !model.breaks(Mutation::RetryTableIsLocal) {
        node.operations.insert(effect.op);
    }
    if model.breaks(Mutation::TailTrimmedTooEarly) {
        node.trim(Position(effect.version.position.0 - 1));
    }
}

/// Acknowledges an effect without applying it, for the `AckBeforeApply` mutation.
pub(super) fn acknowledge_unapplied(state: &mut State, letter: Letter, effect: Effect) {
    state.answer(letter, Body::Ack { last: effect.version.position });
}

/// Offers the steps of the `CopyDropsAlone` mutation, in which a replica expires or evicts a record on its own.
pub(super) fn drop_alone_steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    if !model.breaks(Mutation::CopyDropsAlone) {
        return;
    }
    for copy in model.nodes() {
        for key in model.keys().filter(|key| state.node(copy).records[key.at()].has_value) {
            all.offer(Step::DropAlone { copy, key }, |state| {
                state.node_mut(copy).records[key.at()] = Record::default();
                Ok(())
            });
        }
    }
}

/// Records a member's cumulative acknowledgement, and commits the effects that all members now have.
pub(super) fn on_ack(state: &mut State, model: &Model, letter: Letter, last: Position) -> Result<(), Violation> {
    let acked = &mut state.node_mut(letter.to).primary.acked[letter.from.at()];
    *acked = last.max(*acked);
    commit::advance(state, model, letter.to)
}

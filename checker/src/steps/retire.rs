//! Retires a replica (rule C3): at its primary's request, it stops serving and confirms that, and only then does Raft
//! remove it. A stopping node retires its replica without being asked (rule C5).

use super::Successors;
use crate::{
    ids::NodeId,
    message::{Body, Letter, Message, Proposal, Verdict},
    model::Model,
    mutation::Mutation,
    state::State,
    step::Step,
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    if state.left.retirements == 0 {
        return;
    }
    if model.breaks(Mutation::DroppedByLeader) {
        return drop_steps(all);
    }
    for node in model.nodes().filter(|node| state.node(*node).up) {
        ask_steps(all, node);
        stop_step(all, node);
    }
}

fn ask_steps(all: &mut Successors<'_>, primary: NodeId) {
    let Successors { state, model, .. } = *all;
    let (node, view) = (state.node(primary), state.view(primary));
    if !node.primary.is_open() || node.primary.retiring.is_some() || view.primary != Some(primary) {
        return;
    }
    for copy in view.in_sync.without(primary).iter() {
        all.offer(Step::AskToRetire { primary, copy }, |state| {
            ask(state, primary, copy, model.breaks(Mutation::RemovedWithoutAck));
            Ok(())
        });
    }
}

fn ask(state: &mut State, primary: NodeId, copy: NodeId, without_ack: bool) {
    state.left.retirements -= 1;
    let membership = state.view(primary).membership(copy);
    let role = &mut state.node_mut(primary).primary;
    role.retiring = Some(copy);
    let epoch = role.epoch;
    if without_ack {
        let proposal = Proposal { verdict: Verdict::Removed, epoch, node: copy, membership };
        state.network.send(Message::Proposal(proposal));
    } else {
        state.tell(primary, copy, Body::Retire);
    }
}

/// Offers the step in which a stopping node retires its own replica. It keeps acknowledging effects until it is
/// removed.
fn stop_step(all: &mut Successors<'_>, copy: NodeId) {
    let Successors { state, model, .. } = *all;
    let view = *state.view(copy);
    let is_copy = view.in_sync.has(copy) && view.primary != Some(copy);
    if !is_copy || state.is_retired(copy) {
        return;
    }
    all.offer(Step::StopCopy { copy }, |state| {
        state.left.retirements -= 1;
        let (epoch, membership) = (view.epoch, view.membership(copy));
        if !model.breaks(Mutation::StopsWhileServing) {
            state.node_mut(copy).retired_in = epoch;
        }
        state.network.send(Message::Proposal(Proposal { verdict: Verdict::Removed, epoch, node: copy, membership }));
        Ok(())
    });
}

/// Makes the replica stop serving in the message's epoch, and confirms that.
pub(super) fn on_retire(state: &mut State, letter: Letter) {
    state.node_mut(letter.to).retired_in = letter.epoch;
    state.answer(letter, Body::RetireAck);
}

/// Proposes the removal of a replica that has confirmed its retirement.
pub(super) fn on_retire_ack(state: &mut State, letter: Letter) {
    let Letter { from, to, epoch, membership, .. } = letter;
    if state.node(to).primary.retiring == Some(from) {
        let proposal = Proposal { verdict: Verdict::Removed, epoch, node: from, membership };
        state.network.send(Message::Proposal(proposal));
    }
}

/// Applies the removal of a retired replica. It is void if the epoch or the membership has changed.
pub(super) fn commit_removed(state: &mut State, model: &Model, proposal: Proposal) {
    let mut range = *state.log.last();
    let Proposal { epoch, node, membership, .. } = proposal;
    let is_same = range.membership(node) == membership || model.breaks(Mutation::ProposalsWithoutMembership);
    if range.epoch == epoch && range.in_sync.has(node) && is_same && range.primary != Some(node) {
        range.in_sync.remove(node);
        state.log.commit(range);
    }
}

/// Offers the steps of the `DroppedByLeader` mutation, in which a replica is removed without being asked.
fn drop_steps(all: &mut Successors<'_>) {
    let range = *all.state.log.last();
    for copy in range.in_sync.iter().filter(|copy| range.primary != Some(*copy)) {
        all.offer(Step::DropCopy { copy }, |state| {
            state.left.retirements -= 1;
            state.log.commit(range.without(copy, range.in_sync));
            Ok(())
        });
    }
}

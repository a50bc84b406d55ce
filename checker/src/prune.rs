//! Reduces the state space by dropping details that cannot affect behaviour, so that equivalent states become equal.
//!
//! Every message that is dropped here would be ignored by its receiver whenever it arrived: epochs, memberships and
//! positions only grow, and a restarted node receives nothing that was sent to its former incarnation. The network may
//! lose any message anyway, so no behaviour is lost. A test checks that the verdicts are the same without this
//! reduction.

use crate::{
    ids::{Epoch, Index, NodeId, Position},
    message::{Body, Letter, Message, Proposal, Verdict},
    model::Model,
    mutation::Mutation,
    primary::Phase,
    state::State,
    steps::{self, Reception},
};

/// Drops the messages, log entries and node state that can no longer have an effect.
pub fn settle(state: &mut State, model: &Model) {
    if !model.reduces() {
        return;
    }
    let index = state.log.last_index();
    for node in model.nodes() {
        let is_retired = state.is_retired(node);
        let node = state.node_mut(node);
        if !node.up && !model.breaks(Mutation::ActsOnReplay) {
            // A crashed node applies the whole log when it restarts, so its applied index until then does not matter.
            node.applied = index;
        }
        if !is_retired {
            node.retired_in = Epoch(0);
        }
        let audience = node.primary.audience();
        for other in model.nodes().filter(|other| !audience.has(*other)) {
            node.primary.acked[other.at()] = Position(0);
        }
    }
    model.nodes().for_each(|node| skip_entries(state, node));
    let applied = model.nodes().map(|node| state.node(node).applied).min();
    state.log.forget_before(applied.unwrap_or(index));
    let mut network = std::mem::take(&mut state.network);
    network.keep(|message| is_alive(state, model, message));
    state.network = network;
}

/// Immediately applies the entries that change nothing for a node, because their timing cannot matter.
fn skip_entries(state: &mut State, id: NodeId) {
    while state.node(id).up && state.node(id).applied < state.log.last_index() {
        let next = Index(state.node(id).applied.0 + 1);
        let (now, then) = (state.view(id), state.log.at(next));
        let is_nothing = !now.has_member(id) && !then.has_member(id) && !state.node(id).lease;
        let is_same_copy = now.primary != Some(id) && now.says_the_same_to(then, id);
        if !is_nothing && !is_same_copy {
            return;
        }
        state.node_mut(id).applied = next;
    }
}

/// Returns whether the message can still have an effect.
fn is_alive(state: &State, model: &Model, message: &Message) -> bool {
    match message {
        Message::Proposal(proposal) => is_proposal_alive(state, model, proposal),
        Message::Request { to, epoch, .. } => !steps::is_refused(state, model, *to, *epoch),
        Message::Between(letter) => {
            let is_refused = steps::reception(state, model, letter) == Reception::Refused;
            state.node(letter.to).up && !is_refused && is_awaited(state, model, letter)
        }
    }
}

fn is_proposal_alive(state: &State, model: &Model, proposal: &Proposal) -> bool {
    let range = state.log.last();
    let node = proposal.node;
    let is_member = match proposal.verdict {
        Verdict::Promote => range.pending == Some(node),
        Verdict::Removed => range.in_sync.has(node) && range.primary != Some(node),
    };
    let is_same = range.membership(node) == proposal.membership && is_member;
    range.epoch == proposal.epoch && (is_same || model.breaks(Mutation::ProposalsWithoutMembership))
}

/// Returns whether delivering the message could give new information to its receiver or, through the response, to its
/// sender. It does not check whether the receiver would reject the message.
fn is_awaited(state: &State, model: &Model, letter: &Letter) -> bool {
    let Letter { from, to, epoch, body, .. } = *letter;
    let (node, role) = (state.node(to), &state.node(to).primary);
    let sender = &state.node(from).primary;
    let counts_always = model.breaks(Mutation::NoTransferId) || model.breaks(Mutation::NoMembershipId);
    let fills = |filled| role.feed.is_some_and(|feed| feed.node == from && feed.filled < filled);
    match body {
        Body::Append { effect } => {
            let position = effect.version.position;
            let is_news = position > node.last || (sender.leads(epoch) && sender.acked_by(to) < position);
            is_news || model.breaks(Mutation::NoSequenceFilter) || model.breaks(Mutation::NoMembershipId)
        }
        Body::Ack { last } => role.audience().has(from) && (role.acked_by(from) < last || role.phase == Phase::Asking),
        Body::ChunkAck { filled, .. } => fills(filled) || counts_always,
        Body::Take { .. } => sender.leads(epoch) && sender.phase == Phase::Asking && !sender.promised_by.has(to),
        Body::Promise { .. } => role.phase == Phase::Asking && !role.promised_by.has(from),
        Body::Chunk(_) => sender.leads(epoch),
        Body::RetireAck => role.retiring == Some(from),
        Body::Begin { .. } | Body::Retire => true,
    }
}

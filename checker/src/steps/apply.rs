//! A node applies the next entry of the Raft log, and assumes the role that the entry gives it.

use super::{Successors, commit, fill, reset, retain, takeover};
use crate::{
    ids::{Index, MembershipId, NodeId},
    model::Model,
    mutation::Mutation,
    node::Filling,
    primary::{Phase, Primary},
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let model = all.model;
    for node in model.nodes() {
        let Successors { state, .. } = all;
        if state.node(node).up && state.node(node).applied < state.log.last_index() {
            all.offer(Step::Apply { node }, |state| apply_next(state, model, node));
        }
    }
}

pub(super) fn apply_next(state: &mut State, model: &Model, id: NodeId) -> Result<(), Violation> {
    let was_primary = state.node(id).primary.phase != Phase::Closed;
    let node = state.node_mut(id);
    node.applied = Index(node.applied.0 + 1);
    let view = *state.view(id);
    follow_membership(state, model, id);
    let leads = view.primary == Some(id);
    if was_primary && !state.node(id).primary.leads(view.epoch) || !leads {
        close(state, model, id)?;
    }
    if !leads {
        return Ok(());
    }
    if state.node(id).primary.leads(view.epoch) {
        follow_as_primary(state, model, id)
    } else {
        takeover::begin(state, model, id)
    }
}

/// Wipes the node's data if its new view ends its membership or starts a new one.
fn follow_membership(state: &mut State, model: &Model, id: NodeId) {
    let view = *state.view(id);
    let is_member = view.has_member(id);
    let node = state.node_mut(id);
    if !is_member {
        if node.membership != MembershipId(0) {
            wipe(state, model, id);
            state.node_mut(id).membership = MembershipId(0);
        }
        return;
    }
    let is_new = node.membership != view.membership(id);
    if is_new && view.pending == Some(id) {
        wipe(state, model, id);
        let node = state.node_mut(id);
        node.filling = Filling::Empty;
    }
    if is_new && view.in_sync.has(id) {
        reset::begin_empty(state, model, id);
    }
    let node = state.node_mut(id);
    node.membership = view.membership(id);
    if view.in_sync.has(id) {
        node.filling = Filling::No;
    }
}

/// Drops the data of a membership that has ended, except for the records that the node retains (rule C9). Also drops
/// the node's waiting clients, because their effects may never be committed.
pub(super) fn wipe(state: &mut State, model: &Model, id: NodeId) {
    let node = state.node_mut(id);
    let (waiters, records) = (node.waiters, node.records);
    node.wipe();
    node.records = retain::retained_of(records, model);
    node.filling = Filling::No;
    node.retired_in = Default::default();
    if model.breaks(Mutation::WaitersSurviveWipe) {
        node.waiters = waiters;
    }
    if model.breaks(Mutation::RejoinWithoutWipe) {
        node.records = records;
    }
}

/// Ends the node's primary role. Its clients keep waiting until the new primary commits their effects.
fn close(state: &mut State, model: &Model, id: NodeId) -> Result<(), Violation> {
    let node = state.node_mut(id);
    node.primary = Primary::default();
    node.sweep = node.sweep.filter(|sweep| sweep.to_remove.is_empty());
    if model.breaks(Mutation::FormerPrimaryAnswersAtOnce) {
        let last = state.node(id).last;
        return commit::respond_up_to(state, id, last);
    }
    Ok(())
}

/// Updates which members must acknowledge the primary's effects, and starts or cancels its fill, after the range's
/// members have changed within the epoch.
fn follow_as_primary(state: &mut State, model: &Model, id: NodeId) -> Result<(), Violation> {
    let view = *state.view(id);
    let role = &mut state.node_mut(id).primary;
    role.feed =
        role.feed.filter(|feed| view.pending == Some(feed.node) && view.membership(feed.node) == feed.membership);
    role.ack_set = view.in_sync.without(id);
    if let Some(feed) = role.feed.filter(|feed| feed.in_ack_set) {
        role.ack_set.insert(feed.node);
    }
    takeover::proceed(state, model, id)?;
    fill::begin(state, id);
    commit::advance(state, model, id)
}

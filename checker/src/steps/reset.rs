//! Resets a range that has no live member: it starts empty on some node, in a new epoch (rule C6). No old value may
//! come back.

use super::{Successors, retain};
use crate::{
    ids::{Epoch, MembershipId, NODES_MAX, NodeId, NodeSet, Position, Version},
    leader::Entry,
    model::Model,
    mutation::Mutation,
    range::Range,
    record::{Rank, Record},
    state::State,
    step::Step,
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    let range = state.log.last();
    let any_alive = range.in_sync.iter().any(|node| state.node(node).lease);
    let must_wait = any_alive && !model.breaks(Mutation::ResetWhileLeased);
    if state.left.resets == 0 || !state.leader.may_propose() || must_wait {
        return;
    }
    for to in model.nodes().filter(|node| state.node(*node).up) {
        all.offer(Step::ProposeReset { to }, |state| {
            propose(state, model, to);
            Ok(())
        });
    }
}

fn propose(state: &mut State, model: &Model, to: NodeId) {
    state.left.resets -= 1;
    let range = *state.log.last();
    state.leader.proposed = Some(Entry::Reset { to, epoch: range.epoch, members: memberships(&range) });
    if !model.breaks(Mutation::RenewsWhileRemoving) {
        state.leader.refuses = range.in_sync;
    }
}

fn memberships(range: &Range) -> [MembershipId; NODES_MAX] {
    let mut members = [MembershipId(0); NODES_MAX];
    range.in_sync.iter().for_each(|node| members[node.at()] = range.membership(node));
    members
}

/// Applies a reset. It is void if the epoch has changed, or if the in-sync set has, because a new member may be alive.
pub(super) fn commit(state: &mut State, model: &Model, to: NodeId, epoch: Epoch, members: [MembershipId; NODES_MAX]) {
    let mut range = *state.log.last();
    let is_same = memberships(&range) == members || model.breaks(Mutation::ResetIgnoresMembers);
    if range.epoch != epoch || !is_same {
        return;
    }
    range.begin_epoch(Some(to));
    range.in_sync = NodeSet::default().with(to);
    range.memberships[to.at()] = MembershipId(state.log.next_index().0);
    state.log.commit(range);
    let version = Version { epoch: range.epoch, position: Position(0) };
    for key in model.keys() {
        state.ghost.promise_empty(key, Rank { generation: range.generation, version });
    }
}

/// Empties a node that has become the only member of a reset range, and restarts its history at position zero.
pub(super) fn begin_empty(state: &mut State, model: &Model, id: NodeId) {
    let view = *state.view(id);
    let node = state.node_mut(id);
    node.retired_in = Default::default();
    let serves_retained = model.breaks(Mutation::ServeRetainedRecords) && retain::only_retains(node, model);
    if !model.breaks(Mutation::ResetKeepsOldData) && !serves_retained {
        node.wipe();
    }
    let keys = model.keys().count();
    for record in node.records.iter_mut().take(keys).filter(|record| !record.has_value) {
        let version = Version { epoch: view.epoch, position: Position(0) };
        *record = Record { version, generation: view.generation, ..Record::default() };
    }
}

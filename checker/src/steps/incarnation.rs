//! A node crashes, loses its memory and restarts. The new incarnation immediately removes the old one from the range
//! (rule L7), and assumes no role from entries before its own start. A node that has saved its replica starts in this way
//! too, if the file is damaged or the membership has ended. It may then retain the saved records (rule C9).

use super::{Successors, removal, retain};
use crate::{
    ids::{NodeId, NodeSet},
    model::Model,
    mutation::Mutation,
    node::Node,
    range::Range,
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    for node in model.nodes() {
        if !state.node(node).up {
            all.offer(Step::StartNode { node }, |state| start(state, model, node));
        } else if state.left.crashes > 0 && state.log.last().has_member(node) {
            all.offer(Step::Crash { node }, |state| {
                crash(state, model, node);
                Ok(())
            });
        }
    }
}

fn crash(state: &mut State, model: &Model, id: NodeId) {
    state.left.crashes -= 1;
    state.network.drop_all_to(id);
    state.ghost.put_out.remove(id);
    let node = state.node_mut(id);
    let keeps_role = model.breaks(Mutation::RestartKeepsInSync);
    let membership =
        if keeps_role || model.breaks(Mutation::ActsOnReplay) { node.membership } else { Default::default() };
    *node = Node { up: keeps_role, lease: keeps_role, membership, file: node.file.take(), ..Node::empty(node.applied) };
}

/// Commits the start of the node's new incarnation.
fn start(state: &mut State, model: &Model, id: NodeId) -> Result<(), Violation> {
    state.network.drop_all_to(id);
    state.leader.node_started(id);
    let before = *state.log.last();
    if before.has_member(id) {
        let rest = before.without(id, before.in_sync);
        let any_alive = rest.in_sync.iter().any(|member| state.node(member).lease);
        if model.breaks(Mutation::RestartForgetsAway) && !any_alive {
            let away = rest.in_sync.iter().filter(|member| state.node(*member).up);
            state.ghost.put_out = away.fold(state.ghost.put_out, NodeSet::with);
            state.log.commit(Range { in_sync: NodeSet::default(), primary: None, ..rest });
        } else {
            state.log.commit(rest);
        }
    }
    let index = state.log.last_index();
    let node = state.node_mut(id);
    node.up = true;
    if let Some(file) = node.file.take() {
        node.records = retain::retained_of(file.records, model);
    }
    if !model.breaks(Mutation::ActsOnReplay) {
        node.applied = index;
    }
    removal::check_loss(state)
}

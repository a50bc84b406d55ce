//! A node stops cleanly and saves its replica. Its next start keeps the membership if it is still in sync (rule C7).
//! A node without a replica saves its retained records instead (rule C9).

use super::{Successors, apply, retain};
use crate::{
    ids::{Index, NodeId},
    leader::Entry,
    model::Model,
    mutation::Mutation,
    node::Node,
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    for node in model.nodes() {
        if !state.node(node).up {
            if may_resume(state, model, node) {
                all.offer(Step::ResumeNode { node }, |state| resume(state, model, node));
            }
            continue;
        }
        let has_data = state.view(node).in_sync.has(node) || retain::only_retains(state.node(node), model);
        if state.left.stops == 0 || !has_data {
            continue;
        }
        all.offer(Step::StopAndSave { node }, |state| {
            stop(state, model, node);
            Ok(())
        });
        if model.breaks(Mutation::SavesWhileServing) && state.node(node).file.is_none() {
            all.offer(Step::SaveEarly { node }, |state| {
                let node = state.node_mut(node);
                node.file = Some(file_of(node, model));
                Ok(())
            });
        }
    }
}

/// Returns the part of a node's state that it saves. That excludes its role, its clients and whether it has retired.
fn file_of(node: &Node, model: &Model) -> Box<Node> {
    let Node { membership, last, committed, tail, records, operations, .. } = *node;
    let mut file = Node { membership, last, committed, tail, records, operations, ..Node::empty(Index(0)) };
    if model.breaks(Mutation::SavesWithoutTail) {
        file.trim(last);
    }
    if model.breaks(Mutation::SavesWithoutOperations) {
        file.operations = Default::default();
    }
    Box::new(file)
}

fn stop(state: &mut State, model: &Model, id: NodeId) {
    state.left.stops -= 1;
    state.network.drop_all_to(id);
    state.ghost.put_out.remove(id);
    let node = state.node_mut(id);
    let early = node.file.take().filter(|_| model.breaks(Mutation::SavesWhileServing));
    let file = early.unwrap_or_else(|| file_of(node, model));
    *node = Node { up: false, file: Some(file), ..Node::empty(node.applied) };
}

fn may_resume(state: &State, model: &Model, id: NodeId) -> bool {
    let range = state.log.last();
    let is_in_sync = |file: &Node| range.in_sync.has(id) && range.membership(id) == file.membership;
    state.node(id).file.as_deref().is_some_and(|file| is_in_sync(file) || model.breaks(Mutation::ResumesAfterExclusion))
}

/// Commits the node's start in a new epoch, loads its file, and applies the log up to that start.
fn resume(state: &mut State, model: &Model, id: NodeId) -> Result<(), Violation> {
    state.network.drop_all_to(id);
    let mut range = *state.log.last();
    range.in_sync.insert(id);
    if !model.breaks(Mutation::ResumesInSameEpoch) {
        range.begin_epoch(range.primary.or(Some(id)));
        state.leader.node_started(id);
        // A proposed exclusion names the epoch that has just ended.
        if let Some(Entry::Exclude { .. }) = state.leader.proposed {
            state.leader.proposed = Some(Entry::Void);
        }
    }
    let applied = state.log.last_index();
    state.log.commit(range);
    let node = state.node_mut(id);
    let saved = node.file.take().expect("only a node with a file resumes");
    let file = model.breaks(Mutation::FileStaysValid).then(|| saved.clone());
    *node = Node { applied, file, ..*saved };
    apply::apply_next(state, model, id)
}

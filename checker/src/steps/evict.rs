//! A primary evicts a record. The removal is an ordinary effect, although no client requested it (rule E2).

use super::{Successors, stream};
use crate::{
    ids::{Key, NodeId, OpId},
    model::Model,
    mutation::Mutation,
    record::{Change, Effect},
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    if state.left.evictions == 0 {
        return;
    }
    for primary in model.nodes().filter(|node| state.node(*node).primary.is_open()) {
        for key in model.keys().filter(|key| state.node(primary).records[key.at()].has_value) {
            all.offer(Step::Evict { primary, key }, |state| evict(state, model, primary, key));
        }
    }
}

fn evict(state: &mut State, model: &Model, primary: NodeId, key: Key) -> Result<(), Violation> {
    state.left.evictions -= 1;
    let (version, generation) = (stream::next_version(state, primary), state.view(primary).generation);
    let effect = Effect { key, change: Change::Remove, op: OpId(0), version, generation };
    if model.breaks(Mutation::EvictionShownAtOnce) {
        effect.apply(&mut state.node_mut(primary).primary.shown);
    }
    stream::submit(state, model, primary, effect)
}

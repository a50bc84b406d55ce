//! Clears the space by raising its generation in Raft, between two barriers (rule O1).
//!
//! A single entry is not enough while replicas serve reads. A primary that has applied it shows an empty space, while a
//! replica that has not still shows the old value, so a reader could go back in time. Replicas therefore stop serving
//! reads first, and resume when all nodes are in the new generation.

use super::Successors;
use crate::{
    ids::{Index, Version},
    model::Model,
    mutation::Mutation,
    range::Range,
    record::Rank,
    state::{Clear, State},
    step::Step,
};

pub(super) fn steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    let without_silence = model.breaks(Mutation::ClearWithoutSilence);
    let no_barrier = model.breaks(Mutation::ClearWithoutBarrier);
    match state.clear {
        Clear::Idle if state.left.clears > 0 => {
            if without_silence {
                all.offer(Step::RaiseGeneration, |state| {
                    state.left.clears -= 1;
                    raise_generation(state, false);
                    Ok(())
                });
            } else {
                all.offer(Step::SilenceCopies, |state| {
                    state.left.clears -= 1;
                    state.clear = Clear::SilencingCopies(set_silence(state, true));
                    Ok(())
                });
            }
        }
        Clear::SilencingCopies(index) if has_passed(state, model, index) => {
            let stays_silent = !model.breaks(Mutation::SilenceEndsWithClear);
            all.offer(Step::RaiseGeneration, |state| {
                raise_generation(state, stays_silent);
                Ok(())
            });
        }
        Clear::AtTheBarrier(index) if has_passed(state, model, index) || no_barrier => {
            all.offer(Step::AnswerClear, |state| {
                respond(state, model);
                Ok(())
            });
        }
        _ => {}
    }
}

/// Returns whether every lease holder has applied the entry. The other nodes do not matter, because they must apply it
/// before they get a lease (rule L5).
fn has_passed(state: &State, model: &Model, index: Index) -> bool {
    model.nodes().all(|node| !state.node(node).lease || state.node(node).applied >= index)
}

fn set_silence(state: &mut State, silent: bool) -> Index {
    let range = *state.log.last();
    state.log.commit(Range { copies_silent: silent, ..range })
}

fn raise_generation(state: &mut State, copies_silent: bool) {
    let mut range = *state.log.last();
    range.copies_silent = copies_silent;
    range.generation = range.generation.next();
    state.clear = Clear::AtTheBarrier(state.log.commit(range));
}

/// Acknowledges the clear. From now on, no read may return a record of an older generation.
fn respond(state: &mut State, model: &Model) {
    state.clear = Clear::Idle;
    let generation = state.log.last().generation;
    for key in model.keys() {
        state.ghost.promise_empty(key, Rank { generation, version: Version::default() });
    }
    if state.log.last().copies_silent {
        set_silence(state, false);
    }
}

//! Decides whether a message between a primary and a member is accepted, delayed or rejected (rules S1 and C2).
//!
//! A message with an older epoch than the receiver's comes from a deposed primary and is rejected. One with a newer
//! epoch, or for a membership that the receiver has not started, waits until the receiver has applied that entry.

use super::{fill, stream};
use crate::{
    message::{Body, Letter},
    model::Model,
    mutation::Mutation,
    state::State,
};

/// The receiver's decision about a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reception {
    /// The message is accepted.
    Done,
    /// The message waits until the receiver has caught up.
    Held,
    /// The message is dropped, now and at any later time.
    Refused,
}

/// Returns how the receiver treats the message in this state.
pub(crate) fn reception(state: &State, model: &Model, letter: &Letter) -> Reception {
    match letter.body {
        _ if !state.node(letter.to).up => Reception::Held,
        Body::Ack { .. } | Body::ChunkAck { .. } | Body::Promise { .. } | Body::RetireAck => {
            reception_by_primary(state, model, letter)
        }
        _ => reception_by_member(state, model, letter),
    }
}

fn reception_by_primary(state: &State, model: &Model, letter: &Letter) -> Reception {
    let leads = state.node(letter.to).primary.leads(letter.epoch);
    let is_current =
        state.view(letter.to).membership(letter.from) == letter.membership || model.breaks(Mutation::NoMembershipId);
    if leads && is_current { Reception::Done } else { Reception::Refused }
}

fn reception_by_member(state: &State, model: &Model, letter: &Letter) -> Reception {
    let by_view = reception_by_view(state, model, letter);
    if by_view != Reception::Done {
        return by_view;
    }
    let node = state.node(letter.to);
    match letter.body {
        Body::Append { effect } => stream::reception_of_append(node, model, effect),
        Body::Begin { start } => fill::reception_of_begin(node, start),
        Body::Chunk(chunk) => fill::reception_of_chunk(node, model, chunk),
        _ => Reception::Done,
    }
}

fn reception_by_view(state: &State, model: &Model, letter: &Letter) -> Reception {
    let view = state.view(letter.to);
    let own = view.membership(letter.to);
    let is_ahead = letter.epoch > view.epoch && !model.breaks(Mutation::ActsBeforeItFollows);
    let is_streamed = matches!(letter.body, Body::Append { .. });
    let is_unbegun = letter.membership > own && !(is_streamed && model.breaks(Mutation::StreamBeforeReady));
    let is_deposed = letter.epoch < view.epoch && !model.breaks(Mutation::NoEpochFence);
    let is_over = (letter.membership < own || (letter.membership == own && !view.has_member(letter.to)))
        && !model.breaks(Mutation::NoMembershipId);
    if is_deposed {
        Reception::Refused
    } else if is_ahead || (is_unbegun && letter.epoch >= view.epoch) {
        Reception::Held
    } else if is_over || is_unbegun {
        Reception::Refused
    } else {
        Reception::Done
    }
}

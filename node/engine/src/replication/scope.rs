//! The context, buffers and responses that the handlers of one replication request share.

use std::cell::Cell;

use super::plan::Plan;
use crate::{
    records::Block,
    replica::{
        Entry, Output, Refusal,
        message::{Message, MessageResponse},
    },
    table::{Effect, Now, Shortage, Wakeups},
};

/// The limit on the effects of all promises in one response, in bytes, so that it fits into a frame and arrives in
/// time. Further promises carry no effects, and the primary requests them again.
const PROMISES_BYTES: usize = 16 << 20;

/// The context of one replication request while it is being handled.
pub(super) struct RequestScope<'a> {
    pub(super) messages: &'a [Message<'a>],
    pub(super) now: Now,
    pub(super) hash_seed: u64,
    /// The remaining byte budget for the effects in promises.
    pub(super) promises: Cell<usize>,
}

impl<'a> RequestScope<'a> {
    pub(super) const fn new(messages: &'a [Message<'a>], hash_seed: u64, now: Now) -> Self {
        Self { messages, now, hash_seed, promises: Cell::new(PROMISES_BYTES) }
    }
}

/// A decoded `Append` message: the effect, and the commit position that came with it.
pub(super) struct ReceivedEffect {
    pub(super) entry: Entry<Effect>,
    pub(super) committed: u64,
}

/// Scratch buffers, reused between replication messages to avoid allocation. They are empty in between.
pub(super) struct Scratch<'a> {
    pub(super) plan: Plan<'a>,
    pub(super) run: Vec<ReceivedEffect>,
    pub(super) to_drop: Vec<Block>,
    pub(super) outputs: Vec<Output>,
    pub(super) wakeups: Wakeups,
}

impl<'a> Scratch<'a> {
    pub(super) fn new(plan: Plan<'a>) -> Self {
        Self { plan, run: Vec::new(), to_drop: Vec::new(), outputs: Vec::new(), wakeups: Wakeups::default() }
    }
}

/// A response that owns its data, so that it can outlive the shard's lock.
pub(super) enum OwnedResponse {
    Plain(MessageResponse<'static>),
    Promise { applied: u64, committed: u64, entries: Vec<Entry<Effect>> },
}

impl OwnedResponse {
    pub(super) fn to_wire(&self, now: Now) -> MessageResponse<'_> {
        match self {
            Self::Plain(response) => response.clone(),
            Self::Promise { applied, committed, entries } => MessageResponse::Promise {
                applied: *applied,
                committed: *committed,
                effects: entries.iter().map(|entry| entry.effect.to_ref(entry.version, false, now.mono_ms)).collect(),
            },
        }
    }
}

pub(super) fn no_room(applied: u64, shortage: Shortage) -> Refusal {
    Refusal::NoRoom { applied, space: shortage.space, bytes: shortage.bytes, items: shortage.items }
}

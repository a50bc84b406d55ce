//! The ids of the messages that a worker has delivered last. While a feed moves to another node, a message may arrive from both.

use std::collections::{BTreeSet, VecDeque};

use ringhold_router_core::cache::MessageId;

/// The ids that are always kept: more than can be on their way to the nodes when a move begins.
const USUAL_MAX: usize = 1_024;
/// The most ids that are kept during a move.
const MOVING_MAX: usize = 1 << 18;

#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The oldest first.
    delivered: VecDeque<MessageId>,
    is_moving: bool,
    /// The messages that the former feed has delivered.
    duplicates: BTreeSet<MessageId>,
}

impl Recent {
    /// Notes a message, and returns whether it has not been delivered yet.
    pub(super) fn is_new(&mut self, id: Option<MessageId>) -> bool {
        let Some(id) = id else { return true };
        if self.delivered.len() >= if self.is_moving { MOVING_MAX } else { USUAL_MAX } {
            self.delivered.pop_front();
        }
        self.delivered.push_back(id);
        !self.duplicates.remove(&id)
    }

    pub(super) const fn begin_move(&mut self) {
        self.is_moving = true;
    }

    pub(super) fn finish_move(&mut self) {
        *self = Self { duplicates: self.delivered.iter().copied().collect(), ..Self::default() };
    }
}

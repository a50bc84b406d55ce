//! Deduplicates messages by their ids. While a mailbox moves to another node, a message may arrive from both nodes.

use std::collections::{BTreeSet, VecDeque};

use ringhold_router_core::cache::MessageId;

/// The number of message ids that are kept while the mailbox is not moving to another node. It exceeds the number of
/// messages that can be in flight when a move begins, even in batches.
const USUAL_MAX: usize = 32_768;
/// The maximum number of message ids that are kept while the mailbox moves to another node.
const MOVING_MAX: usize = 1 << 18;

#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The ids of the recently delivered messages, oldest first.
    delivered: VecDeque<MessageId>,
    is_moving: bool,
    /// The ids that the old mailbox has delivered, which the new one may deliver again.
    duplicates: BTreeSet<MessageId>,
}

impl Recent {
    /// Records a message id, and returns whether the message has not been delivered before.
    pub(super) fn is_new(&mut self, id: MessageId) -> bool {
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

//! Remembers the recent publishes, so that a retry delivers no message twice.

use std::collections::{HashMap, VecDeque};

use ringhold_model::RouterId;

/// The most publishes that are remembered. A batch counts as one.
const PUBLISHES_MAX: usize = 16_384;
/// The most messages in them, whose counts take 4 MiB.
const MESSAGES_MAX: usize = 512 * 1_024;

type Id = (RouterId, u64);

#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The receivers of each delivered message of a publish.
    receivers: HashMap<Id, Box<[u64]>>,
    /// The keys of `receivers`, oldest first.
    order: VecDeque<Id>,
    messages: usize,
}

impl Recent {
    /// Returns the receivers of each message that a publish has delivered so far.
    pub(super) fn receivers(&self, id: Id) -> &[u64] {
        self.receivers.get(&id).map_or(&[], |each| each)
    }

    pub(super) fn record(&mut self, id: Id, receivers: &[u64]) {
        self.messages += receivers.len();
        match self.receivers.insert(id, receivers.into()) {
            Some(earlier) => self.messages -= earlier.len(),
            None => self.order.push_back(id),
        }
        while (self.order.len() > PUBLISHES_MAX || self.messages > MESSAGES_MAX)
            && let Some(oldest) = self.order.pop_front()
        {
            self.messages -= self.receivers.remove(&oldest).map_or(0, |each| each.len());
        }
    }
}

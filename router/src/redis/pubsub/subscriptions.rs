//! What one connection has subscribed to, until it unsubscribes or is over.

use std::{collections::BTreeSet, sync::Arc};

use ringhold_model::wire::Topic;
use ringhold_rpc::Deadline;

use super::{hub::Hub, outbox::Outbox};

/// See the module.
#[derive(Debug)]
pub(in crate::redis) struct Subscriptions {
    hub: Arc<Hub>,
    /// Number of the connection.
    id: u64,
    /// Where the messages are.
    pub(in crate::redis) outbox: Outbox,
    /// Each once.
    pub(in crate::redis) topics: BTreeSet<Topic>,
    /// The last change.
    change: u64,
}

impl Subscriptions {
    /// None yet.
    pub(in crate::redis) fn new(hub: Arc<Hub>, id: u64) -> Self {
        Self { hub, id, outbox: Outbox::default(), topics: BTreeSet::new(), change: 0 }
    }

    /// Adds a topic. False: it was there.
    pub(in crate::redis) fn add(&mut self, topic: &Topic) -> bool {
        let is_new = self.topics.insert(topic.clone());
        if is_new {
            self.change = self.hub.subscribe(self.id, &self.outbox, topic);
        }
        is_new
    }

    /// Removes one. False: it was not there.
    pub(in crate::redis) fn remove(&mut self, topic: &Topic) -> bool {
        let was_there = self.topics.remove(topic);
        if was_there {
            self.change = self.hub.unsubscribe(self.id, topic, self.topics.is_empty());
        }
        was_there
    }

    /// Waits until publishes through any router act by the changes so far. False: the deadline came first.
    pub(in crate::redis) async fn confirmed(&self, deadline: Deadline) -> bool {
        self.hub.confirmed(self.change, deadline).await
    }
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        while let Some(topic) = self.topics.pop_first() {
            self.hub.unsubscribe(self.id, &topic, self.topics.is_empty());
        }
    }
}

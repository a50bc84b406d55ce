//! What one connection has subscribed to, until it unsubscribes or is over.

use std::{collections::BTreeSet, sync::Arc};

use ringhold_model::wire::Topic;
use ringhold_rpc::Deadline;

use super::{hub::Hub, outbox::Outbox};
use crate::changes::Notifications;

/// See the module.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    hub: Arc<Hub>,
    /// Number of the connection.
    id: u64,
    /// Where the messages are.
    pub(crate) outbox: Outbox,
    /// Each once.
    pub(crate) topics: BTreeSet<Topic>,
    /// The databases whose keyspace notifications it may get.
    pub(crate) notifications: Notifications,
    /// The last change.
    change: u64,
}

impl Subscriptions {
    /// None yet.
    pub(crate) fn new(hub: Arc<Hub>, id: u64) -> Self {
        Self {
            hub,
            id,
            outbox: Outbox::default(),
            topics: BTreeSet::new(),
            notifications: Notifications::new(id),
            change: 0,
        }
    }

    /// Adds a topic. False: it was there.
    pub(crate) fn add(&mut self, topic: &Topic) -> bool {
        let is_new = self.topics.insert(topic.clone());
        if is_new {
            self.change = self.hub.subscribe(self.id, &self.outbox, topic);
        }
        is_new
    }

    /// Removes one. False: it was not there.
    pub(crate) fn remove(&mut self, topic: &Topic) -> bool {
        let was_there = self.topics.remove(topic);
        if was_there {
            self.change = self.hub.unsubscribe(self.id, topic, self.topics.is_empty());
        }
        was_there
    }

    /// Waits until publishes through any router act by the changes so far. False: the deadline came first.
    pub(crate) async fn confirmed(&self, deadline: Deadline) -> bool {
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

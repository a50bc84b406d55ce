//! One connection's subscriptions to pub/sub topics and keyspace notifications.

use std::{collections::BTreeSet, sync::Arc};

use ringhold_model::wire::Topic;
use ringhold_rpc::Deadline;

use crate::{
    changes::Notifications,
    pubsub::{Hub, Outbox},
};

/// One connection's subscriptions. Dropping it unsubscribes from all of them.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    hub: Arc<Hub>,
    /// The connection id.
    id: u64,
    /// The messages that wait to be sent to the client.
    pub(crate) outbox: Outbox,
    /// The subscribed channels and patterns.
    pub(crate) topics: BTreeSet<Topic>,
    /// The connection's subscriptions to keyspace notifications.
    pub(crate) notifications: Notifications,
    /// The hub's sequence number for this connection's last subscription change.
    change: u64,
}

impl Subscriptions {
    /// Creates an empty set of subscriptions.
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

    /// Subscribes to a topic. Returns false if the connection was already subscribed.
    pub(crate) fn add(&mut self, topic: &Topic) -> bool {
        let is_new = self.topics.insert(topic.clone());
        if is_new {
            self.change = self.hub.subscribe(self.id, &self.outbox, topic);
        }
        is_new
    }

    /// Unsubscribes from a topic. Returns false if the connection was not subscribed.
    pub(crate) fn remove(&mut self, topic: &Topic) -> bool {
        let was_there = self.topics.remove(topic);
        if was_there {
            self.change = self.hub.unsubscribe(self.id, topic, self.topics.is_empty());
        }
        was_there
    }

    /// Waits until all changes so far are in effect for publishes through any router. Returns false if the deadline
    /// passes first.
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

//! The pub/sub subscriptions of one worker's connections, and the delivery of messages to them.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_commands::Error;
use ringhold_commands::glob::prefix_of;
use ringhold_model::{
    key::key_text,
    pattern::{Pattern, PatternMap},
    wire::{Message, Topic},
};
use ringhold_router_core::usage::Reservation;
use ringhold_rpc::Deadline;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::outbox::{Backlog, Delivery, Outbox, Published};

/// The maximum memory for the subscriptions of one namespace on one worker, in bytes as estimated by [`cost`].
const SUBSCRIPTION_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The maximum total matching cost ([`weight`]) of one namespace's patterns on one worker. It bounds how long a publish
/// occupies the worker, and how long it holds the node's pub/sub lock. All namespaces share both.
const PATTERN_WEIGHT_MAX: usize = 1_024;
/// The maximum size of the undelivered messages of one namespace on one worker, in bytes. Beyond that, the slowest
/// subscribers are disconnected.
const BACKLOG_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The subscription table of one worker.
#[derive(Debug, Default)]
pub(crate) struct Hub {
    /// Never locked across an `.await`.
    state: Mutex<State>,
    /// Notified at each subscription change.
    pub(super) changed: Notify,
    /// The sequence number of the last subscription change that the node's mailbox has applied.
    confirmed: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct State {
    /// The sequence number of the last subscription change.
    changes: u64,
    /// The ids of the connections that are subscribed to each topic.
    topics: HashMap<Topic, BTreeSet<u64>>,
    /// The topics whose subscriber count has not been sent to the node yet.
    unsent: BTreeSet<Topic>,
    /// The namespaces that have subscribers.
    namespaces: HashMap<String, Namespace>,
}

#[derive(Debug, Default)]
struct Namespace {
    /// The subscribers' outboxes, by connection id.
    outboxes: BTreeMap<u64, Outbox>,
    /// The namespace's pattern subscriptions.
    patterns: PatternMap<Topic, ()>,
    pattern_weight: usize,
    memory: Reservation,
    backlog: Backlog,
}

impl Hub {
    /// Returns an error if the new subscriptions would exceed the namespace's memory or pattern limit.
    pub(crate) fn check_limits<'t>(
        &self,
        namespace: &str,
        topics: impl Iterator<Item = &'t Topic>,
    ) -> Result<(), Error> {
        let state = self.state.lock();
        let own = state.namespaces.get(namespace);
        let (mut bytes, mut weights) = own.map_or((0, 0), |own| (own.memory.bytes(), own.pattern_weight));
        let before = bytes;
        for topic in topics {
            bytes += cost(topic);
            weights += if state.topics.contains_key(topic) { 0 } else { weight(topic) };
        }
        if bytes > SUBSCRIPTION_BYTES_MAX {
            let text = format!(
                "the subscriptions of this namespace may take {SUBSCRIPTION_BYTES_MAX} bytes on a router worker"
            );
            return Err(Error::new(text));
        }
        if weights > PATTERN_WEIGHT_MAX {
            return Err(Error::new(format!(
                "this namespace may have {PATTERN_WEIGHT_MAX} short patterns on a router worker, not counting those of the form prefix*"
            )));
        }
        Ok(Reservation::default().resize(bytes - before)?)
    }

    /// Adds a subscription of a connection. Returns the sequence number of the change.
    pub(crate) fn subscribe(&self, id: u64, outbox: &Outbox, topic: &Topic) -> u64 {
        let state = &mut *self.state.lock();
        let own = state.namespaces.entry(topic.namespace.clone()).or_default();
        own.outboxes.entry(id).or_insert_with(|| outbox.clone());
        own.memory.resize_anyway(own.memory.bytes() + cost(topic));
        let subscribers = state.topics.entry(topic.clone()).or_default();
        if subscribers.is_empty()
            && let Some(pattern) = compiled(topic)
        {
            own.patterns.insert(pattern, topic.clone(), ());
            own.pattern_weight += weight(topic);
        }
        subscribers.insert(id);
        self.record_change(state, topic)
    }

    /// Removes a subscription, and the connection's outbox if it was its last one. Returns the sequence number of the
    /// change.
    pub(crate) fn unsubscribe(&self, id: u64, topic: &Topic, is_last: bool) -> u64 {
        let state = &mut *self.state.lock();
        if let (Some(subscribers), Some(own)) =
            (state.topics.get_mut(topic), state.namespaces.get_mut(&topic.namespace))
        {
            subscribers.remove(&id);
            own.memory.resize_anyway(own.memory.bytes() - cost(topic));
            if subscribers.is_empty() {
                state.topics.remove(topic);
                if let Some(pattern) = compiled(topic) {
                    own.patterns.remove(&pattern, topic);
                    own.pattern_weight -= weight(topic);
                }
            }
            if is_last && own.outboxes.remove(&id).is_some() && own.outboxes.is_empty() {
                state.namespaces.remove(&topic.namespace);
            }
        }
        self.record_change(state, topic)
    }

    fn record_change(&self, state: &mut State, topic: &Topic) -> u64 {
        state.changes += 1;
        state.unsent.insert(topic.clone());
        self.changed.notify_one();
        state.changes
    }

    /// Waits until a subscription change is in effect for publishes through any router. Returns false if the deadline
    /// passes first.
    pub(crate) async fn confirmed(&self, change: u64, deadline: Deadline) -> bool {
        let mut confirmed = self.confirmed.subscribe();
        let waited = tokio::time::timeout(deadline.remaining(), confirmed.wait_for(|known| *known >= change)).await;
        waited.is_ok_and(|known| known.is_ok())
    }

    /// Returns whether the worker has no subscriptions.
    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().topics.is_empty()
    }

    /// Confirms all changes if the worker has no subscriptions, because no mailbox needs to be updated then. Returns
    /// whether it has none.
    pub(super) fn confirm_if_idle(&self) -> bool {
        let mut state = self.state.lock();
        let is_idle = state.topics.is_empty();
        if is_idle {
            state.unsent.clear();
            self.confirm(state.changes);
        }
        is_idle
    }

    /// Marks every topic as changed, so that all are sent to a new mailbox.
    pub(super) fn mark_all_changed(&self) {
        let mut state = self.state.lock();
        let State { unsent, topics, .. } = &mut *state;
        unsent.extend(topics.keys().cloned());
        self.changed.notify_one();
    }

    /// Returns all topics with their subscriber counts.
    pub(super) fn all_topics(&self) -> Vec<(Topic, u64)> {
        self.state.lock().topics.iter().map(|(topic, subscribers)| (topic.clone(), subscribers.len() as u64)).collect()
    }

    /// Removes and returns the changed topics with their subscriber counts, and the sequence number of the last change.
    pub(super) fn changes(&self) -> (Vec<(Topic, u64)>, u64) {
        let mut state = self.state.lock();
        let unsent = std::mem::take(&mut state.unsent);
        let count = |topic: &Topic| state.topics.get(topic).map_or(0, |subscribers| subscribers.len() as u64);
        let changes = unsent.into_iter().map(|topic| {
            let count = count(&topic);
            (topic, count)
        });
        (changes.collect(), state.changes)
    }

    /// Records that the mailbox has applied all changes up to this sequence number.
    pub(super) fn confirm(&self, change: u64) {
        self.confirmed.send_modify(|known| *known = change.max(*known));
    }

    /// Delivers a message to all matching subscribers.
    pub(super) fn deliver(&self, message: &Message<'_>) {
        let start = Instant::now();
        self.deliver_to(message, |_| true);
        // One task delivers the messages of all namespaces, so it has no meter.
        if let Some(own) = self.state.lock().namespaces.get(&*message.namespace) {
            own.memory.charge_time(start.elapsed());
        }
    }

    /// Delivers a message to the matching subscribers whose connection id passes `is_allowed`.
    pub(crate) fn deliver_to(&self, message: &Message<'_>, is_allowed: impl Fn(u64) -> bool) {
        let state = self.state.lock();
        let Some(own) = state.namespaces.get(&*message.namespace) else { return };
        let exact = Topic { namespace: message.namespace.to_string(), name: message.channel.to_vec(), pattern: None };
        let text = key_text(&message.channel);
        let patterns = own.patterns.matching(&text).into_iter().map(|(topic, ())| topic);
        let matches: Vec<_> =
            std::iter::once(&exact).chain(patterns).filter_map(|topic| state.topics.get_key_value(topic)).collect();
        if matches.is_empty() {
            return;
        }
        let receivers = matches.iter().map(|(_, subscribers)| subscribers.len()).sum();
        let published = Arc::new(Published::new(message, receivers, &own.backlog));
        for (topic, subscribers) in matches {
            let pattern = topic.pattern.as_ref().map(|_| Bytes::copy_from_slice(&topic.name));
            for outbox in subscribers.iter().filter(|id| is_allowed(**id)).filter_map(|id| own.outboxes.get(id)) {
                outbox.push(Delivery { pattern: pattern.clone(), message: published.clone() });
            }
        }
        drop(published);
        while own.backlog.exceeds(BACKLOG_BYTES_MAX) {
            let behind = own.outboxes.values().filter(|outbox| outbox.bytes() > 0);
            let Some(slowest) = behind.max_by_key(|outbox| outbox.bytes()) else { break };
            slowest.close();
        }
    }

    /// Disconnects one subscriber, because it may have missed messages.
    pub(crate) fn disconnect(&self, namespace: &str, id: u64) {
        self.state
            .lock()
            .namespaces
            .get(namespace)
            .and_then(|own| own.outboxes.get(&id))
            .into_iter()
            .for_each(Outbox::close);
    }

    /// Disconnects all subscribers, because they may have missed messages.
    pub(super) fn disconnect_all(&self) {
        let state = self.state.lock();
        state.namespaces.values().flat_map(|own| own.outboxes.values()).for_each(Outbox::close);
    }
}

/// Returns the approximate memory use of one subscription, in bytes. A pattern costs more because it is compiled.
fn cost(topic: &Topic) -> usize {
    128 + 2 * topic.name.len() + topic.pattern.as_ref().map_or(0, |text| 1_024 + 8 * text.len())
}

fn compiled(topic: &Topic) -> Option<Pattern> {
    Pattern::parse(topic.pattern.as_deref()?).ok()
}

/// Returns the matching work that a topic can add to every publish in its namespace: one unit per 64 bytes of a
/// pattern. Channels and patterns of the form `prefix*` add none, because they are found by lookup.
fn weight(topic: &Topic) -> usize {
    let Some(text) = &topic.pattern else { return 0 };
    let prefix = prefix_of(&topic.name);
    // Pattern matching treats all non-UTF-8 bytes as equal, so any number of prefixes that contain them can match one
    // channel. Such prefixes therefore count as full patterns.
    let is_looked_up = matches!(&topic.name[prefix.len()..], b"" | b"*") && std::str::from_utf8(prefix).is_ok();
    if is_looked_up { 0 } else { text.len().div_ceil(64) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_namespace_has_its_own_budget_for_subscriptions() {
        let (hub, outbox) = (Hub::default(), Outbox::default());
        let topic = |namespace: &str, n: usize| Topic {
            namespace: namespace.into(),
            name: [&n.to_be_bytes()[..], &[0; 4_000]].concat(),
            pattern: None,
        };
        let has_room = |namespace| hub.check_limits(namespace, std::iter::once(&topic(namespace, 0))).is_ok();
        for n in 0..SUBSCRIPTION_BYTES_MAX / cost(&topic("greedy", 0)) {
            hub.subscribe(1, &outbox, &topic("greedy", n));
        }
        assert!(!has_room("greedy") && has_room("other"));
        hub.unsubscribe(1, &topic("greedy", 0), false);
        assert!(has_room("greedy"));
    }

    #[test]
    fn the_slowest_subscriber_of_a_namespace_pays_for_its_backlog() {
        let (hub, payload) = (Hub::default(), vec![0; 1 << 20]);
        let subscribe = |id, namespace: &str, channel: u8| {
            let outbox = Outbox::default();
            hub.subscribe(id, &outbox, &Topic { namespace: namespace.into(), name: vec![channel], pattern: None });
            outbox
        };
        let publish = |namespace: &str, channel: u8, count| {
            let message =
                Message { namespace: namespace.into(), channel: vec![channel].into(), payload: (&payload[..]).into() };
            (0..count).for_each(|_| hub.deliver(&message));
        };
        let audience: Vec<_> = (0..200).map(|id| subscribe(id, "calm", 0)).collect();
        publish("calm", 0, 31);
        let stuck: Vec<_> = (0..5).map(|channel| subscribe(200 + u64::from(channel), "busy", channel)).collect();
        (0..5).for_each(|channel| publish("busy", channel, if channel == 2 { 30 } else { 25 }));
        assert_eq!(
            stuck.iter().map(|outbox| outbox.next().is_err()).collect::<Vec<_>>(),
            [false, false, true, false, false]
        );
        assert!(audience.iter().all(|outbox| outbox.next().is_ok()), "a message counts once for all its receivers");
    }
}

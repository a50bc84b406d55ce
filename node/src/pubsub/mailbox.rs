//! A mailbox: one router worker's subscriptions, and the messages that wait for it.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use ringhold_model::{
    RouterId,
    pattern::{Pattern, PatternMap},
    wire::{FEED_REPLY_BYTES_MAX, Message, Topic},
};
use tokio::{sync::Notify, time::Instant};

/// Capacity of the message buffer that all namespaces of a mailbox share, in bytes.
pub(super) const SHARED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Bytes that each namespace may have waiting when the shared buffer is full; one message always fits.
const OWN_BYTES_MAX: usize = 256 * 1024;

/// A message with its id.
pub(super) type Published = ((RouterId, u64), Message<'static>);

#[derive(Debug)]
pub(super) struct Mailbox {
    /// Subscriptions by namespace, so that a message is matched only against the patterns of its own namespace.
    namespaces: HashMap<String, Subscriptions>,
    waiting: VecDeque<Arc<Published>>,
    waiting_bytes: usize,
    /// The share of `waiting_bytes` of each namespace that has messages waiting.
    bytes_by_namespace: HashMap<String, usize>,
    /// The sequence number of the oldest waiting message.
    first: u64,
    pub(super) polled_at: Instant,
    pub(super) notify: Arc<Notify>,
}

/// The number of subscribed clients for each channel and pattern of a namespace.
#[derive(Debug, Default)]
struct Subscriptions {
    channels: HashMap<Vec<u8>, u64>,
    patterns: PatternMap<Topic, u64>,
}

impl Mailbox {
    pub(super) fn begin() -> Self {
        Self {
            namespaces: HashMap::new(),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            bytes_by_namespace: HashMap::new(),
            first: 0,
            polled_at: Instant::now(),
            notify: Arc::default(),
        }
    }

    /// Sets how many clients have subscribed to a topic.
    pub(super) fn set(&mut self, topic: Topic, clients: u64) {
        let namespace = topic.namespace.clone();
        let own = self.namespaces.entry(namespace.clone()).or_default();
        match topic.pattern.as_deref().map(Pattern::parse) {
            None if clients == 0 => _ = own.channels.remove(&topic.name),
            None => _ = own.channels.insert(topic.name, clients),
            Some(Ok(pattern)) if clients == 0 => own.patterns.remove(&pattern, &topic),
            Some(Ok(pattern)) => own.patterns.insert(pattern, topic, clients),
            // An invalid pattern can be ignored, because routers validate patterns before they send them.
            Some(Err(_)) => {}
        }
        if own.channels.is_empty() && own.patterns.is_empty() {
            self.namespaces.remove(&namespace);
        }
    }

    /// Returns the topics of a namespace, each with its number of clients.
    pub(super) fn topics(&self, namespace: &str) -> impl Iterator<Item = (Topic, u64)> {
        self.namespaces.get_key_value(namespace).into_iter().flat_map(|(namespace, own)| {
            let channel = |name: &Vec<u8>| Topic { namespace: namespace.clone(), name: name.clone(), pattern: None };
            let channels = own.channels.iter().map(move |(name, clients)| (channel(name), *clients));
            channels.chain(own.patterns.iter().map(|(topic, clients)| (topic.clone(), *clients)))
        })
    }

    /// Returns how many clients receive a message. `text` is its channel in the form that patterns match against.
    pub(super) fn clients_of(&self, message: &Message<'_>, text: &str) -> u64 {
        let Some(own) = self.namespaces.get(&*message.namespace) else { return 0 };
        let matching = own.patterns.matching(text).into_iter();
        own.channels.get(&*message.channel).copied().unwrap_or_default()
            + matching.map(|(_, clients)| clients).sum::<u64>()
    }

    /// Returns whether a message fits into the shared buffer or into its namespace's own share.
    pub(super) fn has_room(&self, message: &Message<'_>) -> bool {
        self.waiting_bytes + size(message) <= SHARED_BYTES_MAX
            || self.bytes_by_namespace.get(&*message.namespace).is_none_or(|own| own + size(message) <= OWN_BYTES_MAX)
    }

    pub(super) fn has_subscribers(&self) -> bool {
        !self.namespaces.is_empty()
    }

    pub(super) fn push(&mut self, published: &Arc<Published>) {
        let message = &published.1;
        self.waiting_bytes += size(message);
        *self.bytes_by_namespace.entry(message.namespace.to_string()).or_default() += size(message);
        self.waiting.push_back(published.clone());
    }

    /// Drops the messages before number `from`, which the router has received. Returns `None` if `from` is beyond the
    /// messages that were ever queued.
    pub(super) fn acknowledge(&mut self, from: u64) -> Option<()> {
        while self.first < from {
            let (_, arrived) = &*self.waiting.pop_front()?;
            self.waiting_bytes -= size(arrived);
            self.first += 1;
            let own = self.bytes_by_namespace.get_mut(&*arrived.namespace)?;
            *own -= size(arrived);
            if *own == 0 {
                self.bytes_by_namespace.remove(&*arrived.namespace);
            }
        }
        Some(())
    }

    /// Returns the oldest waiting messages that fit into one response, but at least one if any are waiting.
    pub(super) fn next(&self) -> Vec<Arc<Published>> {
        let mut bytes = 0;
        let fits = |published: &&Arc<Published>| {
            let message = &published.1;
            bytes += size(message);
            bytes <= FEED_REPLY_BYTES_MAX || bytes == size(message)
        };
        self.waiting.iter().take_while(fits).cloned().collect()
    }
}

/// Returns the approximate memory use of a message, in bytes.
fn size(message: &Message<'_>) -> usize {
    /// Estimated overhead of a message's allocations and its queue slot, in bytes.
    const PARTS_BYTES: usize = 128;
    message.namespace.len() + message.channel.len() + message.payload.len() + PARTS_BYTES
}

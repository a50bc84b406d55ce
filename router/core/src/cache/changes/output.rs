//! Delivers the updates of a shared feed to its subscriptions.
//!
//! A subscription that wants only the keys with a prefix sleeps in an index once it has read everything. So an update
//! costs nothing for the listeners that it does not concern.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use ringhold_model::{
    events::EventKind,
    pattern::{Pattern, PatternMap},
};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    oneshot,
};

use super::{Batch, Position, ResetCause};

/// The maximum number of batches that are buffered for the slowest listener. A listener that is further behind replays
/// from the nodes' logs.
const BACKLOG_MAX: usize = 256;

#[derive(Clone, Debug)]
pub(super) enum Update {
    Started(Position),
    Events(Arc<Batch>),
    Broken(ResetCause),
    /// The subscription has slept until this position, because no event concerned it.
    Skipped(Position),
}

/// A receiver, and the position before its first update.
type Awakened = (broadcast::Receiver<Update>, Position);

#[derive(Debug)]
pub(super) struct Output {
    /// Sending and subscribing both take this lock, so a subscription gets exactly the updates after the position that
    /// it reads.
    state: Mutex<State>,
    updates: broadcast::Sender<Update>,
}

#[derive(Debug, Default)]
struct State {
    /// The position after the last update; `None` while the merge is starting.
    position: Option<Position>,
    /// The sleeping subscriptions by id, and the index of their prefixes.
    sleepers: HashMap<u64, (Pattern, oneshot::Sender<Awakened>)>,
    by_prefix: PatternMap<u64, ()>,
    last_id: u64,
}

impl State {
    fn remove(&mut self, id: u64) -> Option<oneshot::Sender<Awakened>> {
        let (prefix, sender) = self.sleepers.remove(&id)?;
        self.by_prefix.remove(&prefix, &id);
        Some(sender)
    }

    /// Takes the sleepers that an update concerns out of the index.
    fn take_concerned(&mut self, update: &Update) -> Vec<oneshot::Sender<Awakened>> {
        let mut concerned = Vec::new();
        match update {
            _ if self.sleepers.is_empty() => {}
            Update::Events(batch) if batch.events.iter().all(|event| event.change.kind != EventKind::Clear) => {
                for event in &batch.events {
                    let ids: Vec<u64> =
                        self.by_prefix.matching(&event.change.key).iter().map(|(id, ())| **id).collect();
                    concerned.extend(ids.into_iter().filter_map(|id| self.remove(id)));
                }
            }
            _ => {
                self.by_prefix = PatternMap::default();
                concerned.extend(self.sleepers.drain().map(|(_, (_, sender))| sender));
            }
        }
        concerned
    }
}

impl Output {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), updates: broadcast::Sender::new(BACKLOG_MAX) })
    }

    pub(super) fn send(&self, update: Update) {
        let mut state = self.state.lock();
        for sleeper in state.take_concerned(&update) {
            // Subscriptions sleep only while there is a position, and leave the index before they are dropped.
            let _ = sleeper.send((self.updates.subscribe(), state.position.clone().unwrap_or_default()));
        }
        state.position = match &update {
            Update::Started(position) | Update::Skipped(position) => Some(position.clone()),
            Update::Events(batch) => Some(batch.end.clone()),
            Update::Broken(_) => None,
        };
        // Sending fails only if all subscriptions sleep or have just been dropped.
        let _ = self.updates.send(update);
    }

    /// Returns a subscription to future updates, and the position before the first of them.
    pub(super) fn subscribe(self: &Arc<Self>) -> (Subscription, Option<Position>) {
        let state = self.state.lock();
        (Subscription { output: self.clone(), mode: Mode::Awake(self.updates.subscribe()) }, state.position.clone())
    }
}

#[derive(Debug)]
pub(super) struct Subscription {
    output: Arc<Output>,
    mode: Mode,
}

#[derive(Debug)]
enum Mode {
    Awake(broadcast::Receiver<Update>),
    Asleep { id: u64, awakened: oneshot::Receiver<Awakened> },
}

impl Subscription {
    /// Waits for the next update. With a `prefix`, it may skip updates that concern no such key. This method is cancel
    /// safe.
    pub(super) async fn next(&mut self, prefix: Option<&Pattern>) -> Result<Update, RecvError> {
        if let (Mode::Awake(updates), Some(prefix)) = (&self.mode, prefix) {
            let mut state = self.output.state.lock();
            if updates.is_empty() && state.position.is_some() {
                state.last_id += 1;
                let (id, (sender, awakened)) = (state.last_id, oneshot::channel());
                state.by_prefix.insert(prefix.clone(), id, ());
                state.sleepers.insert(id, (prefix.clone(), sender));
                self.mode = Mode::Asleep { id, awakened };
            }
        }
        match &mut self.mode {
            Mode::Awake(updates) => updates.recv().await,
            Mode::Asleep { awakened, .. } => {
                let (updates, position) = awakened.await.map_err(|_| RecvError::Closed)?;
                self.mode = Mode::Awake(updates);
                Ok(Update::Skipped(position))
            }
        }
    }

    /// Returns the position up to which no event has concerned this subscription, if it sleeps.
    pub(super) fn skipped(&self) -> Option<Position> {
        let Mode::Asleep { id, .. } = &self.mode else { return None };
        let state = self.output.state.lock();
        state.position.clone().filter(|_| state.sleepers.contains_key(id))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        if let Mode::Asleep { id, .. } = self.mode {
            self.output.state.lock().remove(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use ringhold_model::{
        NodeId,
        config::Backend,
        wire::{ChangeEvent, LogCursor},
    };

    use super::*;
    use crate::cache::changes::Event;

    fn at(feed_index: u64) -> Position {
        Position { feed_index, ..Position::default() }
    }

    fn change(feed_index: u64, kind: EventKind, key: &str) -> Update {
        let (names, version) = Default::default();
        let (key, backend, cursor) =
            (key.into(), Backend::Memory, LogCursor { run: Default::default(), offset: feed_index });
        let change = ChangeEvent { kind, key, backend, names, version, is_new: false, origin: None };
        let events = vec![Event { change, node: NodeId(1), cursor, feed_index }];
        Update::Events(Arc::new(Batch { start: at(feed_index - 1), events, end: at(feed_index) }))
    }

    /// Returns the updates that a subscription has ready.
    fn ready(subscription: &mut Subscription, pattern: &str) -> Vec<String> {
        let prefix = Pattern::parse(pattern).expect("the pattern is valid").prefix_only();
        let describe = |update| match update {
            Ok(Update::Skipped(position)) => format!("skipped to {}", position.feed_index),
            Ok(Update::Events(batch)) => format!("event {}", batch.end.feed_index),
            other => format!("{other:?}"),
        };
        std::iter::from_fn(|| subscription.next(prefix.as_ref()).now_or_never()).map(describe).collect()
    }

    #[test]
    fn only_its_prefix_a_clear_or_a_reset_wakes_a_subscription() {
        let output = Output::new();
        output.send(Update::Started(at(0)));
        let (mut users, _) = output.subscribe();
        assert!(ready(&mut users, "user:*:name").is_empty());
        // These are more updates than a subscription that is awake may fall behind.
        (1..=1_000).for_each(|index| output.send(change(index, EventKind::Set, "page:1")));
        assert!(ready(&mut users, "user:*:name").is_empty());
        assert_eq!(users.skipped(), Some(at(1_000)));

        output.send(change(1_001, EventKind::Set, "user:1:name"));
        output.send(change(1_002, EventKind::Set, "page:1"));
        assert_eq!(users.skipped(), None, "the position must not pass an unread event");
        assert_eq!(ready(&mut users, "user:*:name"), ["skipped to 1000", "event 1001", "event 1002"]);
        output.send(change(1_003, EventKind::Clear, ""));
        assert_eq!(ready(&mut users, "user:*:name"), ["skipped to 1002", "event 1003"]);
        output.send(Update::Broken(ResetCause::Gap));
        assert_eq!(ready(&mut users, "user:*:name"), ["skipped to 1003", "Ok(Broken(Gap))"]);
    }

    #[test]
    fn a_dropped_subscription_leaves_the_index() {
        let output = Output::new();
        output.send(Update::Started(at(0)));
        let (mut users, _) = output.subscribe();
        ready(&mut users, "user:*");
        assert!(!output.state.lock().by_prefix.is_empty());
        drop(users);
        let state = output.state.lock();
        assert!(state.by_prefix.is_empty() && state.sleepers.is_empty());
    }
}

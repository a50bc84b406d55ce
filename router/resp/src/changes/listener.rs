//! Listens to the change feed of one namespace for the connections of one worker.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use ringhold_model::events::{EventKind, NotifyFlags};
use ringhold_router_core::{
    cache::{Cache, Event, Notice, ViewCell},
    usage,
};
use ringhold_rpc::Deadline;
use tokio::{
    sync::{Notify, watch},
    task::JoinSet,
};

use super::{audiences::Audiences, tracked::Tracked};
use crate::pubsub::Hub;

/// The number of events that are delivered before other connections may use the worker.
const EVENTS_PER_STEP: usize = 16;

/// The change feed listeners of one worker, by namespace.
#[derive(Debug)]
pub(crate) struct Listeners {
    cache: Cache,
    view: ViewCell,
    hub: Arc<Hub>,
    running: Mutex<BTreeMap<String, Weak<Listener>>>,
}

/// The change feed listener of one namespace. Its task ends when the last connection drops it.
#[derive(Debug)]
pub(super) struct Listener {
    pub state: Arc<State>,
    _task: JoinSet<()>,
}

#[derive(Debug)]
pub(super) struct State {
    namespace: String,
    view: ViewCell,
    hub: Arc<Hub>,
    pub tracked: Mutex<Tracked>,
    pub audiences: Mutex<Audiences>,
    /// Notified to start the listener even while keyspace notifications are off, as `CLIENT TRACKING` requires.
    wanted: Notify,
    is_ready: watch::Sender<bool>,
}

impl Listeners {
    pub(crate) fn new(cache: Cache, view: ViewCell, hub: Arc<Hub>) -> Self {
        Self { cache, view, hub, running: Mutex::default() }
    }

    /// Returns the listener of a namespace, creating it if needed. It starts once notifications are on, or
    /// [`State::ready`] has been called.
    pub(super) fn get_or_create(&self, namespace: &str) -> Arc<Listener> {
        let mut running = self.running.lock();
        if let Some(listener) = running.get(namespace).and_then(Weak::upgrade) {
            return listener;
        }
        running.retain(|_, listener| listener.strong_count() > 0);
        let (tracked, audiences, wanted, is_ready) = Default::default();
        let (view, hub) = (self.view.clone(), self.hub.clone());
        let state = Arc::new(State { namespace: namespace.into(), view, hub, tracked, audiences, wanted, is_ready });
        let task = JoinSet::from_iter([usage::inherit(state.clone().run(self.cache.clone()))]);
        let listener = Arc::new(Listener { state, _task: task });
        running.insert(namespace.into(), Arc::downgrade(&listener));
        listener
    }
}

impl State {
    /// Returns the namespace's `notify-keyspace-events` flags.
    pub(super) fn flags(&self) -> NotifyFlags {
        self.view.load().notify_flags(&self.namespace)
    }

    /// Returns whether the change feed is running, so that every later change causes an event or a reset.
    pub(super) fn is_ready(&self) -> bool {
        *self.is_ready.borrow()
    }

    /// Starts the listener and waits until it is ready. Returns false if the deadline passes first.
    pub(super) async fn ready(&self, deadline: Deadline) -> bool {
        self.wanted.notify_one();
        let mut is_ready = self.is_ready.subscribe();
        tokio::time::timeout(deadline.remaining(), is_ready.wait_for(|is_ready| *is_ready)).await.is_ok()
    }

    async fn run(self: Arc<Self>, cache: Cache) {
        loop {
            let changed = self.view.newer_than(self.view.load().index());
            if self.flags().is_on() {
                break;
            }
            tokio::select! {
                () = changed => {}
                () = self.wanted.notified() => break,
            }
        }
        let mut feed = cache.changes(&self.namespace, None);
        let (mut backend, mut was_ready) = (self.view.load().default_backend(), false);
        loop {
            let changed = self.view.newer_than(self.view.load().index());
            // If the default backend has changed, every key now refers to an item in another backend, so clients must
            // drop their caches.
            let former = std::mem::replace(&mut backend, self.view.load().default_backend());
            if former != backend {
                self.tracked.lock().invalidate_all();
            }
            let notice = tokio::select! {
                biased;
                notice = feed.next() => notice,
                () = changed => continue,
            };
            match notice {
                Notice::Ready => {
                    self.is_ready.send_replace(true);
                    if std::mem::replace(&mut was_ready, true) {
                        self.tracked.lock().invalidate_broadcasts();
                    }
                }
                Notice::Events(batch) => {
                    for events in batch.events.chunks(EVENTS_PER_STEP) {
                        self.deliver(events);
                        usage::pause().await;
                    }
                }
                // The listener was not ready, so no client relies on it and there is nothing to reset.
                Notice::Reset(_) if !self.is_ready.send_replace(false) => {}
                Notice::Reset(_) => {
                    self.tracked.lock().invalidate_all();
                    if self.flags().is_on() {
                        self.audiences.lock().disconnect(&self.hub);
                    }
                }
            }
        }
    }

    fn deliver(&self, events: &[Event]) {
        let (backend, flags) = (self.view.load().default_backend(), self.flags());
        let (mut tracked, audiences) = (self.tracked.lock(), self.audiences.lock());
        // Redis clients see only the default backend.
        for change in events.iter().map(|event| &event.change).filter(|change| change.backend == backend) {
            match change.kind {
                EventKind::Clear => tracked.invalidate_all(),
                _ => tracked.invalidate(&change.key, change.origin),
            }
            if flags.is_on() {
                audiences.notify(&self.hub, flags, change);
            }
        }
    }
}

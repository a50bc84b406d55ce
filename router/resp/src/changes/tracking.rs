//! One connection's `CLIENT TRACKING`.
//!
//! A key is tracked before its read is sent, and invalidations are written only between replies. So an invalidation of a change that races with
//! the read follows the read's reply, and the client drops the copy.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use ringhold_model::key::key_text;
use ringhold_router_core::cache::{Caller, OwnWrites, Permission, Reach, Scope};
use ringhold_rpc::Deadline;

use super::{InvalidationQueue, Listeners, Mode, TrackingOptions, listener::Listener, tracked::Tracker};

/// How long a tracking connection's first read in a newly selected database waits for that database's change feed to
/// start.
const START_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Tracking {
    id: u64,
    tracker: Arc<Tracker>,
    /// The listeners of the namespaces that the connection has used.
    listeners: BTreeMap<String, Arc<Listener>>,
    /// Whether `CLIENT CACHING` applies to the current command, or to the current transaction or script.
    pub is_flagged: bool,
}

impl Tracking {
    pub(crate) fn new(
        id: u64,
        caller: &Caller,
        invalidations: &Arc<InvalidationQueue>,
        options: TrackingOptions,
        script_writes: OwnWrites,
    ) -> Self {
        let (invalidations, script_writes) = (invalidations.clone(), Some(script_writes));
        let tracker = Arc::new(Tracker { options, caller: caller.clone(), invalidations, script_writes });
        Self { id, tracker, listeners: BTreeMap::new(), is_flagged: false }
    }

    pub(crate) fn options(&self) -> &TrackingOptions {
        &self.tracker.options
    }

    /// Returns where to record the writes of a script. With `NOLOOP`, all writes are recorded already.
    pub(crate) fn script_writes(&self) -> Option<OwnWrites> {
        self.tracker.script_writes.clone().filter(|_| self.options().own_writes.is_none())
    }

    /// Returns whether the connection's `REDIRECT` target has closed.
    pub(crate) fn has_broken_redirect(&self) -> bool {
        self.options().redirect.as_ref().is_some_and(|(_, target)| target.is_closed())
    }

    /// Tells the client to drop its whole cache.
    pub(crate) fn invalidate_all(&self) {
        self.tracker.recipient().into_iter().for_each(InvalidationQueue::invalidate_all);
    }

    /// Replaces the options and the caller's permissions, and keeps the tracked keys.
    pub(crate) fn update(&mut self, caller: &Caller, options: TrackingOptions) {
        let (invalidations, script_writes) = (self.tracker.invalidations.clone(), self.tracker.script_writes.clone());
        self.tracker = Arc::new(Tracker { options, caller: caller.clone(), invalidations, script_writes });
        self.listeners.values().for_each(|listener| listener.state.tracked.lock().add(self.id, &self.tracker));
    }

    /// Returns whether a caller may read all namespaces in which this connection tracks keys.
    pub(crate) fn is_allowed_for(&self, caller: &Caller) -> bool {
        let may_read =
            |namespace: &String| caller.check(Permission::Granted(Scope::Read, Reach::Keys), Some(namespace)).is_ok();
        self.listeners.keys().all(may_read)
    }

    /// Registers the connection with a namespace's listener. Returns whether the listener is ready by the deadline.
    pub(crate) async fn listen(&mut self, listeners: &Listeners, namespace: &str, deadline: Deadline) -> bool {
        let listener = self.listeners.entry(namespace.into()).or_insert_with(|| listeners.get_or_create(namespace));
        listener.state.tracked.lock().add(self.id, &self.tracker);
        listener.state.ready(deadline).await
    }

    /// Tracks the keys that the connection is about to read.
    pub(crate) async fn note_reads<'k>(
        &mut self,
        listeners: &Listeners,
        namespace: &str,
        keys: impl Iterator<Item = &'k Bytes>,
    ) {
        let mode = self.options().mode;
        if (mode == Mode::OptIn && !self.is_flagged) || (mode == Mode::OptOut && self.is_flagged) {
            return;
        }
        if !self.listeners.contains_key(namespace) {
            self.listen(listeners, namespace, Deadline::after(START_WAIT)).await;
        }
        let state = &self.listeners[namespace].state;
        for key in keys.filter(|key| mode != Mode::Broadcast || self.tracker.has_prefix_of(key)) {
            let key = key_text(key);
            if !state.is_ready() {
                // The change feed is not running, so the key's next change might be missed. Invalidate the key at once,
                // so that the client does not cache it.
                self.tracker.recipient().into_iter().for_each(|to| to.invalidate(&Arc::from(&*key)));
            } else if mode != Mode::Broadcast {
                state.tracked.lock().track(self.id, &key);
            }
        }
    }

    /// Queues invalidations for the keys that this connection writes, so that it receives them together with the
    /// write's reply, as in Redis. Through the change feed they would arrive a moment later.
    pub(crate) fn note_writes<'k>(&self, namespace: &str, keys: impl Iterator<Item = &'k Bytes>) {
        if let Some(listener) = self.listeners.get(namespace).filter(|_| self.options().own_writes.is_none()) {
            let mut tracked = listener.state.tracked.lock();
            keys.for_each(|key| tracked.invalidate_for(self.id, &key_text(key)));
        }
    }
}

impl Drop for Tracking {
    fn drop(&mut self) {
        self.listeners.values().for_each(|listener| listener.state.tracked.lock().remove(self.id));
    }
}

//! Lets the engine wake a peer's replication task when there is something to send.

use std::{collections::BTreeMap, sync::Arc};

use arc_swap::ArcSwap;
use ringhold_model::NodeId;
use tokio::sync::Notify;

/// One wake-up signal per peer. Every write reads the map; only the task that manages the peers changes it, and rarely.
#[derive(Debug, Default)]
pub(crate) struct Wakes(ArcSwap<BTreeMap<NodeId, Arc<Notify>>>);

impl Wakes {
    /// Wakes a peer's task without blocking. Does nothing if the peer has no task yet, because a new task checks for
    /// work first.
    pub(crate) fn wake(&self, node: NodeId) {
        if let Some(signal) = self.0.load().get(&node) {
            signal.notify_one();
        }
    }

    /// Wakes the tasks of all peers.
    pub(super) fn wake_all(&self) {
        self.0.load().values().for_each(|signal| signal.notify_one());
    }

    /// Registers a new peer task and returns its wake-up signal.
    pub(super) fn register(&self, node: NodeId) -> Arc<Notify> {
        let signal = Arc::new(Notify::new());
        let mut signals = BTreeMap::clone(&self.0.load());
        signals.insert(node, signal.clone());
        self.0.store(Arc::new(signals));
        signal
    }

    /// Unregisters a peer whose task is ending.
    pub(super) fn unregister(&self, node: NodeId) {
        let mut signals = BTreeMap::clone(&self.0.load());
        signals.remove(&node);
        self.0.store(Arc::new(signals));
    }
}

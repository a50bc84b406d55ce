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
        if let Some(bell) = self.0.load().get(&node) {
            bell.notify_one();
        }
    }

    /// Wakes the tasks of all peers.
    pub(super) fn wake_all(&self) {
        self.0.load().values().for_each(|bell| bell.notify_one());
    }

    /// Registers a new peer task and returns its wake-up signal.
    pub(super) fn enroll(&self, node: NodeId) -> Arc<Notify> {
        let bell = Arc::new(Notify::new());
        let mut bells = BTreeMap::clone(&self.0.load());
        bells.insert(node, bell.clone());
        self.0.store(Arc::new(bells));
        bell
    }

    /// Unregisters a peer whose task is ending.
    pub(super) fn dismiss(&self, node: NodeId) {
        let mut bells = BTreeMap::clone(&self.0.load());
        bells.remove(&node);
        self.0.store(Arc::new(bells));
    }
}

//! Publishes the newest applied cluster state to all threads.

use std::sync::Arc;

use arc_swap::ArcSwap;
use ringhold_model::cluster::ClusterState;
use tokio::sync::watch;

/// This process's copy of the cluster state. The state machine writes it, and so does the `borrow` module while the
/// local Raft is stalled. `cell` serves lock-free reads, and `changes` serves readers that wait for a newer state.
#[derive(Debug)]
pub(crate) struct View {
    cell: ArcSwap<ClusterState>,
    changes: watch::Sender<Arc<ClusterState>>,
    /// The state that this node's own state machine has applied. Unlike a state from another node, it includes the
    /// audit log and the outcomes of recent proposals.
    own: watch::Sender<Arc<ClusterState>>,
}

impl Default for View {
    fn default() -> Self {
        let state = Arc::new(ClusterState::default());
        let changes = watch::Sender::new(Arc::clone(&state));
        Self { cell: ArcSwap::new(Arc::clone(&state)), changes, own: watch::Sender::new(state) }
    }
}

impl View {
    /// Returns the newest state.
    pub(crate) fn state(&self) -> Arc<ClusterState> {
        self.cell.load_full()
    }

    /// Returns the newest state that this node has applied itself.
    pub(crate) fn own_state(&self) -> Arc<ClusterState> {
        Arc::clone(&self.own.borrow())
    }

    /// Returns a receiver that is notified of every newer state.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<ClusterState>> {
        self.changes.subscribe()
    }

    /// Returns a receiver that is notified of every state that this node has applied itself.
    pub(crate) fn subscribe_own(&self) -> watch::Receiver<Arc<ClusterState>> {
        self.own.subscribe()
    }

    /// Publishes a state that this node's state machine has applied.
    pub(crate) fn publish_own(&self, state: &Arc<ClusterState>) {
        self.own.send_replace(Arc::clone(state));
        self.publish(Arc::clone(state));
    }

    /// Publishes a state, unless the current one is newer. An equal index replaces the current state, so that the
    /// node's own complete state replaces a fetched one, which lacks the outcomes of proposals.
    pub(crate) fn publish(&self, state: Arc<ClusterState>) {
        self.changes.send_if_modified(|newest| {
            let is_new = state.applied >= newest.applied;
            if is_new {
                self.cell.store(Arc::clone(&state));
                *newest = state;
            }
            is_new
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetched_state_is_published_but_not_as_this_nodes_own() {
        let at = |applied| {
            let mut state = ClusterState::default();
            (state.applied, state.range_bits) = (applied, 1);
            Arc::new(state)
        };
        let view = View::default();
        view.publish_own(&at(3));
        view.publish(at(5));
        assert_eq!((view.state().applied, view.subscribe_own().borrow().applied), (5, 3));
        view.publish_own(&at(4));
        assert_eq!((view.state().applied, view.subscribe_own().borrow().applied), (5, 4));
    }
}

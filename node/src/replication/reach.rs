//! Tracks which peers are unreachable, and reports them to the control plane.

use std::{collections::BTreeSet, time::Duration};

use parking_lot::Mutex;
use ringhold_model::NodeId;
use ringhold_raft::Handle;
use tokio::time::Instant;

/// A peer counts as unreachable once all requests to it have failed for this long.
pub(super) const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);

/// The set of unreachable peers. The peers' tasks update it, and hold its lock only briefly.
pub(crate) struct Reach {
    control: Handle,
    lost: Mutex<BTreeSet<NodeId>>,
}

impl std::fmt::Debug for Reach {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reach").field("lost", &self.lost.lock()).finish_non_exhaustive()
    }
}

impl Reach {
    pub(crate) fn new(control: Handle) -> Self {
        Self { control, lost: Mutex::default() }
    }

    /// Returns whether a peer counts as unreachable.
    pub(crate) fn is_unreachable(&self, node: NodeId) -> bool {
        self.lost.lock().contains(&node)
    }

    pub(super) fn mark_unreachable(&self, node: NodeId) {
        if self.change(|lost| lost.insert(node)) {
            tracing::warn!(
                node.id = node.0,
                "the named node was not reached for {} s by replication from this node; check that it is running, and the network between them",
                UNREACHABLE_AFTER.as_secs()
            );
        }
    }

    pub(super) fn mark_reachable(&self, node: NodeId) {
        if self.change(|lost| lost.remove(&node)) {
            tracing::info!(node.id = node.0, "the named node no longer counts as unreachable for replication");
        }
    }

    fn change(&self, change: impl FnOnce(&mut BTreeSet<NodeId>) -> bool) -> bool {
        let mut lost = self.lost.lock();
        let is_changed = change(&mut lost);
        if is_changed {
            self.control.set_unreachable(lost.clone());
        }
        is_changed
    }
}

/// The time since which all requests to a peer have failed, or `None` if it is not failing.
#[derive(Debug, Default)]
pub(super) struct Failing(Option<Instant>);

impl Failing {
    /// Records that a request sent at `sent_at` has failed. Returns true if the peer now counts as unreachable.
    pub(super) fn failed(&mut self, sent_at: Instant, now: Instant) -> bool {
        let since = *self.0.get_or_insert(sent_at);
        now.saturating_duration_since(since) >= UNREACHABLE_AFTER
    }

    /// Returns the time at which a failing peer becomes unreachable unless it responds.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.map(|since| since + UNREACHABLE_AFTER)
    }

    /// Ends the run of failures, because the peer has responded or there is nothing to send to it.
    pub(super) fn reset(&mut self) {
        self.0 = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_unreachable_after_two_seconds_of_consecutive_failures() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut failing = Failing::default();
        assert!(!failing.failed(at(0), at(1)));
        assert!(!failing.failed(at(1_500), at(1_999)));
        failing.reset();
        assert!(!failing.failed(at(2_000), at(3_000)));
        assert!(failing.failed(at(3_900), at(4_000)));
        assert!(Failing::default().failed(at(0), at(2_000)), "one call that was silent for so long is enough");
    }
}

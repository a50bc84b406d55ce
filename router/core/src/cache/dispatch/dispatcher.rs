//! What one worker has to reach the nodes with.

use std::time::Duration;

use ringhold_model::{NamespaceId, RouterId};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{
    budget::Budget,
    claims::ClaimEnds,
    counters::Counters,
    fence::Unawaited,
    key_wait::KeyWaits,
    latency::Latencies,
    nodes::{Avoidance, NodeConnection, Nodes},
    op_window::OpWindow,
    pending::Reads,
    propose::Proposals,
};
use crate::cache::{transaction::KeyLocks, view::ViewCell};

/// After so long a call that only one node can answer looks whether its range has changed hands.
const LOOK_AFTER: Duration = Duration::from_millis(100);
/// In a namespace with transactions, a replica is asked only when the primary has not answered for this long.
pub(super) const STALLED_AFTER: Duration = Duration::from_millis(250);

/// Sends operations to the nodes that own their keys. One a worker thread, with its own connections and operation ids.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    pub view: ViewCell,
    pub nodes: Nodes,
    pub router: RouterId,
    pub window: OpWindow,
    pub(super) proposals: Proposals,
    pub(super) budget: Budget,
    pub(in crate::cache) counters: Counters,
    pub(super) claim_ends: ClaimEnds,
    pub(super) key_waits: KeyWaits,
    pub(super) fence_calls: Unawaited,
    pub(in crate::cache) key_locks: KeyLocks,
    /// How long calls with one read take, and those with more.
    latencies: [Latencies; 2],
}

/// What is the same for all operations of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    /// The namespace.
    pub namespace: NamespaceId,
    /// Who may answer reads.
    pub reads: Reads,
    /// When nobody waits any more.
    pub deadline: Deadline,
}

impl Dispatcher {
    /// A dispatcher with its own operation ids under `router`, a random number.
    pub(crate) fn new(view: ViewCell, nodes: Nodes, router: RouterId, counters: Counters) -> Self {
        let (window, proposals) = (OpWindow::new(), Proposals::new(router));
        let latencies = [Latencies::new(), Latencies::new()];
        let (budget, claim_ends) = (Budget::new(), ClaimEnds::default());
        Self {
            view,
            nodes,
            router,
            window,
            proposals,
            budget,
            counters,
            claim_ends,
            key_waits: KeyWaits::default(),
            fence_calls: Unawaited::default(),
            key_locks: KeyLocks::default(),
            latencies,
        }
    }

    /// When the answer to a call with so many operations is late, from its start.
    #[inline]
    pub(super) fn late_after(&self, namespace: NamespaceId, operations: usize, is_hedged: bool) -> Duration {
        match is_hedged {
            true if self.view.recent_holds.has(namespace) => STALLED_AFTER,
            true => self.latencies(operations).hedge_delay(),
            false => LOOK_AFTER,
        }
    }

    /// The nodes that the reads of a namespace avoid. With transactions, a primary must have stalled first.
    pub(super) fn avoidance(&self, namespace: NamespaceId, now: Instant) -> Avoidance {
        self.nodes.avoidance(now, self.view.recent_holds.has(namespace))
    }

    /// Notes an answer to so many operations. `sent_at`: when they were sent, if all are reads.
    #[inline]
    pub(super) fn heard(&self, process: &NodeConnection, operations: usize, sent_at: Option<Instant>) {
        process.health.answered();
        if let Some(sent_at) = sent_at {
            self.latencies(operations).record(sent_at.elapsed());
        }
    }

    #[inline]
    pub(super) fn latencies(&self, operations: usize) -> &Latencies {
        &self.latencies[usize::from(operations > 1)]
    }
}

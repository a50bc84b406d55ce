//! The dispatcher, which holds the state that one worker needs to call the nodes.

use std::time::Duration;

use ringhold_model::{FeatureLevel, NamespaceId, RouterId};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{
    budget::Budget,
    claims::ClaimEnds,
    counters::Counters,
    fence::Unawaited,
    latency::Latencies,
    nodes::{Avoidance, NodeConnection, Nodes},
    op_window::OpWindow,
    pacing::Pacing,
    pending::Reads,
    propose::Proposals,
};
use crate::{cache::transaction::KeyLocks, view::ViewCell};

/// The delay after which a call that cannot be hedged starts to check whether its range has a new primary.
const VIEW_CHECK_AFTER: Duration = Duration::from_millis(100);
/// The response delay after which a primary counts as stalled. In a namespace with transactions, reads are hedged only
/// after this delay, because a replica could show part of a transaction.
pub(super) const STALLED_AFTER: Duration = Duration::from_millis(250);

/// Sends operations to the nodes that own their keys. Each worker thread has its own dispatcher, with its own
/// connections and operation ids.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    pub view: ViewCell,
    pub nodes: Nodes,
    pub router: RouterId,
    pub window: OpWindow,
    pub pacing: Pacing,
    pub(super) proposals: Proposals,
    pub(super) budget: Budget,
    pub(in crate::cache) counters: Counters,
    pub(super) claim_ends: ClaimEnds,
    pub(super) fence_calls: Unawaited,
    pub(in crate::cache) key_locks: KeyLocks,
    /// The recent latencies of calls with a single read, and of calls with several reads.
    latencies: [Latencies; 2],
}

/// The parameters that all operations of a request share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    /// The namespace of the keys.
    pub namespace: NamespaceId,
    /// The replicas that may serve the reads.
    pub reads: Reads,
    /// The request's deadline.
    pub deadline: Deadline,
}

impl Dispatcher {
    /// Creates a dispatcher. `router` is a random id that makes its operation ids unique in the cluster.
    pub(crate) fn new(view: ViewCell, nodes: Nodes, router: RouterId, counters: Counters) -> Self {
        let (window, proposals) = (OpWindow::new(), Proposals::new(router));
        let latencies = [Latencies::new(), Latencies::new()];
        let (budget, claim_ends) = (Budget::new(), ClaimEnds::default());
        Self {
            view,
            nodes,
            router,
            window,
            pacing: Pacing::default(),
            proposals,
            budget,
            counters,
            claim_ends,
            fence_calls: Unawaited::default(),
            key_locks: KeyLocks::default(),
            latencies,
        }
    }

    /// Returns the time after which a call with this number of operations counts as slow.
    #[inline]
    pub(super) fn late_after(&self, namespace: NamespaceId, operations: usize, is_hedged: bool) -> Duration {
        match is_hedged {
            true if self.view.recent_holds.has(namespace) => STALLED_AFTER,
            true => self.latencies(operations).hedge_delay(),
            false => VIEW_CHECK_AFTER,
        }
    }

    /// Notes that transactions use a namespace, if its replicas could show a part of one.
    pub(in crate::cache) fn note_holds(&self, namespace: NamespaceId) {
        if self.view.load().state.level < FeatureLevel::ATOMIC_COMMITS {
            self.view.recent_holds.note(namespace);
        }
    }

    /// Returns the unhealthy nodes that the reads of a namespace should avoid. In a namespace with transactions, a node
    /// is avoided only if it has failed or has not responded for `STALLED_AFTER`.
    pub(super) fn avoidance(&self, namespace: NamespaceId, now: Instant) -> Avoidance {
        self.nodes.avoidance(now, self.view.recent_holds.has(namespace))
    }

    /// Marks a node as healthy after a response, and records the call's latency if `sent_at` is given. Pass `sent_at`
    /// only if all operations were reads.
    #[inline]
    pub(super) fn note_response(&self, connection: &NodeConnection, operations: usize, sent_at: Option<Instant>) {
        connection.health.responded();
        if let Some(sent_at) = sent_at {
            self.latencies(operations).record(sent_at.elapsed());
        }
    }

    #[inline]
    pub(super) fn latencies(&self, operations: usize) -> &Latencies {
        &self.latencies[usize::from(operations > 1)]
    }
}

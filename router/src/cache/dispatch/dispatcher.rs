//! What one worker has to reach the nodes with.

use std::time::Duration;

use ringhold_model::{NamespaceId, RouterId};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{
    budget::Budget,
    claims::ClaimEnds,
    counters::Counters,
    latency::Latencies,
    nodes::{Nodes, Process},
    op_window::OpWindow,
    pending::Reads,
    propose::Proposals,
};
use crate::cache::view::ViewCell;

/// After so long a call that only one node can answer looks whether its range has changed hands.
const LOOK_AFTER: Duration = Duration::from_millis(100);

/// Sends operations to the nodes that own their keys. One a worker thread, with its own connections and operation ids.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    pub(crate) view: ViewCell,
    pub(crate) nodes: Nodes,
    pub(crate) router: RouterId,
    pub(crate) window: OpWindow,
    pub(super) proposals: Proposals,
    pub(super) budget: Budget,
    pub(super) counters: Counters,
    pub(super) claim_ends: ClaimEnds,
    /// How long calls with one read take, and those with more.
    latencies: [Latencies; 2],
}

/// What is the same for all operations of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    /// The namespace.
    pub(crate) namespace: NamespaceId,
    /// Who may answer reads.
    pub(crate) reads: Reads,
    /// When nobody waits any more.
    pub(crate) deadline: Deadline,
}

impl Dispatcher {
    /// A dispatcher with its own operation ids under `router`, a random number.
    pub(crate) fn new(view: ViewCell, nodes: Nodes, router: RouterId, counters: Counters) -> Self {
        let (window, proposals) = (OpWindow::new(), Proposals::new(router));
        let latencies = [Latencies::new(), Latencies::new()];
        let (budget, claim_ends) = (Budget::new(), ClaimEnds::default());
        Self { view, nodes, router, window, proposals, budget, counters, claim_ends, latencies }
    }

    /// When the answer to a call with so many operations is late, from its start.
    pub(super) fn late_after(&self, operations: usize, is_hedged: bool) -> Duration {
        if is_hedged { self.latencies(operations).hedge_delay() } else { LOOK_AFTER }
    }

    /// Notes an answer to so many operations. `sent_at`: when they were sent, if all are reads.
    pub(super) fn heard(&self, process: &Process, operations: usize, sent_at: Option<Instant>) {
        process.health.answered();
        if let Some(sent_at) = sent_at {
            self.latencies(operations).record(sent_at.elapsed());
        }
    }

    pub(super) fn latencies(&self, operations: usize) -> &Latencies {
        &self.latencies[usize::from(operations > 1)]
    }
}

//! The Prometheus counters that the dispatchers of all workers share.

use prometheus_client::{metrics::counter::Counter, registry::Registry};
use ringhold_model::NodeId;

use crate::view::View;

/// The dispatch counters. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// The number of calls that sent reads to a second node because the first node was slow.
    pub(crate) hedged_reads: Counter,
    /// The number of reads that a replica served instead of the primary.
    pub(crate) replica_reads: Counter,
    /// The numbers of reads that nodes in the router's zone and in other zones served. They stay 0 without a zone.
    pub(crate) local_reads: Counter,
    pub(crate) remote_reads: Counter,
    /// The number of calls that retried operations.
    pub retries: Counter,
    /// The number of hedged reads and retries that were delayed or dropped because the retry budget was exhausted.
    pub(crate) exhausted: Counter,
    /// The number of times that a worker reset a namespace's change feed because it may have lost events.
    pub(crate) feed_resets: Counter,
}

impl Counters {
    /// Counts reads that `node` has served, as a replica or as the primary.
    pub(super) fn count_reads(&self, view: &View, (node, is_replica): (NodeId, bool), reads: u64) {
        if is_replica {
            self.replica_reads.inc_by(reads);
        }
        if let Some(local_nodes) = view.local_nodes.as_ref().filter(|_| reads > 0) {
            if local_nodes.contains(&node) { &self.local_reads } else { &self.remote_reads }.inc_by(reads);
        }
    }

    /// Adds the counters to `registry`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for (name, help, counter) in [
            (
                "ringhold_router_hedged_reads",
                "Calls whose reads were hedged to a second replica because the first was slow",
                &self.hedged_reads,
            ),
            ("ringhold_router_copy_reads", "Reads answered by a replica instead of the primary", &self.replica_reads),
            ("ringhold_router_local_reads", "Reads answered by a node in this router's zone", &self.local_reads),
            ("ringhold_router_remote_reads", "Reads answered by a node outside this router's zone", &self.remote_reads),
            ("ringhold_router_retries", "Requests to nodes that were retried", &self.retries),
            (
                "ringhold_router_retry_budget_exhausted",
                "Retries and hedged reads that were delayed or skipped because they exceeded a tenth of all requests",
                &self.exhausted,
            ),
            (
                "ringhold_router_change_feed_resets",
                "Times when a change feed may have lost events and was reset",
                &self.feed_resets,
            ),
        ] {
            registry.register(name, help, counter.clone());
        }
    }
}

//! The Prometheus counters that the dispatchers of all workers share.

use prometheus_client::{metrics::counter::Counter, registry::Registry};

/// The dispatch counters. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// The number of calls that sent reads to a second node because the first node was slow.
    pub(crate) hedged_reads: Counter,
    /// The number of reads that a replica served instead of the primary.
    pub(crate) replica_reads: Counter,
    /// The number of calls that retried operations.
    pub retries: Counter,
    /// The number of hedged reads and retries that were delayed or dropped because the retry budget was exhausted.
    pub(crate) exhausted: Counter,
    /// The number of times that a worker reset a namespace's change feed because it may have lost events.
    pub(crate) feed_resets: Counter,
}

impl Counters {
    /// Adds the counters to `registry`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for (name, help, counter) in [
            (
                "ringhold_router_hedged_reads",
                "Calls whose reads were hedged to a second replica because the first was slow",
                &self.hedged_reads,
            ),
            ("ringhold_router_copy_reads", "Reads answered by a replica instead of the primary", &self.replica_reads),
            ("ringhold_router_retries", "Calls that retried operations", &self.retries),
            (
                "ringhold_router_retry_budget_exhausted",
                "Hedges and retries put off or left out because they would have been more than a tenth of the requests",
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

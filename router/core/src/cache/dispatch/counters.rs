//! What the dispatchers of all workers count, for Prometheus.

use prometheus_client::{metrics::counter::Counter, registry::Registry};

/// Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// Calls with reads that were sent to a second node because the first did not answer in time.
    pub(crate) hedged_reads: Counter,
    /// Reads that a copy answered in place of the primary.
    pub(crate) copy_reads: Counter,
    /// Calls with operations that were sent before.
    pub retries: Counter,
    /// Times when a hedge or a retry was put off or left out because the budget did not allow it.
    pub(crate) exhausted: Counter,
    /// Times when a worker's change feed of a namespace may have lost events.
    pub(crate) feed_resets: Counter,
}

impl Counters {
    /// Has a registry show them.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for (name, help, counter) in [
            (
                "ringhold_router_hedged_reads",
                "Calls whose reads were hedged to a second replica because the first was slow",
                &self.hedged_reads,
            ),
            ("ringhold_router_copy_reads", "Reads answered by a replica instead of the primary", &self.copy_reads),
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

//! The state that the replication tasks share with the rest of the node.

use std::sync::Arc;

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use super::{backlog::FullLinks, reach::Reach, wakes::Wakes};
use crate::base::Base;

/// The part of a node that replication uses. It exists before the tasks start.
pub(crate) struct Replication {
    pub(super) base: Arc<Base>,
    /// The signals with which the engine wakes the replication tasks.
    pub(crate) wakes: Arc<Wakes>,
    pub(crate) reach: Reach,
    pub(crate) full_links: FullLinks,
    /// The round-trip times of replication messages. The buckets span 100 microseconds to about 3 seconds.
    pub(crate) round_trips: Histogram,
}

impl Replication {
    pub(crate) fn new(base: Arc<Base>) -> Self {
        Self {
            wakes: Arc::default(),
            full_links: FullLinks::default(),
            reach: Reach::new(base.control.clone()),
            round_trips: Histogram::new(exponential_buckets(0.0001, 2.0, 16)),
            base,
        }
    }
}

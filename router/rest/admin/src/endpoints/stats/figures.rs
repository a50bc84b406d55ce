//! The statistics of one backend in one namespace, for one node or summed over several. The sum is exact: counters and
//! histogram buckets are added, and rates are computed from the totals.

use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{HistogramParts, NodeStats, SpaceStats},
};

/// The statistics of one backend in one namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Figures {
    /// The counters and limits.
    pub space: SpaceStats,
    /// The histogram of the time to serve one frame of single-key operations, in microseconds. It is empty if latency
    /// is not tracked.
    pub latency_us: HistogramParts,
}

impl Figures {
    /// Extracts the statistics of one namespace and backend from a node's report. The counters are zero if the node has
    /// no entry for them.
    pub(crate) fn of_node(stats: &NodeStats, namespace: NamespaceId, backend: Backend) -> Self {
        let space = stats.spaces.iter().find(|space| space.namespace == namespace && space.backend == backend);
        Self {
            space: space.cloned().unwrap_or_else(|| SpaceStats::empty(namespace, backend)),
            latency_us: stats.latency_us.clone().unwrap_or_default(),
        }
    }

    /// Returns the sum of `figures`, or `None` if the iterator is empty.
    pub(crate) fn sum<'a>(figures: impl Iterator<Item = &'a Self>) -> Option<Self> {
        figures.cloned().reduce(|mut sum, other| {
            sum.space.add(&other.space);
            sum.latency_us.add(&other.latency_us);
            sum
        })
    }
}

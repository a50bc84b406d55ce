//! Each node's own report and the leader's view of its lease.

use std::collections::BTreeMap;

use ringhold_model::{
    NodeId,
    wire::{NodeLease, NodeStats, ProgressReply},
};

/// An amount of data, in records and bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Amount {
    /// The number of records.
    pub keys: u64,
    /// The bytes that these records count against the memory limit.
    pub bytes: u64,
}

impl Amount {
    /// Returns the saturating sum of both amounts.
    pub(crate) fn plus(self, other: Self) -> Self {
        Self { keys: self.keys.saturating_add(other.keys), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

/// The data that a node holds, its load and its uptime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holdings {
    /// The number of ranges whose primary is this node.
    pub ranges: u32,
    /// The amount of data in the ranges whose primary is this node.
    pub amount: Amount,
    /// The amount of data in all the node's ranges, as primary or replica.
    pub total: Amount,
    /// The number of reads and writes in the last full 10 seconds.
    pub ops_10s: u64,
    /// The milliseconds since the node's process started.
    pub uptime_ms: u64,
}

impl From<&NodeStats> for Holdings {
    fn from(stats: &NodeStats) -> Self {
        let of_space = |space: &ringhold_model::wire::SpaceStats| Amount { keys: space.items, bytes: space.bytes };
        let amount = stats.spaces.iter().map(of_space).fold(Amount::default(), Amount::plus);
        let total = Amount { keys: stats.total_records, bytes: stats.total_bytes };
        let ops_10s = stats.spaces.iter().map(|space| space.ops_10s).fold(0, u64::saturating_add);
        Self { ranges: stats.primary_ranges, amount, total, ops_10s, uptime_ms: stats.uptime_ms }
    }
}

/// One node's own report, and the leader's record of its lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeReport {
    /// The node's data and load, or `None` if it did not respond.
    pub holdings: Option<Holdings>,
    /// The node's fills, takeovers and lease status, or `None` if it did not respond.
    pub progress: Option<ProgressReply>,
    /// The node's release, or `None` if it did not respond.
    pub release: Option<String>,
    /// The leader's record of the node's lease, or `None` if the leader did not respond or does not know the node yet.
    pub lease: Option<NodeLease>,
}

/// The reports of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeReports {
    /// The report of each node.
    pub nodes: BTreeMap<NodeId, NodeReport>,
    /// Whether the leader responded with its list of leases.
    pub has_leader_answered: bool,
}

impl NodeReports {
    /// Returns whether `node` responded when these reports were collected.
    pub(crate) fn has_answered(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|report| report.holdings.is_some() || report.progress.is_some())
    }

    /// Returns whether `node` holds a lease according to the leader and, if it responded, the node itself. Returns
    /// `None` if the leader did not respond.
    pub(crate) fn holds_lease(&self, node: NodeId) -> Option<bool> {
        let is_refused = self.progress(node).is_some_and(|progress| !progress.has_lease);
        self.has_leader_answered.then(|| !is_refused && self.lease(node).is_some_and(|lease| lease.is_held))
    }

    /// Returns whether `node` responded and reports that it holds a lease, so that it serves its primary ranges.
    pub(crate) fn serves(&self, node: NodeId) -> bool {
        self.progress(node).is_some_and(|progress| progress.has_lease)
    }

    /// Returns whether `node` holds a lease and is not shutting down. If the leader did not respond, any node that
    /// responded is assumed to hold a lease.
    pub(crate) fn stays(&self, node: NodeId) -> bool {
        let serves = self.holds_lease(node).unwrap_or_else(|| self.has_answered(node));
        serves && !self.is_stopping(node)
    }

    /// Returns whether `node` has told the leader that it is shutting down.
    pub(crate) fn is_stopping(&self, node: NodeId) -> bool {
        self.lease(node).is_some_and(|lease| lease.is_stopping)
    }

    /// Estimates the data in the `nth` range of `primary` by dividing its total evenly, rounded so that the parts add
    /// up. Returns zero if the node did not respond.
    pub(crate) fn amount_per_range(&self, primary: NodeId, nth: u64) -> Amount {
        let holdings = self.nodes.get(&primary).and_then(|report| report.holdings).unwrap_or_default();
        let ranges = u64::from(holdings.ranges.max(1));
        let part = |all: u64| all / ranges + all % ranges * (nth + 1) / ranges - all % ranges * nth / ranges;
        Amount { keys: part(holdings.amount.keys), bytes: part(holdings.amount.bytes) }
    }

    fn progress(&self, node: NodeId) -> Option<&ProgressReply> {
        self.nodes.get(&node).and_then(|report| report.progress.as_ref())
    }

    fn lease(&self, node: NodeId) -> Option<&NodeLease> {
        self.nodes.get(&node).and_then(|report| report.lease.as_ref())
    }
}

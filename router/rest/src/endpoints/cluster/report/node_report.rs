//! Each node's own report and the leader's view of its lease.

use std::collections::BTreeMap;

use ringhold_model::{
    NodeId,
    wire::{NodeLease, NodeStats, ProgressReply},
};

/// Records and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amount {
    /// How many records.
    pub keys: u64,
    /// Bytes charged to them.
    pub bytes: u64,
}

impl Amount {
    /// Both together.
    pub fn plus(self, other: Self) -> Self {
        Self { keys: self.keys.saturating_add(other.keys), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

/// The data that a node holds, its load and its uptime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// Ranges whose primary it is.
    pub ranges: u32,
    /// The amount of data in those ranges.
    pub amount: Amount,
    /// The amount of data in all its ranges, including those of which it is a replica.
    pub total: Amount,
    /// Reads and writes in the last full 10 seconds.
    pub ops_10s: u64,
    /// Milliseconds since its process began.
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

/// One node's report and the leader's view of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// `None`: it did not answer.
    pub holdings: Option<Holdings>,
    /// `None`: it did not answer.
    pub progress: Option<ProgressReply>,
    /// `None`: it did not answer, or is of a release that does not tell.
    pub release: Option<String>,
    /// `None`: the leader did not answer, or does not know the node yet.
    pub lease: Option<NodeLease>,
}

/// All nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReports {
    /// By node.
    pub nodes: BTreeMap<NodeId, NodeReport>,
    /// Whether the leader said who holds a lease.
    pub has_leader_answered: bool,
}

impl NodeReports {
    /// Whether a node answered just now.
    pub fn has_answered(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|report| report.holdings.is_some() || report.progress.is_some())
    }

    /// Whether a node holds a lease, by the leader's count and, where it answered, by its own; `None`: the leader did not answer.
    pub fn holds_lease(&self, node: NodeId) -> Option<bool> {
        let is_refused = self.progress(node).is_some_and(|progress| !progress.has_lease);
        self.has_leader_answered.then(|| !is_refused && self.lease(node).is_some_and(|lease| lease.is_held))
    }

    /// Whether a node serves what it leads: it answered and says that it holds a lease.
    pub fn serves(&self, node: NodeId) -> bool {
        self.progress(node).is_some_and(|progress| progress.has_lease)
    }

    /// Whether a node serves and will go on: it holds a lease and is not about to stop. Without the leader's word: whether
    /// it answered.
    pub fn stays(&self, node: NodeId) -> bool {
        let serves = self.holds_lease(node).unwrap_or_else(|| self.has_answered(node));
        serves && !self.is_stopping(node)
    }

    /// Whether a node said that it is about to stop.
    pub fn is_stopping(&self, node: NodeId) -> bool {
        self.lease(node).is_some_and(|lease| lease.is_stopping)
    }

    /// About what the `nth` range of this primary holds, rounded so that sums are right; nothing when it did not answer.
    pub fn amount_per_range(&self, primary: NodeId, nth: u64) -> Amount {
        let holdings = self.nodes.get(&primary).and_then(|report| report.holdings).unwrap_or_default();
        let ranges = u64::from(holdings.ranges.max(1));
        let part = |all: u64| all / ranges + all % ranges * (nth + 1) / ranges - all % ranges * nth / ranges;
        Amount { keys: part(holdings.amount.keys), bytes: part(holdings.amount.bytes) }
    }

    fn progress(&self, node: NodeId) -> Option<&ProgressReply> {
        self.nodes.get(&node).and_then(|sight| sight.progress.as_ref())
    }

    fn lease(&self, node: NodeId) -> Option<&NodeLease> {
        self.nodes.get(&node).and_then(|report| report.lease.as_ref())
    }
}

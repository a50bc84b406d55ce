//! The leader's lease record for one incarnation of a node.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{Incarnation, NodeId, cluster::Change};

/// The account of each node's current incarnation.
pub(super) type Accounts = BTreeMap<NodeId, Account>;

/// The lease state of one incarnation. Times are in milliseconds on the leader's clock.
#[derive(Clone, Debug)]
pub(super) struct Account {
    pub(super) incarnation: Incarnation,
    /// The end of the latest lease that this leader granted, including the clock margin. Zero if it has granted none.
    pub(super) granted_until_ms: u64,
    /// The time until which the leader must assume that the node holds a lease. It also covers a request that is
    /// admitted but not granted yet, and the grace periods after a node's start and after a pause of the leader.
    pub(super) presumed_until_ms: u64,
    /// The arrival time of the request that was granted last.
    pub(super) renewed_ms: Option<u64>,
    pub(super) is_stopping: bool,
    /// The nodes that this node reports as unreachable.
    pub(super) unreachable: BTreeSet<NodeId>,
    /// The time at which `unreachable` was last reported.
    pub(super) reported_ms: u64,
    /// The members that this node, as a primary, is waiting for and wants excluded (rule L9).
    pub(super) waits_for: Vec<Change>,
    /// The time until which the node is refused a lease, because a removal is waiting for its lease to end.
    pub(super) refused_until_ms: u64,
    /// Whether the node gets no new lease, because it is flapping.
    pub(super) is_kept_away: bool,
    /// The time of the last request that was refused for that reason. The node has not been down before it.
    pub(super) kept_away_ms: u64,
    /// Whether the node must give up its lease, because its disk is sick. Unlike one that is kept away, it counts as down.
    pub(super) is_set_aside: bool,
    /// Whether the node has requested a lease from this leader.
    pub(super) has_asked: bool,
    /// The number of leases that the node has reported as given up (rule L10).
    pub(super) given_up: u64,
}

impl Account {
    pub(super) const fn new(incarnation: Incarnation, presumed_until_ms: u64) -> Self {
        Self {
            incarnation,
            granted_until_ms: 0,
            presumed_until_ms,
            renewed_ms: None,
            is_stopping: false,
            unreachable: BTreeSet::new(),
            reported_ms: 0,
            waits_for: Vec::new(),
            refused_until_ms: 0,
            is_kept_away: false,
            kept_away_ms: 0,
            is_set_aside: false,
            has_asked: false,
            given_up: 0,
        }
    }

    /// Returns whether a lease that this leader granted is still valid on the leader's clock.
    pub(super) const fn holds(&self, now_ms: u64) -> bool {
        now_ms < self.granted_until_ms
    }
}

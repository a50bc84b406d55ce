//! Exposes the state of a node's ranges and budgets, so that simulation tests can check invariants.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{Epoch, RangeId, cluster::Member};

use crate::{replica::Role, table::Engine};

/// A snapshot of one range's state on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeStatus {
    /// The range's id.
    pub range: RangeId,
    /// The range's epoch, as this node knows it.
    pub epoch: Epoch,
    /// This node's role in the range.
    pub role: Role,
    /// This node's membership, if it is a member.
    pub member: Option<Member>,
    /// Whether this node is the primary and has finished its takeover.
    pub is_open: bool,
    /// Whether this node serves reads of the range, as primary or replica, while it has a lease.
    pub answers: bool,
    /// The sequence number of the last applied effect.
    pub applied: u64,
    /// The sequence number of the last effect that is known to be committed.
    pub committed: u64,
    /// The number of records of the current generations.
    pub items: u64,
    /// The digest of those records.
    pub digest: u64,
}

impl Engine {
    /// Returns the status of every range, sorted by id.
    pub fn range_statuses(&self) -> Vec<RangeStatus> {
        let mut statuses = Vec::new();
        for shard in &self.shards {
            for part in &shard.lock().parts {
                let (range, sum) = (&part.range, part.sums.digest());
                statuses.push(RangeStatus {
                    range: range.id(),
                    epoch: range.epoch(),
                    role: range.role(),
                    member: range.member(),
                    is_open: range.is_open(),
                    answers: range.check_copy().is_ok(),
                    applied: range.applied(),
                    committed: range.committed(),
                    items: sum.items,
                    digest: sum.sum,
                });
            }
        }
        statuses
    }

    /// Returns the items and bytes that count towards the node's limits.
    pub fn occupancy(&self) -> (u64, u64) {
        (self.shared.total.items(), self.shared.total.bytes())
    }

    /// Returns the total items and bytes that the node has accepted beyond its limits, to finish takeovers or to keep pending writes.
    pub fn overdrawn(&self) -> (u64, u64) {
        (self.shared.overdrawn_items.load(Relaxed), self.shared.overdrawn_bytes.load(Relaxed))
    }

    /// Returns the node's limits on items and bytes. 0 means unlimited.
    pub fn limits(&self) -> (u64, u64) {
        (self.shared.total.max_items(), self.shared.total.max_bytes())
    }
}

//! How the ranges of a node stand, for a simulation to judge.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{Epoch, RangeId, cluster::Member};

use crate::{replica::Role, table::Engine};

/// One range at this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeStatus {
    /// Which.
    pub range: RangeId,
    /// In which epoch the node acts for it.
    pub epoch: Epoch,
    /// What the node is to it.
    pub role: Role,
    /// By which membership.
    pub member: Option<Member>,
    /// It is primary and has taken over.
    pub is_open: bool,
    /// Reads are answered, by the primary or by a copy, while the node has a lease.
    pub answers: bool,
    /// Number of the last effect.
    pub applied: u64,
    /// Number of the last effect that is known to be committed.
    pub committed: u64,
    /// Records of the current generations.
    pub items: u64,
    /// A digest of them.
    pub digest: u64,
}

impl Engine {
    /// All ranges, ascending.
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

    /// Records and bytes of all that the node holds.
    pub fn held(&self) -> (u64, u64) {
        (self.shared.total.items(), self.shared.total.bytes())
    }

    /// Records and bytes that it ever took beyond its limits, because a range would have stayed closed without them.
    pub fn overdrawn(&self) -> (u64, u64) {
        (self.shared.overdrawn_items.load(Relaxed), self.shared.overdrawn_bytes.load(Relaxed))
    }

    /// Most records and bytes that it may hold; 0: no limit.
    pub fn limits(&self) -> (u64, u64) {
        (self.shared.total.max_items(), self.shared.total.max_bytes())
    }
}

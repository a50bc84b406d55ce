//! Scenarios that aim at the Raft store and the Raft membership.

use std::collections::BTreeSet;

use ringhold_raft::simulated::CrashPoint;

use super::{Scenario, Trouble};

impl Scenario {
    /// Returns a scenario in which nodes are killed at the crash point with this number. The other faults cause every
    /// kind of write to the Raft store: weight changes fill the log, nodes that were down need the leader's snapshot,
    /// and leaders that were cut off have entries to truncate.
    pub(crate) fn crash_points(seed: u64, number: u64) -> Self {
        let points = CrashPoint::all();
        Self {
            crash_point: Some(points[number as usize % points.len()]),
            troubles: BTreeSet::from([Trouble::CrashAtWrite, Trouble::Crash, Trouble::Weights, Trouble::Depose]),
            nodes: 3,
            nodes_max: 3,
            routers: 1,
            clients: 2,
            latency_ms: (1, 5),
            pause_ms: (200, 700),
            lasts_ms: Some((1_500, 3_000)),
            chaos_ms: 12_000,
            fill_rate: 0,
            max_items: 0,
            sync_ms: 5,
            ..Self::drawn(seed, true)
        }
    }

    /// Returns a scenario in which the leader of three nodes is removed, which leaves a single voter. The leader is
    /// killed during that change of voters.
    pub(crate) fn removal(seed: u64) -> Self {
        Self {
            crash_point: None,
            troubles: BTreeSet::from([Trouble::RemoveLeader]),
            replication_factor: 2,
            chaos_ms: 4_000,
            ..Self::crash_points(seed, 0)
        }
    }
}

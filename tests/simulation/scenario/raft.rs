//! Scenarios that aim at the Raft store, the Raft membership and zones.

use std::collections::BTreeSet;

use rand::{SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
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

    /// Returns a scenario in which seven nodes in three zones join in a random order, and each zone is then lost in
    /// turn. No range may lose its data or stay unavailable. With odd seeds, a lost zone also loses its votes.
    pub(crate) fn zones(seed: u64) -> Self {
        let mut zones = vec!["a", "a", "a", "b", "b", "c", "c"];
        zones.shuffle(&mut StdRng::seed_from_u64(seed ^ 6));
        Self {
            nodes: 3,
            nodes_max: zones.len(),
            zones,
            is_lossless: true,
            troubles: BTreeSet::from([Trouble::LoseZone]),
            routers: 1,
            clients: 4,
            keys: 4,
            range_bits: 4,
            replication_factor: 2,
            fill_rate: 0,
            pause_ms: (300, 500),
            lasts_ms: Some((4_500, 5_000)),
            chaos_ms: 32_000,
            reset_after_s: 30,
            rehome_after_s: if seed % 2 == 1 { 3 } else { 60 },
            ..Self::grey(seed)
        }
    }

    /// Returns a scenario in which two of five nodes crash, and two more stop and slowly copy their last replicas to the
    /// fifth. There are few ranges, so that one of the two often finishes long before the other.
    pub(crate) fn bare_majority(seed: u64) -> Self {
        Self {
            nodes: 5,
            nodes_max: 5,
            replication_factor: 3,
            is_lossless: true,
            troubles: BTreeSet::from([Trouble::BareMajority]),
            outage_max_ms: None,
            keys: 40,
            range_bits: 2,
            fill_rate: 700,
            chunk_bytes: 128,
            tags: 0,
            reset_after_s: 30,
            rehome_after_s: 60,
            ..Self::grey(seed)
        }
    }

    /// Returns a scenario with random faults in which two routers read from the replicas in their different zones.
    pub(crate) fn nearest(seed: u64) -> Self {
        let drawn = Self::drawn(seed, seed % 2 == 1);
        let replication_factor = drawn.replication_factor.max(2);
        Self { reads_nearest: true, zones: vec!["a", "b", "c", "a", "b"], routers: 2, replication_factor, ..drawn }
    }

    /// Returns the zone of the node or router at this index.
    pub(crate) fn zone(&self, at: usize) -> String {
        self.zones.get(at).copied().unwrap_or_default().to_owned()
    }
}

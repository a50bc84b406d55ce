//! Scenarios in which all items are also in a store that survives restarts.

use std::collections::BTreeSet;

use ringhold_model::config::Strategy;

use super::{Scenario, Trouble};

/// Where the items of a run are stored besides memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Storage {
    /// They are written through to each node's own disk.
    OwnDisks,
    /// They are written to one server, with this strategy.
    Shared(Strategy),
}

impl Storage {
    pub(crate) const fn strategy(self) -> Strategy {
        match self {
            Self::OwnDisks => Strategy::WriteThrough,
            Self::Shared(strategy) => strategy,
        }
    }
}

impl Scenario {
    /// Returns a scenario with power cuts, after which some nodes are late or have a wrong clock. `number` selects the
    /// storage. For one number in three there are also random faults, and only then may a range lose its data.
    pub(crate) fn stored(seed: u64, number: u64) -> Self {
        let drawn = Self::drawn(seed, true);
        let kinds = [
            Storage::OwnDisks,
            Storage::Shared(Strategy::WriteBehind),
            Storage::OwnDisks,
            Storage::Shared(Strategy::WriteThrough),
        ];
        let (nodes, has_faults) = ([3, 3, 5, 3, 4][(number % 5) as usize], number % 3 == 2);
        let mut troubles = BTreeSet::from([Trouble::PowerCut]);
        troubles.extend(drawn.troubles.iter().filter(|trouble| has_faults && **trouble != Trouble::ClockStep));
        Self {
            storage: Some(kinds[(number % 4) as usize]),
            troubles,
            nodes,
            nodes_max: nodes + 1,
            is_lossless: !has_faults,
            replication_factor: drawn.replication_factor.max(2),
            keys: 24,
            commands: 0.0,
            max_items: 0,
            fill_rate: 0,
            sync_ms: drawn.sync_ms.min(30),
            pause_ms: (300, 1_500),
            chaos_ms: 25_000,
            reset_after_s: 4,
            rehome_after_s: if seed % 7 < 2 { 3 } else { 60 },
            ..drawn
        }
    }
}

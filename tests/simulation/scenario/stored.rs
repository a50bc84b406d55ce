//! Scenarios in which all items are also in a store that survives restarts.

use std::collections::BTreeSet;

use ringhold_model::config::Strategy;

use super::{Scenario, Trouble};
use crate::store::{Sickness, USUAL_DELAY_MS};

/// Where the items of a run are stored besides memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Storage {
    /// They are written to each node's own disk, with this strategy.
    OwnDisks(Strategy),
    /// They are written to one server, with this strategy.
    Shared(Strategy),
}

impl Storage {
    pub(crate) const fn strategy(self) -> Strategy {
        match self {
            Self::OwnDisks(strategy) | Self::Shared(strategy) => strategy,
        }
    }
}

impl Scenario {
    /// Returns a scenario with power cuts, after which some nodes are late or have a wrong clock. `number` selects the
    /// storage. For one number in three there are also random faults, and only then may a range lose its data.
    pub(crate) fn stored(seed: u64, number: u64) -> Self {
        let drawn = Self::drawn(seed, true);
        let kinds = [
            Storage::OwnDisks(Strategy::WriteThrough),
            Storage::Shared(Strategy::WriteBehind),
            Storage::OwnDisks(Strategy::WriteThrough),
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
            commands: [0.0, 0.3, 0.6][(seed % 3) as usize],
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

    /// Returns a scenario in which clients run transactions on stored items, under random faults other than power cuts.
    pub(crate) fn stored_transactions(seed: u64) -> Self {
        let mut stored = Self::stored(seed, 3 * seed + 2);
        stored.troubles.retain(|trouble| !matches!(trouble, Trouble::PowerCut | Trouble::Settings));
        stored.troubles.insert(Trouble::Crash);
        Self { transactions: 0.6, commands: 0.0, routers: 2, is_one_by_one: true, chaos_ms: 12_000, ..stored }
    }

    /// Returns a scenario with sick stores and power cuts, in which nothing may be lost. `number` selects the storage, the kind of
    /// acknowledgement, and whether the nodes are full.
    pub(crate) fn sick_stores(seed: u64, number: u64) -> Self {
        let (storage, acks_from_memory) = [
            (Storage::OwnDisks(Strategy::WriteThrough), false),
            (Storage::Shared(Strategy::WriteBehind), false),
            (Storage::OwnDisks(Strategy::WriteBehind), true),
            (Storage::Shared(Strategy::WriteBehind), true),
            (Storage::Shared(Strategy::WriteThrough), false),
        ][(number % 5) as usize];
        let mut troubles = BTreeSet::from([Trouble::SickDisk, Trouble::PowerCut]);
        troubles.extend(matches!(storage, Storage::Shared(_)).then_some(Trouble::StoreOutage));
        // A disk that takes no writes extends the time in which an acknowledgement from memory can be lost.
        let unwritable =
            [Sickness::Stalls, Sickness::Fails, Sickness::IsFull].into_iter().filter(|_| !acks_from_memory);
        Self {
            storage: Some(storage),
            acks_from_memory,
            troubles,
            sicknesses: unwritable.chain([Sickness::DamagesRows, Sickness::LosesRows]).collect(),
            max_items: [6, 3, 0][(number % 3) as usize],
            // An invalidation removes half of the items, so frequent ones leave none to evict, damage or lose.
            tags: [0, 1, 0, 12][(seed % 4) as usize],
            rows_ms: if seed % 7 < 3 { 150 } else { USUAL_DELAY_MS },
            clears: 0,
            is_one_by_one: true,
            pause_ms: (1_500, 3_000),
            ..Self::stored(seed, 3 * (seed % 5))
        }
    }
}

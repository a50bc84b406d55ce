//! Scenarios in which nodes save their ranges when they stop.

use std::collections::BTreeSet;

use super::{Scenario, Trouble};

impl Scenario {
    /// Returns a scenario in which single nodes and the whole cluster stop cleanly under load. With even seeds nothing
    /// else happens, and no range may lose its data. With odd seeds there are also random faults and cut files.
    pub(crate) fn warm(seed: u64) -> Self {
        let drawn = Self { persists: true, ..Self::drawn(seed, seed % 4 < 2) };
        let stops = [Trouble::FullStop, Trouble::Leave];
        if seed % 2 == 1 {
            // TTLs count on by the wall clock, so a step of that clock would expire saved items early.
            let others = drawn.troubles.iter().copied().filter(|trouble| *trouble != Trouble::ClockStep);
            return Self { troubles: others.chain(stops).chain([Trouble::Crash]).collect(), ..drawn };
        }
        Self {
            is_lossless: true,
            troubles: BTreeSet::from(stops),
            pause_ms: (1_000, 4_000),
            chaos_ms: 20_000,
            max_items: 0,
            reset_after_s: 30,
            rehome_after_s: 60,
            ..drawn
        }
    }

    /// Returns a scenario in which a namespace's dictionary keeps changing, while nodes crash, pause, join and restart warm.
    pub(crate) fn dictionaries(seed: u64) -> Self {
        let warm = Self::warm(2 * seed + 1);
        let troubles = warm.troubles.iter().copied().chain([Trouble::Pause, Trouble::Join, Trouble::Strike]).collect();
        let pause_ms = (500, 3_000);
        Self {
            has_documents: true,
            troubles,
            pause_ms,
            chaos_ms: 20_000,
            max_items: 0,
            fill_rate: 0,
            chunk_bytes: 4 << 10,
            ..warm
        }
    }

    /// Returns a scenario in which an operator restores and wipes data folders, and stops nodes in any order. `number`
    /// selects one of three kinds: maintenance mode lasts throughout and outlasts the timeouts; it comes and goes; or
    /// there are also random faults. Only in the last kind may a range lose its data.
    pub(crate) fn operations(seed: u64, number: u64) -> Self {
        let drawn = Self::drawn(seed, true);
        let nodes = [3, 3, 4, 5, 6][(number % 5) as usize];
        let mut troubles =
            BTreeSet::from([Trouble::FullStop, Trouble::Leave, Trouble::Restore, Trouble::Wipe, Trouble::Exchange]);
        let (is_in_maintenance, has_faults) = (number.is_multiple_of(3), number % 3 == 2);
        troubles.extend((!is_in_maintenance).then_some(Trouble::Maintenance));
        troubles.extend(drawn.troubles.iter().filter(|trouble| has_faults && **trouble != Trouble::ClockStep));
        let has_short_timeouts = is_in_maintenance || has_faults;
        Self {
            troubles,
            is_in_maintenance,
            nodes: nodes.min(5),
            nodes_max: nodes,
            persists: true,
            is_lossless: !has_faults,
            replication_factor: drawn.replication_factor.max(2),
            pause_ms: (300, 2_000),
            chaos_ms: 25_000,
            max_items: 0,
            reset_after_s: if has_short_timeouts { 2 } else { 30 },
            rehome_after_s: if has_short_timeouts { 3 } else { 60 },
            ..drawn
        }
    }
}

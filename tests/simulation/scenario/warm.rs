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
}

//! Makes one node's own store or the shared one sick. Half of these faults end with a power cut.

use rand::{RngExt as _, seq::IndexedRandom as _};

use super::{Director, Ending};
use crate::{convergence::convergence_problems, determinism::now_ms, store::Sickness, world::World};

/// The time from the start of a fault to its power cut. Some cuts come before the sick node is set aside, and some after.
const CUT_AFTER_MS: (u64, u64) = (2_200, 6_000);
/// The duration of a fault without a power cut.
const LASTS_MS: (u64, u64) = (1_000, 9_000);
/// The time within which a node has restored the rows that it knows to be missing.
const REPAIR_MS: u64 = 6_000;

impl Director {
    pub(super) fn sicken_disk(&mut self, world: &mut World) {
        // Rows that only one disk has would be lost.
        if !self.endings.is_empty() || !convergence_problems(world, false).is_empty() {
            return;
        }
        let at = self.random.random_range(0..world.nodes.len());
        let Some(&sickness) = world.scenario.sicknesses.choose(&mut self.random) else { return };
        world.trace.log(now_ms(), "sickens", &(world.nodes[at].id, sickness));
        world.nodes[at].rows.fall_sick(sickness);
        // A simulated node has no data folder, and so no way to notice at its start that its store has vanished.
        let is_cut = sickness != Sickness::LosesRows && self.random.random_bool(0.5);
        let ends_ms = self.until(if is_cut { CUT_AFTER_MS } else { LASTS_MS });
        self.endings.extend(is_cut.then_some((ends_ms, Ending::CutPower)));
        self.endings.push((ends_ms, Ending::Recover(Some(at))));
        if matches!(sickness, Sickness::DamagesRows | Sickness::LosesRows) {
            self.endings.push((ends_ms + REPAIR_MS, Ending::Wait));
        }
    }

    pub(super) fn interrupt_shared_store(&mut self, world: &mut World) {
        if !self.endings.is_empty() {
            return;
        }
        world.shared_store.fall_sick(if self.random.random_bool(0.5) { Sickness::Stalls } else { Sickness::Fails });
        let ends_ms = self.until(CUT_AFTER_MS);
        self.endings.extend(self.random.random_bool(0.7).then_some((ends_ms, Ending::CutPower)));
        self.endings.push((ends_ms, Ending::Recover(None)));
    }
}

//! Crashes all nodes at once. A majority returns soon, and the others may be later than `reset_after_s`.

use rand::{RngExt as _, seq::SliceRandom as _};

use super::{Director, Ending};
use crate::{convergence::convergence_problems, world::World};

/// The time that a punctual node takes to boot, and the time that a late one takes.
const PUNCTUAL_MS: (u64, u64) = (100, 1_500);
const LATE_MS: (u64, u64) = (4_000, 14_000);

/// The error of a wrong clock. It exceeds the TTL of the items.
const CLOCK_ERROR_MS: i64 = 2 * 3_600_000;

impl Director {
    pub(super) fn cut_power(&mut self, world: &mut World) {
        let has_all_replicas = self.endings.is_empty() && convergence_problems(world, false).is_empty();
        if has_all_replicas || !world.scenario.is_lossless {
            self.crash_all(world);
        }
    }

    pub(super) fn crash_all(&mut self, world: &mut World) {
        // After a sick disk, a range may have no second replica, or no second intact one.
        let may_be_late = world.scenario.sicknesses.is_empty();
        let mut nodes: Vec<usize> = (0..world.nodes.len()).filter(|at| world.nodes[*at].process.is_some()).collect();
        nodes.shuffle(&mut self.random);
        // Each range keeps a punctual member, and the voters keep a punctual majority.
        let late_max = usize::from(world.scenario.replication_factor - 1).min(nodes.len().saturating_sub(1) / 2);
        let late = if self.random.random_bool(0.75) && may_be_late { late_max } else { 0 };
        for (place, at) in nodes.into_iter().enumerate() {
            world.crash_node(at, false);
            let start_ms = self.until(if place < late { LATE_MS } else { PUNCTUAL_MS });
            self.endings.push((start_ms, Ending::Start(at)));
            // With a late node, the right clocks might be no majority.
            if place == 0 && late == 0 && world.scenario.is_lossless {
                self.endings.push((start_ms, Ending::SetClock(world.nodes[at].host, CLOCK_ERROR_MS)));
            }
        }
    }
}

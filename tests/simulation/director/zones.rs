//! Lets all nodes join, and then crashes or cuts off one whole zone after another.

use rand::RngExt as _;

use super::{Director, Ending};
use crate::{convergence::convergence_problems, scenario::Trouble, strike::both_ways, world::World};

const ZONES: [&str; 3] = ["a", "b", "c"];

/// The progress of [`Trouble::LoseZone`].
#[derive(Default)]
pub(super) struct ZoneLosses {
    lost: usize,
    /// Whether the cluster had converged at the previous attempt. The pause since then lets the votes move.
    was_converged: bool,
}

impl Director {
    pub(super) fn lose_zone(&mut self, world: &mut World) {
        if world.nodes.len() < world.scenario.nodes_max {
            return self.join(world);
        }
        let is_converged = convergence_problems(world, false).is_empty();
        if !(std::mem::replace(&mut self.zones.was_converged, is_converged) && is_converged) {
            return;
        }
        let zone = ZONES[self.zones.lost % ZONES.len()];
        self.zones = ZoneLosses { lost: self.zones.lost + 1, was_converged: false };
        let places: Vec<usize> = (0..world.nodes.len()).filter(|at| world.scenario.zones[*at] == zone).collect();
        if self.random.random_bool(0.5) {
            let inside: Vec<_> = places.iter().map(|at| world.nodes[*at].host).collect();
            let outside: Vec<_> = world.all_hosts().into_iter().filter(|host| !inside.contains(host)).collect();
            return self.cut(world, &both_ways(&inside, &outside));
        }
        for at in places {
            world.crash_node(at, self.random.random_bool(0.5));
            let range_ms = self.lasts_ms();
            self.later(range_ms, Ending::Start(at));
        }
    }

    /// Returns whether the scenario loses zones, and has ended before it lost each of them.
    pub(crate) fn has_spared_a_zone(&self, world: &World) -> bool {
        world.scenario.troubles.contains(&Trouble::LoseZone) && self.zones.lost < ZONES.len()
    }
}

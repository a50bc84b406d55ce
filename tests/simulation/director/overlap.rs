//! Two faults that overlap: one node is paused, and a second one crashes at about the time the first one is reachable
//! again. By then the second node has reported the first as unreachable, and that report stays valid after the crash.

use rand::{RngExt as _, seq::index::sample};

use super::{Director, Ending};
use crate::{convergence::convergence_problems, strike::both_ways, world::World};

/// The duration of the pause. Long pauses outlast both the lease and the two seconds after which peers report a node as
/// unreachable.
const PAUSE_MS: (u64, u64) = (1_000, 7_000);
/// How long the link between the paused node and the node that will crash stays cut after the pause. It is cut in only
/// half of the cases.
const CUT_MS: (u64, u64) = (0, 3_000);
/// The crash happens within this time before or after the first fault ends.
const CRASH_WITHIN_MS: u64 = 800;
/// Time from the crash to the restart.
const DOWN_MS: (u64, u64) = (500, 4_000);

impl Director {
    /// Pauses one node and schedules the crash of another. Does nothing until the cluster has converged, because a
    /// crash while replicas are missing could legitimately lose data.
    pub(super) fn overlap(&mut self, world: &mut World) {
        if !convergence_problems(world, false).is_empty() {
            return;
        }
        let pair = sample(&mut self.random, world.nodes.len(), 2);
        let (paused, crashed) = (world.nodes[pair.index(0)].host, pair.index(1));
        let mut until_ms = self.until(PAUSE_MS);
        world.hosts.set_paused(paused, true);
        self.endings.push((until_ms, Ending::Resume(paused)));
        if self.random.random_bool(0.5) {
            until_ms += self.draw(CUT_MS);
            self.cut_until(world, &both_ways(&[paused], &[world.nodes[crashed].host]), until_ms);
        }
        let crash_ms = self.draw((until_ms - CRASH_WITHIN_MS, until_ms + CRASH_WITHIN_MS));
        let start_ms = crash_ms + self.draw(DOWN_MS);
        self.endings.extend([(crash_ms, Ending::Crash(crashed)), (start_ms, Ending::Start(crashed))]);
    }
}

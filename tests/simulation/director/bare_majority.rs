//! Three of five voters run, so the majority needs each of them, and two stop together. The first to finish its handover
//! must keep its vote for the second, also while the cluster briefly has no leader.

use rand::{RngExt as _, seq::SliceRandom as _};

use super::{Director, Ending};
use crate::{determinism::now_ms, scenario::Trouble, world::World};

/// The time by which the clients have written most keys, so that copying a range takes a while.
const WRITTEN_MS: u64 = 5_000;
/// Time from the crashes to the stops. The leases of the crashed nodes may or may not have ended by then.
const CRASHED_MS: (u64, u64) = (0, 3_000);
/// The duration of the pause. A short one fails a heartbeat round, and a long one causes an election or ends a lease.
const PAUSE_MS: (u64, u64) = (150, 1_700);

/// The progress of [`Trouble::BareMajority`], which happens once per run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    NotBegun,
    /// The nodes at these indexes run, and the first two of them stop.
    Stopping([usize; 3]),
    Paused,
}

impl Director {
    /// Crashes all but three nodes, and schedules the stops of two of those.
    pub(super) fn stop_in_bare_majority(&mut self, world: &mut World) {
        let mut processes = world.nodes.iter().filter_map(|machine| machine.process.as_ref());
        let do_all_vote = processes.all(|process| process.control.status().voters.len() == world.nodes.len());
        if self.bare_majority != Progress::NotBegun || !do_all_vote || now_ms() < WRITTEN_MS {
            return;
        }
        let mut places: Vec<usize> = (0..world.nodes.len()).collect();
        places.shuffle(&mut self.random);
        for at in &places[3..] {
            world.crash_node(*at, self.random.random_bool(0.5));
        }
        let stop_ms = self.until(CRASHED_MS);
        self.endings.extend(places[..2].iter().map(|at| (stop_ms, Ending::Stop(*at))));
        self.bare_majority = Progress::Stopping([places[0], places[1], places[2]]);
    }

    /// Returns whether the scenario asks for these crashes, stops and the pause, and not all of them have happened.
    pub(crate) fn has_spared_bare_majority(&self, world: &World) -> bool {
        world.scenario.troubles.contains(&Trouble::BareMajority) && self.bare_majority != Progress::Paused
    }

    /// Pauses one of the three nodes as soon as a stopping node has no replica left.
    pub(super) fn pause_bare_majority(&mut self, world: &mut World) {
        let Progress::Stopping(running) = self.bare_majority else { return };
        let state = world.state();
        let members = || state.ranges.iter().flat_map(|record| &record.in_sync);
        if self.leaving.iter().any(|(at, _)| members().all(|member| member.node != world.nodes[*at].id)) {
            let paused = self.any(&running.map(|at| world.nodes[at].host));
            world.trace.log(now_ms(), "pauses", &paused);
            world.hosts.set_paused(paused, true);
            self.later(PAUSE_MS, Ending::Resume(paused));
            self.bare_majority = Progress::Paused;
        }
    }
}

//! The invariants, one per file. Some are checked on the nodes' state throughout the run, and the others on the
//! clients' history afterwards.
//!
//! Start with `writes`, which arranges the history by key for most of the history checks.

mod accounting;
mod acknowledged;
mod claims;
mod counters;
mod epochs;
mod holds;
mod leaders;
mod leases;
mod limits;
mod listings;
mod losses;
mod monotonic;
mod parts;
mod phantoms;
mod places;
mod primaries;
mod removed;
mod resets;
mod served;
mod shown;
mod stale;
mod starts;
mod state_machine;
mod stored;
mod transactions;
mod writes;

use ringhold_node::{engine::range_status::RangeStatus, simulated::Simulated};

pub(crate) use self::limits::excess;
use crate::{determinism::now_ms, history::Event, machines::NodeMachine, world::World};

/// A snapshot of a node whose process is running and not paused.
struct Running<'a> {
    machine: &'a NodeMachine,
    node: &'a Simulated,
    has_lease: bool,
    ranges: Vec<RangeStatus>,
}

impl<'a> Running<'a> {
    fn all(world: &'a World) -> Vec<Self> {
        let going = world.nodes.iter().filter(|machine| !world.hosts.is_paused(machine.host));
        going.filter_map(Self::of).collect()
    }

    fn of(machine: &'a NodeMachine) -> Option<Self> {
        let process = machine.process.as_ref()?;
        let ranges = process.node.engine()?.range_statuses();
        Some(Self { machine, node: &process.node, has_lease: process.control.lease().holds_now(), ranges })
    }
}

/// The state of the invariants that are checked throughout the run.
#[derive(Default)]
pub(crate) struct Monitor {
    epochs: epochs::Epochs,
    holds: holds::Invariant,
    leaders: leaders::Invariant,
    limits: limits::Invariant,
    losses: losses::Invariant,
    resets: resets::Invariant,
    state_machine: state_machine::Invariant,
    shown: shown::Invariant,
    violations: Vec<String>,
}

/// The interval between checks. A violation lasts longer than this, because the messages that could end it take at
/// least as long.
const CHECK_INTERVAL_MS: u64 = 3;
/// The maximum number of violations that a run reports. More would add no information.
const VIOLATIONS_MAX: usize = 20;

impl Monitor {
    pub(crate) fn check(&mut self, world: &mut World) {
        if !now_ms().is_multiple_of(CHECK_INTERVAL_MS) {
            return;
        }
        let mut found = losses::check(&mut self.losses, world);
        let running = Running::all(world);
        // The engine alone cannot show an item whose value is only in its store.
        if world.scenario.storage.is_none() {
            self.shown.sample(world, &running);
        }
        found.extend(self.epochs.check(world, &running));
        found.extend(primaries::check(world, &running));
        found.extend(leases::check(world, &running));
        found.extend(self.holds.check(world, &running));
        found.extend(parts::check(world, &running));
        found.extend(accounting::check(&running));
        found.extend(self.limits.check(world));
        found.extend(self.resets.check(world));
        found.extend(self.state_machine.check(world));
        found.extend(self.leaders.check(world));
        found.extend(starts::check(world));
        let room = VIOLATIONS_MAX.saturating_sub(self.violations.len());
        self.violations.extend(found.into_iter().take(room));
    }

    pub(crate) fn violations(&self) -> &[String] {
        &self.violations
    }

    /// Returns the values that were sampled directly from the nodes, in the form of read events, so that they can be
    /// checked like the clients' reads.
    pub(crate) fn shown(&self) -> impl Iterator<Item = Event> + '_ {
        self.shown.events()
    }
}

/// Checks the history of a finished run. Returns the violations, and the longest outage of any range in milliseconds.
pub(crate) fn judge(world: &World) -> (Vec<String>, u64) {
    let mut events = world.work.history.events();
    events.extend(world.shown());
    let histories = writes::Histories::new(world, &events);
    let worst = served::worst(&histories);
    let mut checks =
        vec![counters::check(&histories), served::check(&histories, worst.as_ref()), transactions::check(&histories)];
    if world.scenario.storage.is_some() {
        checks.push(stored::check(&histories));
        // A power cut may undo the writes that were acknowledged from memory.
        if !world.scenario.acks_from_memory {
            checks.push(places::check(&histories));
        }
    } else {
        checks.extend([
            phantoms::check(&histories),
            acknowledged::check(&histories),
            stale::check(&histories),
            monotonic::check(&histories),
            removed::check(&histories),
            claims::check(&histories),
            listings::check(&histories),
            places::check(&histories),
        ]);
    }
    let found = checks.into_iter().flatten().take(VIOLATIONS_MAX).collect();
    (found, worst.map_or(0, |gap| gap.longest_ms))
}

//! What must hold, one a file: some at every moment, some of what clients were answered, some when all is at rest.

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
mod rule_book;
mod served;
mod shown;
mod stale;
mod starts;
mod transactions;
mod writes;

use ringhold_node::{engine::range_status::RangeStatus, simulated::Simulated};

pub(crate) use self::limits::excess;
use crate::{chance::now_ms, history::Event, machines::NodeMachine, world::World};

/// A process that runs and does not stand still, at one moment.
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

/// What is looked at after every turn.
#[derive(Default)]
pub(crate) struct Watch {
    epochs: epochs::Epochs,
    holds: holds::Seen,
    leaders: leaders::Seen,
    limits: limits::Seen,
    losses: losses::Seen,
    resets: resets::Seen,
    rule_book: rule_book::Seen,
    shown: shown::Seen,
    violations: Vec<String>,
}

/// Between looks; what must not be lasts longer, because messages take as long.
const LOOK_EVERY_MS: u64 = 3;
/// More would not tell more.
const VIOLATIONS_MAX: usize = 20;

impl Watch {
    pub(crate) fn look(&mut self, world: &mut World) {
        if !now_ms().is_multiple_of(LOOK_EVERY_MS) {
            return;
        }
        let mut found = losses::look(&mut self.losses, world);
        let running = Running::all(world);
        self.shown.look(world, &running);
        found.extend(self.epochs.look(world, &running));
        found.extend(primaries::look(world, &running));
        found.extend(leases::look(world, &running));
        found.extend(self.holds.look(world, &running));
        found.extend(parts::look(world, &running));
        found.extend(self.limits.look(world));
        found.extend(self.resets.look(world));
        found.extend(self.rule_book.look(world));
        found.extend(self.leaders.look(world));
        found.extend(starts::look(world));
        let room = VIOLATIONS_MAX.saturating_sub(self.violations.len());
        self.violations.extend(found.into_iter().take(room));
    }

    pub(crate) fn violations(&self) -> &[String] {
        &self.violations
    }

    /// What nodes showed all the time.
    pub(crate) fn shown(&self) -> impl Iterator<Item = Event> + '_ {
        self.shown.events()
    }
}

/// What the answers say, and for how long a range stood, the worst of all.
pub(crate) fn judge(world: &World) -> (Vec<String>, u64) {
    let mut events = world.work.history.events();
    events.extend(world.shown());
    let story = writes::Story::new(world, &events);
    let worst = served::worst(&story);
    let checks = [
        phantoms::check(&story),
        acknowledged::check(&story),
        stale::check(&story),
        monotonic::check(&story),
        removed::check(&story),
        claims::check(&story),
        counters::check(&story),
        listings::check(&story),
        places::check(&story),
        transactions::check(&story),
        served::check(&story, worst.as_ref()),
    ];
    let found = checks.into_iter().flatten().take(VIOLATIONS_MAX).collect();
    (found, worst.map_or(0, |gap| gap.longest_ms))
}

//! The director injects the scenario's faults and operator actions at random times, and ends them again.

mod bare_majority;
mod crash_points;
mod folders;
mod isolated;
mod operator;
mod overlap;
mod power_cut;
mod removal;
mod slow;
mod stores;
mod stranded;
mod zones;

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::{NodeId, cluster::Command};
use tokio::sync::oneshot;

use crate::{
    control::Control,
    determinism::now_ms,
    hosts::HostId,
    scenario::{Scenario, Trouble},
    strike::{Step, Victim, both_ways},
    world::World,
};

/// The duration of a short fault and, below, of a long fault.
const SHORT_MS: (u64, u64) = (50, 1_500);
const LONG_MS: (u64, u64) = (500, 5_000);
/// The duration of the leader's pause in [`Trouble::Standstill`]. It is longer than the `reset_after_s` of most
/// scenarios.
const STANDSTILL_MS: (u64, u64) = (2_500, 4_000);
/// How long some nodes keep sending lease renewals to a deposed leader. It is shorter than `reset_after_s`, so that
/// their ranges are not reset to empty meanwhile.
const DEPOSED_MS: (u64, u64) = (200, 1_400);
/// The delay before a [`Victim::Unheard`] strike restarts the new replica. It is long enough for the replica to be
/// filled first. `DOWN_MS` is the restart's duration.
const RESTART_MS: (u64, u64) = (200, 600);
const DOWN_MS: (u64, u64) = (10, 60);
/// The pause between healing a strike (a fault timed to a step of a range move) and injecting the next one. It lets the
/// messages that the partition held back arrive.
const RECOVERY_MS: u64 = 500;

/// The delay of the first fault in multi-region runs, so that the nodes have measured their latencies.
const WARM_UP_MS: u64 = 8_000;

/// A scheduled action, which usually ends a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Heal(HostId, HostId),
    /// Restores a link's normal latency.
    RestoreLink(HostId, HostId),
    /// Restores a host's normal processor speed.
    RestoreProcessor(HostId),
    /// Ends the stall of the disk of the node at this index. `None` stands for the disk of the authority, which
    /// replaces Raft in some runs.
    UnstallDisk(Option<usize>),
    Start(usize),
    /// Crashes the node at this index, as the second fault of [`Trouble::Overlap`].
    Crash(usize),
    /// Shuts the node at this index down gracefully.
    Stop(usize),
    Resume(HostId),
    /// Sets a host's wall clock ahead by this many milliseconds.
    SetClock(HostId, i64),
    ChangeLeader,
    /// Ends the sickness of the store of the node at this index, or of the shared store.
    Recover(Option<usize>),
    CutPower,
    /// Keeps the next fault from beginning earlier.
    Wait,
    /// Restarts the node at index `at`, and blocks messages from `unheard` to it until `until_ms`.
    Restart {
        at: usize,
        unheard: HostId,
        until_ms: u64,
    },
}

/// The fault injector of a run.
pub(crate) struct Director {
    random: StdRng,
    troubles: Vec<Trouble>,
    pause_ms: (u64, u64),
    pairs: (f64, f64),
    lasts_ms: Option<(u64, u64)>,
    /// Whether each fault must end before the next one begins.
    is_one_by_one: bool,
    next_ms: u64,
    /// Whether a [`Trouble::Strike`] is pending. It is injected as soon as a range move reaches the step that the
    /// scenario has selected.
    is_armed: bool,
    /// The earliest time of the next [`Trouble::Strike`], which is shortly after the partition that the previous one
    /// caused has healed.
    struck_until_ms: u64,
    endings: Vec<(u64, Ending)>,
    joining: Option<operator::Newcomer>,
    /// The running replacement of a data folder. No other fault begins meanwhile.
    replacement: Option<folders::Replacement>,
    /// Whether [`Trouble::RemoveLeader`] has happened.
    has_removed: bool,
    zones: zones::ZoneLosses,
    bare_majority: bare_majority::Progress,
    /// The nodes that are shutting down gracefully, each with a channel that signals the end of its handover.
    leaving: Vec<(usize, oneshot::Receiver<()>)>,
}

impl Director {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        Self {
            random: StdRng::seed_from_u64(scenario.seed ^ 4),
            troubles: scenario.troubles.iter().copied().collect(),
            pause_ms: scenario.pause_ms,
            pairs: scenario.pairs,
            lasts_ms: scenario.lasts_ms,
            is_one_by_one: scenario.is_one_by_one,
            next_ms: scenario.apart_ms.map_or(0, |_| WARM_UP_MS),
            is_armed: scenario.troubles.contains(&Trouble::Strike),
            struck_until_ms: 0,
            endings: Vec::new(),
            joining: None,
            replacement: None,
            has_removed: false,
            zones: zones::ZoneLosses::default(),
            bare_majority: bare_majority::Progress::NotBegun,
            leaving: Vec::new(),
        }
    }

    /// Starts and ends the faults that are due.
    pub(crate) fn act(&mut self, world: &mut World) {
        self.crash_frozen_nodes(world);
        self.kill_removed_node(world);
        self.pause_bare_majority(world);
        self.end(world, false);
        self.repeat_commands(world, false);
        self.finish_leaving(world);
        if self.replacement.is_some() {
            return;
        }
        if self.is_armed && now_ms() >= self.struck_until_ms {
            self.strike(world);
        }
        if now_ms() < self.next_ms || self.troubles.is_empty() {
            return;
        }
        let trouble = self.troubles[self.random.random_range(0..self.troubles.len())];
        self.make(world, trouble);
        let ended_ms = self.endings.iter().map(|(at, _)| *at).filter(|_| self.is_one_by_one).max();
        self.next_ms = ended_ms.unwrap_or_else(now_ms) + self.draw(self.pause_ms);
    }

    /// Ends all faults and restarts the stopped nodes. Operator commands may still need to be
    /// [repeated](Self::repeat_commands).
    pub(crate) fn heal(&mut self, world: &mut World) {
        world.trace.log(now_ms(), "heals", &());
        world.nodes.iter().for_each(|machine| machine.disk.set_crash_point(None));
        self.crash_frozen_nodes(world);
        for (at, _) in std::mem::take(&mut self.leaving) {
            if world.nodes[at].process.is_some() {
                world.crash_node(at, true);
            }
            self.endings.push((0, Ending::Start(at)));
        }
        self.end(world, true);
        for at in 0..world.nodes.len() {
            if world.nodes[at].process.is_none() && !removal::is_removed(world, &world.nodes[at]) {
                world.start_node(at);
            }
        }
    }

    fn draw(&mut self, (least, most): (u64, u64)) -> u64 {
        self.random.random_range(least..=most)
    }

    fn end(&mut self, world: &mut World, all: bool) {
        let (due, later) =
            std::mem::take(&mut self.endings).into_iter().partition::<Vec<_>, _>(|(at, _)| all || *at <= now_ms());
        self.endings = later;
        for (_, ending) in due {
            world.trace.log(now_ms(), "ends", &ending);
            match ending {
                Ending::Heal(from, to) => world.net.set_cut(from, to, false),
                Ending::RestoreLink(from, to) => world.net.set_latency(from, to, None),
                Ending::RestoreProcessor(host) => world.hosts.set_late_ms(host, 0),
                Ending::UnstallDisk(disk) => slow::set_stalled(world, disk, false),
                Ending::Start(at) if world.nodes[at].process.is_none() => {
                    self.exchange_address(world, at);
                    world.start_node(at);
                }
                Ending::SetClock(host, ahead_ms) => world.hosts.set_wall_ahead_ms(host, ahead_ms),
                Ending::Recover(at) => at.map_or(&world.shared_store, |at| &world.nodes[at].rows).recover(),
                Ending::CutPower if !all => self.crash_all(world),
                Ending::Start(_) | Ending::Wait | Ending::CutPower => {}
                Ending::Resume(host) => world.hosts.set_paused(host, false),
                Ending::ChangeLeader | Ending::Restart { .. } | Ending::Crash(_) | Ending::Stop(_) if all => {}
                Ending::Stop(at) => self.stop(world, at),
                Ending::Crash(at) => world.crash_node(at, self.random.random_bool(0.5)),
                Ending::ChangeLeader => self.change_leader(world),
                Ending::Restart { at, unheard, until_ms } => {
                    self.cut_until(world, &[(unheard, world.nodes[at].host)], until_ms);
                    if world.nodes[at].process.is_some() {
                        world.crash_node(at, true);
                        self.later(DOWN_MS, Ending::Start(at));
                    }
                }
            }
        }
    }

    fn pair(&mut self, world: &World) -> (HostId, HostId) {
        let nodes: Vec<HostId> = world.nodes.iter().map(|node| node.host).collect();
        let routers: Vec<HostId> = world.routers.iter().map(|router| router.host).collect();
        let (with_router, of_nodes) = self.pairs;
        let drawn = self.random.random_range(0.0..1.0);
        let (left, right) = match drawn {
            _ if drawn < with_router => (routers, nodes),
            _ if drawn < with_router + of_nodes => (nodes.clone(), nodes),
            _ => (world.all_hosts(), world.all_hosts()),
        };
        let pair = (self.any(&left), self.any(&right));
        if self.random.random_bool(0.5) { pair } else { (pair.1, pair.0) }
    }

    fn any(&mut self, of: &[HostId]) -> HostId {
        of[self.random.random_range(0..of.len())]
    }

    /// Partitions the hosts into two random groups. The group that contains the control plane (a majority of the Raft
    /// nodes, or the authority that replaces Raft) keeps serving.
    fn split(&mut self, world: &World) {
        let (here, there): (Vec<HostId>, Vec<HostId>) =
            world.all_hosts().into_iter().partition(|_| self.random.random_bool(0.6));
        self.cut(world, &both_ways(&here, &there));
    }

    fn make(&mut self, world: &mut World, trouble: Trouble) {
        let (one, other) = self.pair(world);
        world.trace.log(now_ms(), "trouble", &(trouble, one, other));
        match trouble {
            Trouble::Cut => self.cut(world, &[(one, other), (other, one)]),
            Trouble::CutOneWay => self.cut(world, &[(one, other)]),
            Trouble::Split => self.split(world),
            Trouble::Break => world.net.break_between(one, other),
            Trouble::Slow => self.slow_links(world, (one, other)),
            Trouble::Lag => self.slow_processor(world, one),
            Trouble::Stall => self.slow_disk(world),
            Trouble::Deaf => self.deafen(world, one),
            Trouble::Isolate => self.isolate(world),
            Trouble::Strand => self.strand(world),
            Trouble::Crash => {
                let at = self.random.random_range(0..world.nodes.len());
                self.crash(world, at);
            }
            Trouble::CrashLeader => {
                let leader = world.leader_host();
                if let Some(at) = world.nodes.iter().position(|machine| Some(machine.host) == leader) {
                    self.crash(world, at);
                }
            }
            Trouble::Overlap => self.overlap(world),
            Trouble::CrashAtWrite => self.set_crash_points(world),
            Trouble::Depose => self.depose(world),
            Trouble::RemoveLeader => self.remove_leader(world),
            Trouble::LoseZone => self.lose_zone(world),
            Trouble::BareMajority => self.stop_in_bare_majority(world),
            Trouble::Strike => self.is_armed = true,
            Trouble::Starve => {
                let pair = Step::Filling.find(world);
                if let Some((from, to)) = pair.and_then(|(from, to)| Some((world.place(from)?, world.place(to)?))) {
                    self.cut(world, &[(world.nodes[from].host, world.nodes[to].host)]);
                }
            }
            Trouble::Pause => {
                world.hosts.set_paused(one, true);
                self.later(LONG_MS, Ending::Resume(one));
            }
            Trouble::ClockStep => {
                let hours = self.random.random_range(-48..=48);
                world.hosts.set_wall_ahead_ms(one, hours * 3_600_000);
            }
            Trouble::Standstill => self.stop_leader(world, STANDSTILL_MS),
            Trouble::LeaderChange => self.change_leader(world),
            Trouble::Drain => self.drain(world),
            Trouble::Join => self.join(world),
            Trouble::Leave => self.leave(world),
            Trouble::PowerCut => self.cut_power(world),
            Trouble::SickDisk => self.sicken_disk(world),
            Trouble::StoreOutage => self.interrupt_shared_store(world),
            Trouble::FullStop => self.stop_all(world),
            Trouble::Restore | Trouble::Wipe => self.replacement = Some(folders::Replacement::wanted(trouble)),
            Trouble::Exchange => (0..2).for_each(|_| self.leave(world)),
            Trouble::Maintenance => {
                world.submit(Command::SetMaintenance { seconds: self.random.random_range(0..4) * 4 })
            }
            Trouble::Settings => self.settings(world),
            Trouble::Weights => {
                let node = self.any_node(world);
                let weight = [None, Some(50), Some(200), Some(400)][self.random.random_range(0..4)];
                world.submit(Command::SetWeight { node, weight });
            }
        }
    }

    fn lasts_ms(&mut self) -> (u64, u64) {
        let is_short = self.random.random_bool(0.5);
        self.lasts_ms.unwrap_or(if is_short { SHORT_MS } else { LONG_MS })
    }

    fn later(&mut self, range_ms: (u64, u64), ending: Ending) {
        let at_ms = self.until(range_ms);
        self.endings.push((at_ms, ending));
    }

    fn until(&mut self, range_ms: (u64, u64)) -> u64 {
        now_ms() + self.draw(range_ms)
    }

    fn cut(&mut self, world: &World, directions: &[(HostId, HostId)]) {
        let range_ms = self.lasts_ms();
        let until_ms = self.until(range_ms);
        self.cut_until(world, directions, until_ms);
    }

    fn cut_until(&mut self, world: &World, directions: &[(HostId, HostId)], until_ms: u64) {
        for (from, to) in directions {
            world.net.set_cut(*from, *to, true);
            self.endings.push((until_ms, Ending::Heal(*from, *to)));
        }
    }

    /// Crashes a node and schedules its restart. Usually does nothing if the replication factor cannot tolerate another
    /// crash.
    fn crash(&mut self, world: &mut World, at: usize) {
        let running = world.nodes.iter().filter(|machine| machine.process.is_some()).count();
        let down = world.nodes.len() - running;
        let bearable = usize::from(world.scenario.replication_factor.max(2) - 1);
        let is_too_much = running < 2 || (down >= bearable && self.random.random_bool(0.85));
        if is_too_much || world.nodes[at].process.is_none() {
            return;
        }
        world.crash_node(at, self.random.random_bool(0.5));
        let range_ms = self.lasts_ms();
        self.later(range_ms, Ending::Start(at));
    }

    /// Replaces the leader. With Raft, it pauses the leader, so that the nodes elect another.
    fn change_leader(&mut self, world: &mut World) {
        let Control::Authority(authority, _) = &world.control else { return self.stop_leader(world, LONG_MS) };
        let kept = self.random.random_range(0..4);
        let behind_ms = if self.random.random_bool(0.5) { self.draw((10, 600)) } else { 0 };
        let deposed_ms = if self.random.random_bool(0.5) { self.draw(DEPOSED_MS) } else { 0 };
        authority.change_leader(kept, behind_ms, deposed_ms);
    }

    fn stop_leader(&mut self, world: &mut World, range_ms: (u64, u64)) {
        let Some(leader) = world.leader_host() else { return };
        world.hosts.set_paused(leader, true);
        self.later(range_ms, Ending::Resume(leader));
    }

    /// Injects the scenario's [`Trouble::Strike`], a fault that is timed to one step of a range move, if some move is
    /// now at that step.
    fn strike(&mut self, world: &mut World) {
        let (step, victim) = world.scenario.strike;
        let Some((source, target)) = step.find(world) else { return };
        self.is_armed = false;
        world.trace.log(now_ms(), "strikes", &(step, victim, source, target));
        let Some((source, target)) = world.place(source).zip(world.place(target)) else { return };
        match victim {
            Victim::Leader => self.change_leader(world),
            Victim::Source => self.crash(world, source),
            Victim::Target => self.crash(world, target),
            Victim::Unheard | Victim::Muffled => {
                let (unheard, range_ms) = (world.nodes[source].host, self.lasts_ms());
                let until_ms = self.until(range_ms);
                self.cut_until(world, &victim.cuts(world, (unheard, world.nodes[target].host)), until_ms);
                self.struck_until_ms = until_ms + RECOVERY_MS;
                if victim == Victim::Unheard {
                    self.later(RESTART_MS, Ending::Restart { at: target, unheard, until_ms });
                }
            }
        }
    }

    fn any_node(&mut self, world: &World) -> NodeId {
        world.nodes[self.random.random_range(0..world.nodes.len())].id
    }
}

//! What one run is like, all of it drawn from its seed.

mod raft;

use std::collections::BTreeSet;

use rand::{Rng as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::fail_point::FailPoint;
use ringhold_node::engine::CHUNK_BYTES;
use ringhold_raft::simulated::CrashPoint;

use crate::strike::{Step, Victim};

/// As by default: nodes that decide by Raft need the time for long ways.
const LEASE_MS: u64 = 1_500;
/// What is promised of clusters in which nobody is dead, and the pauses of the clients.
const STANDS_MAX_MS: u64 = 3_500;
/// What a dead leader may cost where all nodes are far from each other.
const BEHEADED_MAX_MS: u64 = 3_000;
/// Time per fsync of a healthy disk.
const FAST_SYNC_MS: u64 = 2;

/// What may go wrong. Of each run only some do, so that they meet in all combinations and none hides another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    Cut,
    CutOneWay,
    /// Machines fall into two groups that do not hear of each other.
    Split,
    Break,
    /// Links: of two machines, of one or of all nodes, in one direction or in both.
    Slow,
    /// A machine gets to run late.
    Lag,
    /// A disk does not sync. The authority commits nothing meanwhile.
    Stall,
    /// A machine hears nobody, or nobody hears it.
    Deaf,
    /// No node hears a machine, though routers do; the leader does again before the others.
    Isolate,
    Crash,
    /// Somebody fails at a certain step of a move, as soon as one is there.
    Strike,
    /// A copy that is being filled hears no more of its primary.
    Starve,
    Pause,
    /// A machine's wall clock jumps, by more than anything is stored for.
    ClockStep,
    LeaderChange,
    Drain,
    Join,
    Leave,
    Settings,
    Weights,
    /// The leader crashes. Only where it is asked for.
    Behead,
    /// Who leads stands still for longer than ranges are waited for. Only where it is asked for: everyone is refused meanwhile.
    Standstill,
    /// One node is paused, and another one crashes as the first returns. Only in [`Scenario::idle`].
    Overlap,
    /// Some nodes are killed when they next reach the scenario's crash point. Only in [`Scenario::crash_points`].
    CrashAtWrite,
    /// The leader is cut off from the other nodes, and appends an entry that it cannot commit. Only where it is asked for.
    Depose,
    /// The leader is removed by force, and killed while the voters change. Only in [`Scenario::removal`].
    RemoveLeader,
}

impl Trouble {
    /// Nobody is dead. Part of every run.
    pub(crate) const GREY: [Self; 3] = [Self::Slow, Self::Lag, Self::Stall];

    /// Those that are drawn from.
    pub(crate) const ALL: [Self; 17] = [
        Self::Cut,
        Self::CutOneWay,
        Self::Split,
        Self::Break,
        Self::Deaf,
        Self::Isolate,
        Self::Crash,
        Self::Strike,
        Self::Starve,
        Self::Pause,
        Self::ClockStep,
        Self::LeaderChange,
        Self::Drain,
        Self::Join,
        Self::Leave,
        Self::Settings,
        Self::Weights,
    ];
}

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    /// The nodes decide by Raft; else an authority does in their place.
    pub(crate) has_raft: bool,
    pub(crate) nodes: usize,
    pub(crate) nodes_max: usize,
    pub(crate) routers: usize,
    /// Of each router.
    pub(crate) clients: usize,
    pub(crate) keys: usize,
    pub(crate) counters: usize,
    pub(crate) range_bits: u8,
    pub(crate) replication_factor: u8,
    pub(crate) lease_ms: u64,
    pub(crate) latency_ms: (u64, u64),
    /// What every message from node to node takes instead.
    pub(crate) apart_ms: Option<u64>,
    pub(crate) commit_ms: (u64, u64),
    /// What the authority takes to make sure that it leads; `None`: a fraction of a lease.
    pub(crate) round_ms: Option<(u64, u64)>,
    /// Most that a node hears late of a new state.
    pub(crate) late_ms: u64,
    pub(crate) troubles: BTreeSet<Trouble>,
    /// How often trouble between two machines is between a router and a node, and how often between two nodes; else between any.
    pub(crate) pairs: (f64, f64),
    /// Between troubles.
    pub(crate) pause_ms: (u64, u64),
    /// How long cuts and crashes last; `None`: short or long, by chance.
    pub(crate) lasts_ms: Option<(u64, u64)>,
    /// Only one at a time.
    pub(crate) is_one_by_one: bool,
    /// No range may stand for longer, whatever the trouble. `None`: in this run it may, until all is healed.
    pub(crate) stands_max_ms: Option<u64>,
    /// Whatever the trouble, the leader is heard by a majority, and leads on.
    pub(crate) keeps_leader: bool,
    /// How long there is trouble.
    pub(crate) chaos_ms: u64,
    /// Records that a node may hold; 0: no limit.
    pub(crate) max_items: u64,
    /// Bytes a second that a node fills copies with; 0: no bound.
    pub(crate) fill_rate: u64,
    /// Bytes that a copy is sent at once while it is being filled.
    pub(crate) chunk_bytes: usize,
    /// The share of calls that count up.
    pub(crate) increments: f64,
    /// The share of calls that are made as clients of Redis.
    pub(crate) commands: f64,
    /// Of a hundred calls, so many are clears, and so many remove by a tag.
    pub(crate) clears: u32,
    pub(crate) tags: u32,
    /// The share of calls that load what is missing.
    pub(crate) loads: f64,
    /// The share of calls that use the accounts, mostly in transactions.
    pub(crate) transactions: f64,
    /// The share of calls that move an item while it is cleared. Only runs without faults judge them.
    pub(crate) moves: f64,
    /// Each router has a client that keeps copies by the change feed.
    pub(crate) has_mirrors: bool,
    /// Only operators move ranges and nothing fails or stalls, so transactions must be isolated.
    pub(crate) is_faultless: bool,
    /// Rules that are switched off.
    pub(crate) broken: Vec<FailPoint>,
    /// What [`Trouble::Strike`] is.
    pub(crate) strike: (Step, Victim),
    /// Time per fsync of every node's disk.
    pub(crate) sync_ms: u64,
    /// The cluster setting `reset_after_s`. Mostly far below its default, so that short runs reach it.
    pub(crate) reset_after_s: u32,
    /// The cluster setting `rehome_after_s`.
    pub(crate) rehome_after_s: u32,
    /// Clients only read during the trouble, and no range may lose its data.
    pub(crate) is_idle: bool,
    /// Where [`Trouble::CrashAtWrite`] kills nodes. If it is set, the nodes take a snapshot every few entries.
    pub(crate) crash_point: Option<CrashPoint>,
}

impl Scenario {
    /// Everything at random. In every other run the nodes decide, and in some of those nobody is dead.
    pub(crate) fn of(seed: u64) -> Self {
        match seed % 6 {
            1 if seed % 18 == 7 => Self::idle(seed),
            1 if seed % 18 == 13 => Self::throttled(seed),
            1 if seed % 36 == 19 => Self::crash_points(seed, seed / 36),
            1 => Self::grey(seed),
            3 | 5 => Self::drawn(seed, true),
            _ => Self::drawn(seed, false),
        }
    }

    /// The same, but for who decides.
    pub(crate) fn drawn(seed: u64, has_raft: bool) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let troubles = Trouble::ALL.into_iter().filter(|_| random.random_bool(0.45)).chain(Trouble::GREY).collect();
        let nodes = random.random_range(3..=4);
        let latency_ms = *choose(&mut random, &[(1, 2), (1, 5), (1, 20), (3, 40)]);
        Self {
            seed,
            has_raft,
            nodes,
            nodes_max: nodes + 1,
            routers: random.random_range(1..=2),
            clients: random.random_range(2..=4),
            keys: random.random_range(3..=9),
            counters: random.random_range(1..=2),
            range_bits: random.random_range(2..=4),
            replication_factor: *choose(&mut random, &[1, 2, 2, 2, 3, 3]),
            lease_ms: if has_raft { LEASE_MS } else { *choose(&mut random, &[500, 800, 1_200]) },
            latency_ms,
            apart_ms: None,
            commit_ms: *choose(&mut random, &[(1, 5), (5, 40), (20, 150)]),
            round_ms: None,
            late_ms: *choose(&mut random, &[5, 50, 300]),
            troubles,
            pairs: (0.3, 0.3),
            pause_ms: *choose(&mut random, &[(50, 400), (200, 1_500), (500, 3_000)]),
            lasts_ms: None,
            is_one_by_one: false,
            stands_max_ms: None,
            keeps_leader: false,
            chaos_ms: random.random_range(6_000..=12_000),
            max_items: if random.random_bool(0.12) { 4 } else { 0 },
            fill_rate: *choose(&mut random, &[0, 0, 2_000, 20_000]),
            chunk_bytes: CHUNK_BYTES,
            increments: 0.15,
            commands: 0.3,
            clears: *choose(&mut random, &[0, 0, 2]),
            tags: *choose(&mut random, &[0, 2, 2]),
            loads: 0.0,
            transactions: 0.0,
            moves: 0.0,
            has_mirrors: false,
            is_faultless: false,
            broken: Vec::new(),
            strike: (*choose(&mut random, &Step::ALL), *choose(&mut random, &Victim::ALL)),
            sync_ms: *choose(&mut random, &[FAST_SYNC_MS, FAST_SYNC_MS, 30, 120]),
            reset_after_s: 2,
            rehome_after_s: 3,
            is_idle: false,
            crash_point: None,
        }
    }

    /// Nobody crashes, and one thing at a time is slow, or not heard, or hears nothing: a cluster goes on.
    pub(crate) fn grey(seed: u64) -> Self {
        let drawn = Self::drawn(seed, true);
        Self {
            replication_factor: drawn.replication_factor.max(2),
            latency_ms: (1, 5),
            troubles: Trouble::GREY.into_iter().chain([Trouble::CutOneWay, Trouble::Deaf]).collect(),
            pairs: (0.0, 1.0),
            pause_ms: (1_000, 2_000),
            lasts_ms: Some((3_000, 5_000)),
            is_one_by_one: true,
            stands_max_ms: Some(STANDS_MAX_MS),
            chaos_ms: 20_000,
            max_items: 0,
            clears: 0,
            // A range seems to stand until somebody asks for it.
            commands: 0.0,
            sync_ms: FAST_SYNC_MS,
            ..drawn
        }
    }

    /// A pause overlaps with a crash while nobody writes, under the default timeouts. The paused node still has everything.
    pub(crate) fn idle(seed: u64) -> Self {
        Self {
            nodes: 5,
            nodes_max: 5,
            range_bits: 5,
            replication_factor: 2,
            fill_rate: 0,
            troubles: BTreeSet::from([Trouble::Overlap]),
            stands_max_ms: None,
            chaos_ms: 30_000,
            reset_after_s: 30,
            rehome_after_s: 60,
            is_idle: true,
            ..Self::grey(seed)
        }
    }

    /// Every disk is equally slow, as throttled cloud volumes are, while ranges move. The leader stays and every range is served.
    pub(crate) fn throttled(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed ^ 5);
        let nodes = *choose(&mut random, &[2, 3, 5]);
        Self {
            nodes,
            nodes_max: nodes,
            sync_ms: *choose(&mut random, &[120, 250, 500]),
            troubles: BTreeSet::from([Trouble::Weights]),
            keeps_leader: true,
            ..Self::grey(seed)
        }
    }

    /// Clients load what is missing, and remove it soon.
    pub(crate) fn loads(seed: u64) -> Self {
        Self { loads: 0.5, clears: 2, tags: 4, max_items: 0, ..Self::of(seed) }
    }

    /// Clients run transactions, whatever goes wrong.
    pub(crate) fn transactions(seed: u64) -> Self {
        let mut drawn = Self::drawn(seed, seed % 2 == 1);
        // Fewer replicas would lose most accounts early, and leave little to check.
        drawn.troubles.remove(&Trouble::Settings);
        let replication_factor = drawn.replication_factor.max(2);
        Self { transactions: 0.6, commands: 0.0, routers: 2, replication_factor, max_items: 0, ..drawn }
    }

    /// Clients run transactions while operators add, drain, reweight and restart nodes.
    pub(crate) fn planned(seed: u64) -> Self {
        let drawn = Self::transactions(seed);
        Self {
            is_faultless: true,
            moves: 0.03,
            troubles: BTreeSet::from([Trouble::Drain, Trouble::Join, Trouble::Leave, Trouble::Weights]),
            pause_ms: (200, 1_000),
            latency_ms: (1, drawn.latency_ms.1.min(20)),
            lease_ms: LEASE_MS,
            commit_ms: (1, 20),
            late_ms: drawn.late_ms.min(50),
            sync_ms: FAST_SYNC_MS,
            fill_rate: 0,
            clears: 0,
            ..drawn
        }
    }

    /// Clients keep copies by the change feed, whatever goes wrong.
    pub(crate) fn mirrors(seed: u64) -> Self {
        Self { has_mirrors: true, routers: 2, commands: 0.0, ..Self::drawn(seed, seed % 2 == 1) }
    }

    /// The same while operators add, drain, reweight and restart nodes.
    pub(crate) fn planned_mirrors(seed: u64) -> Self {
        Self { has_mirrors: true, transactions: 0.0, moves: 0.0, clears: (seed % 3) as u32, ..Self::planned(seed) }
    }

    /// What a node hears, or says, is lost for some seconds.
    pub(crate) fn deaf(seed: u64) -> Self {
        Self { troubles: BTreeSet::from([Trouble::CutOneWay, Trouble::Deaf]), ..Self::grey(seed) }
    }

    /// Five nodes that are far from each other, and their leaders die, one after the other.
    pub(crate) fn regions(seed: u64) -> Self {
        Self {
            nodes: 5,
            nodes_max: 5,
            // Somebody always asks for each range: else it would seem to stand until somebody does.
            routers: 2,
            clients: 6,
            keys: 4,
            range_bits: 2,
            replication_factor: 2,
            apart_ms: Some(150),
            troubles: BTreeSet::from([Trouble::Behead]),
            stands_max_ms: Some(BEHEADED_MAX_MS),
            // Who was started again has its copies by then, and leads what it is to lead: no range changes hands when a leader dies.
            pause_ms: (11_000, 12_000),
            chaos_ms: 42_000,
            ..Self::grey(seed)
        }
    }

    /// Nothing goes wrong.
    pub(crate) fn calm(seed: u64) -> Self {
        Self { troubles: BTreeSet::new(), chaos_ms: 3_000, max_items: 0, ..Self::of(seed) }
    }
}

fn choose<'a, T>(random: &mut StdRng, from: &'a [T]) -> &'a T {
    &from[random.random_range(0..from.len())]
}

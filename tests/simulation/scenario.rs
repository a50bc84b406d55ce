//! The parameters of a run, which are all derived from its seed.

mod raft;
mod stored;
mod warm;

use std::collections::BTreeSet;

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::fail_point::FailPoint;
use ringhold_node::engine::CHUNK_BYTES;
use ringhold_raft::simulated::CrashPoint;

pub(crate) use self::stored::Storage;
use crate::{
    store::Sickness,
    strike::{Step, Victim},
};

/// The default lease duration. Runs with Raft need it to tolerate slow links.
const LEASE_MS: u64 = 1_500;
/// The longest time for which a range may be unavailable while no node is dead. It is the documented bound plus the
/// clients' pauses.
const OUTAGE_MAX_MS: u64 = 3_500;
/// The longest time for which a leader's crash may make a range unavailable in a multi-region cluster.
const LEADER_CRASH_OUTAGE_MAX_MS: u64 = 3_000;
/// Time per fsync of a healthy disk.
const FAST_SYNC_MS: u64 = 2;

/// A fault or operator action that the director can inject. Each run uses a random subset, so that all combinations
/// occur and no fault always masks another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    Cut,
    CutOneWay,
    /// The hosts are partitioned into two groups.
    Split,
    Break,
    /// The latency rises on one link, on all links to one host, or between all nodes, in one or both directions.
    Slow,
    /// A host's processor becomes slow.
    Lag,
    /// A node's disk stops completing fsyncs. In runs where a simulated authority stands in for Raft, that authority
    /// stops committing log entries instead.
    Stall,
    /// All messages to a host, or all messages from it, are held back.
    Deaf,
    /// A node is cut off from the other nodes but not from routers. Its link to the leader heals first.
    Isolate,
    Crash,
    /// A participant of a range move fails as soon as a move reaches the scenario's [`Step`].
    Strike,
    /// The link from a primary to a replica that it is filling is cut.
    Starve,
    Pause,
    /// A host's wall clock jumps by up to two days, which is longer than any TTL.
    ClockStep,
    LeaderChange,
    Drain,
    Join,
    Leave,
    Settings,
    Weights,
    /// The leader crashes. Only in scenarios that select it explicitly.
    CrashLeader,
    /// The leader is paused for longer than `reset_after_s`. Only in scenarios that select it explicitly, because all
    /// requests fail meanwhile.
    Standstill,
    /// One node and all routers are cut off from the other nodes, and that node's links heal first. Only in scenarios
    /// that select it explicitly.
    Strand,
    /// One node is paused, and another one crashes as the first returns. Only in [`Scenario::idle`].
    Overlap,
    /// Some nodes are killed when they next reach the scenario's crash point. Only in [`Scenario::crash_points`].
    CrashAtWrite,
    /// The leader is cut off from the other nodes, and appends an entry that it cannot commit. Only in scenarios that
    /// select it explicitly.
    Depose,
    /// The leader is removed by force, and killed while the voters change. Only in [`Scenario::removal`].
    RemoveLeader,
    /// Nodes join, and then all nodes of one zone crash or are cut off. Only in [`Scenario::zones`].
    LoseZone,
    /// Two of the three running nodes stop cleanly, and a node is paused meanwhile. Only in [`Scenario::bare_majority`].
    BareMajority,
    /// All nodes stop cleanly and start again. Only in [`Scenario::warm`].
    FullStop,
    /// A node crashes and starts on an earlier copy of its data folder. This and the following actions happen only in
    /// [`Scenario::operations`].
    Restore,
    /// A node crashes and starts with an empty data folder.
    Wipe,
    /// Two nodes stop cleanly, and nodes that are down together may exchange their addresses.
    Exchange,
    /// Maintenance mode is turned on for some seconds, or off.
    Maintenance,
    /// All nodes crash at once. Only in [`Scenario::stored`].
    PowerCut,
    /// One node's own store has one of the scenario's sicknesses.
    SickDisk,
    /// The shared store fails or stalls.
    StoreOutage,
}

impl Trouble {
    /// The grey failures, which slow a component down without stopping it. Every random scenario includes them.
    pub(crate) const GREY: [Self; 3] = [Self::Slow, Self::Lag, Self::Stall];

    /// The faults from which a random scenario draws its subset.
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

/// The cluster, workload and faults of one run. Pairs of milliseconds are the bounds of a random duration.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    /// Whether the nodes run Raft. Otherwise a simulated authority is the control plane.
    pub(crate) has_raft: bool,
    pub(crate) nodes: usize,
    pub(crate) nodes_max: usize,
    /// The zone of each node, in the order of joining. It is empty if the nodes have no zones.
    pub(crate) zones: Vec<&'static str>,
    pub(crate) routers: usize,
    /// The number of clients per router.
    pub(crate) clients: usize,
    pub(crate) keys: usize,
    pub(crate) counters: usize,
    pub(crate) range_bits: u8,
    pub(crate) replication_factor: u8,
    pub(crate) lease_ms: u64,
    pub(crate) latency_ms: (u64, u64),
    /// A fixed latency between nodes that overrides `latency_ms`, to simulate regions.
    pub(crate) apart_ms: Option<u64>,
    pub(crate) commit_ms: (u64, u64),
    /// The duration of a heartbeat round in the authority, which stands in for Raft. `None` selects a fraction of the
    /// lease duration.
    pub(crate) round_ms: Option<(u64, u64)>,
    /// The maximum delay with which a node receives a new cluster state, in runs where the simulated authority stands
    /// in for Raft.
    pub(crate) late_ms: u64,
    pub(crate) troubles: BTreeSet<Trouble>,
    /// How the two ends of a link fault are chosen: the probability of a router and a node, and the probability of two
    /// nodes. In the remaining cases they are any two hosts.
    pub(crate) pairs: (f64, f64),
    /// The pause between two faults.
    pub(crate) pause_ms: (u64, u64),
    /// The duration of cuts and crashes. With `None`, each is randomly short or long.
    pub(crate) lasts_ms: Option<(u64, u64)>,
    /// Whether each fault must end before the next one begins.
    pub(crate) is_one_by_one: bool,
    /// The longest time for which a range may be unavailable during the faults. With `None`, availability is checked
    /// only after healing.
    pub(crate) outage_max_ms: Option<u64>,
    /// Whether the leader must stay the same throughout, because it always reaches a majority.
    pub(crate) keeps_leader: bool,
    /// Whether the leader spares the ranges of a node that still responds to it.
    pub(crate) spares_responders: bool,
    /// The duration of the phase in which faults are injected.
    pub(crate) chaos_ms: u64,
    /// The maximum number of records per node, or 0 for no limit.
    pub(crate) max_items: u64,
    /// The rate at which a node fills replicas, in bytes per second, or 0 for no limit.
    pub(crate) fill_rate: u64,
    /// The size of a fill's chunks, in bytes.
    pub(crate) chunk_bytes: usize,
    /// The fraction of calls that use the counters.
    pub(crate) increments: f64,
    /// The fraction of calls that are Redis commands.
    pub(crate) commands: f64,
    /// The number of clears per 100 calls on plain keys. `tags` is the same for invalidations by tag.
    pub(crate) clears: u32,
    pub(crate) tags: u32,
    /// The fraction of calls that claim a missing key and then store a value.
    pub(crate) loads: f64,
    /// The fraction of calls that use the bank accounts, mostly in transactions.
    pub(crate) transactions: f64,
    /// The fraction of calls that rename an item during a clear or an invalidation. Their results are checked only in runs
    /// without faults.
    pub(crate) moves: f64,
    /// Whether each router has a client that keeps a local cache from the change feed.
    pub(crate) has_mirrors: bool,
    /// Whether a client stores documents that are compressed with a dictionary.
    pub(crate) has_documents: bool,
    /// Whether ranges move only through operator actions and nothing fails or stalls. Transactions must then be
    /// serializable.
    pub(crate) is_faultless: bool,
    /// The active fail points, each of which disables a safety rule.
    pub(crate) broken: Vec<FailPoint>,
    /// The step of a move at which [`Trouble::Strike`] happens, and the participant that it hits.
    pub(crate) strike: (Step, Victim),
    /// Time per fsync of every node's disk.
    pub(crate) sync_ms: u64,
    /// The cluster setting `reset_after_s`. Mostly far below its default, so that short runs reach it.
    pub(crate) reset_after_s: u32,
    /// The cluster setting `rehome_after_s`.
    pub(crate) rehome_after_s: u32,
    /// Whether clients only read during the faults. No range may lose its data then.
    pub(crate) is_idle: bool,
    /// Whether routers read from a replica in their own zone.
    pub(crate) reads_nearest: bool,
    /// Whether nodes save their ranges when they stop cleanly.
    pub(crate) persists: bool,
    /// The store of all items, or `None` if they are only in memory.
    pub(crate) storage: Option<Storage>,
    /// The faults that [`Trouble::SickDisk`] draws from.
    pub(crate) sicknesses: Vec<Sickness>,
    /// The longest delay of the store on a node's own disk.
    pub(crate) rows_ms: u64,
    /// Whether the items' namespace has `write_behind_ack=memory`.
    pub(crate) acks_from_memory: bool,
    /// Whether maintenance mode is on from the beginning.
    pub(crate) is_in_maintenance: bool,
    /// Whether no range may lose its data, although clients write during the faults.
    pub(crate) is_lossless: bool,
    /// Where [`Trouble::CrashAtWrite`] kills nodes. If it is set, the nodes take a snapshot every few entries.
    pub(crate) crash_point: Option<CrashPoint>,
}

impl Scenario {
    /// Returns the scenario for a seed. Odd seeds use Raft, and a third of those are special scenarios, such as grey
    /// failures only.
    pub(crate) fn of(seed: u64) -> Self {
        match seed % 6 {
            1 if seed % 18 == 7 => Self::idle(seed),
            1 if seed % 18 == 13 => Self::throttled(seed),
            1 if seed % 36 == 19 => Self::crash_points(seed, seed / 36),
            1 => Self::grey(seed),
            5 if seed % 12 == 5 => Self::operations(seed, seed / 12),
            3 if seed % 12 == 3 => Self::stored(seed, seed / 12),
            3 | 5 => Self::drawn(seed, true),
            _ => Self::drawn(seed, false),
        }
    }

    /// Draws a random scenario from the seed, with the given kind of control plane.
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
            zones: Vec::new(),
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
            outage_max_ms: None,
            keeps_leader: false,
            spares_responders: true,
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
            has_documents: false,
            is_faultless: false,
            broken: Vec::new(),
            strike: (*choose(&mut random, &Step::ALL), *choose(&mut random, &Victim::ALL)),
            sync_ms: *choose(&mut random, &[FAST_SYNC_MS, FAST_SYNC_MS, 30, 120]),
            reset_after_s: 2,
            rehome_after_s: 3,
            is_idle: false,
            reads_nearest: false,
            persists: false,
            storage: None,
            sicknesses: Vec::new(),
            rows_ms: crate::store::USUAL_DELAY_MS,
            acks_from_memory: false,
            is_in_maintenance: false,
            is_lossless: false,
            crash_point: None,
        }
    }

    /// Returns a scenario with grey failures only: one slow component or one-way cut at a time, and no crashes. The
    /// cluster must keep serving.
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
            outage_max_ms: Some(OUTAGE_MAX_MS),
            chaos_ms: 20_000,
            max_items: 0,
            clears: 0,
            // Disable Redis commands, so that all calls go to the keys whose availability is measured. An outage is
            // measured until the range's next successful request, so sparse requests would exaggerate it.
            commands: 0.0,
            sync_ms: FAST_SYNC_MS,
            ..drawn
        }
    }

    /// Returns a scenario in which a pause overlaps with a crash while no client writes, under the default timeouts.
    /// The paused node must keep its replicas.
    pub(crate) fn idle(seed: u64) -> Self {
        Self {
            nodes: 5,
            nodes_max: 5,
            range_bits: 5,
            replication_factor: 2,
            fill_rate: 0,
            troubles: BTreeSet::from([Trouble::Overlap]),
            outage_max_ms: None,
            chaos_ms: 30_000,
            reset_after_s: 30,
            rehome_after_s: 60,
            is_idle: true,
            ..Self::grey(seed)
        }
    }

    /// Returns a scenario in which ranges move while all disks are equally slow, like throttled cloud volumes. The
    /// leader must stay, and every range must be served.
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

    /// Returns a scenario in which clients claim and load missing keys, and frequently invalidate them.
    pub(crate) fn loads(seed: u64) -> Self {
        Self { loads: 0.5, clears: 2, tags: 4, max_items: 0, ..Self::of(seed) }
    }

    /// Returns a scenario in which clients run transactions under random faults.
    pub(crate) fn transactions(seed: u64) -> Self {
        let mut drawn = Self::drawn(seed, seed % 2 == 1);
        // Keep the replication factor fixed, and at least 2. With one replica, crashes would lose most accounts early
        // and leave little to check.
        drawn.troubles.remove(&Trouble::Settings);
        let replication_factor = drawn.replication_factor.max(2);
        Self { transactions: 0.6, commands: 0.0, routers: 2, replication_factor, max_items: 0, ..drawn }
    }

    /// Returns a scenario in which so many clients invalidate that they share their walks, beside loaders and transactions.
    /// Every third seed has operator actions instead of faults, and renames the invalidated items.
    pub(crate) fn invalidations(seed: u64) -> Self {
        let base = if seed % 3 == 2 { Self { moves: 0.2, ..Self::planned(seed) } } else { Self::transactions(seed) };
        Self { clients: 8, tags: 60, loads: 0.1, transactions: 0.1, ..base }
    }

    /// Returns a scenario in which clients run transactions while operators add, drain, reweight and restart nodes.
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

    /// Returns a scenario in which clients keep local caches from the change feed under random faults.
    pub(crate) fn mirrors(seed: u64) -> Self {
        Self { has_mirrors: true, routers: 2, commands: 0.0, ..Self::drawn(seed, seed % 2 == 1) }
    }

    /// Like [`Self::mirrors`], but with operator actions instead of faults.
    pub(crate) fn planned_mirrors(seed: u64) -> Self {
        Self { has_mirrors: true, transactions: 0.0, moves: 0.0, clears: (seed % 3) as u32, ..Self::planned(seed) }
    }

    /// Returns a scenario in which a node's incoming or outgoing messages are held back for some seconds.
    pub(crate) fn deaf(seed: u64) -> Self {
        Self { troubles: BTreeSet::from([Trouble::CutOneWay, Trouble::Deaf]), ..Self::grey(seed) }
    }

    /// Returns a scenario with five nodes in distant regions, whose leaders crash one after another.
    pub(crate) fn regions(seed: u64) -> Self {
        Self {
            nodes: 5,
            nodes_max: 5,
            // Use many clients and few ranges. An outage is measured until the range's next successful request, so
            // sparse requests would exaggerate it.
            routers: 2,
            clients: 6,
            keys: 4,
            range_bits: 2,
            replication_factor: 2,
            apart_ms: Some(150),
            troubles: BTreeSet::from([Trouble::CrashLeader]),
            outage_max_ms: Some(LEADER_CRASH_OUTAGE_MAX_MS),
            // The pause lets a restarted node regain its replicas and primaries, so that no handover is running when
            // the next leader crashes.
            pause_ms: (11_000, 12_000),
            chaos_ms: 42_000,
            ..Self::grey(seed)
        }
    }

    /// Returns a scenario without faults.
    pub(crate) fn calm(seed: u64) -> Self {
        Self { troubles: BTreeSet::new(), chaos_ms: 3_000, max_items: 0, ..Self::of(seed) }
    }
}

fn choose<'a, T>(random: &mut StdRng, from: &'a [T]) -> &'a T {
    &from[random.random_range(0..from.len())]
}

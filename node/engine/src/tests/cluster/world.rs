//! The simulated cluster: its nodes, their leases, and the cluster states that they have applied.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use ringhold_model::{
    Incarnation,
    config::{Backend, CacheConfig},
};

use super::{
    client::{Clearing, Clients},
    disks::Disk,
    links::Link,
    log::{Log, NODES, RANGE_BITS, id},
    rng::Rng,
};
use crate::{Engine, Lease, Now, Options, tests::rig::unlimited};

/// The kind of workload in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// There are no limits or TTLs, so records stay until they are removed.
    Plain,
    /// The limits are small, and in half of the runs records also expire.
    Limited,
}

/// A simulated cluster of engines.
pub(super) struct World {
    pub(super) kind: Kind,
    pub(super) rng: Rng,
    pub(super) log: Log,
    pub(super) nodes: Vec<Node>,
    pub(super) links: Vec<Link>,
    pub(super) clients: Clients,
    pub(super) clearing: Option<Clearing>,
    pub(super) focused: Option<Focus>,
    /// The number of steps so far, which is the clock of the histories.
    pub(super) step: u64,
    pub(super) mono_ms: u64,
    pub(super) config: CacheConfig,
    chunk_bytes: usize,
    /// Whether some writes have a TTL.
    pub(super) has_ttl: bool,
    /// Whether the nodes store values on local disks.
    pub(super) has_disks: bool,
    is_traced: bool,
}

/// A period in which most events concern one range.
#[derive(Clone, Copy, Debug)]
pub(super) struct Focus {
    pub(super) range: usize,
    /// The range's primary and one other node, between which most messages flow.
    pub(super) pair: (usize, usize),
    /// The number of network events that remain in the period.
    pub(super) left: usize,
}

/// One incarnation of a node.
pub(super) struct Node {
    pub(super) engine: Arc<Engine>,
    lease: Arc<Held>,
    pub(super) boot: u64,
    pub(super) incarnation: Incarnation,
    pub(super) disk: Disk,
}

#[derive(Debug, Default)]
struct Held(AtomicBool);

impl Lease for Held {
    fn holds_now(&self) -> bool {
        self.0.load(SeqCst)
    }
}

impl Node {
    fn new(at: usize, boot: u64, log: &Log, chunk_bytes: usize, disk: Option<Disk>) -> Self {
        let lease = Arc::new(Held::default());
        let incarnation = log.now().nodes[&id(at)].incarnation.expect("it has started");
        let local = if disk.is_some() { vec![World::backend()] } else { Vec::new() };
        let options = Options {
            shards: 2,
            lease: lease.clone(),
            chunk_bytes,
            local,
            run: incarnation,
            ..Options::new(log.range_bits)
        };
        Self { engine: Engine::new(options).into(), lease, boot, incarnation, disk: disk.unwrap_or_default() }
    }

    pub(super) fn applied_index(&self) -> u64 {
        self.engine.applied_index()
    }

    pub(super) fn has_lease(&self) -> bool {
        self.lease.holds_now()
    }

    pub(super) fn set_lease(&self, holds: bool) {
        self.lease.0.store(holds, SeqCst);
    }
}

impl World {
    pub(super) fn new(kind: Kind, seed: u64) -> Self {
        let mut rng = Rng(seed.wrapping_mul(0x2545_f491_4f6c_dd1d) ^ 0x5eed);
        let config = match kind {
            Kind::Plain => unlimited(),
            Kind::Limited => CacheConfig {
                max_items: 3 + rng.below(6) as u64,
                max_memory: if rng.one_in(2) { 700 + rng.below(1_500) as u64 } else { 0 },
                ..unlimited()
            },
        };
        let (copies, chunk_bytes) = (1 + rng.below(NODES), 1 + rng.below(400));
        let has_own = kind == Kind::Limited && rng.one_in(2);
        let has_ttl = kind == Kind::Limited && rng.one_in(2);
        let world = Self::with(config, copies, has_own, chunk_bytes);
        Self { kind, rng, has_ttl, ..world }
    }

    /// Returns a new cluster in which every range has `copies` members and every node has a lease. With `has_own`, the
    /// second namespace has its own configuration.
    pub(super) fn with(config: CacheConfig, copies: usize, has_own: bool, chunk_bytes: usize) -> Self {
        Self::of(Log::new(config.clone(), copies, has_own, RANGE_BITS), config, chunk_bytes)
    }

    /// Returns a new cluster for a log that has just been created.
    pub(super) fn of(log: Log, config: CacheConfig, chunk_bytes: usize) -> Self {
        let nodes: Vec<Node> = (0..NODES).map(|at| Node::new(at, 1, &log, chunk_bytes, None)).collect();
        let mut world = Self {
            kind: Kind::Plain,
            rng: Rng(1),
            log,
            nodes,
            links: (0..NODES * NODES).map(|_| Link::default()).collect(),
            clients: Clients::default(),
            clearing: None,
            focused: None,
            step: 0,
            mono_ms: 1_000,
            config,
            chunk_bytes,
            has_ttl: false,
            has_disks: false,
            is_traced: std::env::var_os("RINGHOLD_TRACE").is_some(),
        };
        let namespaces = world.log.namespaces();
        world.clients.open_keys(namespaces, world.log.now().hash_seed, world.log.range_bits);
        for at in 0..NODES {
            world.apply_state(at, world.log.now().applied);
            world.grant(at);
        }
        world
    }

    /// Gives every node a local disk. It must be called before the run starts.
    pub(super) fn give_disks(&mut self) {
        self.has_disks = true;
        for at in 0..NODES {
            self.nodes[at] = Node::new(at, 1, &self.log, self.chunk_bytes, Some(Disk::default()));
            self.apply_state(at, self.log.now().applied);
            self.grant(at);
        }
    }

    /// Prints a debugging message if `RINGHOLD_TRACE` is set.
    pub(super) fn trace(&self, what: impl FnOnce() -> String) {
        if self.is_traced {
            eprintln!("{:4} {}", self.step, what());
        }
    }

    pub(super) fn now(&self) -> Now {
        Now { mono_ms: self.mono_ms, wall_ms: 1_700_000_000_000 + self.mono_ms }
    }

    /// Applies the cluster state at `index` on a node, skipping the states in between. It does nothing if the node is
    /// already further ahead.
    pub(super) fn apply_state(&mut self, at: usize, index: u64) {
        let node = &self.nodes[at];
        let state = self.log.at(index);
        let is_known =
            state.nodes.get(&id(at)).is_some_and(|node| node.incarnation == Some(self.nodes[at].incarnation));
        if index > node.applied_index() && is_known {
            node.engine.apply_view(state, id(at), self.now());
            self.trace(|| format!("node {} acts by {index}", id(at)));
        }
    }

    /// Grants a node a lease if it has applied the last log entry that concerns it (rule L5).
    pub(super) fn grant(&mut self, at: usize) {
        let state = self.log.now();
        let needed = state.barrier_at.max(state.nodes[&id(at)].touched_at);
        if self.nodes[at].applied_index() >= needed {
            self.nodes[at].set_lease(true);
        }
    }

    /// Restarts a node, which loses its memory.
    pub(super) fn restart(&mut self, at: usize) {
        self.trace(|| format!("node {} restarts", id(at)));
        let boot = self.nodes[at].boot + 1;
        let before = self.log.now().clone();
        self.clients.forget_node(at);
        self.log.start(at, boot);
        // The restarted node keeps its disk. The rows on it are orphans now, because their stubs were in memory.
        let disk = self.has_disks.then(|| std::mem::take(&mut self.nodes[at].disk));
        self.nodes[at] = Node::new(at, boot, &self.log, self.chunk_bytes, disk);
        self.cut_off(at);
        self.note_resets(&before);
    }

    /// Adds a wipe to the histories of the keys whose ranges have lost all their members since `before`.
    pub(super) fn note_resets(&mut self, before: &ringhold_model::cluster::ClusterState) {
        let after = self.log.now().clone();
        for (range, (old, new)) in before.ranges.iter().zip(&after.ranges).enumerate() {
            let is_kept = |member| old.in_sync.contains(member);
            if !new.in_sync.iter().any(is_kept) {
                self.clients.wipe_range(range, self.step, &after);
            }
        }
    }

    pub(super) fn backend() -> Backend {
        Backend::Memory
    }
}

//! A running node, assembled from its parts. Only code that coordinates several parts takes the whole `Node`.

use std::{fmt, sync::Arc};

use ringhold_engine::{CHUNK_BYTES, Engine, Options, seal::Sealer};
use ringhold_model::{
    NamespaceId, NodeId,
    cluster::ClusterState,
    config::Backend,
    wire::{AnalyticsRequest, NodeStats, SpaceStats, Usage},
};
use ringhold_raft::Handle;

use crate::{
    base::Base,
    diagnostics::{Diagnostics, volume::Volume},
    execution::Executor,
    lease::ServingLease,
    memory::{ProcessMemory, Resident},
    persist::Persistence,
    pubsub::PubSub,
    replication::Replication,
    stop_timeout::StopTimeout,
    tiering::{Store, Stores, Tiering},
};

/// The parts of a running node.
pub(crate) struct Node {
    pub(crate) base: Arc<Base>,
    pub(crate) executor: Arc<Executor>,
    pub(crate) replication: Arc<Replication>,
    pub(crate) tiering: Tiering,
    pub(crate) persistence: Persistence,
    /// The routers' pub/sub mailboxes.
    pub(crate) pubsub: Arc<PubSub>,
    pub(crate) diagnostics: Diagnostics,
    /// Compresses and encrypts values.
    pub(crate) sealer: Arc<Sealer>,
    pub(crate) settings: Settings,
}

/// The choices that are fixed when a node starts.
pub(crate) struct Settings {
    pub(crate) tracks_latency: bool,
    pub(crate) metrics_enabled: bool,
    /// The release version, from [`Options::release`](crate::Options::release).
    pub(crate) release: &'static str,
    /// A lock with which tests pause the applying of cluster states; see [`Node::apply_gate`](crate::Node::apply_gate).
    pub(crate) apply_gate: Arc<tokio::sync::Mutex<()>>,
    /// Whether the node saves its ranges when it stops cleanly.
    pub(crate) persists: bool,
    /// Whether the node deletes the rows that it would have to restore but cannot decrypt.
    pub(crate) discards_unreadable: bool,
    /// Whether the engine simulates other policies and sizes.
    pub(crate) has_adviser: bool,
    /// Whether blocking work runs inline, so that simulations control the order of all events.
    pub(crate) is_single_threaded: bool,
    /// The size of a fill chunk, passed on as [`Options::chunk_bytes`].
    pub(crate) chunk_bytes: usize,
    /// The room on the volume of the data folder.
    pub(crate) volume: Arc<Volume>,
    /// The memory of the process, if the node manages it.
    pub(crate) memory: Option<Arc<ProcessMemory>>,
    pub(crate) stop_timeout: StopTimeout,
    /// Whether a stop waits for missing peers while the cluster needs this node.
    pub(crate) waits_for_peers: bool,
    /// Whether a stop drains this node and removes it from the cluster.
    pub(crate) drains_on_stop: bool,
    /// The name of the node's machine, if it is known.
    pub(crate) machine: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            tracks_latency: false,
            metrics_enabled: false,
            release: env!("CARGO_PKG_VERSION"),
            apply_gate: Arc::default(),
            persists: false,
            discards_unreadable: false,
            has_adviser: true,
            is_single_threaded: false,
            chunk_bytes: CHUNK_BYTES,
            volume: Arc::default(),
            memory: None,
            stop_timeout: StopTimeout::default(),
            waits_for_peers: false,
            drains_on_stop: false,
            machine: None,
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.base.control.node_id()).finish_non_exhaustive()
    }
}

impl Node {
    pub(crate) fn new(control: Handle, stores: Stores, sealer: Arc<Sealer>, settings: Settings) -> Self {
        let base = Arc::new(Base::new(control));
        let executor = Arc::new(Executor::new(base.clone(), settings.is_single_threaded));
        Self {
            replication: Arc::new(Replication::new(base.clone())),
            tiering: Tiering::new(base.clone(), executor.clone(), stores),
            persistence: Persistence::new(base.clone(), sealer.clone(), settings.persists, settings.stop_timeout.0),
            pubsub: Arc::default(),
            diagnostics: Diagnostics::new(settings.tracks_latency),
            base,
            executor,
            sealer,
            settings,
        }
    }

    /// Returns the engine, or `None` until this incarnation has joined a cluster.
    pub(crate) fn engine(&self) -> Option<&Engine> {
        self.base.engine()
    }

    /// Returns the engine. The first call takes the loaded one, if its ranges are of use in `state`, or creates one.
    pub(crate) fn engine_for(&self, state: &ClusterState, me: NodeId) -> &Engine {
        self.base
            .engine_or_init(|| self.persistence.resume(state, me).unwrap_or_else(|| self.new_engine(state.range_bits)))
    }

    /// Creates an empty engine with this node's lease, backends and encryption keys.
    pub(crate) fn new_engine(&self, range_bits: u8) -> Engine {
        let engine = Engine::new(Options {
            lease: Arc::new(ServingLease(self.base.control.lease())),
            local: self.tiering.stores.local().map(Store::backend).collect(),
            local_tiers: self.tiering.stores.local_tiers(),
            run: self.base.control.incarnation().unwrap_or_default(),
            sealer: self.sealer.clone(),
            chunk_bytes: self.settings.chunk_bytes,
            cpu_clock: ringhold_rpc::thread_cpu_time,
            ..Options::new(range_bits)
        })
        .with_memory_cap(self.settings.memory.as_deref().and_then(ProcessMemory::cap));
        if self.settings.has_adviser {
            engine.enable_adviser();
        }
        let wakes = self.replication.wakes.clone();
        engine.set_wake(Arc::new(move |node| wakes.wake(node)));
        engine
    }

    /// Returns the node's statistics, or `None` before it has joined a cluster.
    pub(crate) fn stats(&self, namespace: Option<NamespaceId>) -> Option<NodeStats> {
        let mut counts = self.engine()?.stats(namespace, self.base.clock.now());
        counts
            .spaces
            .retain(|space| space.backend == Backend::Memory || self.tiering.stores.get(space.backend).is_some());
        for lag in self.engine()?.lags(self.base.clock.now()) {
            let own = |space: &&mut SpaceStats| (space.namespace, space.backend) == lag.space;
            if let Some(space) = counts.spaces.iter_mut().find(own) {
                (space.unwritten_items, space.unwritten_ms) = (lag.records, lag.oldest_ms);
            }
        }
        Some(NodeStats {
            node: self.base.control.node_id()?,
            incarnation: self.base.control.incarnation()?,
            uptime_ms: self.diagnostics.started.elapsed().as_millis() as u64,
            primary_ranges: counts.primary_ranges,
            total_bytes: counts.total_bytes,
            total_records: counts.total_records,
            rss_bytes: Resident::now().total,
            latency_us: self.diagnostics.times.latency(),
            spaces: counts.spaces,
            backends: self.tiering.stores.states(|store| self.tiering.needs(store)),
        })
    }

    /// Returns the usage counters of one space, which are all zero if it does not exist here. Returns `None` before the
    /// node has joined a cluster.
    pub(crate) fn usage(&self, request: &AnalyticsRequest) -> Option<Usage> {
        let engine = self.engine()?;
        let (namespace, backend) = (request.namespace, request.backend);
        let usage = engine.usage(namespace, backend, request.hot_keys_max as usize, self.base.clock.now());
        let Some(usage) = usage else { return Some(Usage::default()) };
        let (operations, failed, deferred) = self.diagnostics.times.of((namespace, backend));
        Some(Usage { operations, failed, deferred, ..usage })
    }
}

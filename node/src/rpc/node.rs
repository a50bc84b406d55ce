//! The state that all parts of a running node share, and the dispatch of data-channel calls.

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use prometheus_client::metrics::histogram::Histogram;
use ringhold_engine::{CHUNK_BYTES, Engine, Options, seal::Sealer};
use ringhold_model::{
    NamespaceId, NodeId,
    cluster::ClusterState,
    config::Backend,
    wire::{AnalyticsRequest, Fault, Glimpse, Method, NodeStats, ProgressReply, SpaceStats, Usage},
};
use ringhold_raft::Handle;
use ringhold_rpc::{
    Call, Connector, Deadline, Handled, LaterReply, Pace, Service,
    fair::Threads,
    trace::{Kind, Span, TraceContext},
};
use tokio::sync::watch;

use super::{
    PubSub,
    accounts::Accounts,
    behind, claims,
    diagnosis::{self, Events},
    history::History,
    many, point, pubsub,
    relay::{self, Relay},
    replicate,
    replicate::Lanes,
    threads,
    times::Times,
    waiting::HoldWaiters,
    walks::WalkQueue,
    writing::PendingWrites,
};
use crate::{
    clock::Clock,
    health::Warnings,
    lease::ServingLease,
    metrics,
    persist::Loaded,
    replication::{Reach, Wakes},
    tiering::{
        Store, Stores,
        local::{LeftoverRows, SettleCallers},
    },
};

/// Maximum time to wait for a cluster state that a router has already seen. After that, the router retries.
const CATCH_UP_WAIT: Duration = Duration::from_millis(50);
/// The node is idle after this long without a request, a replication message or a new cluster state. This is longer
/// than any failover or transaction hold lasts.
const IDLE_AFTER: Duration = Duration::from_secs(5);
/// The interval at which background tasks, such as the expiry sweep, run on an idle node.
const IDLE_PERIOD: Duration = Duration::from_millis(400);

/// The shared state of a running node, including its engine and the handle of its control plane.
pub(crate) struct Node {
    /// Created by the housekeeping thread, once the first cluster state gives the number of ranges.
    engine: OnceLock<Engine>,
    /// The applied index of the engine's cluster state. Only the housekeeping thread writes it, and requests can wait
    /// on it.
    applied_index: watch::Sender<u64>,
    pub(crate) control: Handle,
    pub(crate) clock: Clock,
    /// The timers of the background tasks, which slow down while the node is idle.
    pub(crate) pace: Pace,
    pub(crate) times: Times,
    pub(crate) history: History,
    pub(crate) events: Events,
    /// The sources of the node's warnings. They are set once, when the health port starts.
    pub(crate) warnings: OnceLock<Warnings>,
    pub(super) relay: Relay,
    /// The time spent on each namespace.
    pub(crate) accounts: Arc<Accounts>,
    /// The permits for expensive work on blocking threads.
    pub(super) threads: Threads,
    pub(super) walks: Arc<WalkQueue>,
    /// The order of each peer's replication requests, while one of them is applied on a blocking thread.
    pub(super) lanes: Lanes,
    /// The routers' pub/sub mailboxes.
    pub(crate) pubsub: PubSub,
    /// The round-trip times of replication messages.
    pub(crate) replication: Histogram,
    pub(crate) metrics_enabled: bool,
    /// The release version, from [`Options::release`](crate::Options::release).
    pub(crate) release: &'static str,
    /// A lock with which tests pause the applying of cluster states; see [`Node::apply_gate`](crate::Node::apply_gate).
    pub(crate) apply_gate: Arc<tokio::sync::Mutex<()>>,
    /// The signals with which the engine wakes the replication tasks.
    pub(crate) wakes: Arc<Wakes>,
    pub(crate) reach: Reach,
    /// The connector for calls to other nodes. It is set once, when replication starts.
    pub(crate) connector: OnceLock<Arc<dyn Connector>>,
    pub(crate) writing: PendingWrites,
    /// The requests that wait for held keys.
    pub(crate) waiting: HoldWaiters,
    /// The external backends.
    pub(crate) stores: Stores,
    /// The connections for asking replicas to sync their disks.
    pub(crate) settle_callers: SettleCallers,
    /// The rows that the previous incarnation left on this node's disks, until the housekeeping thread takes them.
    pub(crate) leftovers: Mutex<Vec<LeftoverRows>>,
    /// Whether the node saves its ranges when it stops cleanly.
    pub(crate) persists: bool,
    /// Whether the engine simulates other policies and sizes.
    pub(crate) has_adviser: bool,
    /// The ranges that the previous incarnation saved, until this one has joined the cluster.
    pub(crate) loaded: Mutex<Option<Loaded>>,
    /// Compresses and encrypts values.
    pub(crate) sealer: Arc<Sealer>,
    /// Whether the node has been asked to stop. It is never cleared.
    leaving: AtomicBool,
    /// Whether all planned replicas have been in sync at some point since startup. It is never cleared.
    filled: AtomicBool,
    started: Instant,
    /// Whether blocking work runs inline, so that simulations control the order of all events.
    pub(crate) is_single_threaded: bool,
    /// The size of a fill chunk, passed on as [`Options::chunk_bytes`].
    pub(crate) chunk_bytes: usize,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.control.node_id()).finish_non_exhaustive()
    }
}

impl Node {
    pub(crate) fn new(
        control: Handle,
        stores: Stores,
        sealer: Arc<Sealer>,
        tracking: bool,
        metrics_enabled: bool,
    ) -> Self {
        let threads = threads::new();
        Self {
            engine: OnceLock::new(),
            applied_index: watch::Sender::new(0),
            clock: Clock::new(),
            pace: Pace::new(IDLE_AFTER, IDLE_PERIOD),
            times: Times::new(tracking),
            history: History::default(),
            events: Events::default(),
            warnings: OnceLock::new(),
            relay: Relay::default(),
            accounts: Arc::default(),
            walks: Arc::new(WalkQueue::new(threads.clone())),
            threads,
            lanes: Lanes::default(),
            pubsub: PubSub::default(),
            replication: metrics::replication(),
            metrics_enabled,
            release: env!("CARGO_PKG_VERSION"),
            apply_gate: Arc::default(),
            wakes: Arc::default(),
            reach: Reach::new(control.clone()),
            connector: OnceLock::new(),
            writing: PendingWrites::default(),
            waiting: HoldWaiters::default(),
            stores,
            settle_callers: SettleCallers::default(),
            leftovers: Mutex::default(),
            persists: false,
            has_adviser: true,
            loaded: Mutex::default(),
            sealer,
            leaving: AtomicBool::new(false),
            filled: AtomicBool::new(false),
            control,
            started: Instant::now(),
            is_single_threaded: false,
            chunk_bytes: CHUNK_BYTES,
        }
    }

    /// Returns the engine, or `None` until this incarnation has joined a cluster.
    pub(crate) fn engine(&self) -> Option<&Engine> {
        self.engine.get()
    }

    /// Returns the engine. The first call takes the loaded one, if `state` has kept any of its ranges, or creates one.
    pub(crate) fn engine_for(&self, state: &ClusterState, me: NodeId) -> &Engine {
        self.engine.get_or_init(|| {
            let loaded = self.loaded.lock().take();
            loaded.and_then(|loaded| loaded.resume(state, me)).unwrap_or_else(|| self.new_engine(state.range_bits))
        })
    }

    /// Creates an empty engine with this node's lease, backends and encryption keys.
    pub(crate) fn new_engine(&self, range_bits: u8) -> Engine {
        let engine = Engine::new(Options {
            lease: Arc::new(ServingLease(self.control.lease())),
            local: self.stores.local().map(Store::backend).collect(),
            local_tiers: self.stores.local_tiers(),
            run: self.control.incarnation().unwrap_or_default(),
            sealer: self.sealer.clone(),
            chunk_bytes: self.chunk_bytes,
            cpu_clock: ringhold_rpc::thread_cpu_time,
            ..Options::new(range_bits)
        });
        if self.has_adviser {
            engine.enable_adviser();
        }
        let wakes = self.wakes.clone();
        engine.set_wake(Arc::new(move |node| wakes.wake(node)));
        engine
    }

    /// Publishes that the engine has applied the state at `index`.
    pub(crate) fn set_applied_index(&self, index: u64) {
        self.pace.note_activity();
        self.accounts.retain(&self.control.state());
        self.applied_index.send_replace(index);
        self.control.set_data_plane_index(index);
    }

    /// Subscribes to the engine's applied index, which is zero until the first state is applied.
    pub(crate) fn applied_index(&self) -> watch::Receiver<u64> {
        self.applied_index.subscribe()
    }

    /// Waits until the engine has applied the state at `index`, for at most [`CATCH_UP_WAIT`] and not beyond
    /// `deadline`.
    ///
    /// # Errors
    /// `Busy` on a timeout, after which the caller retries. `NotFormed` if this incarnation has not joined a cluster.
    pub(crate) async fn caught_up(&self, index: u64, deadline: Deadline) -> Result<&Engine, Fault> {
        let wait = Deadline::after(CATCH_UP_WAIT).earlier(deadline).remaining();
        let mut applied_index = self.applied_index.subscribe();
        let caught_up = tokio::time::timeout(wait, applied_index.wait_for(|reached| *reached >= index)).await;
        match caught_up {
            Ok(Ok(_)) => self.engine().ok_or(Fault::NotFormed),
            _ => Err(Fault::Busy),
        }
    }

    /// Waits, without a timeout, until the engine has applied the state at `index`.
    pub(crate) async fn wait_until_applied(&self, index: u64) {
        // The sender lives in `self`, so the wait cannot fail.
        let _ = self.applied_index.subscribe().wait_for(|reached| *reached >= index).await;
    }

    /// Marks this node as stopping, and reports that to the leader.
    pub(crate) fn set_leaving(&self) {
        self.leaving.store(true, Relaxed);
        self.control.set_stopping();
    }

    /// Returns whether this node is stopping.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Relaxed)
    }

    /// Records that all planned replicas on this node are in sync.
    pub(crate) fn set_filled(&self) {
        self.filled.store(true, Relaxed);
    }

    /// Returns whether all planned replicas have been in sync at some point since startup.
    pub(crate) fn is_filled(&self) -> bool {
        self.filled.load(Relaxed)
    }

    /// Returns the status of the node's replicas and fills, or `None` before it has joined a cluster.
    pub(crate) fn progress(&self) -> Option<ProgressReply> {
        let progress = self.engine()?.progress(self.clock.now());
        Some(ProgressReply { has_lease: self.control.lease().holds_now(), ..progress })
    }

    /// Returns the node's statistics, or `None` before it has joined a cluster.
    pub(crate) fn stats(&self, namespace: Option<NamespaceId>) -> Option<NodeStats> {
        let mut counts = self.engine()?.stats(namespace, self.clock.now());
        counts.spaces.retain(|space| space.backend == Backend::Memory || self.stores.get(space.backend).is_some());
        for lag in self.engine()?.lags(self.clock.now()) {
            let own = |space: &&mut SpaceStats| (space.namespace, space.backend) == lag.space;
            if let Some(space) = counts.spaces.iter_mut().find(own) {
                (space.unwritten_items, space.unwritten_ms) = (lag.records, lag.oldest_ms);
            }
        }
        Some(NodeStats {
            node: self.control.node_id()?,
            incarnation: self.control.incarnation()?,
            uptime_ms: self.started.elapsed().as_millis() as u64,
            primary_ranges: counts.primary_ranges,
            total_bytes: counts.total_bytes,
            total_records: counts.total_records,
            rss_bytes: resident_bytes(),
            latency_us: self.times.latency(),
            spaces: counts.spaces,
            backends: self.stores.states(),
        })
    }

    /// Returns the usage counters of one space, which are all zero if it does not exist here. Returns `None` before the
    /// node has joined a cluster.
    pub(crate) fn usage(&self, request: &AnalyticsRequest) -> Option<Usage> {
        let engine = self.engine()?;
        let (namespace, backend) = (request.namespace, request.backend);
        let usage = engine.usage(namespace, backend, request.hot_keys_max as usize, self.clock.now());
        let Some(usage) = usage else { return Some(Usage::default()) };
        let (operations, failed, deferred) = self.times.of((namespace, backend));
        Some(Usage { operations, failed, deferred, ..usage })
    }
}

/// Returns the resident set size of the process in bytes, or 0 if the system does not report it.
fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: u64 = statm.split_whitespace().nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0);
    pages * rustix::param::page_size() as u64
}

/// The service of the data channel.
pub(crate) struct DataService(pub(crate) Arc<Node>);

impl Service for DataService {
    fn call(&self, call: Call<'_>) -> Handled {
        // Routers poll the relay all the time, which must not keep the node from becoming idle.
        if call.method != Method::Relay {
            self.0.pace.note_activity();
        }
        match call.trace {
            None => self.dispatch(call),
            Some(caller) => self.traced(caller, call),
        }
    }

    fn prefetch(&self, calls: &mut dyn Iterator<Item = (Method, &[u8])>) {
        if let Some(engine) = self.0.engine() {
            let glimpse = |(method, body): (Method, _)| match method {
                Method::Point => Glimpse::of(body),
                Method::PointWith => Glimpse::of(<[u8]>::get(body, 1..)?),
                _ => None,
            };
            engine.prefetch(calls.filter_map(glimpse));
        }
    }
}

impl DataService {
    /// Handles a call inside a server span, if the trace is sampled.
    fn traced(&self, caller: TraceContext, call: Call<'_>) -> Handled {
        // The options of a single-key call do not change the name of its span.
        let name = format!("{:?}", if call.method == Method::PointWith { Method::Point } else { call.method });
        let Some(mut span) = Span::begin(Kind::Server, name, Some(caller)) else { return self.dispatch(call) };
        let within = async |mut span: Span, reply: LaterReply| {
            let reply = span.run(reply).await;
            reply.inspect_err(|fault| span.fail(fault))
        };
        match self.dispatch(call) {
            Handled::Later(reply) => Handled::later(async move { within(span, reply).await }),
            Handled::Delayed(reply) => Handled::delayed(async move { within(span, reply).await }),
            Handled::Failed(fault) => {
                span.fail(&fault);
                Handled::Failed(fault)
            }
            Handled::Replied => Handled::Replied,
        }
    }

    fn dispatch(&self, call: Call<'_>) -> Handled {
        match call.method {
            Method::Point | Method::PointWith | Method::PointWait => point::call(&self.0, call),
            Method::Scan
            | Method::FirstKeys
            | Method::TaggedKeys
            | Method::Count
            | Method::Remove
            | Method::Purge
            | Method::Survey
            | Method::FirstStats
            | Method::Stats
            | Method::Analytics
            | Method::History
            | Method::Simulations
            | Method::Diagnosis
            | Method::LargestKeys
            | Method::Release => many::call(&self.0, call),
            Method::Replicate => replicate::call(&self.0, call),
            Method::ReadNotes => replicate::read_notes(&self.0, &call),
            Method::Progress => replicate::progress(&self.0, call.reply),
            Method::Settle => replicate::settle(&self.0, call),
            Method::Behind => behind::call(&self.0, call),
            Method::PubSub => pubsub::call(&self.0, call),
            Method::KeyWait => super::key_wait::call(&self.0, call),
            Method::Changes => super::changes::call(&self.0, call),
            Method::Fence => super::fence::call(&self.0, call),
            Method::DataKey => super::backup::data_key(&self.0, call),
            Method::ForeignRows => super::backup::foreign_rows(&self.0, call),
            Method::Why => diagnosis::why(&self.0, call),
            Method::Relay => relay::call(&self.0, call),
            Method::ClaimEnd => claims::call(&self.0, call),
            _ => Handled::Failed(Fault::Malformed),
        }
    }
}

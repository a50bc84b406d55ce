//! What the parts of a running node share.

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
    NamespaceId,
    config::Backend,
    wire::{AnalyticsRequest, Fault, Glimpse, Method, NodeStats, ProgressReply, SpaceStats, Usage},
};
use ringhold_raft::Handle;
use ringhold_rpc::{
    Call, Connector, Deadline, Handled, Pace, Service,
    trace::{Kind, Span, TraceContext},
};
use tokio::sync::watch;

use super::{
    PubSub, behind, claims, history::History, many, point, pubsub, replicate, times::Times, turns::Turns,
    waiting::Waiting, writing::Writing,
};
use crate::{
    clock::Clock,
    lease::ServingLease,
    metrics,
    replication::{Reach, Wakes},
    tiering::{
        Store, Stores,
        local::{Copies, LeftoverRows},
    },
};

/// Longest wait for a state that a router has seen already; the router then tries again.
const CATCH_UP_WAIT: Duration = Duration::from_millis(50);
/// The node is idle after this long without a request, a replication message or a new cluster state. No failover or hold lasts as long.
const IDLE_AFTER: Duration = Duration::from_secs(5);
/// The period of the background loops on an idle node.
const IDLE_PERIOD: Duration = Duration::from_millis(400);

/// A node's engine and control plane. Answers the calls of the data channel.
pub(crate) struct Node {
    /// Made when the first state tells how many ranges there are. Written by the housekeeping thread alone.
    engine: OnceLock<Engine>,
    /// `applied` of the state that the engine has applied. Written by the housekeeping thread alone; tells those who wait for it.
    applied_index: watch::Sender<u64>,
    pub(crate) control: Handle,
    pub(crate) clock: Clock,
    /// The timers of the background loops.
    pub(crate) pace: Pace,
    pub(crate) times: Times,
    pub(crate) history: History,
    pub(crate) turns: Arc<Turns>,
    /// Messages between clients.
    pub(crate) pubsub: PubSub,
    /// From when a message leaves for a copy until its answer is here.
    pub(crate) replication: Histogram,
    pub(crate) metrics_enabled: bool,
    /// See [`Options::release`](crate::Options::release).
    pub(crate) release: &'static str,
    /// See [`Node::apply_gate`](crate::Node::apply_gate).
    pub(crate) apply_gate: Arc<tokio::sync::Mutex<()>>,
    /// Rung by the engine, heard by the links.
    pub(crate) wakes: Arc<Wakes>,
    pub(crate) reach: Reach,
    /// How other nodes are reached. Set once, by the links.
    pub(crate) connector: OnceLock<Arc<dyn Connector>>,
    pub(crate) writing: Writing,
    /// The requests that wait for held keys.
    pub(crate) waiting: Waiting,
    /// Backends outside.
    pub(crate) stores: Stores,
    /// How other nodes are asked about their disks.
    pub(crate) copies: Copies,
    /// What a former run left on this node's disks; the housekeeping thread takes it.
    pub(crate) leftovers: Mutex<Vec<LeftoverRows>>,
    /// Compresses and encrypts values.
    pub(crate) sealer: Arc<Sealer>,
    /// It was told to stop. Set once.
    leaving: AtomicBool,
    /// Every copy that the plan wants here was complete once in this run. Set once.
    filled: AtomicBool,
    started: Instant,
    /// Nothing runs on blocking threads: for simulations, which order everything themselves.
    pub(crate) is_single_threaded: bool,
    /// See [`Options::chunk_bytes`].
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
        Self {
            engine: OnceLock::new(),
            applied_index: watch::Sender::new(0),
            clock: Clock::new(),
            pace: Pace::new(IDLE_AFTER, IDLE_PERIOD),
            times: Times::new(tracking),
            history: History::default(),
            turns: Arc::default(),
            pubsub: PubSub::default(),
            replication: metrics::replication(),
            metrics_enabled,
            release: env!("CARGO_PKG_VERSION"),
            apply_gate: Arc::default(),
            wakes: Arc::default(),
            reach: Reach::new(control.clone()),
            connector: OnceLock::new(),
            writing: Writing::default(),
            waiting: Waiting::default(),
            stores,
            copies: Copies::default(),
            leftovers: Mutex::default(),
            sealer,
            leaving: AtomicBool::new(false),
            filled: AtomicBool::new(false),
            control,
            started: Instant::now(),
            is_single_threaded: false,
            chunk_bytes: CHUNK_BYTES,
        }
    }

    /// The engine, once this run of the node is part of a cluster.
    pub(crate) fn engine(&self) -> Option<&Engine> {
        self.engine.get()
    }

    /// The engine, made on the first call.
    pub(crate) fn engine_for(&self, range_bits: u8) -> &Engine {
        self.engine.get_or_init(|| {
            let lease = Arc::new(ServingLease(self.control.lease()));
            let local = self.stores.local().map(Store::backend).collect();
            let local_tiers = self.stores.local_tiers();
            let run = self.control.incarnation().unwrap_or_default();
            let (sealer, chunk_bytes) = (self.sealer.clone(), self.chunk_bytes);
            let engine = Engine::new(Options {
                lease,
                local,
                local_tiers,
                run,
                sealer,
                chunk_bytes,
                cpu_clock: ringhold_rpc::thread_cpu_time,
                ..Options::new(range_bits)
            });
            let wakes = self.wakes.clone();
            engine.set_wake(Arc::new(move |node| wakes.wake(node)));
            engine
        })
    }

    /// Notes that the engine acts by the state at `index`.
    pub(crate) fn set_applied_index(&self, index: u64) {
        self.pace.note_activity();
        self.applied_index.send_replace(index);
        self.control.set_data_plane_index(index);
    }

    /// Tells by which state the engine acts; zero before it acts by any.
    pub(crate) fn applied_index(&self) -> watch::Receiver<u64> {
        self.applied_index.subscribe()
    }

    /// Waits until the engine acts by the state at `index`, at most [`CATCH_UP_WAIT`] and until `deadline`.
    ///
    /// # Errors
    /// `Busy`, on which the caller tries again; `NotFormed` before this run is part of a cluster.
    pub(crate) async fn caught_up(&self, index: u64, deadline: Deadline) -> Result<&Engine, Fault> {
        let wait = Deadline::after(CATCH_UP_WAIT).earlier(deadline).remaining();
        let mut applied_index = self.applied_index.subscribe();
        let caught_up = tokio::time::timeout(wait, applied_index.wait_for(|reached| *reached >= index)).await;
        match caught_up {
            Ok(Ok(_)) => self.engine().ok_or(Fault::NotFormed),
            _ => Err(Fault::Busy),
        }
    }

    /// Waits without bound until the engine acts by the state at `index`.
    pub(crate) async fn wait_until_applied(&self, index: u64) {
        // The sender lives in `self`, so the wait cannot fail.
        let _ = self.applied_index.subscribe().wait_for(|reached| *reached >= index).await;
    }

    /// Says, here and to the leader, that this node is about to stop.
    pub(crate) fn set_leaving(&self) {
        self.leaving.store(true, Relaxed);
        self.control.set_stopping();
    }

    /// Whether it is about to stop.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Relaxed)
    }

    /// Notes that every copy that the plan wants here is complete.
    pub(crate) fn set_filled(&self) {
        self.filled.store(true, Relaxed);
    }

    /// Whether every copy that the plan wants here was complete once in this run.
    pub(crate) fn is_filled(&self) -> bool {
        self.filled.load(Relaxed)
    }

    /// What it holds and fills; `None` before it is a member of a cluster.
    pub(crate) fn progress(&self) -> Option<ProgressReply> {
        let progress = self.engine()?.progress(self.clock.now());
        Some(ProgressReply { has_lease: self.control.lease().holds_now(), ..progress })
    }

    /// The node's figures; `None` before it is a member of a cluster.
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

    /// What is counted of one (namespace, backend); all zero when there is no such space here, `None` before it is a member of a
    /// cluster.
    pub(crate) fn usage(&self, request: &AnalyticsRequest) -> Option<Usage> {
        let engine = self.engine()?;
        let (namespace, backend) = (request.namespace, request.backend);
        let usage = engine.usage(namespace, backend, request.hot_keys_max as usize, self.clock.now());
        let Some(usage) = usage else { return Some(Usage::default()) };
        let (operations, failed, deferred) = self.times.of((namespace, backend));
        Some(Usage { operations, failed, deferred, ..usage })
    }
}

/// Resident set size of the process in bytes; 0 where the system does not tell.
fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: u64 = statm.split_whitespace().nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0);
    pages * rustix::param::page_size() as u64
}

/// The service of the data channel.
pub(crate) struct DataService(pub(crate) Arc<Node>);

impl Service for DataService {
    fn call(&self, call: Call<'_>) -> Handled {
        self.0.pace.note_activity();
        match call.trace {
            None => self.answer(call),
            Some(caller) => self.traced(caller, call),
        }
    }

    fn prefetch(&self, calls: &mut dyn Iterator<Item = (Method, &[u8])>) {
        if let Some(engine) = self.0.engine() {
            let frames = calls.filter(|(method, _)| *method == Method::Point);
            engine.prefetch(frames.filter_map(|(_, body)| Glimpse::of(body)));
        }
    }
}

impl DataService {
    /// Answers for a span of its own, if it is kept.
    fn traced(&self, caller: TraceContext, call: Call<'_>) -> Handled {
        let name = format!("{:?}", call.method);
        let Some(mut span) = Span::begin(Kind::Server, name, Some(caller)) else { return self.answer(call) };
        match self.answer(call) {
            Handled::Later(reply) => Handled::later(async move {
                let reply = span.run(reply).await;
                reply.inspect_err(|fault| span.fail(fault))
            }),
            Handled::Failed(fault) => {
                span.fail(&fault);
                Handled::Failed(fault)
            }
            Handled::Replied => Handled::Replied,
        }
    }

    fn answer(&self, call: Call<'_>) -> Handled {
        match call.method {
            Method::Point | Method::PointWait => point::call(&self.0, call),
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
            | Method::Release => many::call(&self.0, call),
            Method::Replicate => replicate::call(&self.0, call),
            Method::Progress => replicate::progress(&self.0, call.reply),
            Method::Settle => replicate::settle(&self.0, call),
            Method::Behind => behind::call(&self.0, call),
            Method::PubSub => pubsub::call(&self.0, call),
            Method::KeyWait => super::key_wait::call(&self.0, call),
            Method::Changes => super::changes::call(&self.0, call),
            Method::Fence => super::fence::call(&self.0, call),
            Method::DataKey => super::backup::data_key(&self.0, call),
            Method::ForeignRows => super::backup::foreign_rows(&self.0, call),
            Method::ClaimEnd => claims::call(&self.0, call),
            _ => Handled::Failed(Fault::Malformed),
        }
    }
}

//! The router's lifecycle: `build` binds the ports, and `run` serves until it is cancelled and then drains.

use std::{
    io,
    iter::{repeat, zip},
    net::SocketAddr,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use ringhold_model::{RouterId, cluster::NodeState};
use ringhold_resp::Redis;
use ringhold_rest::Api;
use ringhold_router_core::{
    Options, Shared,
    cache::{self, Cache, ViewCell},
    connections::{AccessLog, ConnectionLimiter, OpenFiles, ServeOptions, Tls, TlsFault, listen, listen_beside},
    metrics::Metrics,
    routers::{Routers, probe_nodes},
};
use ringhold_rpc::{
    Callers, CallersOptions, fair,
    tls::{self, connector},
};
use thiserror::Error;
use tokio::{net::TcpListener, runtime};
use tokio_util::sync::CancellationToken;

use crate::trust::{Trust, TrustError, Trusted};

/// An error while building or starting a router.
#[derive(Debug, Error)]
pub enum BuildError {
    /// A listen address cannot be bound.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The configured address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The TLS files cannot be used.
    #[error("cannot set up TLS: {0}")]
    Tls(#[from] TlsFault),
    /// No node address is configured.
    #[error("a router needs the internal address of at least one node (--nodes host:7400)")]
    NoNodes,
    /// A thread or runtime could not be created.
    #[error("cannot start the router's threads: {0}")]
    Threads(#[from] io::Error),
}

/// A timeout that never expires in practice.
const FOREVER: Duration = Duration::from_secs(10 * 365 * 86_400);

/// The longest time for which a stop waits for the reader of the access log.
const ACCESS_LOG_WAIT: Duration = Duration::from_secs(3);

/// The most connections on the probe port.
const PROBE_SLOTS_MAX: usize = 64;

/// The listeners of one worker.
#[derive(Debug, Default)]
struct Listeners {
    rest: Vec<std::net::TcpListener>,
    probes: Vec<std::net::TcpListener>,
    redis: Vec<std::net::TcpListener>,
}

/// The connection slots of the clients' ports, and those of the probe port.
#[derive(Clone, Debug)]
struct Limiters {
    clients: ConnectionLimiter,
    probes: ConnectionLimiter,
}

/// The state that all workers share.
#[derive(Clone, Debug)]
struct Common {
    shared: Arc<Shared>,
    rest: Arc<ringhold_rest::Common>,
    redis: Arc<ringhold_resp::Common>,
    shed_after: Duration,
}

/// A router whose ports are bound, but which does not serve yet.
#[derive(Debug)]
pub struct Router {
    options: Options,
    /// The listeners, one entry per worker.
    listeners: Vec<Listeners>,
    address: SocketAddr,
    redis_address: Option<SocketAddr>,
    view: ViewCell,
    tls: Option<Arc<Tls>>,
    shed_after: Duration,
    trusted: Trusted,
    purge: fn(),
    allocated: Option<fn() -> usize>,
}

impl Router {
    /// Loads the TLS files and binds the ports of the front ends.
    pub fn build(mut options: Options) -> Result<Self, BuildError> {
        if options.nodes.is_empty() {
            return Err(BuildError::NoNodes);
        }
        let view = ViewCell::in_zone(&options.zone);
        let tls = options.tls.as_ref().map(|files| Tls::load(files, &view)).transpose()?.map(Arc::new);
        options.workers = options.workers.max(1);
        let mut listeners: Vec<Listeners> = (0..options.workers).map(|_| Listeners::default()).collect();
        let address = bind(&mut listeners, options.address, options.is_localhost, |all| &mut all.rest)?;
        let bind_redis = |address| bind(&mut listeners, address, options.is_localhost, |all| &mut all.redis);
        let redis_address = options.redis.map(bind_redis).transpose()?;
        // If the system has chosen the port, the router is still named after it.
        options.address.set_port(address.port());
        Ok(Self {
            options,
            listeners,
            address,
            redis_address,
            view,
            tls,
            shed_after: fair::SHED_AFTER,
            trusted: Trusted::default(),
            purge: || {},
            allocated: None,
        })
    }

    /// Sets how long a namespace's requests must have been queueing for a worker before any is refused. The default is one
    /// second.
    #[must_use]
    pub const fn shedding_after(mut self, overload: Duration) -> Self {
        self.shed_after = overload;
        self
    }

    /// Sets the function that returns the calling thread's freed memory to the system. It is called once the routes are built.
    #[must_use]
    pub const fn purging_with(mut self, purge: fn()) -> Self {
        self.purge = purge;
        self
    }

    /// Sets the function that returns the bytes which the process has allocated, so that the router admits work by them. A
    /// router that shares its process with nodes has none, and counts only what its clients have reserved.
    #[must_use]
    pub const fn measuring_with(mut self, allocated: fn() -> usize) -> Self {
        self.allocated = Some(allocated);
        self
    }

    /// Sets the proxies and the issuers of tokens that the router trusts, and checks the files that they name.
    pub fn trusting(self, trust: Trust) -> Result<Self, TrustError> {
        Ok(Self { trusted: Trusted::load(trust, &self.options)?, ..self })
    }

    /// Serves the REST API on a second port too. Clients fill only their own port's listen queue and connection slots, so
    /// probes and operators still get through on the other.
    pub fn with_probe_port(mut self, port: u16) -> Result<Self, BuildError> {
        let address = SocketAddr::new(self.address.ip(), port);
        bind(&mut self.listeners, address, self.options.is_localhost, |all| &mut all.probes)?;
        Ok(self)
    }

    /// Returns the bound address of the REST API.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the bound address for Redis clients, if that port is enabled.
    pub fn redis_address(&self) -> Option<SocketAddr> {
        self.redis_address
    }

    /// Serves until `cancel` is triggered and the shutdown delay has passed, then drains. Blocks the calling thread.
    pub fn run(self, cancel: CancellationToken) -> Result<(), BuildError> {
        let Self { options, listeners, view, tls, shed_after, trusted, purge, allocated, .. } = self;
        let (access, writer) = options.access_log.then(AccessLog::start).transpose()?.unzip();
        let access = access.map(|access| {
            access
                .only_failed_or_slower_than(options.access_log_slow_after)
                .with_whole_keys(options.access_log_whole_keys)
        });
        let commands = if options.redis.is_some() { ringhold_resp::command_names() } else { Vec::new() };
        let metrics = Metrics::new(ringhold_rest::route_labels(), &commands).with_release(options.release);
        let shared = Arc::new(trusted.apply_to(Shared::new(options, view.clone(), metrics, access, cancel.clone())));
        for warning in shared.options.warnings() {
            tracing::warn!("{warning}");
        }
        let serving = ServeOptions {
            head_timeout: shared.options.patience.head,
            idle_timeout: shared.options.patience.idle,
            write_stall: shared.options.patience.write_stall,
            grace: shared.options.grace,
        };
        let has_probes = listeners.iter().any(|own| !own.probes.is_empty());
        let probe_slots = if has_probes { PROBE_SLOTS_MAX.min(shared.options.open_files_max / 16) } else { 0 };
        let files =
            OpenFiles::new(shared.options.open_files_max - probe_slots, shared.options.workers, shared.admission.is_on);
        let slots = shared.options.connections_max.min(files.for_clients(shared.options.nodes.len()));
        let clients = ConnectionLimiter::new(slots, shared.options.connections_per_address_max).within(&files);
        let limiters = Limiters { clients, probes: ConnectionLimiter::new(probe_slots, 0) };
        let common = Common {
            rest: Arc::new(ringhold_rest::Common::new(&shared)),
            redis: Arc::default(),
            shared: shared.clone(),
            shed_after,
        };
        purge();
        allocated.into_iter().for_each(|allocated| shared.usage.measure_with(allocated));
        let control = runtime::Builder::new_current_thread().enable_all().build()?;
        let poll_cancel = CancellationToken::new();
        let ran = thread::scope(|scope| {
            let spawn = |(at, listeners)| {
                let (common, tls, limiters, cancel) = (common.clone(), tls.clone(), limiters.clone(), cancel.clone());
                let worker = thread::Builder::new().name(format!("router-{at}"));
                worker.spawn_scoped(scope, move || {
                    run_worker(common, (at == 0, listeners), tls, (serving, limiters), cancel)
                })
            };
            let workers = listeners.into_iter().enumerate().map(spawn).collect::<io::Result<Vec<_>>>();
            // The state poll must run until the last worker has drained, because in-flight requests need a current
            // view.
            let follow = thread::Builder::new().name("router-watch".into()).spawn_scoped(scope, || {
                control.block_on(async {
                    tokio::select! {
                        () = follow_cluster(&shared, poll_cancel.clone()) => {}
                        () = trusted.follow(&shared) => {}
                        () = reserve_files(&limiters.clients, slots, files, &view) => {}
                    }
                });
            });
            let (workers, follow) = match (workers, follow) {
                (Ok(workers), Ok(follow)) => (workers, follow),
                // If a thread cannot be started, stop the threads that are already running.
                (Err(error), _) | (_, Err(error)) => {
                    cancel.cancel();
                    poll_cancel.cancel();
                    return Err(BuildError::Threads(error));
                }
            };
            let mut outcome = Ok(());
            for worker in workers {
                outcome =
                    outcome.and(worker.join().unwrap_or_else(|_| Err(io::Error::other("a router worker panicked"))));
            }
            poll_cancel.cancel();
            let _ = follow.join();
            outcome.map_err(BuildError::Threads)
        });
        // A name lookup that hangs must not delay the stop.
        control.shutdown_background();
        // The access log's writer ends when its last handle is dropped, after writing the remaining lines.
        drop((common, shared));
        let deadline = Instant::now() + ACCESS_LOG_WAIT;
        while writer.as_ref().is_some_and(|writer| !writer.is_finished()) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
        ran
    }
}

/// Binds one listener for each worker, and adds it to the list that `of` selects. Returns the bound address.
fn bind(
    workers: &mut [Listeners],
    address: SocketAddr,
    is_localhost: bool,
    of: fn(&mut Listeners) -> &mut Vec<std::net::TcpListener>,
) -> Result<SocketAddr, BuildError> {
    let (bound, bound_to) = listen(address, workers.len()).map_err(|source| BuildError::Listen { address, source })?;
    let beside = if is_localhost { listen_beside(bound_to, workers.len()) } else { Vec::new() };
    for bound in [bound, beside] {
        workers.iter_mut().zip(bound).for_each(|(all, listener)| of(all).push(listener));
    }
    Ok(bound_to)
}

/// Runs one worker, with its own runtime, listeners, node connections and operation ids.
fn run_worker(
    common: Common,
    (is_first, listeners): (bool, Listeners),
    tls: Option<Arc<Tls>>,
    (serving, limiters): (ServeOptions, Limiters),
    cancel: CancellationToken,
) -> io::Result<()> {
    let shared = common.shared;
    let runtime = fair::worker_runtime_with(runtime::Builder::new_current_thread().enable_all(), common.shed_after)?;
    shared.usage.overload().add_worker(runtime.handle());
    runtime.block_on(async {
        let [rest, probes, redis] = [listeners.rest, listeners.probes, listeners.redis]
            .map(|listeners| listeners.into_iter().map(TcpListener::from_std).collect::<io::Result<Vec<_>>>());
        let router = RouterId(rand::random());
        let (delay, inside) = (shared.options.shutdown_delay, shared.options.inside.clone());
        let (counters, admission) = (shared.metrics.dispatch.clone(), shared.admission.clone());
        let cache = Cache::new(shared.view.clone(), callers(&shared.options), router, counters, admission);
        let stop = CancellationToken::new();
        let stopping = async {
            cancel.cancelled().await;
            tokio::time::sleep(delay).await;
            stop.cancel();
        };
        let redis_front = Arc::new(Redis::new(shared.clone(), cache.clone(), common.redis));
        let routers = Routers { shared: &shared, cache: &cache };
        let api = Arc::new(Api::new(shared.clone(), cache.clone(), common.rest, router));
        let serve_rest =
            |(listener, limiter)| api.clone().serve_listener(listener, tls.clone(), serving, limiter, stop.clone());
        // Redis has no idle timeout by default, and connection pools and subscribers rely on that.
        let without_idle_timeout = ServeOptions { idle_timeout: FOREVER, ..serving };
        let serve_redis = |listener| {
            redis_front.clone().serve_listener(
                listener,
                tls.clone(),
                without_idle_timeout,
                limiters.clients.clone(),
                stop.clone(),
            )
        };
        let rest = zip(rest?, repeat(limiters.clients.clone())).chain(zip(probes?, repeat(limiters.probes.clone())));
        let (rest, redis) = (rest.map(serve_rest), redis?.into_iter().map(serve_redis));
        let serving = async {
            let subscriptions = redis_front.listen();
            tokio::select! {
                _ = async { tokio::join!(join_all(rest), join_all(redis), stopping) } => {}
                () = subscriptions => {}
                () = forget_idle_shares() => {}
            }
            tokio::join!(api.finish_transactions(), cache.finish_removals(shared.options.request_timeout));
        };
        if !is_first {
            serving.await;
            return Ok(());
        }
        // The first worker also runs the background tasks that the process needs only once.
        tokio::select! {
            _ = serving => {}
            () = api.note_uses() => {}
            () = routers.respond_to_queries() => {}
            () = follow(tls.as_deref().map(Tls::follow)) => {}
            () = follow(inside.as_deref().map(|inside| follow_inside(inside, &shared))) => {}
        }
        Ok(())
    })
}

/// Polls the cluster state and probes the nodes, until `cancel` is triggered.
async fn follow_cluster(shared: &Shared, cancel: CancellationToken) {
    let (seeds, callers) = (shared.options.nodes.clone().into(), callers(&shared.options));
    tokio::select! {
        () = cache::poll_state(shared.view.clone(), callers.clone(), seeds, cancel) => {}
        () = probe_nodes(shared, callers) => {}
    }
}

/// Takes away some of the clients' `slots` whenever the connections to new nodes need their files. It never completes.
async fn reserve_files(limiter: &ConnectionLimiter, mut slots: usize, files: OpenFiles, view: &ViewCell) {
    loop {
        let index = view.load().index();
        while slots > files.for_clients(view.load().active_nodes().count()) {
            limiter.remove_slot().await;
            slots -= 1;
        }
        view.newer_than(index).await;
    }
}

/// Lets the worker's scheduler forget the namespaces that have been idle for a while. It never completes.
async fn forget_idle_shares() {
    loop {
        tokio::time::sleep(Duration::from_secs(10)).await;
        // The meters keep the router's accounts, so the scheduler's figures are not needed.
        fair::take_usage(|_, _| {});
    }
}

/// Runs a certificate reload task if there is one, and otherwise never completes.
async fn follow(following: Option<impl Future<Output = ()>>) {
    match following {
        Some(following) => following.await,
        None => std::future::pending().await,
    }
}

/// Keeps the internal certificate current, and checks that the nodes accept it. It never completes.
async fn follow_inside(inside: &tls::Tls, shared: &Shared) {
    /// The interval between checks. It is short, because a router does not learn when a node has loaded new files.
    const CHECK_INTERVAL: Duration = Duration::from_secs(5);
    let nodes = || {
        let view = shared.view.load();
        let members = view.state.nodes.values().filter(|node| node.state != NodeState::Gone);
        members.map(|node| node.addresses.rpc.clone()).collect()
    };
    inside.follow_and_check(nodes, CHECK_INTERVAL).await;
}

fn callers(options: &Options) -> Callers {
    Callers::within_budget(CallersOptions::default(), connector(options.inside.clone()), options.memory_bytes)
}

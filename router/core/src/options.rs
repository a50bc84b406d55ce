//! The settings of a router.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use ringhold_model::limits::Limits;
use ringhold_rpc::tls::Tls;

use crate::{cache::Authentication, connections::TlsFiles};

/// The number of file descriptors that a router needs besides its client connections: for node connections, listeners
/// and event queues.
const FILES_BESIDE: usize = 500;

/// The settings of one router process.
#[derive(Clone, Debug)]
pub struct Options {
    /// The listen address of the REST API. Port 0 selects a free port.
    pub address: SocketAddr,
    /// Whether the host was given as `localhost`. The router then listens on both `127.0.0.1` and `::1`, if the machine
    /// has them.
    pub is_localhost: bool,
    /// The listen address for Redis clients, or `None` to disable the Redis port. Port 0 selects a free port.
    pub redis: Option<SocketAddr>,
    /// The RPC addresses (`host:port`) of one or more nodes of the cluster.
    pub nodes: Vec<String>,
    /// The router's zone, or an empty string if it has none. Namespaces with `read_from=nearest` are read from the nodes
    /// in this zone.
    pub zone: String,
    /// The number of worker threads, at least 1. Each has its own runtime, listeners and connections.
    pub workers: usize,
    /// The size limits of requests.
    pub limits: Limits,
    /// The timeout of a request. For long-running work such as an export, it applies to each page or batch separately.
    pub request_timeout: Duration,
    /// The origins that CORS allows. `*` allows all.
    pub allowed_origins: Vec<String>,
    /// The lowercase host names that browsers may use for the router, in addition to `localhost` and IP addresses.
    pub allowed_hosts: Vec<String>,
    /// Whether `allowed_hosts` also applies to clients that are not browsers.
    pub strict_hosts: bool,
    /// Whether requests are logged to standard output.
    pub access_log: bool,
    /// Whether the access log has whole keys, instead of only the part up to their last colon.
    pub access_log_whole_keys: bool,
    /// The duration below which successful requests are left out of the access log.
    pub access_log_slow_after: Duration,
    /// Whether `/metrics` is served.
    pub metrics: bool,
    /// Whether `/console` is served.
    pub console: bool,
    /// Whether Redis clients may run Lua scripts.
    pub scripts: bool,
    /// The CPU time that a script may use before its commands extend it.
    pub script_time: Duration,
    /// The version of Redis that `HELLO` and `INFO` announce. If it is empty, they announce the built-in one.
    pub redis_version: String,
    /// Whether request latencies are measured.
    pub tracking: bool,
    /// How long a router keeps serving after it is asked to stop. `/readyz` returns 503 meanwhile, so that load
    /// balancers stop sending traffic.
    pub shutdown_delay: Duration,
    /// The time that in-flight requests get to finish at shutdown.
    pub grace: Duration,
    /// The maximum number of client connections over all workers. Further connections wait to be accepted.
    pub connections_max: usize,
    /// The memory that clients may make the router hold, in bytes. 0 means unlimited.
    pub memory_bytes: usize,
    /// The settings with which the slow log starts.
    pub slow_log: crate::usage::SlowLogSettings,
    /// Whether the health report warns of lost ranges. It is off if the nodes share the router's process, where only a
    /// restart loses ranges.
    pub warns_of_losses: bool,
    /// The process's limit on open file descriptors.
    pub open_files_max: usize,
    /// The timeouts for slow clients.
    pub patience: ClientTimeouts,
    /// The maximum number of connections from one address, over all workers. 0 means unlimited.
    pub connections_per_address_max: usize,
    /// The limit of requests per minute for each caller, over all routers. 0 means unlimited. An API key may override
    /// it.
    pub requests_per_minute: u32,
    /// The timeout of a call to a rate limit's cluster-wide counter. After a timeout, the router enforces the limit
    /// locally.
    pub counter_wait: Duration,
    /// The authentication settings. If `None`, every client that can connect has all permissions.
    pub authentication: Option<Authentication>,
    /// The TLS files for client connections. If `None`, they are not encrypted.
    pub tls: Option<TlsFiles>,
    /// The TLS configuration for connections to nodes. If `None`, they are not encrypted.
    pub inside: Option<Arc<Tls>>,
    /// The version of the program, as health, metrics and `INFO` show it.
    pub release: &'static str,
}

impl Options {
    /// Returns warnings about risky settings, which are logged at startup and shown in `/health`.
    pub fn warnings(&self) -> Vec<String> {
        let is_open = self.authentication.is_none() && !self.address.ip().is_loopback();
        let open = || {
            let redis = self.redis.map(|address| format!(", and Redis clients on {address}")).unwrap_or_default();
            format!(
                "authentication is off (CACHE_AUTH_ENABLED) and the router accepts REST clients on {}{redis}: whoever reaches it \
                 may read, change and remove everything",
                self.address
            )
        };
        let has_few_files = self.open_files_max < self.connections_max + FILES_BESIDE;
        let few_files = || {
            format!(
                "the system lets this router open {} files, which is too few for {} connections (RINGHOLD_MAX_CONNECTIONS): raise \
                 the limit (systemd: LimitNOFILE, shells: ulimit -n)",
                self.open_files_max, self.connections_max
            )
        };
        is_open.then(open).into_iter().chain(has_few_files.then(few_files)).collect()
    }
}

/// The timeouts for clients, which keep a slow client from holding a connection indefinitely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientTimeouts {
    /// The timeout for a request's head, from its first byte. It also limits the wait for the first byte of a new
    /// connection.
    pub head: Duration,
    /// The timeout for an idle connection to start its next request.
    pub idle: Duration,
    /// The base timeout for a request's body, to which time for its size is added.
    pub body: Duration,
    /// The minimum rate at which a large body must arrive, in bytes per second.
    pub body_rate_min: u64,
    /// The timeout for a response write that makes no progress because the client does not read.
    pub write_stall: Duration,
}

impl Default for ClientTimeouts {
    fn default() -> Self {
        Self {
            head: Duration::from_secs(10),
            // This exceeds the default idle timeouts of load balancers (at most 600 s). If the server closed first, a
            // request that is just being sent would be lost.
            idle: Duration::from_secs(620),
            body: Duration::from_secs(10),
            body_rate_min: 16 * 1024,
            write_stall: Duration::from_secs(30),
        }
    }
}

impl ClientTimeouts {
    /// Returns the timeout for a request body of this many bytes.
    pub fn for_body(&self, bytes: u64) -> Duration {
        self.body + Duration::from_secs(bytes / self.body_rate_min.max(1))
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], 8000)),
            is_localhost: false,
            redis: None,
            nodes: Vec::new(),
            zone: String::new(),
            workers: std::thread::available_parallelism().map_or(1, usize::from),
            limits: Limits::default(),
            request_timeout: Duration::from_millis(5_000),
            allowed_origins: vec!["http://localhost:3000".into()],
            allowed_hosts: Vec::new(),
            strict_hosts: false,
            access_log: true,
            access_log_whole_keys: false,
            access_log_slow_after: Duration::ZERO,
            metrics: true,
            console: true,
            scripts: true,
            script_time: Duration::from_secs(1),
            redis_version: String::new(),
            tracking: true,
            shutdown_delay: Duration::ZERO,
            grace: Duration::from_secs(10),
            connections_max: 10_000,
            connections_per_address_max: 0,
            memory_bytes: 0,
            slow_log: Default::default(),
            warns_of_losses: true,
            requests_per_minute: 0,
            counter_wait: Duration::from_millis(500),
            open_files_max: usize::MAX,
            patience: ClientTimeouts::default(),
            authentication: None,
            tls: None,
            inside: None,
            release: env!("CARGO_PKG_VERSION"),
        }
    }
}

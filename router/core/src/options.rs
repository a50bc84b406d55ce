//! What a router is built from.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use ringhold_model::limits::Limits;
use ringhold_rpc::tls::Tls;

use crate::{cache::Authentication, connections::TlsFiles};

/// Files that a router has open beside its clients' connections: those to nodes, listeners, queues.
const FILES_BESIDE: usize = 500;

/// Settings of one router process.
#[derive(Clone, Debug)]
pub struct Options {
    /// Where the REST API listens; port 0 takes a free port.
    pub address: SocketAddr,
    /// Whether `localhost` is meant: then it listens on the same port of `127.0.0.1` and `::1`, as far as the machine has them.
    pub is_localhost: bool,
    /// Where clients of Redis are served; port 0 takes a free port, `None`: nowhere.
    pub redis: Option<SocketAddr>,
    /// `host:port` of the internal ports of any nodes of the cluster, at least one.
    pub nodes: Vec<String>,
    /// Worker threads, each with its own runtime, listener and connections; at least 1.
    pub workers: usize,
    /// Bounds of requests.
    pub limits: Limits,
    /// Deadline of a request; long work such as export is bounded by its steps instead.
    pub request_timeout: Duration,
    /// Origins that browsers may call from; `*` allows all.
    pub allowed_origins: Vec<String>,
    /// Names that browsers may call the router by, lower case, beside localhost and addresses.
    pub allowed_hosts: Vec<String>,
    /// Whether all others are held to those names, too.
    pub strict_hosts: bool,
    /// Whether requests are logged to standard output.
    pub access_log: bool,
    /// Successful requests that are faster than this are left out of that log.
    pub access_log_slow_after: Duration,
    /// Whether `/metrics` answers.
    pub metrics: bool,
    /// Whether `/console` does.
    pub console: bool,
    /// Whether Redis clients may run Lua scripts.
    pub scripts: bool,
    /// The version of Redis that `HELLO` and `INFO` announce.
    pub redis_version: String,
    /// Whether latencies are measured.
    pub tracking: bool,
    /// For how long a router that was told to stop serves on, while `/readyz` says 503, so that balancers look elsewhere.
    pub shutdown_delay: Duration,
    /// Time that requests in flight get at shutdown.
    pub grace: Duration,
    /// Most connections, of all workers together; more wait to be accepted.
    pub connections_max: usize,
    /// Most files and connections that the system lets this process have open.
    pub open_files_max: usize,
    /// What slow clients are given.
    pub patience: ClientTimeouts,
    /// Most connections from one address, of all workers together; 0: no bound.
    pub connections_per_address_max: usize,
    /// Requests a minute of one caller, at all routers together; 0: no limit. A key may have a limit of its own.
    pub requests_per_minute: u32,
    /// Longest wait for the counter of a limit, which all routers share. Who cannot reach it goes on alone.
    pub counter_wait: Duration,
    /// How callers are told apart; `None`: the API is open to everyone who reaches it.
    pub authentication: Option<Authentication>,
    /// The certificate of the API; `None`: it speaks plain HTTP.
    pub tls: Option<TlsFiles>,
    /// The certificate that nodes are shown; `None`: they are spoken to in the clear.
    pub inside: Option<Arc<Tls>>,
    /// The version of the program, as health, metrics and `INFO` show it.
    pub release: &'static str,
}

impl Options {
    /// What a person should know of these settings: it shows at the start and in `/health`.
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

/// How long clients may take. A slow one is closed, so that it cannot hold a connection for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientTimeouts {
    /// For the head of a request, from its first byte on, and for a new connection to begin one.
    pub head: Duration,
    /// For the next request on a connection that has had one.
    pub idle: Duration,
    /// For any body, whatever its size.
    pub body: Duration,
    /// Slowest rate at which a larger body may arrive, in bytes a second.
    pub body_rate_min: u64,
    /// For taking up an answer: longest time without any progress.
    pub write_stall: Duration,
}

impl Default for ClientTimeouts {
    fn default() -> Self {
        Self {
            head: Duration::from_secs(10),
            // Longer than balancers keep theirs (600 s at most by default): who closes first must not be the server, or a
            // request that is just being sent is lost.
            idle: Duration::from_secs(620),
            body: Duration::from_secs(10),
            body_rate_min: 16 * 1024,
            write_stall: Duration::from_secs(30),
        }
    }
}

impl ClientTimeouts {
    /// Time that a client may take to send a body of `bytes`.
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
            workers: std::thread::available_parallelism().map_or(1, usize::from),
            limits: Limits::default(),
            request_timeout: Duration::from_millis(5_000),
            allowed_origins: vec!["http://localhost:3000".into()],
            allowed_hosts: Vec::new(),
            strict_hosts: false,
            access_log: true,
            access_log_slow_after: Duration::ZERO,
            metrics: true,
            console: true,
            scripts: true,
            redis_version: ringhold_commands::REDIS_VERSION.into(),
            tracking: true,
            shutdown_delay: Duration::ZERO,
            grace: Duration::from_secs(10),
            connections_max: 10_000,
            connections_per_address_max: 0,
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

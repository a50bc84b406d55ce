//! The settings of a node's control plane.

use std::{net::TcpListener, path::PathBuf, sync::Arc, time::Duration};

use ringhold_model::{
    cluster::CacheSettings,
    cluster::ValueKey,
    config::{Backend, CacheConfig},
};
use ringhold_rpc::{
    Hello,
    tls::{ParkedStream, Role, Tls},
};
use tokio::sync::mpsc;

use crate::store::StoreKind;

/// The options of [`Node::build`](crate::Node::build).
pub struct Options {
    /// The node's data folder, which is created if necessary. Only one process can use it at a time.
    pub folder: PathBuf,
    /// The address or socket of the internal port.
    pub listen: Listen,
    /// The `host:port` at which other nodes reach the internal port. `None` uses the bound address.
    pub advertise: Option<String>,
    /// The `host:port` of the node's health and metrics endpoint, which is published to the cluster. It may be empty.
    pub health: String,
    /// The node's failure domain, or empty if it has none.
    pub zone: String,
    /// The node's relative share of the ranges. The default is 100.
    pub weight: u32,
    /// The fingerprints of the keys with which this node encrypts values.
    pub value_keys: Vec<ValueKey>,
    /// The cache settings that were given explicitly. Those that differ from the node's previous start take effect.
    pub cache_settings: CacheSettings,
    /// The way in which a node with an empty data folder finds its cluster. Once the node is a member, the addresses
    /// are used only for announcements.
    pub formation: Formation,
    /// The cluster's initial settings. They are used only if this node forms the cluster.
    pub founding: Founding,
    /// The storage engine of the Raft log. It cannot change after the data folder is created.
    pub store: StoreKind,
    /// The intervals and timeouts of heartbeats, elections and leases.
    pub timings: Timings,
    /// The thresholds for snapshots and log compaction.
    pub compaction: Compaction,
    /// The queue that passes data connections to the data plane. With `None` there is no data plane: such connections
    /// are refused, and a `Barrier` request waits only until the state machine has applied its log entry.
    pub data_sink: Option<mpsc::Sender<DataConnection>>,
    /// The TLS configuration of all internal connections. With `None` they are unencrypted, and every peer is trusted.
    pub tls: Option<Arc<Tls>>,
    /// The callback for a Raft log that can no longer be made durable. It must end the process; the default exits with
    /// status 74.
    pub on_fatal: Arc<dyn Fn(&str) + Send + Sync>,
}

/// The address or socket of a node's internal port.
pub enum Listen {
    /// Binds this `host:port`. Port 0 picks a free port.
    At(String),
    /// Uses a socket that is already bound, so that its address can be given to others before the node is built.
    Bound(TcpListener),
}

/// The way in which a new node forms or joins a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Formation {
    /// Forms a cluster of only this node.
    #[default]
    Alone,
    /// Forms a cluster with the nodes at these internal `host:port` addresses, which must include this node's
    /// advertised address. Every seed must have the same list, and the cluster forms once all of them have consented.
    Seeds(Vec<String>),
    /// Joins the running cluster that responds at any of these addresses.
    Join(Vec<String>),
}

/// The initial settings of a new cluster.
#[derive(Clone, Debug)]
pub struct Founding {
    /// The hash space is divided into `2^range_bits` ranges. Valid values are 1 to 16.
    pub range_bits: u8,
    /// The cache configuration of the namespace `default` on the default backend.
    pub config: CacheConfig,
    /// The backend for requests that do not specify one.
    pub default_backend: Backend,
}

impl Default for Founding {
    fn default() -> Self {
        Self { range_bits: 10, config: CacheConfig::default(), default_backend: Backend::Memory }
    }
}

/// The intervals and timeouts of Raft and of leases.
#[derive(Clone, Copy, Debug)]
pub struct Timings {
    /// The interval between the leader's heartbeats.
    pub heartbeat: Duration,
    /// The upper bound of the random delay that staggers candidates. Despite its name, it is not a minimum election
    /// timeout.
    pub election_min: Duration,
    /// The base election timeout: the time without a message from the leader after which a voter seeks a new one.
    pub election_max: Duration,
    /// The interval between a ready node's announcements to its peers.
    pub announce: Duration,
    /// The longest time for which the leader of a new cluster waits for all seeds before it makes the first plan.
    pub first_plan_wait: Duration,
    /// The duration of a lease, counted from the request. A longer lease makes writes wait longer after a primary has
    /// crashed, and a shorter one makes a busy machine seem dead sooner.
    pub lease: Duration,
    /// The interval between lease renewals. The retry delays and the spacing of the leader's heartbeat rounds are
    /// fractions of it.
    pub renew_every: Duration,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(250),
            election_max: Duration::from_millis(450),
            announce: Duration::from_secs(1),
            first_plan_wait: Duration::from_secs(5),
            lease: Duration::from_millis(1_500),
            renew_every: Duration::from_millis(200),
        }
    }
}

/// The thresholds for snapshots and log compaction.
#[derive(Clone, Copy, Debug)]
pub struct Compaction {
    /// The number of new log entries after which a snapshot is taken.
    pub snapshot_after: u64,
    /// The number of entries that are kept although a snapshot covers them, so that a peer that lags a little needs no
    /// snapshot.
    pub keep: u64,
}

impl Default for Compaction {
    fn default() -> Self {
        // `keep` exceeds `snapshot_after`, so that the previous snapshot and the log can restore the state if the
        // newest snapshot is damaged.
        Self { snapshot_after: 2000, keep: 2_500 }
    }
}

/// A data connection that has completed its handshake. No byte of its first request has been read.
#[derive(Debug)]
pub struct DataConnection {
    /// The stream, detached from the control thread's runtime.
    pub stream: ParkedStream,
    /// The caller's handshake message.
    pub hello: Hello,
    /// The caller's role, which determines the methods that it may call.
    pub role: Role,
}

impl Options {
    /// Returns the default options for a node with this data folder and internal port.
    pub fn new(folder: impl Into<PathBuf>, listen: Listen) -> Self {
        Self {
            folder: folder.into(),
            listen,
            advertise: None,
            health: String::new(),
            zone: String::new(),
            weight: 100,
            value_keys: Vec::new(),
            cache_settings: CacheSettings::new(),
            formation: Formation::default(),
            founding: Founding::default(),
            store: StoreKind::default(),
            timings: Timings::default(),
            compaction: Compaction::default(),
            data_sink: None,
            tls: None,
            on_fatal: Arc::new(|_| std::process::exit(EXIT_IO)),
        }
    }
}

/// The exit status for an IO error: `EX_IOERR` in `sysexits.h`.
const EXIT_IO: i32 = 74;

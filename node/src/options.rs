//! The options from which a node is built.

use std::{net::TcpListener, path::PathBuf, sync::Arc, time::Duration};

use ringhold_engine::seal;
use ringhold_model::{
    NodeId,
    cluster::{CacheSettings, ClusterState},
};
use ringhold_raft::{Formation, Founding, Listen, StoreKind, Timings};
use ringhold_rpc::tls::Tls;

use crate::backend;

/// The callback type of [`Options::machine_warnings`].
pub type MachineWarnings = Arc<dyn Fn(u64) -> Vec<String> + Send + Sync>;

/// The callback type of [`Options::ignored_settings`].
pub type IgnoredSettings = Arc<dyn Fn(&ClusterState, NodeId) -> Vec<String> + Send + Sync>;

/// Settings of one node.
pub struct Options {
    /// The node's data folder, which is created if it is missing.
    pub folder: PathBuf,
    /// Where to listen for the internal protocol.
    pub listen: Listen,
    /// The `host:port` at which other processes reach the internal port. `None` uses the bound address.
    pub advertise: Option<String>,
    /// The listener for health checks and metrics. It is already bound, so that its address can be advertised.
    pub health: TcpListener,
    /// The `host:port` at which other processes reach the health port. `None` uses the bound address.
    pub advertise_health: Option<String>,
    /// The node's failure domain, or empty if it has none.
    pub zone: String,
    /// The node's relative share of the ranges. The default is 100.
    pub weight: u32,
    /// How a node with an empty data folder finds its cluster.
    pub formation: Formation,
    /// The initial cluster settings, used only if this node forms the cluster.
    pub founding: Founding,
    /// The cache settings that were given explicitly. Those that differ from the node's previous start take effect.
    pub cache_settings: CacheSettings,
    /// The storage engine of the Raft log.
    pub store: StoreKind,
    /// The timeouts and intervals of Raft.
    pub timings: Timings,
    /// The number of threads that serve data connections; at least 1.
    pub workers: usize,
    /// Whether `/metrics` is served.
    pub metrics: bool,
    /// Whether latencies are measured.
    pub tracking: bool,
    /// The release version that the node reports.
    pub release: &'static str,
    /// The node's external backends.
    pub backends: backend::Settings,
    /// The format in which rows are written to backends. All formats can be read.
    pub row_format: backend::Format,
    /// The compression and encryption settings, for spaces whose config enables them.
    pub sealing: seal::Settings,
    /// Returns warnings about the machine for `/health`, given the node's memory limit for items in bytes (0 means no
    /// limit).
    pub machine_warnings: MachineWarnings,
    /// Returns a warning for each setting of this node that the cluster's state overrides. The warnings are logged when the node has
    /// joined, and `/health` shows the current ones.
    pub ignored_settings: IgnoredSettings,
    /// The grace period for draining connections at shutdown.
    pub grace: Duration,
    /// The certificate for all internal connections. With `None`, they are unencrypted and every peer is trusted.
    pub tls: Option<Arc<Tls>>,
    /// Whether the health port also uses TLS with that certificate. Its clients need no certificate.
    pub encrypts_health: bool,
}

impl Options {
    /// Returns the default options for a node with this data folder, internal port and health port.
    pub fn new(folder: impl Into<PathBuf>, listen: Listen, health: TcpListener, founding: Founding) -> Self {
        Self {
            folder: folder.into(),
            listen,
            advertise: None,
            health,
            advertise_health: None,
            zone: String::new(),
            weight: 100,
            formation: Formation::default(),
            founding,
            store: StoreKind::default(),
            timings: Timings::default(),
            workers: std::thread::available_parallelism().map_or(1, usize::from),
            metrics: true,
            tracking: true,
            release: env!("CARGO_PKG_VERSION"),
            backends: backend::Settings::default(),
            row_format: backend::Format::default(),
            sealing: seal::Settings::default(),
            machine_warnings: Arc::new(|_| Vec::new()),
            cache_settings: CacheSettings::new(),
            ignored_settings: Arc::new(|_, _| Vec::new()),
            grace: Duration::from_secs(5),
            tls: None,
            encrypts_health: false,
        }
    }
}

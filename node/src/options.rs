//! What a node is built from.

use std::{net::TcpListener, path::PathBuf, sync::Arc, time::Duration};

use ringhold_engine::seal;
use ringhold_model::{NodeId, cluster::ClusterState};
use ringhold_raft::{Formation, Founding, Listen, StoreKind, Timings};
use ringhold_rpc::tls::Tls;

use crate::backend;

/// See [`Options::machine_warnings`].
pub type MachineWarnings = Arc<dyn Fn(u64) -> Vec<String> + Send + Sync>;

/// See [`Options::ignored_settings`].
pub type IgnoredSettings = Arc<dyn Fn(&ClusterState, NodeId) -> Vec<String> + Send + Sync>;

/// Settings of one node.
pub struct Options {
    /// The node's data folder; created when absent.
    pub folder: PathBuf,
    /// Where to listen for the internal protocol.
    pub listen: Listen,
    /// `host:port` under which others reach the internal port; `None`: the address it is bound to.
    pub advertise: Option<String>,
    /// Where health and metrics are served, bound already so that the address can be told to the others.
    pub health: TcpListener,
    /// `host:port` under which others reach the health port; `None`: the address it is bound to.
    pub advertise_health: Option<String>,
    /// Failure domain; empty: none given.
    pub zone: String,
    /// Share of the ranges, 100 is plain.
    pub weight: u32,
    /// How a node with an empty data folder finds its cluster.
    pub formation: Formation,
    /// What the cluster starts with, when this node happens to form it.
    pub founding: Founding,
    /// Engine of the Raft log.
    pub store: StoreKind,
    /// Raft's clocks.
    pub timings: Timings,
    /// Threads that serve data connections; at least 1.
    pub workers: usize,
    /// Whether `/metrics` answers.
    pub metrics: bool,
    /// Whether latencies are measured.
    pub tracking: bool,
    /// What others are told of the program's release.
    pub release: &'static str,
    /// Backends outside that the node has.
    pub backends: backend::Settings,
    /// Notation of the rows that they are given; all are read.
    pub row_format: backend::Format,
    /// How values are compressed and encrypted, where the config asks for it.
    pub sealing: seal::Settings,
    /// What a person should see to on the machine, where a node may hold so many bytes of items (0: no limit). Asked by `/health`.
    pub machine_warnings: MachineWarnings,
    /// Returns a warning for each setting of this node that the cluster's state overrides. The warnings are logged when the node has
    /// joined, and `/health` shows the current ones.
    pub ignored_settings: IgnoredSettings,
    /// Time that connections get to drain at shutdown.
    pub grace: Duration,
    /// The certificate of all internal connections; `None`: they are in the clear, and whoever connects is trusted.
    pub tls: Option<Arc<Tls>>,
    /// Whether health and metrics are served with that certificate too. Clients need none.
    pub encrypts_health: bool,
}

impl Options {
    /// A node in `folder`, internal port at `listen`, health port at `health`; the rest by default.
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
            ignored_settings: Arc::new(|_, _| Vec::new()),
            grace: Duration::from_secs(5),
            tls: None,
            encrypts_health: false,
        }
    }
}

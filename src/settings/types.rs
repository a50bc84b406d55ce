//! The parsed and validated settings, in the form that the roles use.

use std::{net::SocketAddr, net::ToSocketAddrs, path::PathBuf, time::Duration};

use anyhow::Context;
use clap::ValueEnum;
use reqwest::header::HeaderMap;
use ringhold_node::{
    Founding, StoreKind,
    backend::{Format, Settings as Backends},
    seal::Settings as Sealing,
};
use ringhold_rpc::tls::{ClusterSecret, Files};

use super::{initial::InitialSettings, variables::Role};

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) dev: DevSettings,
    pub(crate) node: NodeSettings,
    pub(crate) router: RouterSettings,
    pub(crate) log: LogSettings,
    pub(crate) traces: TraceSettings,
    /// The warnings that apply to every role.
    pub(crate) warnings: Vec<String>,
}

impl Settings {
    /// Returns the warnings to log at the start of `role`, once logging is set up.
    pub(crate) fn warnings_for(&self, role: Role) -> Vec<String> {
        let unused = self.dev.unused.iter().filter(|_| role == Role::Dev).map(|name| {
            format!("{name} has no effect, because `ringhold dev` runs a whole cluster on loopback; use `ringhold node` and `ringhold router`")
        });
        let mistaken = self.router.mistaken_for_nodes.filter(|_| role == Role::Router).map(|name| {
            let nodes = self.router.options.nodes.join(",");
            format!("{name} has no effect on a router, which connects to {nodes}; name the nodes in RINGHOLD_NODES")
        });
        let overridden = (role == Role::Dev && self.node.persists && !self.dev.persist).then(|| {
            "RINGHOLD_PERSIST has no effect, because RINGHOLD_DEV_PERSIST is false; the items are not saved".to_owned()
        });
        self.warnings.iter().cloned().chain(unused).chain(mistaken).chain(overridden).collect()
    }
}

/// The settings specific to `ringhold dev`. It also uses the node and router settings, except their addresses and
/// folders.
#[derive(Clone, Debug)]
pub(crate) struct DevSettings {
    pub(crate) nodes: usize,
    /// The first node's internal port. 0 means any free ports, and `None` means the default ports if they are free.
    pub(crate) first_port: Option<u16>,
    /// The folder that contains each node's data folder.
    pub(crate) data: PathBuf,
    /// Whether the API port was set explicitly. If not, another free port may be used.
    pub(crate) is_port_given: bool,
    /// The choice of the Redis port.
    pub(crate) redis: DevRedisPort,
    /// Whether a clean stop saves the items, and a start loads them.
    pub(crate) persist: bool,
    /// The configuration document to apply at each start.
    pub(crate) config: Option<PathBuf>,
    /// Whether each request is logged. In `dev` this is off unless it is enabled explicitly.
    pub(crate) access_log_enabled: bool,
    /// The names of the settings that are set but apply only to separately started nodes.
    pub(crate) unused: Vec<&'static str>,
}

/// The choice of the Redis port in `ringhold dev`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DevRedisPort {
    /// The port was set explicitly, or `None` if it was set to `off`.
    Given(Option<u16>),
    /// The standard port is used if it is free.
    Usual,
    /// The Redis port is off, because the backend in `REDIS_URL` uses the standard port.
    LeftToBackend,
}

#[derive(Clone, Debug)]
pub(crate) struct NodeSettings {
    /// The `host:port` of the internal listener.
    pub(crate) listen: String,
    /// The `host:port` at which other nodes and routers reach this node.
    pub(crate) advertise: String,
    /// The `host:port` of the health and metrics listener.
    pub(crate) health_listen: String,
    /// The `host:port` at which others reach the health and metrics listener, or `None` to use its listen address.
    pub(crate) advertise_health: Option<String>,
    pub(crate) data: PathBuf,
    /// The `host:port` of each node that forms the cluster. If empty, this node forms a cluster alone, unless it joins
    /// one.
    pub(crate) seeds: Vec<String>,
    /// The `host:port` of one or more nodes of a running cluster to join. Empty if this node does not join one.
    pub(crate) join: Vec<String>,
    /// Whether a node that was removed starts again as a new one.
    pub(crate) rejoins: bool,
    /// The highest feature level to which this node lets its cluster rise.
    pub(crate) feature_level: Option<ringhold_model::FeatureLevel>,
    /// Whether the node saves the ranges that it cannot hand over when it stops cleanly.
    pub(crate) persists: bool,
    /// The time that a clean stop may take.
    pub(crate) stop_timeout: Duration,
    /// Whether a stop waits for missing peers while the cluster needs the node.
    pub(crate) waits_for_peers: bool,
    /// Whether a stop drains the node and removes it from the cluster.
    pub(crate) drains_on_stop: bool,
    /// The failure zone, or empty if none is set.
    pub(crate) zone: String,
    /// The name of the machine on which the node runs.
    pub(crate) machine: Option<String>,
    /// The node's share of the ranges relative to other nodes. The default is 100.
    pub(crate) weight: u32,
    pub(crate) store: StoreKind,
    /// The number of worker threads, which is at least 1.
    pub(crate) workers: usize,
    /// The initial configuration of a new cluster. Once the cluster is formed, the replicated configuration applies
    /// instead.
    pub(crate) founding: Founding,
    /// The parts of `founding` that were set explicitly, used to warn when the cluster has other values.
    pub(crate) initial: InitialSettings,
    /// The settings of the external backends. Relative paths are inside the data folder.
    pub(crate) backends: Backends,
    /// The serialisation format of the rows written to backends.
    pub(crate) row_format: Format,
    /// The compression threshold and the encryption keys.
    pub(crate) sealing: Sealing,
    /// Whether a start deletes the rows whose encryption key is missing.
    pub(crate) discards_unreadable: bool,
    /// Whether `/metrics` is served.
    pub(crate) metrics_enabled: bool,
    /// Whether latency histograms are kept.
    pub(crate) performance_tracking: bool,
    /// Whether the node simulates other policies and sizes on a sample of its traffic.
    pub(crate) has_adviser: bool,
    /// The TLS settings of internal connections, or `None` if they are unencrypted.
    pub(crate) internal_tls: Option<InternalTls>,
    /// Whether health and metrics are served over TLS with the internal certificate.
    pub(crate) health_tls: bool,
}

/// The settings for mutual TLS between nodes and routers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InternalTls {
    pub(crate) source: CertificateSource,
    /// Whether peers without a certificate are accepted too.
    pub(crate) allows_plain: bool,
}

/// Where the internal certificate comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CertificateSource {
    /// The paths of the certificate, its private key and the CA.
    Files(Files),
    /// The process issues its certificate to itself.
    Secret(SecretSource),
}

/// The cluster secret, or the file that holds it. Only a process that needs the secret reads that file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SecretSource {
    Value(ClusterSecret),
    File(PathBuf),
}

#[derive(Clone, Debug)]
pub(crate) struct RouterSettings {
    /// The name `RINGHOLD_SEEDS` or `RINGHOLD_JOIN`, if that variable is set and `RINGHOLD_NODES` is not. The user has
    /// probably meant to set `RINGHOLD_NODES`.
    pub(crate) mistaken_for_nodes: Option<&'static str>,
    /// The host name or IP address on which the router listens.
    pub(crate) host: String,
    /// The port of the REST API. 0 means any free port.
    pub(crate) port: u16,
    /// The Redis port, or `None` if it is off. 0 means any free port.
    pub(crate) redis_port: Option<u16>,
    /// A second port of the REST API, for probes.
    pub(crate) probe_port: Option<u16>,
    /// The TLS settings of connections to nodes, or `None` if they are unencrypted.
    pub(crate) internal_tls: Option<InternalTls>,
    /// The proxies and the identity provider that the router trusts.
    pub(crate) trust: ringhold_router::Trust,
    /// All other router options. Their listen addresses are filled in after `host` has been resolved.
    pub(crate) options: ringhold_router::Options,
}

impl RouterSettings {
    /// Resolves the address on which the REST API listens. Blocks during name resolution.
    pub(crate) fn listen_addr(&self) -> anyhow::Result<SocketAddr> {
        self.address_of(self.port)
    }

    /// Resolves the router's host, and returns its address with `port`.
    pub(crate) fn address_of(&self, port: u16) -> anyhow::Result<SocketAddr> {
        let mut found = (self.host.as_str(), port)
            .to_socket_addrs()
            .with_context(|| format!("HOST = {:?} cannot be resolved; give an address of this machine", self.host))?;
        found.next().with_context(|| format!("HOST = {:?} has no address", self.host))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TraceSettings {
    /// The collector's URL, or `None` if tracing is off.
    pub(crate) endpoint: Option<String>,
    /// The extra HTTP headers for the collector, which may contain secrets.
    pub(crate) headers: HeaderMap,
    /// The timeout for exporting one batch of spans.
    pub(crate) timeout: Duration,
    pub(crate) sampler: Sampler,
    /// The resource attributes that describe this process in traces.
    pub(crate) attributes: Vec<(String, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sampler {
    /// Whether a span with a parent follows the parent's sampling decision.
    pub(crate) follows_parent: bool,
    /// The fraction of traces to keep, from 0 to 1. It applies to spans that do not follow a parent's decision.
    pub(crate) share: f64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogSettings {
    /// The log filter, in the syntax of `tracing_subscriber::EnvFilter`.
    pub(crate) filter: String,
    /// Whether `RUST_LOG` was set explicitly.
    pub(crate) is_given: bool,
    pub(crate) format: LogFormat,
}

/// How a log line looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// As the place it goes to suggests.
    Auto,
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

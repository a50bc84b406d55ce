//! The settings as the roles get them: parsed, checked, and without a trace of where they came from.

use std::{net::SocketAddr, net::ToSocketAddrs, path::PathBuf, time::Duration};

use anyhow::Context;
use clap::ValueEnum;
use reqwest::header::HeaderMap;
use ringhold_node::{
    Founding, StoreKind,
    backend::{Format, Settings as Backends},
    seal::Settings as Sealing,
};
use ringhold_rpc::tls::Files;

use super::{initial::InitialSettings, machine::Machine, variables::Role};

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) dev: DevSettings,
    pub(crate) node: NodeSettings,
    pub(crate) router: RouterSettings,
    pub(crate) log: LogSettings,
    pub(crate) traces: TraceSettings,
    pub(crate) machine: Machine,
    /// What a person should know, whatever is started.
    pub(crate) warnings: Vec<String>,
}

impl Settings {
    /// What a person should know who starts `role`; to be logged once the log is open.
    pub(crate) fn warnings_for(&self, role: Role) -> Vec<String> {
        let nodes = match role {
            Role::Dev => self.dev.nodes,
            Role::Node => 1,
            Role::Router | Role::Show => 0,
        };
        let memory = self.machine.too_small_for(nodes, self.node.founding.config.max_memory);
        let unused = self.dev.unused.iter().filter(|_| role == Role::Dev).map(|name| {
            format!("{name} has no effect, because `ringhold dev` runs a whole cluster on loopback; use `ringhold node` and `ringhold router`")
        });
        let mistaken = self.router.mistaken_for_nodes.filter(|_| role == Role::Router).map(|name| {
            let nodes = self.router.options.nodes.join(",");
            format!("{name} has no effect on a router, which connects to {nodes}; name the nodes in RINGHOLD_NODES")
        });
        self.warnings.iter().cloned().chain(memory).chain(unused).chain(mistaken).collect()
    }
}

/// What the `dev` role needs besides node and router settings, of which it takes all but addresses and folders.
#[derive(Clone, Debug)]
pub(crate) struct DevSettings {
    pub(crate) nodes: usize,
    /// First of their internal ports; 0: any free ones, `None`: the usual ones if they are free.
    pub(crate) first_port: Option<u16>,
    /// Folder in which each node has its own.
    pub(crate) data: PathBuf,
    /// Whether somebody asked for the port of the API; else another one will do, too.
    pub(crate) is_port_given: bool,
    /// Port for clients of Redis.
    pub(crate) redis: DevRedisPort,
    /// Whether a clean stop saves the items, and a start loads them.
    pub(crate) persist: bool,
    /// Whether each request is logged: only if somebody asked for it.
    pub(crate) access_log_enabled: bool,
    /// The given settings that only separate nodes use.
    pub(crate) unused: Vec<&'static str>,
}

/// Where the `dev` role serves clients of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DevRedisPort {
    /// As somebody said, or nowhere.
    Given(Option<u16>),
    /// At the usual port if it is free.
    Usual,
    /// Nowhere: `REDIS_URL` names the usual port.
    LeftToBackend,
}

#[derive(Clone, Debug)]
pub(crate) struct NodeSettings {
    /// `host:port` of the internal listener.
    pub(crate) listen: String,
    /// `host:port` that the others reach it at.
    pub(crate) advertise: String,
    /// `host:port` of health and metrics.
    pub(crate) health_listen: String,
    /// `host:port` that the others reach health and metrics at; `None`: where it listens.
    pub(crate) advertise_health: Option<String>,
    pub(crate) data: PathBuf,
    /// `host:port` of all nodes that form the cluster, as given; empty: it forms one alone, unless it joins one.
    pub(crate) seeds: Vec<String>,
    /// `host:port` of nodes of a running cluster to join; empty: it does not join.
    pub(crate) join: Vec<String>,
    /// Failure zone; empty: none given.
    pub(crate) zone: String,
    /// Share of the ranges relative to other nodes; 100: a plain node.
    pub(crate) weight: u32,
    pub(crate) store: StoreKind,
    /// Worker threads; never 0.
    pub(crate) workers: usize,
    /// What a newly formed cluster begins with; later the replicated config rules.
    pub(crate) founding: Founding,
    /// The parts of `founding` that somebody gave, for warnings when the cluster has other values.
    pub(crate) initial: InitialSettings,
    /// Backends outside; the folder of the files is in the data folder unless it is absolute.
    pub(crate) backends: Backends,
    /// Notation of the rows that backends are given.
    pub(crate) row_format: Format,
    /// What values are compressed and encrypted by.
    pub(crate) sealing: Sealing,
    /// Whether `/metrics` is served.
    pub(crate) metrics_enabled: bool,
    /// Whether latency histograms are kept.
    pub(crate) performance_tracking: bool,
    /// The certificate of internal connections; `None`: they are in the clear.
    pub(crate) internal_tls: Option<InternalTls>,
    /// Whether health and metrics are served with it too.
    pub(crate) health_tls: bool,
}

/// What nodes and routers know each other by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InternalTls {
    /// Where it is.
    pub(crate) files: Files,
    /// Whether those that have none are spoken to.
    pub(crate) allows_plain: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct RouterSettings {
    /// A node's setting that names nodes, if it is given and `RINGHOLD_NODES` is not.
    pub(crate) mistaken_for_nodes: Option<&'static str>,
    /// Address of the API.
    pub(crate) host: String,
    /// Port of the API; 0: any free one.
    pub(crate) port: u16,
    /// Port for clients of Redis; 0: any free one, `None`: there is none.
    pub(crate) redis_port: Option<u16>,
    /// The certificate that nodes are shown; `None`: they are spoken to in the clear.
    pub(crate) internal_tls: Option<InternalTls>,
    /// All else; where it listens is known once that is resolved.
    pub(crate) options: ringhold_router::Options,
}

impl RouterSettings {
    /// Address to bind for the API, resolved. Blocks on name resolution.
    pub(crate) fn listen_addr(&self) -> anyhow::Result<SocketAddr> {
        self.address_of(self.port)
    }

    /// Another port of the same address.
    pub(crate) fn address_of(&self, port: u16) -> anyhow::Result<SocketAddr> {
        let mut found = (self.host.as_str(), port)
            .to_socket_addrs()
            .with_context(|| format!("HOST = {:?} cannot be resolved; give an address of this machine", self.host))?;
        found.next().with_context(|| format!("HOST = {:?} has no address", self.host))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TraceSettings {
    /// URL that takes them; `None`: none are made.
    pub(crate) endpoint: Option<String>,
    /// Sent along; they may be secrets.
    pub(crate) headers: HeaderMap,
    /// Longest time for a batch to be taken.
    pub(crate) timeout: Duration,
    pub(crate) sampler: Sampler,
    /// What is said of this process in them, each name once.
    pub(crate) attributes: Vec<(String, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sampler {
    /// Whether a trace that began elsewhere is kept if its first part was.
    pub(crate) follows_parent: bool,
    /// Share of the others that is kept.
    pub(crate) share: f64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogSettings {
    /// Directives of `tracing_subscriber::EnvFilter`.
    pub(crate) filter: String,
    /// Whether somebody asked for them.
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

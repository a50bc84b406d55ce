//! `GET /api/cache/stats`: the statistics of every node, and their exact sum.

mod capacity;
pub(crate) mod figures;
pub(super) mod policy;
pub(super) mod reads;

use std::sync::Arc;

use futures_util::future::join4;
use http::Method;
use ringhold_model::{
    NamespaceId, NodeId,
    cluster::NodeState,
    config::{Backend, CacheConfig, Strategy},
    key::{DEFAULT_NAMESPACE, NO_NAMESPACE},
    wire::{self, HistogramParts, SimulationsReply, SpaceStats},
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts, require_any_node},
    coverage,
    definition::{BackendParam, Covered, Endpoint, EndpointBuilder, Input, Nothing},
    error::{ApiError, CallKind},
    openapi::schema,
};
use ringhold_router_core::cache::{Cache, Permission, Reach, ReadSums, Scope};
use serde::Serialize;
use utoipa::ToSchema;

use self::{
    capacity::{Capacity, memory_limits},
    figures::Figures,
    reads::{MissesByCause, RecentReads, drop_sentence},
};
use super::{
    cluster::response::{state_schema, state_word},
    config::response::ConfigBody,
};

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "Returns the statistics of each node and their totals. Counters and latency histograms are summed \
        over the nodes, and rates and percentiles are computed from the sums. A node that does not respond is left \
        out, and a total limit is 0 if any node has none. A range that changes its primary just then counts twice or \
        not at all.";
    let endpoint = EndpointBuilder::new(
        Method::GET,
        "/api/cache/stats",
        Permission::Granted(Scope::Read, Reach::Namespace),
        stats,
    )
    .about("stats", "configuration", "Statistics", about)
    .in_namespace()
    .backend_param()
    .responds("The statistics of the cluster and of each node.", example(), &[422, 500, 503, 504]);
    [endpoint]
}

#[derive(Serialize, ToSchema)]
#[schema(as = StatsResponse)]
struct Stats {
    statistics: Statistics,
    #[schema(inline)]
    capacity: Capacity,
    config: ConfigBody,
    raw_stats: RawStats,
    /// The reads of the last minutes. Like `misses_by_cause`, it is omitted if no node has reported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline, nullable = false)]
    recent: Option<RecentReads>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    misses_by_cause: Option<MissesByCause>,
    nodes: Vec<NodeStats>,
    /// Human-readable warnings about problems that an operator should look into. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct Statistics {
    /// The number of live items, not counting replicas.
    total_items: u64,
    /// The bytes that these items count against the memory limit.
    total_memory_usage: u64,
    /// The number of items that are held as replicas, in addition to `total_items`.
    copy_items: u64,
    /// The bytes that these replicas count against the memory limit.
    copy_memory_usage: u64,
    /// The percentage of reads that found an item; 0 if there were no reads.
    #[schema(maximum = 100)]
    hit_rate: f64,
    /// The percentage of reads that found no item; 0 if there were no reads.
    #[schema(maximum = 100)]
    miss_rate: f64,
    /// The number of items that were evicted to make room.
    eviction_count: u64,
    /// The number of items that were removed because they expired.
    expired_count: u64,
    /// Evictions per second, averaged over the last 10 seconds.
    evictions_per_second: f64,
    /// Reads and writes per second, averaged over the last 10 seconds.
    ops_per_second: f64,
    /// The memory limit in bytes summed over the nodes, which replicas count against too (see `capacity`); 0 means no limit.
    max_memory: u64,
    /// The item limit summed over the nodes, which replicas count against too (see `capacity`); 0 means no limit.
    max_items: u64,
    /// The original size divided by the stored size, for the values that were written while compression was on. Null if there were none.
    #[schema(required)]
    compression_ratio: Option<f64>,
    #[schema(inline)]
    latency_us: Latency,
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    #[schema(schema_with = schema::strategy)]
    strategy: &'static str,
    /// The eviction policy that is in use. With the strategy `auto`, the totals show the one that most nodes have chosen.
    policy_in_force: &'static str,
}

/// Percentiles of the time in microseconds that a node takes to serve a request from a router, across all namespaces. One request may carry
/// several reads and writes. The values are null if nothing was measured.
#[derive(Serialize, ToSchema)]
struct Latency {
    #[schema(required)]
    p50: Option<u64>,
    #[schema(required)]
    p90: Option<u64>,
    #[schema(required)]
    p99: Option<u64>,
    #[schema(required)]
    p999: Option<u64>,
    #[schema(required)]
    max: Option<u64>,
}

/// Raw counters since the nodes started, and the current totals of items, bytes and pending writes.
#[derive(Serialize, ToSchema)]
struct RawStats {
    hits: u64,
    /// The hits whose value was not in memory, and was read from a disk or another backend.
    backend_hits: u64,
    misses: u64,
    sets: u64,
    deletes: u64,
    evictions: u64,
    expired: u64,
    invalidated: u64,
    total_items: u64,
    total_memory_usage: u64,
    /// The original size in bytes of the values that were written while compression was on.
    uncompressed_bytes: u64,
    /// The stored size in bytes of the values that `uncompressed_bytes` counts.
    compressed_bytes: u64,
    /// The number of write-behind items that are waiting to be written to their backend.
    unwritten_items: u64,
    /// The number of seconds for which the oldest pending write-behind item has been waiting.
    unwritten_seconds: f64,
}

/// The statistics of one node. If it did not respond, only `node`, `state` and `address` are set.
#[derive(Serialize, ToSchema)]
struct NodeStats {
    /// The id of the node.
    node: u64,
    #[schema(schema_with = state_schema)]
    state: &'static str,
    address: String,
    #[schema(required)]
    uptime_seconds: Option<u64>,
    /// The resident set size of the node's process in bytes. Null if the node did not respond.
    #[schema(required)]
    rss_bytes: Option<u64>,
    #[schema(required)]
    statistics: Option<Statistics>,
    #[schema(required)]
    raw_stats: Option<RawStats>,
}

impl Statistics {
    fn new(figures: &Figures, config: &CacheConfig, policy: Strategy) -> Self {
        let (space, latency) = (&figures.space, |share| figures.latency_us.quantile(share));
        Self {
            total_items: space.items,
            total_memory_usage: space.bytes,
            copy_items: space.copy_items,
            copy_memory_usage: space.copy_bytes,
            hit_rate: space.hit_rate(),
            miss_rate: space.miss_rate(),
            eviction_count: space.evictions,
            expired_count: space.expired,
            evictions_per_second: space.evictions_per_second(),
            ops_per_second: space.ops_per_second(),
            max_memory: space.max_memory,
            max_items: space.max_items,
            compression_ratio: space.compression_ratio(),
            latency_us: Latency {
                p50: latency(500),
                p90: latency(900),
                p99: latency(990),
                p999: latency(999),
                max: latency(1_000),
            },
            backend: config.backend.as_str(),
            strategy: config.strategy.as_str(),
            policy_in_force: policy.as_str(),
        }
    }
}

impl From<&SpaceStats> for RawStats {
    fn from(space: &SpaceStats) -> Self {
        Self {
            hits: space.hits,
            backend_hits: space.stored.backend_hits,
            misses: space.misses,
            sets: space.sets,
            deletes: space.deletes,
            evictions: space.evictions,
            expired: space.expired,
            invalidated: space.invalidated,
            total_items: space.items,
            total_memory_usage: space.bytes,
            uncompressed_bytes: space.uncompressed_bytes,
            compressed_bytes: space.compressed_bytes,
            unwritten_items: space.unwritten_items,
            unwritten_seconds: space.unwritten_ms as f64 / 1_000.0,
        }
    }
}

/// One node's identity and statistics, before they are converted into the response.
struct Row {
    node: NodeId,
    state: &'static str,
    address: String,
    /// The node's statistics, or `None` if it did not respond.
    report: Option<NodeFigures>,
    /// The node's simulations, which are requested only if the strategy is `auto`.
    simulations: Option<SimulationsReply>,
}

struct NodeFigures {
    rss_bytes: u64,
    uptime_ms: u64,
    figures: Figures,
}

impl NodeStats {
    fn new(row: Row, config: &CacheConfig) -> Self {
        let (report, policy) = (row.report.as_ref(), policy::in_force(config.strategy, &row.simulations));
        Self {
            node: row.node.0,
            state: row.state,
            address: row.address,
            uptime_seconds: report.map(|report| report.uptime_ms / 1_000),
            rss_bytes: report.map(|report| report.rss_bytes),
            statistics: report.map(|report| Statistics::new(&report.figures, config, policy)),
            raw_stats: report.map(|report| (&report.figures.space).into()),
        }
    }
}

impl Stats {
    fn new(
        config: &CacheConfig,
        rows: Vec<Row>,
        (warnings, reads): (Vec<String>, Option<ReadSums>),
        capacity: impl FnOnce(&SpaceStats) -> Capacity,
    ) -> Self {
        let none = || Figures {
            space: SpaceStats::empty(NamespaceId::default(), config.backend),
            latency_us: HistogramParts::default(),
        };
        let report = rows.iter().filter_map(|row| row.report.as_ref());
        let total = Figures::sum(report.map(|report| &report.figures)).unwrap_or_else(none);
        let policy = policy::in_force(config.strategy, rows.iter().flat_map(|row| &row.simulations));
        Self {
            statistics: Statistics::new(&total, config, policy),
            capacity: capacity(&total.space),
            config: config.into(),
            raw_stats: (&total.space).into(),
            recent: reads.map(RecentReads::from),
            misses_by_cause: reads.map(|reads| reads.misses.into()),
            nodes: rows.into_iter().map(|row| NodeStats::new(row, config)).collect(),
            warnings,
        }
    }
}

fn example() -> Covered<Stats> {
    let space = SpaceStats {
        items: 1_200,
        bytes: 480_000,
        hits: 900,
        misses: 100,
        sets: 1_300,
        deletes: 20,
        evictions: 80,
        expired: 5,
        ops_10s: 230,
        evictions_10s: 8,
        max_memory: 104_857_600,
        max_items: 10_000,
        ..SpaceStats::empty(NamespaceId(1), Backend::Memory)
    };
    let figures = Figures { space, latency_us: HistogramParts(vec![(40, 950), (180, 49), (900, 1)]) };
    let row = |id, state, report| Row {
        node: NodeId(id),
        state,
        address: format!("10.0.0.{id}:7100"),
        report,
        simulations: None,
    };
    let report = NodeFigures { rss_bytes: 52_000_000, uptime_ms: 86_400_000, figures };
    let rows = vec![row(1, "active", Some(report)), row(2, "down", None)];
    let coverage = coverage::Coverage { nodes: 1, nodes_total: 2, ranges: 512, ranges_total: 1_024 };
    let capacity = Capacity { items: Some(10_000), memory: Some(104_857_600), replicas: 2 };
    let reads = ReadSums { misses: wire::MissCounts([5, 60, 3, 0, 0, 0, 32]), recent: (180, 20), earlier: (720, 80) };
    Covered(Stats::new(&CacheConfig::default(), rows, (Vec::new(), Some(reads)), |_| capacity), coverage)
}

async fn stats(api: Arc<ApiState>, input: Input<Nothing, BackendParam>) -> Result<Covered<Stats>, ApiError> {
    let deadline = input.deadline;
    let backend = api.backend(input.query.backend, deadline, CallKind::Read).await?;
    let namespace = api.namespace(&input.head.headers, deadline, CallKind::Read).await?;
    let view = api.shared.view.load_full();
    let config_namespace = namespace.or_else(|| view.namespace(DEFAULT_NAMESPACE)).unwrap_or_default();
    let (config, _) = view.state.config_of(config_namespace, backend);
    // A namespace that does not exist yet must show zeros, not the statistics of another namespace.
    let wanted = namespace.unwrap_or(NO_NAMESPACE);
    let simulations =
        async { if config.strategy == Strategy::Auto { api.cache.simulations(deadline).await } else { Vec::new() } };
    let findings = api.cache.findings(
        wire::DiagnosisRequest { with_spaces: true, namespace: Some(wanted), with_warnings: false },
        deadline,
    );
    // A namespace with its own configuration reports its own limits, and `default` those of the whole node.
    let has_own_limits = backend == Backend::Memory && view.state.configs.contains_key(&(wanted, backend));
    let default = view.namespace(DEFAULT_NAMESPACE).filter(|default| has_own_limits && *default != wanted);
    let whole_nodes =
        async { if default.is_some() { api.cache.node_stats(default, deadline).await } else { Vec::new() } };
    let (nodes, whole_nodes, simulations, findings) =
        join4(api.cache.node_stats(Some(wanted), deadline), whole_nodes, simulations, findings).await;
    let node_limits = [memory_limits(&nodes), memory_limits(&whole_nodes)].concat();
    let reads = (!findings.0.is_empty()).then(|| findings.reads().remove(&(wanted, backend)).unwrap_or_default());
    let coverage = coverage_counts(&require_any_node(Cache::contributors(&view, &nodes))?);
    let mut warnings = api.cache.warnings(&nodes, namespace);
    warnings.extend(reads.as_ref().and_then(drop_sentence));
    let node_figures = |stats: wire::NodeStats| {
        let mut figures = Figures::of_node(&stats, wanted, backend);
        // A node that has no entry for this space would report limits of 0, which means unlimited. Show the configured
        // limits instead.
        if !stats.spaces.iter().any(|space| space.namespace == wanted && space.backend == backend) {
            (figures.space.max_memory, figures.space.max_items) = (config.max_memory, config.max_items);
        }
        NodeFigures { rss_bytes: stats.rss_bytes, uptime_ms: stats.uptime_ms, figures }
    };
    let rows = nodes.into_iter().map(|(id, stats)| {
        let node = view.state.nodes.get(&id);
        Row {
            node: id,
            state: state_word(node.map_or(NodeState::Joining, |node| node.state), stats.is_none()),
            address: node.map_or_else(String::new, |node| node.addresses.rpc.clone()),
            report: stats.map(node_figures),
            simulations: simulations.iter().find(|(node, _)| *node == id).and_then(|(_, reply)| *reply),
        }
    });
    let capacity = |stored: &SpaceStats| Capacity::estimate(&view.state, wanted, backend, stored, &node_limits);
    Ok(Covered(Stats::new(&config, rows.collect(), (warnings, reads), capacity), coverage))
}

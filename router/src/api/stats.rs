//! The figures of every node, and their exact sum.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    NamespaceId, NodeId,
    cluster::NodeState,
    config::{Backend, CacheConfig},
    key::{DEFAULT_NAMESPACE, NO_NAMESPACE},
    wire::{self, HistogramParts, SpaceStats},
};
use serde::Serialize;
use utoipa::ToSchema;

use super::{
    call::{Ask, Call, Covered, Draft, Nothing, OfBackend},
    core::{Core, contributed, shown},
};
use crate::{
    cache::{Need, Reach, Scope},
    docs::schema,
    rest::{
        self, ApiError, CallKind,
        figures::Figures,
        render::{config::ConfigBody, state_schema, state_word},
    },
};

pub(super) fn calls() -> [Call; 1] {
    let about = "Merged over the nodes: counters add, histograms add, rates are recomputed.";
    let call = Draft::new(Method::GET, "/api/cache/stats", Need::Granted(Scope::Read, Reach::Namespace), stats)
        .about("stats", "configuration", "Statistics", about)
        .in_namespace()
        .of_backend()
        .answers("The figures.", example(), &[422, 500, 503, 504]);
    [call]
}

#[derive(Serialize, ToSchema)]
#[schema(as = StatsResponse)]
struct Stats {
    statistics: Statistics,
    config: ConfigBody,
    raw_stats: RawStats,
    nodes: Vec<NodeStats>,
    /// What a person should see to; left out when there is nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct Statistics {
    /// Live items.
    total_items: u64,
    /// Bytes charged to them.
    total_memory_usage: u64,
    /// Items held as copies.
    copy_items: u64,
    /// Bytes charged to copies.
    copy_memory_usage: u64,
    /// Percent of reads; 0 without reads.
    #[schema(maximum = 100)]
    hit_rate: f64,
    /// Percent of reads; 0 without reads.
    #[schema(maximum = 100)]
    miss_rate: f64,
    /// Items removed to make room.
    eviction_count: u64,
    /// Items whose time was over.
    expired_count: u64,
    /// Over the last 10 seconds.
    evictions_per_second: f64,
    /// Reads and writes, over the last 10 seconds.
    ops_per_second: f64,
    /// Bytes that may be held, summed over the nodes; 0: no limit.
    max_memory: u64,
    /// Items that may be held, summed over the nodes; 0: no limit.
    max_items: u64,
    /// Bytes of values that became one by compression; null: none were written while it was on.
    #[schema(required)]
    compression_ratio: Option<f64>,
    #[schema(inline)]
    latency_us: Latency,
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    #[schema(schema_with = schema::strategy)]
    strategy: &'static str,
}

/// Time that nodes take to serve a frame of reads and writes, in microseconds; null without measurements.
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

/// Plain counters since the nodes started.
#[derive(Serialize, ToSchema)]
struct RawStats {
    hits: u64,
    misses: u64,
    sets: u64,
    deletes: u64,
    evictions: u64,
    expired: u64,
    invalidated: u64,
    total_items: u64,
    total_memory_usage: u64,
    /// Of values written while compression was on.
    uncompressed_bytes: u64,
    /// What they take.
    compressed_bytes: u64,
    /// Written behind, and their backend does not have them yet.
    unwritten_items: u64,
    /// For how long the oldest of them has been waiting.
    unwritten_seconds: f64,
}

/// One node. Its figures are null when it did not answer.
#[derive(Serialize, ToSchema)]
struct NodeStats {
    /// Its id.
    node: u64,
    #[schema(schema_with = state_schema)]
    state: &'static str,
    address: String,
    #[schema(required)]
    uptime_seconds: Option<u64>,
    /// Memory of the process.
    #[schema(required)]
    rss_bytes: Option<u64>,
    #[schema(required)]
    statistics: Option<Statistics>,
    #[schema(required)]
    raw_stats: Option<RawStats>,
}

impl Statistics {
    fn new(figures: &Figures, config: &CacheConfig) -> Self {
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
        }
    }
}

impl From<&SpaceStats> for RawStats {
    fn from(space: &SpaceStats) -> Self {
        Self {
            hits: space.hits,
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

/// What is known of one node.
struct Row {
    node: NodeId,
    state: &'static str,
    address: String,
    /// `None`: it did not answer.
    told: Option<Figured>,
}

struct Figured {
    rss_bytes: u64,
    uptime_ms: u64,
    figures: Figures,
}

impl NodeStats {
    fn new(row: Row, config: &CacheConfig) -> Self {
        let told = row.told.as_ref();
        Self {
            node: row.node.0,
            state: row.state,
            address: row.address,
            uptime_seconds: told.map(|told| told.uptime_ms / 1_000),
            rss_bytes: told.map(|told| told.rss_bytes),
            statistics: told.map(|told| Statistics::new(&told.figures, config)),
            raw_stats: told.map(|told| (&told.figures.space).into()),
        }
    }
}

impl Stats {
    fn new(config: &CacheConfig, rows: Vec<Row>, warnings: Vec<String>) -> Self {
        let none = || Figures {
            space: SpaceStats::empty(NamespaceId::default(), config.backend),
            latency_us: HistogramParts::default(),
        };
        let told = rows.iter().filter_map(|row| row.told.as_ref());
        let total = Figures::sum(told.map(|told| &told.figures)).unwrap_or_else(none);
        Self {
            statistics: Statistics::new(&total, config),
            config: config.into(),
            raw_stats: (&total.space).into(),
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
    let row = |id, state, told| Row { node: NodeId(id), state, address: format!("10.0.0.{id}:7100"), told };
    let told = Figured { rss_bytes: 52_000_000, uptime_ms: 86_400_000, figures };
    let rows = vec![row(1, "active", Some(told)), row(2, "down", None)];
    let coverage = rest::Coverage { nodes: 1, nodes_total: 2, ranges: 512, ranges_total: 1_024 };
    Covered(Stats::new(&CacheConfig::default(), rows, Vec::new()), coverage)
}

async fn stats(core: Arc<Core>, ask: Ask<Nothing, OfBackend>) -> Result<Covered<Stats>, ApiError> {
    let deadline = ask.deadline;
    let backend = core.backend(ask.query.backend, deadline, CallKind::Read).await?;
    let namespace = core.namespace(&ask.head.headers, deadline, CallKind::Read).await?;
    let view = core.shared.view.load_full();
    let config_namespace = namespace.or_else(|| view.namespace(DEFAULT_NAMESPACE)).unwrap_or_default();
    let (config, _) = view.state.config_of(config_namespace, backend);
    // A namespace that nobody has written to has no figures, above all not those of another one.
    let wanted = namespace.unwrap_or(NO_NAMESPACE);
    let nodes = core.cache.node_stats(Some(wanted), deadline).await;
    let coverage = shown(&contributed(core.cache.contributors(&nodes))?);
    let warnings = core.cache.warnings(&nodes, namespace);
    let figured = |stats: wire::NodeStats| {
        let mut figures = Figures::of_node(&stats, wanted, backend);
        // The node has not heard of the namespace yet. Zero would say that there is no limit.
        if !stats.spaces.iter().any(|space| space.namespace == wanted && space.backend == backend) {
            (figures.space.max_memory, figures.space.max_items) = (config.max_memory, config.max_items);
        }
        Figured { rss_bytes: stats.rss_bytes, uptime_ms: stats.uptime_ms, figures }
    };
    let rows = nodes.into_iter().map(|(id, stats)| {
        let node = view.state.nodes.get(&id);
        Row {
            node: id,
            state: state_word(node.map_or(NodeState::Joining, |node| node.state), stats.is_none()),
            address: node.map_or_else(String::new, |node| node.addresses.rpc.clone()),
            told: stats.map(figured),
        }
    });
    Ok(Covered(Stats::new(&config, rows.collect(), warnings), coverage))
}

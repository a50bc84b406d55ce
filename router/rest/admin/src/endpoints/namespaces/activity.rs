//! The hit ratio and the load of each namespace, for comparing them side by side.

use std::collections::BTreeMap;

use ringhold_model::{NamespaceId, stats::WINDOW_SECONDS, wire::NodeStats};
use ringhold_router_core::cache::Findings;
use serde::Serialize;
use utoipa::ToSchema;

/// The hit ratio and the load of a namespace in all backends. It is present only with `include_activity`, and only if the caller
/// may read the whole namespace.
#[derive(Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = NamespaceActivity)]
pub(super) struct Activity {
    /// The percentage of reads that found an item since the nodes started. Null if there were no reads.
    #[schema(required, maximum = 100)]
    hit_rate: Option<f64>,
    /// The percentage of reads that found an item in the last 3 minutes. Null if there were no reads.
    #[schema(required, maximum = 100)]
    recent_hit_rate: Option<f64>,
    /// The reads and writes per second, over 10 seconds.
    ops_per_second: f64,
    /// The evictions per second, over 10 seconds.
    evictions_per_second: f64,
    /// The CPU time of all nodes over the last 5 to 10 seconds, as a percentage of one core.
    node_cpu_percent: f64,
}

/// The counters of a namespace, summed over the nodes and backends.
#[derive(Default)]
struct Sums {
    /// The hits and the misses since the nodes started.
    reads: (u64, u64),
    /// The hits and the misses of the last minutes.
    recent: (u64, u64),
    ops: u64,
    evictions: u64,
    busy_us: u64,
}

/// Returns the activity of each namespace that a node has reported.
pub(super) fn by_namespace<'a>(
    nodes: impl Iterator<Item = &'a NodeStats>,
    findings: &Findings,
) -> BTreeMap<NamespaceId, Activity> {
    let mut all = BTreeMap::<_, Sums>::new();
    for space in nodes.flat_map(|node| &node.spaces) {
        let sums = all.entry(space.namespace).or_default();
        sums.reads = (sums.reads.0 + space.hits, sums.reads.1 + space.misses);
        sums.ops += space.ops_10s;
        sums.evictions += space.evictions_10s;
    }
    for ((namespace, _), reads) in findings.reads() {
        let sums = all.entry(namespace).or_default();
        sums.recent = (sums.recent.0 + reads.recent.0, sums.recent.1 + reads.recent.1);
    }
    for (namespace, micros) in findings.0.iter().flat_map(|(_, node)| &node.busy) {
        all.entry(*namespace).or_default().busy_us += micros;
    }
    all.into_iter().map(|(namespace, sums)| (namespace, sums.into())).collect()
}

impl From<Sums> for Activity {
    fn from(sums: Sums) -> Self {
        let hit_rate = |(hits, misses): (u64, u64)| {
            (hits + misses > 0).then(|| (1e4 * hits as f64 / (hits + misses) as f64).round() / 100.0)
        };
        Self {
            hit_rate: hit_rate(sums.reads),
            recent_hit_rate: hit_rate(sums.recent),
            ops_per_second: sums.ops as f64 / WINDOW_SECONDS as f64,
            evictions_per_second: sums.evictions as f64 / WINDOW_SECONDS as f64,
            node_cpu_percent: (sums.busy_us / 100) as f64 / 100.0,
        }
    }
}

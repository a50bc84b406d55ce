//! Analytics of usage: hot keys, accesses by prefix and over time, and backend activity.

use std::{cmp::Reverse, collections::BTreeMap};

use ringhold_model::{
    config::Backend,
    wire::{self, HotKeys, OperationTimes, Recent, SpaceStats, Usage},
};
use ringhold_rest_core::openapi::schema;
use serde::Serialize;
use utoipa::{ToSchema, openapi::schema::ObjectBuilder};

use super::{Merging, hour::UseInMinute, merging, percent};

const HOT_KEYS: &[(&str, &str)] = &[
    ("hot_keys.count", "each key is counted at its range's primary only; of one that moved, sum"),
    ("hot_keys.error", "sum; after a failover, plus unlisted_max of the nodes that do not list the key"),
    ("unlisted_max", "greatest of the nodes; after a failover, their sum"),
    ("window_seconds", "greatest of the nodes"),
];

const PATTERNS: &[(&str, &str)] = &[
    ("operations_per_second", "sum of the nodes' operations, divided by the time"),
    ("prefixes", "sum by prefix; hit_rate from the sums"),
    ("other_prefixes", "sum"),
    ("minutes", "sum by minute of the wall clock; hit_rate from the sums"),
    ("minutes.total_items", "sum over the primaries; a node that tells nothing counts like the others"),
    ("minutes.fullest_node", "of the node with most bytes"),
    ("minutes.latency_us", "from the sum of the histograms"),
    ("evictions", "sum by cause"),
];

const BACKENDS: &[(&str, &str)] = &[
    ("total_items", "sum over the primaries"),
    ("total_memory_usage", "sum over the primaries"),
    ("operations", "sum; percentiles from the sum of the histograms, mean from sums"),
    ("errors", "sum"),
    ("hit_rate", "from the sums of hits and misses"),
    ("operations_per_second", "sum of the nodes' operations, divided by the time"),
];

/// The most used keys, including missing ones, with the most used one first.
#[derive(Serialize, ToSchema)]
pub(super) struct HotKeysResponse {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    /// The `limit` of the request, or its default.
    limit: u32,
    /// The length in seconds of the counting window: the last full five-minute period plus the current one. It is the longest window of any
    /// node.
    window_seconds: f64,
    #[schema(inline)]
    hot_keys: Vec<HotKey>,
    /// An upper bound on the number of reads and writes of any key that is not listed.
    unlisted_max: u64,
    #[schema(schema_with = merging)]
    merging: Merging,
}

#[derive(Serialize, ToSchema)]
struct HotKey {
    #[schema(schema_with = schema::cache_key)]
    key: String,
    /// A lower bound on the number of reads and writes of the key in the window, including misses and refused writes.
    count: u64,
    /// The maximum error of `count`: the true number is between `count` and `count + error`.
    error: u64,
    /// Reads and writes per second: `count` divided by `window_seconds`.
    per_second: f64,
}

impl HotKeysResponse {
    pub(super) fn new(backend: Backend, limit: u32, hot_keys: &HotKeys) -> Self {
        let window_seconds = hot_keys.window_ms as f64 / 1_000.0;
        let keys = hot_keys.keys.iter().map(|key| HotKey {
            key: key.key.clone(),
            count: key.count,
            error: key.error,
            per_second: if window_seconds > 0.0 { key.count as f64 / window_seconds } else { 0.0 },
        });
        Self {
            backend: backend.as_str(),
            limit,
            window_seconds,
            hot_keys: keys.collect(),
            unlisted_max: hot_keys.unlisted_max,
            merging: HOT_KEYS.iter().copied().collect(),
        }
    }
}

/// Reads and writes by key prefix and by minute, and the causes of evictions.
#[derive(Serialize, ToSchema)]
pub(super) struct AccessPatternsResponse {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    operations_per_second: OperationRates,
    /// Reads and writes by key prefix since the nodes started, summed over the nodes. The most used prefix comes first.
    #[schema(inline)]
    prefixes: Vec<UseOfPrefix>,
    other_prefixes: KeyUse,
    /// One entry for each wall-clock minute of the last hour, with the current minute last. Counts are summed over the nodes.
    #[schema(inline)]
    minutes: Vec<UseInMinute>,
    #[schema(schema_with = causes)]
    evictions: BTreeMap<&'static str, u64>,
    #[schema(schema_with = merging)]
    merging: Merging,
}

fn causes() -> ObjectBuilder {
    let cause = |name, about| schema::required(name, schema::count(about));
    schema::object(
        "The number of evicted items by cause, summed over the nodes.",
        [
            cause("max_items", "Items evicted because a write reached `max_items`."),
            cause("max_memory", "Items evicted because a write reached `max_memory`."),
            cause("lowered_limit", "Items evicted because a limit was lowered."),
            cause("room_for_copies", "Items evicted because a node that holds a replica was short of room."),
        ],
    )
}

/// Reads and writes per second, summed over the nodes and averaged over the last 1, 5 and 15 minutes.
#[derive(Serialize, ToSchema)]
struct OperationRates {
    #[serde(rename = "1m")]
    minute: f64,
    #[serde(rename = "5m")]
    minutes_5: f64,
    #[serde(rename = "15m")]
    minutes_15: f64,
}

impl From<Recent> for OperationRates {
    fn from(recent: Recent) -> Self {
        let [minute, minutes_5, minutes_15] = recent.per_second();
        Self { minute, minutes_5, minutes_15 }
    }
}

#[derive(Serialize, ToSchema)]
struct UseOfPrefix {
    /// The part of the key before its first `:`, or for a Django key such as `:1:user:7` before its third. Null stands for all keys
    /// that have no `:` in their first 32 bytes, or in their first 128 if a `.` is among those 32.
    #[schema(required)]
    prefix: Option<String>,
    #[serde(flatten)]
    #[schema(inline)]
    keys: KeyUse,
}

/// The reads and writes of a group of keys, summed over the nodes.
#[derive(Serialize, ToSchema)]
struct KeyUse {
    /// The number of reads and writes.
    operations: u64,
    /// The number of reads that found an item.
    hits: u64,
    /// The number of reads that found no item.
    misses: u64,
    /// The number of writes, including deletes.
    writes: u64,
    /// The percentage of reads that found an item; 0 if there were no reads.
    #[schema(maximum = 100)]
    hit_rate: f64,
}

impl From<wire::KeyUse> for KeyUse {
    fn from(keys: wire::KeyUse) -> Self {
        let wire::KeyUse { hits, misses, writes } = keys;
        Self { operations: keys.operations(), hits, misses, writes, hit_rate: keys.hit_rate() }
    }
}

impl AccessPatternsResponse {
    pub(super) fn new(backend: Backend, usage: &Usage, minutes: Vec<UseInMinute>) -> Self {
        let mut prefixes: Vec<_> = usage.prefixes.rows.iter().collect();
        prefixes.sort_by_key(|(_, keys)| Reverse(keys.operations()));
        let prefixes = prefixes.into_iter();
        let prefixes = prefixes.map(|(prefix, keys)| UseOfPrefix { prefix: prefix.clone(), keys: (*keys).into() });
        Self {
            backend: backend.as_str(),
            operations_per_second: usage.recent.into(),
            prefixes: prefixes.collect(),
            other_prefixes: usage.prefixes.other.into(),
            minutes,
            evictions: usage.evictions.by_cause().into(),
            merging: PATTERNS.iter().copied().collect(),
        }
    }
}

/// Statistics for every backend that Ringhold supports, whether or not it is configured.
#[derive(Serialize, ToSchema)]
pub(super) struct BackendsResponse {
    #[schema(inline)]
    backends: Vec<BackendUse>,
    #[schema(schema_with = merging)]
    merging: Merging,
}

#[derive(Serialize, ToSchema)]
pub(super) struct BackendUse {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    /// Whether this is the default backend, which serves requests that name no backend.
    is_default: bool,
    /// The number of live items, summed over the nodes. Replicas are not counted.
    total_items: u64,
    /// The bytes that these items count against the memory limit, summed over the nodes.
    total_memory_usage: u64,
    /// The percentage of reads that found an item, across all nodes; 0 if there were no reads.
    #[schema(maximum = 100)]
    hit_rate: f64,
    operations_per_second: OperationRates,
    #[schema(schema_with = operations)]
    operations: BTreeMap<&'static str, OperationUse>,
    #[schema(inline)]
    errors: Errors,
}

fn operations() -> ObjectBuilder {
    let about = "Statistics by kind of operation. `get`, `set`, `delete`, `incr`, `getset` and `touch` are requests \
        for a single key. `batch` is a node's share of a batch or a transaction. `scan`, `keys`, `count`, \
        `invalidate`, `clear` and `survey` (the scan for the memory and TTL reports) cover many keys.";
    schema::map(about, schema::derived::inline::<OperationUse>())
}

/// The count and latency of one kind of operation, across all nodes. Latency is measured on the node, from the arrival of the request until
/// its response is encoded.
#[derive(Serialize, ToSchema)]
struct OperationUse {
    /// The number of requests of this kind that the nodes executed.
    count: u64,
    /// The mean latency in microseconds. Null if nothing was measured.
    #[schema(required)]
    mean_us: Option<f64>,
    /// The median latency in microseconds, rounded up by at most 12.5%. Null if nothing was measured.
    #[schema(required)]
    p50_us: Option<u64>,
    /// The p90 latency in microseconds, rounded up by at most 12.5%. Null if nothing was measured.
    #[schema(required)]
    p90_us: Option<u64>,
    /// The p99 latency in microseconds, rounded up by at most 12.5%. Null if nothing was measured.
    #[schema(required)]
    p99_us: Option<u64>,
    /// The p99.9 latency in microseconds, rounded up by at most 12.5%. Null if nothing was measured.
    #[schema(required)]
    p999_us: Option<u64>,
    /// The highest latency in microseconds, rounded up by at most 12.5%. Null if nothing was measured.
    #[schema(required)]
    max_us: Option<u64>,
}

/// Error counts, summed over the nodes.
#[derive(Serialize, ToSchema)]
struct Errors {
    /// The number of operations that failed with an error that a retry would not fix.
    failed: u64,
    /// The number of operations that a node turned down for the moment, for example because it was busy or not the primary. Routers retry
    /// them.
    deferred: u64,
    /// `failed` as a percentage of the requests that the nodes executed (the sum of `count` in `operations`), capped at 100.
    #[schema(maximum = 100)]
    failed_percent: f64,
}

impl From<&OperationTimes> for OperationUse {
    fn from(operation: &OperationTimes) -> Self {
        let times = &operation.times_us;
        let timed = times.total();
        Self {
            count: operation.count,
            mean_us: (timed > 0).then(|| operation.sum_us as f64 / timed as f64),
            p50_us: times.quantile(500),
            p90_us: times.quantile(900),
            p99_us: times.quantile(990),
            p999_us: times.quantile(999),
            max_us: times.quantile(1_000),
        }
    }
}

impl BackendsResponse {
    pub(super) fn new(backends: Vec<BackendUse>) -> Self {
        Self { backends, merging: BACKENDS.iter().copied().collect() }
    }
}

impl BackendUse {
    /// Builds a backend's entry from its contents (`space`) and its activity (`usage`), both summed over the nodes.
    pub(super) fn new(is_default: bool, space: &SpaceStats, usage: &Usage) -> Self {
        let executed = usage.operations.iter().map(|operation| operation.count).sum();
        Self {
            backend: space.backend.as_str(),
            is_default,
            total_items: space.items,
            total_memory_usage: space.bytes,
            hit_rate: space.hit_rate(),
            operations_per_second: usage.recent.into(),
            operations: usage.operations.iter().map(|times| (times.operation.as_str(), times.into())).collect(),
            errors: Errors {
                failed: usage.failed,
                deferred: usage.deferred,
                failed_percent: percent(usage.failed, usage.failed.max(executed)),
            },
        }
    }
}

//! Analytics of one namespace on one backend, in a form that routers can merge across nodes.
//!
//! `Method::Analytics` returns a node's usage counters, and `Method::History` its per-minute history of the last hour.
//! Both are cheap. `Method::Survey` scans the records. The code that merges the responses is in `crate::stats`.

use serde::{Deserialize, Serialize};

use super::{scan::Selection, stats::HistogramParts};
use crate::{
    config::{Backend, DataType, Operation},
    ids::{NamespaceId, RangeId},
};

/// A request for a node's usage counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnalyticsRequest {
    /// The namespace to report on.
    pub namespace: NamespaceId,
    /// The backend to report on.
    pub backend: Backend,
    /// The maximum number of hot keys to return, which limits the size of the response.
    pub hot_keys_max: u32,
}

/// The response to an [`AnalyticsRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnalyticsReply {
    /// The node's applied index.
    pub view: u64,
    /// The node's usage counters.
    pub usage: Usage,
}

/// The usage counters of one namespace on one backend since the process started, either of one node or merged from
/// several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The most frequently used keys.
    pub hot_keys: HotKeys,
    /// Hits, misses and writes by key prefix.
    pub prefixes: Prefixes,
    /// Usage per minute in ascending order. Minutes without activity are omitted.
    pub minutes: Vec<Minute>,
    /// The number of operations in the last 1, 5 and 15 minutes.
    pub recent: Recent,
    /// The number of evictions by cause.
    pub evictions: EvictionCauses,
    /// The count and latency of each kind of operation, measured at the nodes.
    pub operations: Vec<OperationTimes>,
    /// The number of operations that failed with an error that a retry would not fix.
    pub failed: u64,
    /// The number of operations that a node rejected without a final error. The router retries such an operation, or
    /// executes the Redis command itself instead of sending it to the node.
    pub deferred: u64,
}

/// The most frequently used keys of the last five to ten minutes. Primaries count them with a Misra-Gries sketch of
/// fixed size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotKeys {
    /// The length of the period that the counts cover, in milliseconds.
    pub window_ms: u64,
    /// The hot keys, in descending order of use.
    pub keys: Vec<HotKey>,
    /// An upper bound on the use count of any key that is not listed.
    pub unlisted_max: u64,
}

/// A frequently used key and its estimated use count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotKey {
    /// The cache key.
    pub key: String,
    /// A lower bound on the number of uses.
    pub count: u64,
    /// The maximum undercount: the true number of uses is at most `count + error`.
    pub error: u64,
}

/// Usage counters by key prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prefixes {
    /// The counters of each prefix, sorted by prefix. `None` collects the keys that have no prefix.
    pub rows: Vec<(Option<String>, KeyUse)>,
    /// The combined counters of all prefixes that are not listed in `rows`, because only a limited number are tracked.
    pub other: KeyUse,
}

/// The usage counters of a group of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUse {
    /// The number of reads that found a live record.
    pub hits: u64,
    /// The number of reads that found no live record.
    pub misses: u64,
    /// The number of writes and deletes.
    pub writes: u64,
}

/// The usage counters of one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Minute {
    /// The minute, counted from the Unix epoch.
    pub minute: u64,
    /// The number of reads and writes.
    pub operations: u64,
    /// The number of reads that found a live record.
    pub hits: u64,
    /// The number of reads that found no live record.
    pub misses: u64,
    /// The number of records written.
    pub sets: u64,
    /// The number of live records that clients deleted.
    pub deletes: u64,
    /// The number of records evicted.
    pub evictions: u64,
    /// The number of records removed because their TTL expired.
    pub expired: u64,
}

/// A sample of the stored data at the end of one minute, with the latencies during that minute. The sample of the
/// current minute has the values so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinuteEnd {
    /// The minute, counted from the Unix epoch.
    pub minute: u64,
    /// The number of ranges whose primaries contributed to this sample.
    pub ranges: u64,
    /// The number of live items in those ranges, for the requested namespace and backend.
    pub items: u64,
    /// The bytes charged to all records on the fullest node, and that node's memory limit (0 for no limit).
    pub fullest: (u64, u64),
    /// The time to serve one frame of single-key operations, in microseconds, across all namespaces.
    pub times_us: HistogramParts,
}

/// The number of operations in recent time windows, counted in completed 10-second intervals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recent {
    /// The number of operations in the last minute.
    pub minute: u64,
    /// The number of operations in the last 5 minutes.
    pub minutes_5: u64,
    /// The number of operations in the last 15 minutes.
    pub minutes_15: u64,
}

/// The number of evictions by cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvictionCauses {
    /// Evictions for a write that would have exceeded the item limit.
    pub max_items: u64,
    /// Evictions for a write that would have exceeded the memory limit.
    pub max_memory: u64,
    /// Evictions after a limit was lowered below the current usage.
    pub lowered_limit: u64,
    /// Evictions because a node that holds a replica of the range was out of capacity.
    pub room_for_copies: u64,
}

/// The latency of one kind of operation, from the request's arrival at the node until the response is encoded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationTimes {
    /// The kind of operation.
    pub operation: Operation,
    /// The number of operations executed. They are counted even if latency tracking is off.
    pub count: u64,
    /// The sum of all latencies, in microseconds.
    pub sum_us: u64,
    /// The latency histogram in microseconds, which is empty if tracking is off. All nodes use the same buckets, whose
    /// upper bounds exceed the true latency by at most an eighth.
    pub times_us: HistogramParts,
}

/// A request to scan all records and summarize them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurveyRequest<'a> {
    /// The namespace, backend and ranges to scan. The pattern is ignored.
    #[serde(borrow)]
    pub selection: Selection<'a>,
    /// The maximum number of records to examine. If there are more, the node extrapolates from this sample.
    pub records_max: u64,
}

/// The response to a [`SurveyRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurveyReply {
    /// The node's applied index.
    pub view: u64,
    /// The summary of the records in the ranges that `done` lists.
    pub survey: Survey,
    /// The ranges that were surveyed: those that the node held in the requested epoch.
    pub done: Vec<RangeId>,
}

/// A summary of the live records of one namespace on one backend.
///
/// If `looked_at` is less than `total.items`, the distributions are extrapolated from a sample. The sample is chosen by
/// key hash, so it is unbiased.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The number and size of all records.
    pub total: Amount,
    /// The number of records that were examined.
    pub looked_at: u64,
    /// The records by data type, sorted by type.
    pub types: Vec<(DataType, Amount)>,
    /// The records by key prefix, sorted by prefix. `None` collects the keys that have no prefix.
    pub prefixes: Vec<(Option<String>, Amount)>,
    /// The combined records of all prefixes that are not listed in `prefixes`, because only a limited number are
    /// tracked.
    pub other_prefixes: Amount,
    /// The records by remaining TTL: one bucket for each bound in `TTL_BOUNDS_S`, one for longer TTLs, and one for
    /// records that never expire.
    pub ttl: [Amount; TTL_BUCKETS],
}

/// The upper bounds of the TTL buckets, in seconds.
pub const TTL_BOUNDS_S: [u64; TTL_BUCKETS - 2] = [60, 600, 3_600, 86_400, 604_800];
/// The number of TTL buckets: one for each bound, one for longer TTLs, and one for records that never expire.
pub const TTL_BUCKETS: usize = 7;

/// The number and total size of a group of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amount {
    /// The number of records.
    pub items: u64,
    /// The bytes charged to the records.
    pub bytes: u64,
}

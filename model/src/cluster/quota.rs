//! Per-namespace quotas.

use serde::{Deserialize, Serialize};

/// The limits of one namespace, across the whole cluster and all backends. 0 means no limit.
///
/// Unlike the limits in a cache configuration, a quota never causes evictions: a request that would exceed it is
/// rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The maximum number of bytes charged to the namespace's items, counting each item once regardless of replicas.
    pub max_memory: u64,
    /// The maximum number of items, counting each item once regardless of replicas.
    pub max_items: u64,
    /// The maximum number of single-key reads and writes per second. Each item of a batch counts as one operation.
    pub max_operations_per_second: u64,
    /// The maximum size of a value, in bytes.
    pub max_value_size: u64,
}

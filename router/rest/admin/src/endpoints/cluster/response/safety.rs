//! The response that says whether a node can be stopped safely.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SafeToStopResponse {
    pub node: u64,
    /// Whether the node can be stopped now without losing data, refusing writes or losing the majority of the voters.
    pub safe: bool,
    /// Human-readable reasons why it is not safe to stop the node. Empty if it is safe.
    pub reasons: Vec<String>,
    /// The number of this node's ranges that no other serving node holds.
    pub ranges_that_would_lose_last_copy: u32,
    /// The number of ranges that would fall below `min_in_sync` and refuse writes, including those that would have no replica left.
    pub ranges_below_min_in_sync: u32,
    /// The number of ranges whose primary is this node. It hands them over before it exits.
    pub primary_ranges: u32,
    /// The number of writes that the node has acknowledged as the only replica although more replicas are wanted, since it started. Null if
    /// the node did not respond.
    #[schema(required)]
    pub single_copy_writes: Option<u64>,
}

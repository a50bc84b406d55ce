//! The responses that describe a plan.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::state::membership_schema;

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PlanResponse {
    /// A human-readable message; its wording may change.
    pub message: String,
    pub plan: Plan,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeChangeResponse {
    /// A human-readable message; its wording may change.
    pub message: String,
    #[schema(inline)]
    pub node: ChangedNode,
    pub plan: Plan,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangedNode {
    pub id: u64,
    #[schema(schema_with = membership_schema)]
    pub membership: String,
}

/// The moves that are needed to get from the current layout to the planned one. Key and byte counts are estimated from the data on the
/// primaries.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Plan {
    /// Whether the layout already matches the plan, so that nothing has to move.
    pub is_reached: bool,
    /// Whether moves are paused. Lost replicas are still rebuilt.
    pub is_paused: bool,
    /// Whether the plan puts replicas of a range into the same zone because the other zones have no room for them.
    pub zone_rule_relaxed: bool,
    /// The number of replicas to create.
    pub ranges: u32,
    /// The estimated number of keys to send to the new replicas.
    pub keys: u64,
    /// The estimated number of bytes to send to the new replicas.
    pub bytes: u64,
    /// The minimum number of seconds that the moves take, given the bandwidth limit `fill_bytes_per_s`. Null if there is no limit.
    #[schema(required)]
    pub seconds_at_least: Option<u64>,
    #[schema(inline)]
    pub moves: Vec<PlannedCopies>,
    /// The ranges that get a new primary, grouped by old and new primary. A handover itself transfers no data.
    #[schema(inline)]
    pub handovers: Vec<PlannedHandovers>,
    /// The replicas that are dropped without a replacement, by node.
    #[schema(inline)]
    pub dropped: Vec<DroppedCopies>,
    #[schema(inline)]
    pub nodes: Vec<NodeShare>,
}

/// A group of replicas to create on one node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PlannedCopies {
    /// The id of the node whose replicas are replaced. Null if the new replicas are additional ones.
    #[schema(required)]
    pub from: Option<u64>,
    /// The id of the node that gets the new replicas.
    pub to: u64,
    pub ranges: u32,
    /// The estimated number of keys to send.
    pub keys: u64,
    /// The estimated number of bytes to send.
    pub bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PlannedHandovers {
    /// The id of the current primary. It is never null.
    #[schema(required)]
    pub from: Option<u64>,
    /// The id of the new primary.
    pub to: u64,
    pub ranges: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DroppedCopies {
    pub node: u64,
    pub ranges: u32,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct NodeShare {
    pub id: u64,
    /// The number of ranges whose primary is this node.
    pub primary_ranges: u32,
    /// The number of ranges that the node holds in sync now, as primary or replica.
    pub ranges: u32,
    /// The number of ranges whose primary the node will be under the plan.
    pub planned_primary_ranges: u32,
    /// The number of ranges that the node will hold under the plan, as primary or replica.
    pub planned_ranges: u32,
}

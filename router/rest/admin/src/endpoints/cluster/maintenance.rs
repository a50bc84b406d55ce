//! The endpoint that turns maintenance mode on and off.

use std::sync::Arc;

use http::Method;
use ringhold_model::cluster::{Command, Maintenance};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input},
    error::{ApiError, CallKind},
};
use ringhold_router_core::cache::ADMIN;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::{example, response::ClusterMaintenance};

pub(super) fn definition() -> Endpoint {
    let about = "While the mode is on, nodes may stop and return in any order: no range is reset or moved because a node is down, \
        and a node with RINGHOLD_PERSIST saves all its replicas. `GET /api/cluster` shows the mode.";
    let maintenance = ClusterMaintenance { enabled: true, seconds_left: Maintenance::DEFAULT_SECONDS };
    let changed = Covered(MaintenanceResponse { maintenance }, example::settings_changed().1);
    EndpointBuilder::new(Method::POST, "/api/cluster/maintenance", ADMIN, set)
        .about("setMaintenance", "operations", "Turn maintenance mode on or off", about)
        .required_body(json!({"enabled": true, "seconds": Maintenance::DEFAULT_SECONDS}))
        .responds("Every serving node knows the new mode.", changed, &[400, 408, 4093, 413, 415, 422, 500, 503, 504])
}

#[derive(Deserialize, ToSchema)]
struct MaintenanceRequest {
    /// Whether the mode is turned on. Turning it on again replaces the remaining time.
    enabled: bool,
    /// The seconds after which the mode ends by itself, counted only while there is a leader. The default is 3600.
    #[schema(minimum = 1_u64, maximum = 604_800_u64)]
    seconds: Option<u32>,
}

#[derive(Serialize, ToSchema)]
struct MaintenanceResponse {
    maintenance: ClusterMaintenance,
}

/// Sets the mode, and responds once every serving node has applied it, because the caller may stop them right away.
async fn set(api: Arc<ApiState>, input: Input<MaintenanceRequest>) -> Result<Covered<MaintenanceResponse>, ApiError> {
    let MaintenanceRequest { enabled, seconds } = input.body;
    let seconds = if enabled { seconds.unwrap_or(Maintenance::DEFAULT_SECONDS) } else { 0 };
    api.await_view(input.deadline, CallKind::Write).await?;
    let (index, _) = api.propose(input.audited(Command::SetMaintenance { seconds }), input.deadline).await?;
    let coverage = coverage_counts(&api.cache.barrier(index, input.deadline).await);
    Ok(Covered(MaintenanceResponse { maintenance: ClusterMaintenance { enabled, seconds_left: seconds } }, coverage))
}

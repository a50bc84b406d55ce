//! The endpoints for the cluster status and for a backup of the replicated state.

use std::sync::Arc;

use http::Method;
use ringhold_router_core::cache::ADMIN;

use super::{
    LOOK, example,
    gather::gather,
    report::{ClusterView, bytes_sent, layout_diff, transfers},
    response::{BackupResponse, ClusterResponse},
};
use crate::{
    api::{
        call::{Ask, Call, Covered, Draft, Success},
        state::{ApiState, shown},
    },
    rest::{ApiError, CallKind},
};

pub(super) fn calls() -> [Call; 2] {
    let saving = "The configuration, namespaces and hashed API keys, without cached values. Save the response to a file, as `ringhold \
        cluster backup` does.";
    [
        Draft::new(Method::GET, "/api/cluster", LOOK, cluster)
            .about(
                "cluster",
                "cluster",
                "State of the cluster",
                "The router waits at most one second for the nodes and the leader to respond.",
            )
            .answers("Nodes, ranges, settings and transfers.", example::cluster(), &[500, 503, 504]),
        Draft::new(Method::GET, "/api/cluster/backup", ADMIN, backup)
            .about("backup", "operations", "Back up the cluster's replicated state", saving)
            .answers("The replicated state.", example::backup(), &[500, 503, 504]),
    ]
}

async fn cluster(api: Arc<ApiState>, ask: Ask) -> Result<Covered<ClusterResponse>, ApiError> {
    api.await_view(ask.deadline, CallKind::Read).await?;
    let (reports, coverage) = gather(&api).await;
    let view = api.shared.view.load_full();
    let status = api.shared.view.status();
    let plan = view.state.plan.as_ref();
    let diff = plan.map(|plan| layout_diff(&view.state, &plan.owners, &reports)).unwrap_or_default();
    let transfers = transfers(&diff, &reports, api.pace(&bytes_sent(&reports)));
    let view = ClusterView { state: &view.state, status: &status, reports: &reports, diff: &diff };
    Ok(Covered(ClusterResponse::new(&view, transfers), shown(&coverage)))
}

/// Returns the current replicated state, from which a new cluster can be restored.
async fn backup(api: Arc<ApiState>, ask: Ask) -> Result<Success<BackupResponse>, ApiError> {
    api.catch_up(CallKind::Read, ask.deadline).await?;
    let state = &api.shared.view.load_full().state;
    let saved = state.to_saved().map_err(|error| ApiError::Internal(error.to_string()))?;
    Ok(Success(BackupResponse::new(state, &saved)))
}

//! The endpoints for the cluster status and for a backup of the replicated state.

use std::sync::Arc;

use futures_util::future::join3;
use http::Method;
use parking_lot::Mutex;
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Success},
    error::{ApiError, CallKind},
};
use ringhold_router_core::cache::ADMIN;
use ringhold_rpc::Deadline;

use super::{
    READ_CLUSTER, example,
    gather::{NODES_WAIT, gather},
    report::{ClusterView, Paces, bytes_sent, layout_diff, transfers},
    response::{BackupResponse, ClusterResponse},
};

pub(super) fn definitions() -> [Endpoint; 2] {
    let saving = "The configuration, namespaces and hashed API keys, without cached values. Save the response to a file, as `ringhold \
        cluster backup` does.";
    // All workers share one set of routes, and therefore these samples.
    let paces = Arc::new(Mutex::new(Paces::default()));
    [
        EndpointBuilder::new(Method::GET, "/api/cluster", READ_CLUSTER, move |api, input| {
            cluster(api, input, paces.clone())
        })
        .about(
            "cluster",
            "cluster",
            "State of the cluster",
            "The router waits at most one second for the nodes and the leader to respond.",
        )
        .responds("Nodes, ranges, settings and transfers.", example::cluster(), &[500, 503, 504]),
        EndpointBuilder::new(Method::GET, "/api/cluster/backup", ADMIN, backup)
            .about("backup", "operations", "Back up the cluster's replicated state", saving)
            .responds("The replicated state.", example::backup(), &[500, 503, 504]),
    ]
}

/// Returns the cluster status. `paces` holds the fill progress that earlier requests saw, which gives the transfer
/// rate.
async fn cluster(
    api: Arc<ApiState>,
    input: Input,
    paces: Arc<Mutex<Paces>>,
) -> Result<Covered<ClusterResponse>, ApiError> {
    api.await_view(input.deadline, CallKind::Read).await?;
    let deadline = Deadline::after(NODES_WAIT);
    let ((reports, coverage), levels, links) =
        join3(gather(&api), api.cache.level_reports(deadline), api.cache.links(deadline)).await;
    let view = api.shared.view.load_full();
    let status = api.shared.view.status();
    let plan = view.state.plan.as_ref();
    let diff = plan.map(|plan| layout_diff(&view.state, &plan.owners, &reports)).unwrap_or_default();
    let bytes_per_s = paces.lock().note(api.shared.uptime().as_millis() as u64, &bytes_sent(&reports));
    let transfers = transfers(&diff, &reports, bytes_per_s);
    let view = ClusterView { state: &view.state, status: &status, reports: &reports, diff: &diff };
    let response = ClusterResponse::new(&view, transfers).with_levels(levels);
    Ok(Covered(response.with_links(&api.shared.view.probes().links(), &links), coverage_counts(&coverage)))
}

/// Returns the current replicated state, from which a new cluster can be restored.
async fn backup(api: Arc<ApiState>, input: Input) -> Result<Success<BackupResponse>, ApiError> {
    api.catch_up(CallKind::Read, input.deadline).await?;
    let state = &api.shared.view.load_full().state;
    let saved = state.to_saved().map_err(|error| ApiError::Internal(error.to_string()))?;
    Ok(Success(BackupResponse::new(state, &saved)))
}

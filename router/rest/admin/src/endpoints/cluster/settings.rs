//! The endpoints for the replication settings.

use std::sync::Arc;

use http::{Method, header::IF_MATCH};
use ringhold_model::cluster::{Command, Settings, SettingsPatch};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Success, Tagged},
    error::{ApiError, CallKind},
};
use ringhold_router_core::cache::ADMIN;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::{
    READ_CLUSTER, example,
    response::{ClusterSettings, SettingsChangeResponse},
};
use crate::endpoints::conditions::Resource;

pub(super) fn definitions() -> [Endpoint; 2] {
    let about = "Changes only the settings that are given.";
    let reading = EndpointBuilder::new(Method::GET, "/api/cluster/settings", READ_CLUSTER, read)
        .about("getClusterSettings", "operations", "Read the replication settings", "")
        .responds(
            "The settings.",
            Tagged(Success(Current { settings: (&Settings::default()).into() }), 7),
            &[500, 503, 504],
        );
    let endpoint = EndpointBuilder::new(Method::PATCH, "/api/cluster/settings", ADMIN, patch)
        .about("patchClusterSettings", "operations", "Change the replication settings", about)
        .if_match()
        .required_body(json!({"replication_factor": 3, "fill_bytes_per_s": 67_108_864}))
        .at_least_one("At least one setting must be given.", &[])
        .responds(
            "Every serving node has applied the new settings.",
            Tagged(example::settings_changed(), 7),
            &[400, 408, 4093, 412, 413, 415, 422, 500, 503, 504],
        );
    [reading, endpoint]
}

#[derive(Serialize, ToSchema)]
#[schema(as = ClusterSettingsResponse)]
struct Current {
    settings: ClusterSettings,
}

async fn read(api: Arc<ApiState>, input: Input) -> Result<Tagged<Success<Current>>, ApiError> {
    api.catch_up(CallKind::Read, input.deadline).await?;
    let state = &api.shared.view.load_full().state;
    Ok(Tagged(Success(Current { settings: (&state.settings).into() }), Resource::Settings.tag(state)))
}

/// The settings to change.
#[derive(Deserialize, ToSchema)]
struct ClusterSettingsPatch {
    /// The number of replicas that each range should have, including the primary. Ranges have fewer if there are not enough nodes.
    #[schema(minimum = 1_u64, maximum = 5_u64)]
    replication_factor: Option<u8>,
    /// The minimum number of in-sync replicas, including the primary, that a range needs to accept writes.
    #[schema(minimum = 1_u64, maximum = 5_u64)]
    min_in_sync: Option<u8>,
    /// Whether rebalancing is paused. Lost replicas are still rebuilt.
    moves_paused: Option<bool>,
    /// The maximum bytes per second that each node sends to fill new replicas; 0 means no limit.
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    fill_bytes_per_s: Option<u64>,
    /// The number of seconds that a node may be down before its replicas are rebuilt on other nodes.
    #[schema(maximum = 86_400_u64)]
    rehome_after_s: Option<u32>,
    /// The number of seconds that a range may have no serving replica before it is reset to empty.
    #[schema(minimum = 1_u64, maximum = 86_400_u64)]
    reset_after_s: Option<u32>,
}

/// Changes the given settings, and responds once every serving node has applied them.
async fn patch(
    api: Arc<ApiState>,
    input: Input<ClusterSettingsPatch>,
) -> Result<Tagged<Covered<SettingsChangeResponse>>, ApiError> {
    let (deadline, given) = (input.deadline, &input.body);
    let patch = SettingsPatch {
        replication_factor: given.replication_factor,
        min_in_sync: given.min_in_sync,
        moves_paused: given.moves_paused,
        fill_bytes_per_s: given.fill_bytes_per_s,
        rehome_after_s: given.rehome_after_s,
        reset_after_s: given.reset_after_s,
    };
    if patch == SettingsPatch::default() {
        return Err(input.invalid_body("Give at least one setting to change"));
    }
    api.await_view(deadline, CallKind::Write).await?;
    if input.head.headers.contains_key(IF_MATCH) {
        api.catch_up(CallKind::Write, deadline).await?;
    }
    let command = input.audited(Command::PatchSettings { patch });
    let command = Resource::Settings.if_match(&input.head.headers, &api.shared.view.load().state, command)?;
    let (index, _) = api.propose(command, deadline).await?;
    let coverage = coverage_counts(&api.cache.barrier(index, deadline).await);
    let state = &api.shared.view.load_full().state;
    Ok(Tagged(Covered(SettingsChangeResponse::new(&state.settings, index), coverage), Resource::Settings.tag(state)))
}

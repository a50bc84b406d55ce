//! Settings of the copies.

use std::sync::Arc;

use http::Method;
use ringhold_model::cluster::{Command, SettingsPatch};
use serde::Deserialize;
use serde_json::json;
use utoipa::ToSchema;

use super::{
    super::{
        call::{Ask, Call, Covered, Draft},
        core::{Core, shown},
    },
    example,
};
use crate::{
    cache::ADMIN,
    rest::{ApiError, CallKind, render::SettingsChangeResponse},
};

pub(super) fn calls() -> [Call; 1] {
    let about = "They are shown by `GET /api/cluster`.";
    let call = Draft::new(Method::PATCH, "/api/cluster/settings", ADMIN, patch)
        .about("patchClusterSettings", "operations", "Change settings of the copies", about)
        .takes(json!({"replication_factor": 3, "fill_bytes_per_s": 67_108_864}))
        .at_least_one("At least one.", &[])
        .answers(
            "Every serving node acts by it.",
            example::settings_changed(),
            &[400, 408, 4093, 413, 415, 422, 500, 503, 504],
        );
    [call]
}

/// The settings to change.
#[derive(Deserialize, ToSchema)]
struct ClusterSettingsPatch {
    /// Copies that a range should have, as far as there are nodes.
    #[schema(minimum = 1_u64, maximum = 5_u64)]
    replication_factor: Option<u8>,
    /// Fewest copies in sync with which a range takes writes.
    #[schema(minimum = 1_u64, maximum = 5_u64)]
    min_in_sync: Option<u8>,
    /// Whether copies stay where they are; lost ones are still restored.
    moves_paused: Option<bool>,
    /// Most bytes a second that one node sends to copies that are being filled; 0: no bound.
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    fill_bytes_per_s: Option<u64>,
    /// How long a node may be down before its copies are restored elsewhere, in seconds.
    #[schema(maximum = 86_400_u64)]
    rehome_after_s: Option<u32>,
    /// How long a range may be without any serving member before it begins again, empty; in seconds.
    #[schema(minimum = 1_u64, maximum = 86_400_u64)]
    reset_after_s: Option<u32>,
}

/// Changes the settings that are given, and answers once every node that serves acts by them.
async fn patch(core: Arc<Core>, ask: Ask<ClusterSettingsPatch>) -> Result<Covered<SettingsChangeResponse>, ApiError> {
    let (deadline, given) = (ask.deadline, &ask.body);
    let patch = SettingsPatch {
        replication_factor: given.replication_factor,
        min_in_sync: given.min_in_sync,
        moves_paused: given.moves_paused,
        fill_bytes_per_s: given.fill_bytes_per_s,
        rehome_after_s: given.rehome_after_s,
        reset_after_s: given.reset_after_s,
    };
    if patch == SettingsPatch::default() {
        return Err(ask.invalid_body("Give at least one setting to change"));
    }
    core.await_view(deadline, CallKind::Write).await?;
    let (index, _) = core.propose(ask.audited(Command::PatchSettings { patch }), deadline).await?;
    let coverage = shown(&core.cache.barrier(index, deadline).await);
    let settings = &core.shared.view.load_full().state.settings;
    Ok(Covered(SettingsChangeResponse::new(settings, index), coverage))
}

//! The endpoints for the replication settings.

use std::sync::Arc;

use http::{Method, header::IF_MATCH};
use ringhold_model::{
    FeatureLevel,
    cluster::{ClusterState, Command, Field, Owner, Purpose, Section, SettingsPatch},
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Success, Tagged},
    error::{ApiError, CallKind},
};
use ringhold_router_core::cache::ADMIN;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{RefOr, schema::Schema},
};

use super::{
    READ_CLUSTER, example,
    response::{ClusterSettings, SettingsChangeResponse, settings_schema},
};
use crate::endpoints::conditions::Resource;

pub(super) fn definitions() -> [Endpoint; 2] {
    let about = "Changes only the settings that are given.";
    let reading = EndpointBuilder::new(Method::GET, "/api/cluster/settings", READ_CLUSTER, read)
        .about("getClusterSettings", "operations", "Read the replication settings", "")
        .responds(
            "The settings.",
            Tagged(Success(Current { settings: ClusterSettings::of(&ClusterState::default()) }), 7),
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
    Ok(Tagged(Success(Current { settings: ClusterSettings::of(state) }), Resource::Settings.tag(state)))
}

/// The settings to change, by name.
#[derive(Deserialize)]
struct ClusterSettingsPatch(Map<String, Value>);

impl ToSchema for ClusterSettingsPatch {}

impl PartialSchema for ClusterSettingsPatch {
    fn schema() -> RefOr<Schema> {
        settings_schema(Self::fields(), true).description(Some("The settings to change.")).into()
    }
}

impl ClusterSettingsPatch {
    fn fields() -> impl Iterator<Item = Field> {
        Section::Cluster.fields().filter(|field| !field.is_beside_cache_config())
    }

    /// Returns a field's new value, which has been checked against the schema.
    fn given(&self, field: Field) -> Option<u64> {
        let value = self.0.get(field.name())?;
        value.as_bool().map(u64::from).or_else(|| value.as_f64().map(|number| number as u64))
    }

    /// Returns the command that makes the changes, if there are any. It is one that every release knows, if that will do.
    fn command(&self, level: FeatureLevel) -> Option<Command> {
        let values: Vec<_> = Self::fields().filter_map(|field| Some((field, Some(self.given(field)?)))).collect();
        if values.iter().any(|(field, _)| field.is_mapped()) {
            let edits = vec![(Owner::Cluster, values)];
            let purpose =
                if level >= FeatureLevel::AUDITED_SETTINGS { Purpose::ClusterSettings } else { Purpose::Apply };
            return Some(Command::Configure { edits, expected: None, purpose, message: String::new() });
        }
        (!values.is_empty()).then(|| Command::PatchSettings { patch: SettingsPatch::of(|field| self.given(field)) })
    }
}

/// Changes the given settings, and responds once every serving node has applied them.
async fn patch(
    api: Arc<ApiState>,
    input: Input<ClusterSettingsPatch>,
) -> Result<Tagged<Covered<SettingsChangeResponse>>, ApiError> {
    let deadline = input.deadline;
    // This waits for a new cluster to reach its feature level.
    api.await_open(deadline, CallKind::Write).await?;
    let Some(command) = input.body.command(api.shared.view.load().state.level) else {
        return Err(input.invalid_body("Give at least one setting to change"));
    };
    if input.head.headers.contains_key(IF_MATCH) {
        api.catch_up(CallKind::Write, deadline).await?;
    }
    let command = input.audited(command);
    let command = Resource::Settings.if_match(&input.head.headers, &api.shared.view.load().state, command)?;
    let (index, _) = api.propose(command, deadline).await?;
    let coverage = coverage_counts(&api.cache.barrier(index, deadline).await);
    let state = &api.shared.view.load_full().state;
    Ok(Tagged(Covered(SettingsChangeResponse::of(state, index), coverage), Resource::Settings.tag(state)))
}

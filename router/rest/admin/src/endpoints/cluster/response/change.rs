//! The replication settings, and the response to changing them.

use ringhold_model::cluster::{self, ClusterState, Field};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{
        RefOr,
        schema::{ObjectBuilder, Schema, SchemaType, Type},
    },
};

/// The replication settings of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterSettings {
    /// The number of replicas that each range should have, including the primary. Ranges have fewer if there are not enough nodes.
    pub replication_factor: u8,
    /// The minimum number of in-sync replicas, including the primary, that a range needs to accept writes.
    pub min_in_sync: u8,
    /// Whether rebalancing is paused. Lost replicas are still rebuilt.
    pub moves_paused: bool,
    /// The maximum bytes per second that each node sends to fill new replicas; 0 means no limit.
    pub fill_bytes_per_s: u64,
    /// The number of seconds that a node may be down before its replicas are rebuilt on other nodes.
    pub rehome_after_s: u32,
    /// The number of seconds that a range may have no serving replica before it is reset to empty.
    pub reset_after_s: u32,
    #[serde(flatten)]
    #[schema(inline)]
    pub mapped: MappedSettings,
}

/// The settings that have no field of their own in [`cluster::Settings`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MappedSettings(pub Map<String, Value>);

impl ToSchema for MappedSettings {}

impl PartialSchema for MappedSettings {
    fn schema() -> RefOr<Schema> {
        settings_schema(Field::mapped(), false).into()
    }
}

/// Returns the schema of an object with these numbers and switches. Each may be missing, and in a patch also null.
pub(in crate::endpoints::cluster) fn settings_schema(
    fields: impl Iterator<Item = Field>,
    is_patch: bool,
) -> ObjectBuilder {
    /// The largest integer that no JSON parser confuses with its successor.
    const EXACT_MAX: u64 = (1 << 53) - 1;
    fields.fold(ObjectBuilder::new(), |object, field| {
        let (minimum, maximum) = field.range().into_inner();
        let of_type = |kind| {
            let kind = if is_patch { SchemaType::from_iter([kind, Type::Null]) } else { SchemaType::Type(kind) };
            ObjectBuilder::new().schema_type(kind).description(Some(field.about()))
        };
        let schema = match field.plain(minimum) {
            Value::Bool(_) => of_type(Type::Boolean),
            _ => of_type(Type::Integer).minimum(Some(minimum)).maximum(Some(maximum.min(EXACT_MAX))),
        };
        object.property(field.name(), schema)
    })
}

impl ClusterSettings {
    pub(in crate::endpoints::cluster) fn of(state: &ClusterState) -> Self {
        let entry = |field: Field| (field.name().to_owned(), field.plain(state.cluster_value(field)));
        Self { mapped: MappedSettings(Field::mapped().map(entry).collect()), ..Self::from(&state.settings) }
    }
}

impl From<&cluster::Settings> for ClusterSettings {
    fn from(settings: &cluster::Settings) -> Self {
        let cluster::Settings {
            replication_factor,
            min_in_sync,
            moves_paused,
            fill_bytes_per_s,
            rehome_after_s,
            reset_after_s,
        } = *settings;
        let mapped = MappedSettings::default();
        Self { replication_factor, min_in_sync, moves_paused, fill_bytes_per_s, rehome_after_s, reset_after_s, mapped }
    }
}

#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SettingsChangeResponse {
    /// A human-readable message; its wording may change.
    pub message: &'static str,
    pub settings: ClusterSettings,
    /// The version of the replicated state that contains these settings, as a Raft log index.
    pub version: u64,
}

impl SettingsChangeResponse {
    /// Builds the response for settings that every serving node has applied.
    pub(in crate::endpoints::cluster) fn of(state: &ClusterState, version: u64) -> Self {
        Self {
            message: "The settings are in force on every serving node",
            settings: ClusterSettings::of(state),
            version,
        }
    }
}

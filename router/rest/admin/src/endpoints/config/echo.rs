//! Recognises a configuration that was read and is sent back, so that its unchanged fields stay inherited.

use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Field, Section},
    config::Backend,
};

/// Returns the values that a request is meant to set. If it names the backend and gives every cache field, as the response
/// to a read does, those are only the ones that differ from the configuration in force.
pub(super) fn without_echo(
    state: &ClusterState,
    (namespace, backend): (NamespaceId, Backend),
    values: &[(Field, Option<u64>)],
    names_backend: bool,
) -> Vec<(Field, Option<u64>)> {
    let is_named = |field| values.iter().any(|(named, _)| *named == field);
    let is_echo = names_backend && Section::Cache.fields().all(is_named);
    let (config, _) = state.config_of(namespace, backend);
    let in_force = |field: Field| match field {
        Field::DefaultBackend => state.usual_space().1 as u64,
        Field::ReadFrom => state.read_from(namespace) as u64,
        Field::WriteBehindAck => state.write_behind_ack(namespace) as u64,
        Field::CompressionMethod => state.compression_method(namespace) as u64,
        _ => field.in_config(&config),
    };
    values.iter().copied().filter(|(field, value)| !is_echo || *value != Some(in_force(*field))).collect()
}

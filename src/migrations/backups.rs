//! Gives the state of any backup the values that its namespaces have for all their backends.

use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Command, Edits, Field, Owner, Proposal, Purpose, RequestId},
    config::Backend,
};

use crate::failure::Failure;

/// Converts a state from before feature level 8 as an upgrade does. The `backup` of release 0.6.0 drops these values even
/// from a newer cluster's state, but keeps what the backends have inherited from them, so they are derived from that.
pub(crate) fn restore_covering_values(state: &mut ClusterState) -> Result<(), Failure> {
    state.cover_backends();
    let dropped_in = |&id: &NamespaceId| {
        let values: Vec<_> =
            Field::covering().filter_map(|field| Some((field, Some(dropped(state, id, field)?)))).collect();
        (!values.is_empty()).then_some((Owner::Namespace(id), values))
    };
    let edits: Edits = state.namespaces.keys().filter_map(dropped_in).collect();
    if edits.is_empty() {
        return Ok(());
    }
    let command = Command::Configure { edits, expected: None, purpose: Purpose::Apply, message: String::new() };
    let outcome = state.apply(state.applied + 1, &Proposal { request: RequestId::default(), command });
    outcome
        .map(drop)
        .map_err(|rejection| Failure::failed(format!("the backup's configuration is invalid: {rejection}")))
}

/// Returns the value that a backend of the namespace has, although it has neither set it nor could inherit it.
fn dropped(state: &ClusterState, id: NamespaceId, field: Field) -> Option<u64> {
    Backend::ALL.iter().find_map(|&backend| {
        let value = field.in_config(&state.config_of(id, backend).0);
        let is_own = state.own_value(Owner::Space(id, backend), field).is_some();
        (!is_own && value != field.in_config(&state.inherited_config(id, backend))).then_some(value)
    })
}

//! The sentences that tell the caller of a change what it does not reach.

use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Field, Owner},
    config::Backend,
};

/// Names the backends that keep another value of their own, after a field was changed for their whole namespace.
pub(in crate::endpoints) fn kept_values(state: &ClusterState, namespace: NamespaceId, field: Field) -> Option<String> {
    let differs = |backend: &&Backend| {
        let inherited = field.in_config(&state.inherited_config(namespace, **backend));
        state.own_value(Owner::Space(namespace, **backend), field).is_some_and(|own| own != inherited)
    };
    let names: Vec<_> = Backend::ALL.iter().filter(differs).map(|backend| backend.as_str()).collect();
    (field.covers_backends() && !names.is_empty())
        .then(|| format!("These backends keep their own {}: {}", field.name(), names.join(", ")))
}

/// Says that configuring a backend has not made it the default one.
pub(super) fn on_backend(backend: Backend, default: Backend) -> Option<String> {
    (backend != default).then(|| {
        format!(
            "It applies only to requests that name the backend {backend}. The default backend is still {default}; PATCH \
             default_backend to change that"
        )
    })
}

//! Entity tags and `If-Match` for the cache configuration, quotas and cluster settings.
//!
//! The router compares the header with its view. The state machine then rejects the change if the values behind that
//! entity tag have changed in between, so of two concurrent requests only one succeeds.

use http::HeaderMap;
use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Command, Field, Guard, Owner, Section},
    config::Backend,
    key::DEFAULT_NAMESPACE,
};
use ringhold_rest_core::{error::ApiError, parse::condition::matches_number};

/// A part of the configuration that has an entity tag.
#[derive(Clone, Copy)]
pub(super) enum Resource {
    Config(NamespaceId, Backend),
    Quota(NamespaceId),
    Settings,
}

impl Resource {
    /// Returns the entity tag: the version of a cache configuration, and otherwise a hash of the values.
    pub(super) fn tag(self, state: &ClusterState) -> u64 {
        match self {
            Self::Config(namespace, backend) => state.config_of(namespace, backend).1,
            Self::Quota(_) | Self::Settings => self.guard(state).fingerprint(),
        }
    }

    /// Makes `command` depend on the request's `If-Match` header, if it has one. `state` must be up to date.
    pub(super) fn if_match(
        self,
        headers: &HeaderMap,
        state: &ClusterState,
        command: Command,
    ) -> Result<Command, ApiError> {
        let tag = self.tag(state);
        match matches_number(headers, tag)? {
            Some(false) => Err(ApiError::Outdated(format!(
                "If-Match does not hold, because the entity tag is now \"{tag}\"; nothing was changed"
            ))),
            Some(true) => Ok(command.guarded(self.guard(state))),
            None => Ok(command),
        }
    }

    fn guard(self, state: &ClusterState) -> Guard {
        match self {
            Self::Config(namespace, backend) => {
                let default = state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
                let [own, inherited] = [namespace, default].map(|id| Owner::Space(id, backend));
                let covering = [namespace, default].map(Owner::Namespace);
                Guard::new(state, &[own, inherited, covering[0], covering[1], Owner::Cluster], is_in_config)
            }
            Self::Quota(namespace) => {
                Guard::new(state, &[Owner::Namespace(namespace)], |field| field.section() == Section::Quota)
            }
            Self::Settings => Guard::new(state, &[Owner::Cluster], |field| field != Field::DefaultBackend),
        }
    }
}

/// Returns whether `/api/cache/config` reads and changes this field.
pub(super) fn is_in_config(field: Field) -> bool {
    field.section() == Section::Cache || field.is_beside_cache_config()
}

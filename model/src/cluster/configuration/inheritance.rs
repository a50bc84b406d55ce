//! Where a space gets the fields that it has not set.
//!
//! The [covering](Field::covers_backends) fields come from its namespace, if that has set them. All other values come from
//! the same backend of the namespace `default`, whose own backends fall back to the built-in defaults.

use super::{Desired, Field, Owner, Section, Setting};
use crate::{
    cluster::state::ClusterState,
    config::{Backend, CacheConfig},
    ids::{FeatureLevel, NamespaceId},
    key::DEFAULT_NAMESPACE,
};

impl ClusterState {
    /// Returns whether namespaces can set fields for all their backends.
    pub fn has_covering_fields(&self) -> bool {
        self.level >= FeatureLevel::COVERING_FIELDS
    }

    /// Returns the configuration that a space would have without its own values.
    pub fn inherited_config(&self, id: NamespaceId, backend: Backend) -> CacheConfig {
        let mut config = match self.namespace_id(DEFAULT_NAMESPACE) {
            Some(default) if default != id => self.config_of(default, backend).0,
            _ => CacheConfig { backend, ..CacheConfig::default() },
        };
        for field in Field::covering() {
            if let Some(value) = self.covering_value(id, backend, field) {
                field.set_in_config(&mut config, value);
            }
        }
        config
    }

    /// Returns the value that a namespace passes on to one of its backends.
    pub(in crate::cluster) fn covering_value(&self, id: NamespaceId, backend: Backend, field: Field) -> Option<u64> {
        covering_value(backend, field, |owner| self.own_value(owner.map(|()| id), field))
            .filter(|_| self.has_covering_fields())
    }

    /// Returns whether a space of another namespace than `default` is bound by limits of its own. On an external backend
    /// they replace the shared ones, so a namespace does not get them merely by setting a TTL for all its backends.
    pub fn has_own_limits(&self, id: NamespaceId, backend: Backend) -> bool {
        let is_only_covered = || self.own_fields.get(&(id, backend)).is_some_and(|own| own.is_empty());
        let is_limited = || {
            [Field::MaxItems, Field::MaxMemory].iter().any(|limit| self.covering_value(id, backend, *limit).is_some())
        };
        self.configs.contains_key(&(id, backend))
            && !self.is_default(id)
            && (backend == Backend::Memory || !is_only_covered() || is_limited())
    }

    /// Returns whether a namespace has set a cache field, for this backend or for all.
    pub fn sets(&self, id: NamespaceId, backend: Backend, field: Field) -> bool {
        self.own_value(Owner::Space(id, backend), field).or(self.covering_value(id, backend, field)).is_some()
    }

    /// Returns the fields that a space has set.
    pub(in crate::cluster) fn set_fields(&self, id: NamespaceId, backend: Backend) -> impl Iterator<Item = Field> {
        Section::Cache.fields().filter(move |field| self.own_value(Owner::Space(id, backend), *field).is_some())
    }

    /// Gives a document the meaning of the single changes that it resembles. A field that it names for a namespace also
    /// reaches the default backend, unless it names that too. A value that a backend of `default` would inherit anyway
    /// stays inherited, because documents list many values only for completeness.
    pub fn resolve_inheritance(&self, desired: &mut Desired, prune: bool) {
        let current = self.configuration();
        let usual = self.default_backend.unwrap_or(Backend::Memory);
        let reached: Vec<_> = desired
            .keys()
            .filter_map(|Setting { owner, field }| match owner {
                Owner::Namespace(name) if field.covers_backends() => {
                    Some(Setting { owner: Owner::Space(name.clone(), usual), field: *field })
                }
                _ => None,
            })
            .collect();
        for setting in reached {
            desired.entry(setting).or_insert(None);
        }
        // Memory comes first, so the other backends see whether it ends up with a value of its own.
        for (&backend, field) in Backend::ALL.iter().flat_map(|backend| Field::covering().map(move |f| (backend, f))) {
            let setting = |owner: Owner<()>| Setting { owner: owner.map(|()| DEFAULT_NAMESPACE.to_owned()), field };
            let later = |owner| {
                let setting = setting(owner);
                let kept = || current.get(&setting).copied().filter(|_| !prune);
                desired.get(&setting).copied().unwrap_or_else(kept).filter(|value| setting.is_set_by(*value))
            };
            let inherited = covering_value(backend, field, later).filter(|_| self.has_covering_fields());
            let own = setting(Owner::Space((), backend));
            if !current.contains_key(&own) && desired.get(&own) == Some(&inherited.or(Some(field.built_in()))) {
                desired.insert(own, None);
            }
        }
    }
}

/// Returns the value that a namespace with these own values passes on to a backend.
///
/// Whoever encrypts the values in memory does not want them in clear text on disks and servers, so that counts as a value
/// for the whole namespace.
fn covering_value(backend: Backend, field: Field, own: impl Fn(Owner<()>) -> Option<u64>) -> Option<u64> {
    let follows_memory = field == Field::Encryption && backend != Backend::Memory;
    let in_memory = || own(Owner::Space((), Backend::Memory)).filter(|value| *value != 0);
    own(Owner::Namespace(())).or_else(|| follows_memory.then(in_memory).flatten())
}

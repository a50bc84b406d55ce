//! Applies changes to cache configurations, and resolves their inheritance from the namespace `default`.

use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        configuration::{Purpose, Section, backend_edits},
        state::{ClusterState, ConfigRecord},
    },
    config::{Backend, CacheConfig, ConfigPatch, check_config},
    ids::NamespaceId,
    key::DEFAULT_NAMESPACE,
};

impl ClusterState {
    /// Returns the effective configuration of a namespace on a backend, and its version. It falls back to the
    /// configuration of the namespace `default`, and then to the built-in defaults with version 0.
    pub fn config_of(&self, namespace: NamespaceId, backend: Backend) -> (CacheConfig, u64) {
        let own = self.configs.get(&(namespace, backend));
        let inherited = || self.configs.get(&(self.namespace_id(DEFAULT_NAMESPACE)?, backend));
        match own.or_else(inherited) {
            Some(record) => (record.config.clone(), record.version),
            None => (CacheConfig { backend, ..CacheConfig::default() }, 0),
        }
    }

    /// Returns whether a namespace's items compete for the nodes' memory under the limits of the namespace `default`.
    /// They do not if its own limits are lower, or if a backend keeps them when they are evicted.
    pub fn shares_memory(&self, namespace: NamespaceId) -> bool {
        let default = self.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
        let [own, node] = [namespace, default].map(|namespace| self.config_of(namespace, Backend::Memory).0);
        let is_lower = |own: u64, node: u64| own != 0 && (node == 0 || own < node);
        !own.strategy.is_in_tiers()
            && !is_lower(own.max_items, node.max_items)
            && !is_lower(own.max_memory, node.max_memory)
    }

    pub(super) fn put_config(&mut self, index: u64, namespace: NamespaceId, config: &CacheConfig) -> Outcome {
        self.check_namespace(namespace)?;
        check_config(config).map_err(Rejection::BadConfig)?;
        self.check_encryption(namespace, config)?;
        if self.has_covering_fields() {
            let values: Vec<_> = Section::Cache.fields().map(|field| (field, Some(field.in_config(config)))).collect();
            let edits = backend_edits(namespace, config.backend, &values);
            self.configure(index, &edits, None, Purpose::Post(namespace, config.backend))?;
            return Ok(Reply::Config(config.clone(), index));
        }
        let record = ConfigRecord { config: config.clone(), version: index };
        self.store_config(namespace, record)?;
        self.own_fields.remove(&(namespace, config.backend));
        self.inherit(index);
        Ok(Reply::Config(config.clone(), index))
    }

    pub(super) fn patch_config(
        &mut self,
        index: u64,
        namespace: NamespaceId,
        backend: Backend,
        patch: &ConfigPatch,
        default_backend: Option<Backend>,
    ) -> Outcome {
        self.check_namespace(namespace)?;
        let (config, version) = self.config_of(namespace, backend);
        let patched = patch.applied_to(&config);
        check_config(&patched).map_err(Rejection::BadConfig)?;
        self.check_encryption(namespace, &patched)?;
        // An empty patch stores nothing, so that the namespace continues to inherit its configuration.
        let outcome = if patch.is_empty() {
            Ok(Reply::Config(config, version))
        } else {
            let record = ConfigRecord { config: patched.clone(), version: index };
            self.store_config(namespace, record).map(|()| Reply::Config(patched, index))
        };
        if outcome.is_ok() {
            if let Some(own) = self.own_fields.get_mut(&(namespace, backend)) {
                own.extend(Section::Cache.fields().filter(|field| field.in_patch(patch).is_some()));
            }
            self.inherit(index);
        }
        if default_backend.is_some() && (outcome.is_ok() || self.rules().applies_part_of_rejected_patch()) {
            self.default_backend = default_backend;
        }
        outcome
    }

    pub(super) fn check_namespace(&self, namespace: NamespaceId) -> Result<(), Rejection> {
        if self.namespaces.contains_key(&namespace) { Ok(()) } else { Err(Rejection::UnknownNamespace) }
    }
}

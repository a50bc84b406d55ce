//! The initial state of a new cluster: defaults for all backends, and a record of the backends that it has never written to.
//!
//! `Form` cannot set these up, because its effect must stay the same for the logs of earlier releases.

use crate::{
    cluster::{
        command::Reply,
        configuration::{Field, Section},
        state::{ClusterState, ConfigRecord},
    },
    config::{Backend, CacheConfig},
    key::DEFAULT_NAMESPACE,
};

impl ClusterState {
    /// Returns whether no range has ever been assigned, so that no item can exist.
    pub fn is_new(&self) -> bool {
        self.plan.is_none() && self.ranges.iter().all(|record| record.primary.is_none())
    }

    /// Extends the founding configuration of a new cluster to the other backends.
    pub(in crate::cluster) fn complete_founding(&mut self, index: u64) {
        let namespace = self.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
        let (founding, _) = self.config_of(namespace, self.default_backend.unwrap_or(Backend::Memory));
        for &backend in Backend::ALL {
            let built_in = CacheConfig { backend, ..CacheConfig::default() };
            let mut config = built_in.clone();
            for field in Section::Cache.fields().filter(|field| field.is_founded_for_all_backends()) {
                field.set_in_config(&mut config, field.in_config(&founding));
            }
            if config != built_in {
                self.configs.entry((namespace, backend)).or_insert(ConfigRecord { config, version: index });
            }
        }
        self.inherit(index);
        self.default_lfu_aging = Some(founding.lfu_aging);
        Field::mapped().for_each(|field| self.set_mapped(field, field.in_new_cluster()));
        self.unused_backends.extend(Backend::ALL.iter().filter(|backend| **backend != Backend::Memory));
    }

    pub(super) fn note_backend_use(&mut self, backend: Backend) -> Reply {
        self.unused_backends.remove(&backend);
        Reply::Done
    }
}

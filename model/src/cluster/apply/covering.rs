//! The step to feature level 8, at which the configuration of each default backend becomes that of its whole namespace.

use std::collections::BTreeSet;

use crate::{
    cluster::{
        configuration::{Field, Owner, Section},
        state::{ClusterState, ConfigRecord},
    },
    config::Backend,
    ids::{FeatureLevel, NamespaceId},
    key::DEFAULT_NAMESPACE,
};

impl ClusterState {
    /// Converts the state of a backup as an upgrade converts that of a cluster. It does nothing from feature level 8 on.
    pub fn cover_backends(&mut self) {
        if !self.has_covering_fields() {
            self.convert_to_covering_fields(self.applied, false);
        }
    }

    /// Converts the configuration of a cluster. The history records that, so undoing it gives the earlier revisions exactly.
    pub(super) fn raise_to_covering_fields(&mut self, index: u64) {
        self.environment.set_through_api = self.fields_changed_in_history();
        self.convert_to_covering_fields(index, self.is_new());
        self.barrier_at = index;
    }

    fn convert_to_covering_fields(&mut self, index: u64, is_empty: bool) {
        let (default, usual) = self.usual_space();
        let (shared, _) = self.config_of(default, usual);
        for &backend in Backend::ALL {
            let (config, version) = self.config_of(default, backend);
            // Only the first use of a shared server is recorded, so a backend on the nodes' disks may always hold items.
            let is_unused =
                matches!(backend, Backend::Redis | Backend::Memcached) && self.unused_backends.contains(&backend);
            let may_hold_items = !is_empty && !is_unused && backend != usual;
            let is_own = |field: &Field| {
                let value = field.in_config(&config);
                let could_lose_items = matches!(field, Field::MaxMemory | Field::MaxItems | Field::DefaultTtl);
                let is_inherited = field.covers_backends() && value == field.in_config(&shared);
                (may_hold_items && could_lose_items) || (value != field.built_in() && !is_inherited)
            };
            self.own_fields.insert((default, backend), Section::Cache.fields().filter(is_own).collect());
            self.configs.insert((default, backend), ConfigRecord { config, version });
        }
        self.level = self.level.max(FeatureLevel::COVERING_FIELDS);
        for field in Field::covering() {
            self.set_covering(default, field, Some(field.in_config(&shared)));
        }
        let others: Vec<_> = self.namespaces.keys().copied().filter(|id| *id != default).collect();
        others.into_iter().for_each(|id| self.spread_encryption(id, usual));
        self.inherit(index);
    }

    /// Makes the encryption that a namespace has turned on for the default backend that of the whole namespace.
    fn spread_encryption(&mut self, id: NamespaceId, usual: Backend) {
        if self.own_value(Owner::Space(id, usual), Field::Encryption) == Some(1) {
            let own = self.set_fields(id, usual).filter(|field| *field != Field::Encryption).collect();
            self.own_fields.insert((id, usual), own);
            self.set_covering(id, Field::Encryption, Some(1));
        }
    }

    /// Returns the fields of the default namespace and backend that requests have changed. If the history is incomplete,
    /// that may be any field; but only evidence counts against a request for encryption.
    fn fields_changed_in_history(&self) -> BTreeSet<Field> {
        let owner = Owner::Space(DEFAULT_NAMESPACE.to_owned(), self.usual_space().1);
        let changes = self.history.newest_first().flat_map(|revision| &revision.differences);
        let known = changes.filter(|change| change.setting.owner == owner).map(|change| change.setting.field);
        let unknown = Section::Cache.fields().filter(|field| self.history.oldest() > 0 && *field != Field::Encryption);
        known.chain(unknown).collect()
    }
}

//! Applies `Configure`, which sets and unsets any number of fields in one step, and keeps inherited fields up to date.
//!
//! `configs` always holds effective values, so that its readers need not know
//! about inheritance. `own_fields` says which of those values were set.

use std::collections::BTreeSet;

use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        configuration::{Edits, Field, Owner, Purpose},
        state::{ClusterState, ConfigRecord, SettingsPatch},
    },
    config::{Backend, CompressionMethod, ReadFrom, WriteBehindAck},
    events::NotifyFlags,
    ids::{FeatureLevel, NamespaceId},
    key::DEFAULT_NAMESPACE,
};

type Values = [(Field, Option<u64>)];

impl ClusterState {
    /// Applies all edits or none. Only the result must be valid, so the order of the edits does not matter.
    pub(super) fn configure(&mut self, index: u64, edits: &Edits, expected: Option<u64>, purpose: Purpose) -> Outcome {
        edits.iter().try_for_each(|(owner, values)| self.check_edits(*owner, values))?;
        let settings = edits.iter().flat_map(|(owner, values)| values.iter().map(|(field, _)| (*owner, *field)));
        if expected.is_some_and(|expected| !self.has_fingerprint(settings, expected)) {
            return Err(Rejection::Outdated);
        }
        let mut next = self.clone();
        for (owner, values) in edits {
            match *owner {
                Owner::Cluster => next.edit_cluster(index, values)?,
                Owner::Namespace(id) => next.edit_namespace(id, values)?,
                Owner::Space(id, backend) => next.edit_space(index, (id, backend), values),
            }
        }
        next.inherit(index);
        // Include the namespaces that lost their record, because they may now inherit encryption.
        let spaces: BTreeSet<_> = next.configs.keys().chain(self.configs.keys()).copied().collect();
        for (id, backend) in spaces {
            self.check_encryption(id, &next.config_of(id, backend).0)?;
        }
        next.check_not_worse(&self.overbookings())?;
        if self.rules().erases_start_tokens() {
            next.starts.clear();
        }
        if self.level >= FeatureLevel::NODE_SETTINGS && !matches!(purpose, Purpose::Setting(..)) {
            next.note_api_edits(edits, self);
        }
        *self = next;
        Ok(Reply::Done)
    }

    fn check_edits(&self, owner: Owner<NamespaceId>, values: &Values) -> Result<(), Rejection> {
        owner.namespace().map_or(Ok(()), |id| self.check_namespace(*id))?;
        let is_valid = |(field, value): &&(Field, Option<u64>)| {
            let is_early =
                matches!(owner, Owner::Namespace(_)) && field.covers_backends() && !self.has_covering_fields();
            owner.fields().any(|own| own == *field)
                && !is_early
                && value.is_none_or(|value| field.range().contains(&value))
        };
        match values.iter().find(|edit| !is_valid(edit)) {
            Some((field, _)) => Err(Rejection::BadConfig(format!("{}: the value is not valid here", field.name()))),
            None => Ok(()),
        }
    }

    fn edit_cluster(&mut self, index: u64, values: &Values) -> Result<(), Rejection> {
        let given = |field| new_value(values, field);
        if let Some(backend) = given(Field::DefaultBackend) {
            self.default_backend = Some(Backend::ALL[backend as usize]);
        }
        for (field, value) in Field::mapped().filter_map(|field| Some((field, given(field)?))) {
            self.set_mapped(field, value);
        }
        self.patch_settings(index, &SettingsPatch::of(given)).map(drop)
    }

    pub(super) fn set_mapped(&mut self, field: Field, value: u64) {
        if value == field.built_in() {
            self.mapped_fields.remove(&(Owner::Cluster, field));
        } else {
            self.mapped_fields.insert((Owner::Cluster, field), value);
        }
    }

    fn edit_namespace(&mut self, id: NamespaceId, values: &Values) -> Result<(), Rejection> {
        let mut quota = self.namespaces.get(&id).ok_or(Rejection::UnknownNamespace)?.quota;
        for &(field, value) in values.iter().filter(|(field, _)| field.covers_backends()) {
            self.set_covering(id, field, value);
        }
        let mut reservation = self.reservations.get(&id).copied().unwrap_or_default();
        for (field, number) in [
            (Field::QuotaMemory, &mut quota.max_memory),
            (Field::QuotaItems, &mut quota.max_items),
            (Field::QuotaOperations, &mut quota.max_operations_per_second),
            (Field::QuotaValueSize, &mut quota.max_value_size),
            (Field::ReservedMemory, &mut reservation.memory),
            (Field::ReservedItems, &mut reservation.items),
        ] {
            *number = new_value(values, field).unwrap_or(*number);
        }
        self.set_quota(id, quota)?;
        self.store_reservation(id, reservation);
        if let Some(read_from) = new_value(values, Field::ReadFrom) {
            match ReadFrom::ALL[read_from as usize] {
                ReadFrom::Nearest => self.nearest_reads.insert(id),
                ReadFrom::Primary => self.nearest_reads.remove(&id),
            };
        }
        if let Some(ack) = new_value(values, Field::WriteBehindAck) {
            match WriteBehindAck::ALL[ack as usize] {
                WriteBehindAck::Memory => self.memory_acks.insert(id),
                WriteBehindAck::Disk => self.memory_acks.remove(&id),
            };
        }
        if let Some(method) = new_value(values, Field::CompressionMethod) {
            match CompressionMethod::ALL[method as usize] {
                CompressionMethod::Dictionary => self.dictionary_namespaces.insert(id),
                CompressionMethod::Lz4 => self.dictionary_namespaces.remove(&id),
            };
        }
        if let Some(bits) = new_value(values, Field::Notifications) {
            self.set_notifications(id, NotifyFlags::from_bits(bits as u16))?;
        }
        Ok(())
    }

    /// Sets or unsets a field for all backends of a namespace. [`Self::inherit`] must pass it on afterwards.
    pub(super) fn set_covering(&mut self, id: NamespaceId, field: Field, value: Option<u64>) {
        match value.filter(|value| !self.is_default(id) || *value != field.built_in()) {
            Some(value) => self.mapped_fields.insert((Owner::Namespace(id), field), value),
            None => self.mapped_fields.remove(&(Owner::Namespace(id), field)),
        };
    }

    /// Stores the values that are set for a space. [`Self::inherit`] must fill in the others afterwards.
    fn edit_space(&mut self, index: u64, space @ (id, backend): (NamespaceId, Backend), values: &Values) {
        if values.is_empty() {
            return;
        }
        let mut own: BTreeSet<_> = self.set_fields(id, backend).collect();
        let (mut config, _) = self.config_of(id, backend);
        for &(field, value) in values {
            field.set_in_config(&mut config, value.unwrap_or_else(|| field.built_in()));
            match value {
                Some(_) => own.insert(field),
                None => own.remove(&field),
            };
        }
        self.configs.insert(space, ConfigRecord { config, version: index });
        if !self.is_default(id) || self.has_covering_fields() {
            self.own_fields.insert(space, own);
        }
    }

    /// Updates the fields that spaces inherit. A space that takes everything from the namespace `default` has no entry.
    pub(super) fn inherit(&mut self, index: u64) {
        let default = self.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
        let covering = self.mapped_fields.keys().filter_map(|(owner, _)| owner.namespace());
        let others: BTreeSet<_> = self.configs.keys().map(|(id, _)| id).chain(covering).copied().collect();
        for id in [default].into_iter().chain(others.into_iter().filter(|id| *id != default)) {
            Backend::ALL.iter().for_each(|backend| self.inherit_in(index, (id, *backend)));
        }
    }

    fn inherit_in(&mut self, index: u64, space @ (id, backend): (NamespaceId, Backend)) {
        let own = self.own_fields.get(&space).cloned();
        if own.is_none() && self.configs.contains_key(&space) {
            return;
        }
        let own = own.unwrap_or_default();
        let is_covered = Field::covering().any(|field| self.covering_value(id, backend, field).is_some());
        if own.is_empty() && !is_covered && !self.is_default(id) {
            self.configs.remove(&space);
            self.own_fields.remove(&space);
        } else if is_covered || self.configs.contains_key(&space) {
            let (mut config, (present, _)) = (self.inherited_config(id, backend), self.config_of(id, backend));
            own.iter().for_each(|field| field.set_in_config(&mut config, field.in_config(&present)));
            if config != present || !self.configs.contains_key(&space) {
                self.configs.insert(space, ConfigRecord { config, version: index });
            }
            self.own_fields.insert(space, own);
        }
    }
}

/// Returns the value that the edits give to a field that is never inherited, or `None` if they do not name the field.
fn new_value(values: &Values, field: Field) -> Option<u64> {
    values.iter().rfind(|(named, _)| *named == field).map(|(_, value)| value.unwrap_or_else(|| field.built_in()))
}

//! Applies `Configure`, which sets and unsets any number of fields in one step, and keeps inherited fields up to date.
//!
//! `configs` always holds effective values, so that its readers, including routers of earlier releases, need not know
//! about inheritance. `own_fields` says which of those values were set.

use std::collections::BTreeSet;

use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        configuration::{Edits, Field, Owner, Section},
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
    pub(super) fn configure(&mut self, index: u64, edits: &Edits, expected: Option<u64>) -> Outcome {
        edits.iter().try_for_each(|(owner, values)| self.check_edits(*owner, values))?;
        let settings = edits.iter().flat_map(|(owner, values)| values.iter().map(|(field, _)| (*owner, *field)));
        if expected.is_some_and(|expected| expected != self.fingerprint_of(settings)) {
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
        if self.level < FeatureLevel::LASTING_START_TOKENS {
            // Release 0.4.0 erases the tokens here, and all nodes must reach the same state. Running nodes record theirs again.
            next.starts.clear();
        }
        *self = next;
        Ok(Reply::Done)
    }

    fn check_edits(&self, owner: Owner<NamespaceId>, values: &Values) -> Result<(), Rejection> {
        owner.namespace().map_or(Ok(()), |id| self.check_namespace(*id))?;
        let is_valid = |(field, value): &&(Field, Option<u64>)| {
            owner.fields().any(|own| own == *field) && value.is_none_or(|value| field.range().contains(&value))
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

    /// Stores the values that are set for a space. [`Self::inherit`] must fill in the others afterwards.
    fn edit_space(&mut self, index: u64, space @ (id, backend): (NamespaceId, Backend), values: &Values) {
        if values.is_empty() {
            return;
        }
        let is_own = |field: &Field| self.own_value(Owner::Space(id, backend), *field).is_some();
        let mut own: BTreeSet<_> = Section::Cache.fields().filter(is_own).collect();
        let (mut config, _) = self.config_of(id, backend);
        for &(field, value) in values {
            field.set_in_config(&mut config, value.unwrap_or_else(|| field.built_in()));
            match value {
                Some(_) => own.insert(field),
                None => own.remove(&field),
            };
        }
        self.configs.insert(space, ConfigRecord { config, version: index });
        if self.is_default(id) {
            return;
        }
        if own.is_empty() {
            self.configs.remove(&space);
            self.own_fields.remove(&space);
        } else {
            self.own_fields.insert(space, own);
        }
    }

    /// Copies the values of the namespace `default` to the fields that other namespaces inherit.
    pub(super) fn inherit(&mut self, index: u64) {
        let default = self.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
        for (&(id, backend), own) in &self.own_fields {
            let (mut config, _) = self.config_of(default, backend);
            let Some(record) = self.configs.get_mut(&(id, backend)) else { continue };
            own.iter().for_each(|field| field.set_in_config(&mut config, field.in_config(&record.config)));
            if record.config != config {
                *record = ConfigRecord { config, version: index };
            }
        }
    }
}

/// Returns the value that the edits give to a field that is never inherited, or `None` if they do not name the field.
fn new_value(values: &Values, field: Field) -> Option<u64> {
    values.iter().rfind(|(named, _)| *named == field).map(|(_, value)| value.unwrap_or_else(|| field.built_in()))
}

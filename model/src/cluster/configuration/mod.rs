//! A uniform view of everything that an operator configures: a map from settings to numbers.
//!
//! A setting is either set or unset. Most unset cache fields are inherited. Every other unset setting has its built-in
//! default, and setting it to that default is the same as unsetting it.
//!
//! Reading order: `field` → this file → `inheritance` → `history`. The commands are applied in `apply/configure.rs`.

mod field;
mod history;
mod inheritance;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::field::Kind;
pub use self::{
    field::{Field, Section},
    history::{HISTORY_BYTES_MAX, History, MESSAGE_CHARS_MAX, Past, REVISIONS_MAX, Revision, TENANT_REVISIONS_MAX},
};
use super::{command::Command, state::ClusterState};
use crate::{
    config::{Backend, CompressionMethod, ReadFrom, WriteBehindAck},
    ids::NamespaceId,
    key::{DEFAULT_NAMESPACE, NO_NAMESPACE},
};

/// The object that a field is set for. `N` identifies a namespace: by name for people, and by id in the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Owner<N = String> {
    /// The whole cluster.
    Cluster,
    /// A namespace.
    Namespace(N),
    /// A namespace on one backend.
    Space(N, Backend),
}

/// One field of one owner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Setting {
    /// The object that the field is set for.
    pub owner: Owner,
    /// The field.
    pub field: Field,
}

/// The values of all settings that are set.
pub type Configuration = BTreeMap<Setting, u64>;

/// The values that some settings should have. `None` unsets a setting.
pub type Desired = BTreeMap<Setting, Option<u64>>;

/// New values for fields, grouped by owner so that thousands fit into one log entry. `None` unsets a field.
pub type Edits = Vec<(Owner<NamespaceId>, Vec<(Field, Option<u64>)>)>;

/// A setting's value before and after a change. `None` means unset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// The setting that changes.
    pub setting: Setting,
    /// The old value.
    pub before: Option<u64>,
    /// The new value.
    pub after: Option<u64>,
}

/// The condition that some settings still have the values that the proposer saw.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    settings: Vec<(Owner<NamespaceId>, Field)>,
    fingerprint: u64,
}

/// The kind of request behind a [`Configure`](Command::Configure) command, for the audit log and the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Some fields of a namespace on one backend are set or unset.
    Patch(NamespaceId, Backend),
    /// A document is applied.
    Apply,
    /// The revision with this number is applied again.
    Rollback(u64),
    /// Like `Patch`, for a `POST`.
    Post(NamespaceId, Backend),
    /// Like `Patch`, for a setting that was changed at a node.
    Setting(NamespaceId, Backend),
    /// Some of the cluster's settings are changed.
    ClusterSettings,
}

impl<N> Owner<N> {
    /// Returns the namespace, unless the owner is the cluster.
    pub const fn namespace(&self) -> Option<&N> {
        match self {
            Self::Cluster => None,
            Self::Namespace(namespace) | Self::Space(namespace, _) => Some(namespace),
        }
    }

    /// Returns the fields that this kind of owner has.
    pub fn fields(&self) -> impl Iterator<Item = Field> + use<N> {
        let sections: &[Section] = match self {
            Self::Cluster => &[Section::Cluster],
            Self::Namespace(_) => &[Section::Namespace, Section::Quota],
            Self::Space(..) => &[Section::Cache],
        };
        let is_namespace = matches!(self, Self::Namespace(_));
        sections.iter().flat_map(|section| section.fields()).chain(Field::covering().filter(move |_| is_namespace))
    }

    fn map<M>(&self, convert: impl FnOnce(&N) -> M) -> Owner<M> {
        match self {
            Self::Cluster => Owner::Cluster,
            Self::Namespace(namespace) => Owner::Namespace(convert(namespace)),
            Self::Space(namespace, backend) => Owner::Space(convert(namespace), *backend),
        }
    }
}

impl Setting {
    /// Returns whether the setting is inherited while it is unset.
    pub fn inherits(&self) -> bool {
        match &self.owner {
            Owner::Cluster => false,
            Owner::Namespace(name) => self.field.covers_backends() && name != DEFAULT_NAMESPACE,
            Owner::Space(name, _) => self.field.covers_backends() || name != DEFAULT_NAMESPACE,
        }
    }

    /// Returns whether giving the setting this value differs from unsetting it.
    fn is_set_by(&self, value: u64) -> bool {
        self.inherits() || value != self.field.built_in()
    }

    /// Returns the value that takes effect if the setting is given `value`, or `None` if that is inherited.
    pub fn resolved(&self, value: Option<u64>) -> Option<u64> {
        value.or_else(|| (!self.inherits()).then(|| self.field.built_in()))
    }
}

/// Writes the setting's path in a document, such as `namespaces.shop.quota.max_items`.
impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let field = self.field.name();
        match (&self.owner, self.field.section()) {
            (Owner::Cluster, _) => write!(f, "cluster.{field}"),
            (Owner::Namespace(name), Section::Quota) => write!(f, "namespaces.{name}.quota.{field}"),
            (Owner::Namespace(name), _) => write!(f, "namespaces.{name}.{field}"),
            (Owner::Space(name, backend), _) => write!(f, "namespaces.{name}.backends.{backend}.{field}"),
        }
    }
}

/// Returns the changes that give the settings in `current` their `desired` values. With `prune`, all other settings are
/// unset.
pub fn differences(current: &Configuration, desired: &Desired, prune: bool) -> Vec<Difference> {
    let pruned = current.keys().filter(|setting| prune && !setting.field.is_temporary());
    let settings: BTreeSet<_> = pruned.chain(desired.keys()).collect();
    let difference = |setting: &Setting| {
        let is_set = |value: &u64| setting.is_set_by(*value);
        let (before, after) = (current.get(setting).copied(), desired.get(setting).copied().flatten().filter(is_set));
        (before != after).then(|| Difference { setting: setting.clone(), before, after })
    };
    settings.into_iter().filter_map(difference).collect()
}

/// Returns a hash of a sequence of values. All nodes must compute the same one, so the method never changes.
pub fn fingerprint(values: impl Iterator<Item = Option<u64>>) -> u64 {
    let words = values.flat_map(|value| [u64::from(value.is_some()), value.unwrap_or(0)]);
    xxh3_64(&words.flat_map(u64::to_le_bytes).collect::<Vec<_>>())
}

impl Command {
    /// Returns the command that sets or unsets some fields of a namespace on one backend, of that namespace as a whole, or
    /// of the cluster.
    pub fn patch(namespace: NamespaceId, backend: Backend, values: &[(Field, Option<u64>)]) -> Self {
        let edits = backend_edits(namespace, backend, values);
        Self::Configure { edits, expected: None, purpose: Purpose::Patch(namespace, backend), message: String::new() }
    }
}

/// Returns the edits that give each value to its owner, and the cache fields to one backend.
pub fn backend_edits(namespace: NamespaceId, backend: Backend, values: &[(Field, Option<u64>)]) -> Edits {
    group(values.iter().map(|&(field, value)| {
        let owner = match field.section() {
            Section::Cluster => Owner::Cluster,
            Section::Namespace | Section::Quota => Owner::Namespace(namespace),
            Section::Cache => Owner::Space(namespace, backend),
        };
        (owner, field, value)
    }))
}

fn group(edits: impl Iterator<Item = (Owner<NamespaceId>, Field, Option<u64>)>) -> Edits {
    let mut owners = BTreeMap::<_, Vec<_>>::new();
    edits.for_each(|(owner, field, value)| owners.entry(owner).or_default().push((field, value)));
    owners.into_iter().collect()
}

impl Guard {
    /// Returns the condition that all fields of these owners stay as they are in `state`, as far as `is_guarded` selects
    /// them.
    pub fn new(state: &ClusterState, owners: &[Owner<NamespaceId>], is_guarded: impl Fn(Field) -> bool) -> Self {
        let all = owners.iter().flat_map(|owner| owner.fields().map(|field| (*owner, field)));
        let settings: Vec<_> = all.filter(|(_, field)| is_guarded(*field)).collect();
        Self { fingerprint: state.fingerprint_of(settings.iter().copied()), settings }
    }

    /// Returns a hash of the guarded values.
    pub const fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    pub(super) fn holds(&self, state: &ClusterState) -> bool {
        state.has_fingerprint(self.settings.iter().copied(), self.fingerprint)
    }
}

impl ClusterState {
    /// Returns the values of all settings that are set.
    pub fn configuration(&self) -> Configuration {
        self.configuration_of(self.namespaces.keys().copied())
    }

    /// Returns the values that are set for the cluster and for these namespaces.
    pub(super) fn configuration_of(&self, namespaces: impl Iterator<Item = NamespaceId>) -> Configuration {
        let owners_of =
            |id| Backend::ALL.iter().map(move |backend| Owner::Space(id, *backend)).chain([Owner::Namespace(id)]);
        let mut configuration = Configuration::new();
        for owner in namespaces.flat_map(owners_of).chain([Owner::Cluster]) {
            for (field, value) in owner.fields().filter_map(|field| Some((field, self.own_value(owner, field)?))) {
                configuration.insert(Setting { owner: owner.map(|id| self.namespace_name(*id)), field }, value);
            }
        }
        configuration
    }

    /// Like [`backend_edits`], for a request that names no backend. The covering fields are set for the whole namespace,
    /// and `backend`, which gets the other cache fields, gives up its own values of them.
    pub fn covering_edits(&self, namespace: NamespaceId, backend: Backend, values: &[(Field, Option<u64>)]) -> Edits {
        let is_covering = |field: Field| field.covers_backends() && self.has_covering_fields();
        let own: Vec<_> = values.iter().map(|&(field, value)| (field, value.filter(|_| !is_covering(field)))).collect();
        let own = backend_edits(namespace, backend, &own).into_iter();
        let own = own.flat_map(|(owner, values)| values.into_iter().map(move |(field, value)| (owner, field, value)));
        let covering = values.iter().filter(|(field, _)| is_covering(*field));
        group(own.chain(covering.map(|&(field, value)| (Owner::Namespace(namespace), field, value))))
    }

    /// Returns the value that a request gives to a field which it omits or unsets, unless the field is inherited. The
    /// state machine knows only the built-in defaults, so routers must put this value into their commands.
    pub fn default_of(&self, field: Field) -> u64 {
        match self.default_lfu_aging {
            Some(aging) if field == Field::LfuAging => aging as u64,
            Some(_) => field.in_new_cluster(),
            None => field.built_in(),
        }
    }

    /// Returns the value that one of the cluster's fields has.
    pub fn cluster_value(&self, field: Field) -> u64 {
        self.own_value(Owner::Cluster, field).unwrap_or_else(|| field.built_in())
    }

    /// Gives [this cluster's default](Self::default_of) to the settings that a document unsets, or with `prune` omits.
    pub fn fill_in_defaults(&self, desired: &mut Desired, prune: bool) {
        let aging =
            Backend::ALL.iter().map(|backend| (Owner::Space(DEFAULT_NAMESPACE.to_owned(), *backend), Field::LfuAging));
        for (owner, field) in aging.chain(Field::mapped().map(|field| (Owner::Cluster, field))) {
            let setting = Setting { owner, field };
            if desired.get(&setting).map_or(prune, Option::is_none) {
                desired.insert(setting, Some(self.default_of(field)));
            }
        }
    }

    /// Returns the value that is set for a field, or `None` if it is unset.
    pub fn own_value(&self, owner: Owner<NamespaceId>, field: Field) -> Option<u64> {
        let value = match owner {
            _ if field.is_mapped() => *self.mapped_fields.get(&(owner, field))?,
            Owner::Namespace(_) if field.covers_backends() => return self.mapped_fields.get(&(owner, field)).copied(),
            Owner::Cluster if field == Field::DefaultBackend => self.default_backend? as u64,
            Owner::Cluster => field.in_settings(&self.settings),
            Owner::Namespace(id) => self.namespace_value(id, field)?,
            Owner::Space(id, backend) => {
                let value = field.in_config(&self.configs.get(&(id, backend))?.config);
                if !self.is_default(id) || (field.covers_backends() && self.has_covering_fields()) {
                    return self.own_fields.get(&(id, backend)).is_none_or(|own| own.contains(&field)).then_some(value);
                }
                value
            }
        };
        (value != field.built_in()).then_some(value)
    }

    fn namespace_value(&self, id: NamespaceId, field: Field) -> Option<u64> {
        let quota = self.namespaces.get(&id)?.quota;
        match field {
            Field::ReadFrom => self.nearest_reads.contains(&id).then_some(ReadFrom::Nearest as u64),
            Field::CompressionMethod => {
                self.dictionary_namespaces.contains(&id).then_some(CompressionMethod::Dictionary as u64)
            }
            Field::WriteBehindAck => self.memory_acks.contains(&id).then_some(WriteBehindAck::Memory as u64),
            Field::Notifications => self.notifications.get(&id).map(|flags| flags.bits().into()),
            Field::QuotaMemory => Some(quota.max_memory),
            Field::QuotaItems => Some(quota.max_items),
            Field::QuotaOperations => Some(quota.max_operations_per_second),
            Field::QuotaValueSize => Some(quota.max_value_size),
            Field::ReservedMemory => self.reservations.get(&id).map(|reservation| reservation.memory),
            Field::ReservedItems => self.reservations.get(&id).map(|reservation| reservation.items),
            _ => None,
        }
    }

    /// Converts sorted differences to the edits of a command. A namespace that does not exist gets an id that the state
    /// machine rejects.
    pub fn edits(&self, differences: &[Difference]) -> Edits {
        let ids: BTreeMap<_, _> = self.namespaces.iter().map(|(id, namespace)| (&namespace.name, *id)).collect();
        let edits_of = |group: &[Difference]| {
            let owner = group[0].setting.owner.map(|name| ids.get(name).copied().unwrap_or(NO_NAMESPACE));
            (owner, group.iter().map(|difference| (difference.setting.field, difference.after)).collect())
        };
        differences.chunk_by(|one, next| one.setting.owner == next.setting.owner).map(edits_of).collect()
    }

    fn fingerprint_of(&self, settings: impl Iterator<Item = (Owner<NamespaceId>, Field)>) -> u64 {
        self.fingerprint_of_values(settings.map(|(owner, field)| (field, self.own_value(owner, field))))
    }

    /// Returns the hash by which a command expects fields to have these values. From feature level 8 on, covering fields
    /// are marked, so that their hash is never taken for that of an older router.
    pub fn fingerprint_of_values(&self, values: impl Iterator<Item = (Field, Option<u64>)>) -> u64 {
        let mark = |field: Field| (field.covers_backends() && self.has_covering_fields()).then_some(None);
        fingerprint(values.flat_map(|(field, value)| mark(field).into_iter().chain([value])))
    }

    /// Returns whether these settings have the values that a router has hashed. One at feature level 7 knows no values for
    /// all backends, and takes those that the backends of `default` inherit for their own.
    pub(super) fn has_fingerprint(
        &self,
        settings: impl Iterator<Item = (Owner<NamespaceId>, Field)> + Clone,
        expected: u64,
    ) -> bool {
        let at_level_7 = |(owner, field): (Owner<NamespaceId>, Field)| match owner {
            Owner::Namespace(_) if field.covers_backends() => None,
            Owner::Space(id, backend) if self.is_default(id) => {
                Some(field.in_config(&self.config_of(id, backend).0)).filter(|value| *value != field.built_in())
            }
            _ => self.own_value(owner, field),
        };
        self.fingerprint_of(settings.clone()) == expected || fingerprint(settings.map(at_level_7)) == expected
    }

    pub(super) fn is_default(&self, id: NamespaceId) -> bool {
        self.namespaces.get(&id).is_some_and(|namespace| namespace.name == DEFAULT_NAMESPACE)
    }

    pub(super) fn namespace_name(&self, id: NamespaceId) -> String {
        self.namespaces.get(&id).map_or_else(|| id.to_string(), |namespace| namespace.name.clone())
    }
}

#[cfg(test)]
mod tests;

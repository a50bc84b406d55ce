//! Plans the cache configuration of every namespace and backend.
//!
//! A namespace sets what it had set in the backup, and inherits the rest. Where a safeguard demands another value than the
//! backup's, a backend gets that as its own. Each namespace changes in one step, so no limit is lower and no encryption is
//! off in between.

use ringhold_model::{
    cluster::{ClusterState, Field, Owner, Section},
    config::{Backend, CacheConfig},
    key::DEFAULT_NAMESPACE,
};

use super::{Planner, namespaces};
use crate::{
    commands::backup::{
        file::Space,
        step::{Step, Values},
    },
    failure::Failure,
};

/// Returns whether a space does not simply have the configuration of the namespace `default`, or belongs to that.
pub(super) fn has_config(state: &ClusterState, space: &Space) -> bool {
    let has_entry = |id| state.configs.contains_key(&(id, space.backend));
    space.namespace == DEFAULT_NAMESPACE || state.namespace_id(&space.namespace).is_some_and(has_entry)
}

/// Returns the configuration that applies to a space. A namespace that does not exist yet inherits that of `default`.
pub(super) fn config_in_force(state: &ClusterState, space: &Space) -> CacheConfig {
    let id = state.namespace_id(&space.namespace).or(state.namespace_id(DEFAULT_NAMESPACE)).unwrap_or_default();
    state.config_of(id, space.backend).0
}

/// Returns the value that a namespace has set for one backend, or with `None` for all. The namespace `default` always has
/// one where it could not inherit, because leaving that unset would select the defaults of another cluster.
fn own_value(state: &ClusterState, name: &str, backend: Option<Backend>, field: Field) -> Option<u64> {
    let id = state.namespace_id(name)?;
    let is_root = name == DEFAULT_NAMESPACE && (backend.is_none() || !field.covers_backends());
    let owner = backend.map_or(Owner::Namespace(id), |backend| Owner::Space(id, backend));
    state.own_value(owner, field).or_else(|| is_root.then(|| field.built_in()))
}

fn spaces(name: &str) -> impl Iterator<Item = Space> {
    Backend::ALL.iter().map(|&backend| Space { backend, namespace: name.to_owned() })
}

impl Planner<'_> {
    pub(super) fn configs(&mut self) -> Result<(), Failure> {
        let backup = &self.backup.state;
        // The others inherit from `default`, so it comes first.
        let others = namespaces(backup).map(|(name, ..)| name).filter(|name| *name != DEFAULT_NAMESPACE);
        for name in [DEFAULT_NAMESPACE].into_iter().chain(others) {
            self.config(name)?;
        }
        match backup.default_backend.filter(|saved| Some(*saved) != self.state.default_backend) {
            Some(saved) if self.target.backends.contains(&saved) => self.push(Step::DefaultBackend(saved))?,
            Some(saved) => self.warnings.push(format!("the default backend is unchanged: the nodes lack {saved}")),
            None => {}
        }
        Ok(())
    }

    fn config(&mut self, name: &str) -> Result<(), Failure> {
        let mut values = Values::new();
        for field in Field::covering().filter(|_| self.state.has_covering_fields()) {
            values.insert((None, field), self.covering_value(name, field));
        }
        for space in spaces(name) {
            if has_config(&self.backup.state, &space) || has_config(&self.target.state, &space) {
                self.add_backend(&space, &mut values)?;
            }
        }
        let is_present =
            |(backend, field): (Option<Backend>, Field), value| own_value(&self.state, name, backend, field) == value;
        let max_ttl = self.target.max_ttl;
        // The router rejects a new `default_ttl` that exceeds its maximum TTL.
        for (&place @ (backend, field), value) in &mut values {
            if let Some(ttl) =
                value.filter(|ttl| field == Field::DefaultTtl && *ttl > max_ttl && !is_present(place, *value))
            {
                let on = backend.map(|backend| format!(" on backend {backend}")).unwrap_or_default();
                self.warnings.push(format!(
                    "default_ttl of namespace {name}{on} is {max_ttl} instead of {ttl}, because CACHE_MAX_TTL allows no more"
                ));
                *value = Some(max_ttl);
            }
        }
        if values.iter().all(|(place, value)| is_present(*place, *value)) {
            return Ok(());
        }
        self.push(Step::Config { namespace: name.to_owned(), values })
    }

    /// Returns the value that a namespace gets for all its backends.
    fn covering_value(&self, name: &str, field: Field) -> Option<u64> {
        let (backup, target) = (&self.backup.state, &self.target.state);
        let [saved, present] = [backup, target].map(|state| own_value(state, name, None, field));
        let is_encrypted = || spaces(name).all(|space| config_in_force(target, &space).encryption_enabled);
        let stays = match field {
            Field::Encryption => saved != Some(1) && (present == Some(1) || is_encrypted()),
            Field::MaxItems | Field::MaxMemory => !spaces(name).any(|space| has_config(backup, &space)),
            _ => false,
        };
        if stays { present } else { saved }
    }

    /// Adds the values that a space sets and unsets to those for its whole namespace.
    fn add_backend(&mut self, space: &Space, values: &mut Values) -> Result<(), Failure> {
        let (backup, name, backend) = (&self.backup.state, &*space.namespace, Some(space.backend));
        let (saved, is_default) = (config_in_force(backup, space), name == DEFAULT_NAMESPACE);
        let wanted = self.safeguarded(space, saved.clone())?;
        let parent = match is_default {
            true => CacheConfig::default(),
            false => config_in_force(&self.state, &Space::of_default(space.backend)),
        };
        let mut is_left_out = false;
        for field in Section::Cache.fields() {
            let (value, covering) = (field.in_config(&wanted), values.get(&(None, field)).copied().flatten());
            let was_own = own_value(backup, name, backend, field).is_some();
            // If a safeguard has changed a value of `default`, those who inherited it in the backup follow.
            let follows_default = !is_default
                && covering.or(own_value(backup, name, None, field)).is_none()
                && value == field.in_config(&saved);
            let inherits =
                !was_own && (follows_default || value == covering.unwrap_or_else(|| field.in_config(&parent)));
            if self.can_set(space, field) {
                values.insert((backend, field), (!inherits).then_some(value));
            } else {
                is_left_out |= was_own && !(is_default && value == field.built_in());
            }
        }
        if is_left_out {
            self.warnings.push(format!("settings of {space} are left out: the nodes lack that backend"));
        }
        Ok(())
    }

    /// Returns the configuration that a space must have after the restore.
    fn safeguarded(&mut self, space: &Space, mut config: CacheConfig) -> Result<CacheConfig, Failure> {
        let in_force = config_in_force(&self.target.state, space);
        let is_present = self.target.backends.contains(&space.backend);
        let target = &self.target.state;
        let has_own_limits =
            target.namespace_id(&space.namespace).is_some_and(|id| target.has_own_limits(id, space.backend));
        if has_own_limits && !has_config(&self.backup.state, space) {
            (config.max_items, config.max_memory) = (in_force.max_items, in_force.max_memory);
        }
        if is_present {
            self.choose_limits(space, &mut config)?;
        }
        if is_present && in_force.encryption_enabled && !config.encryption_enabled {
            self.warnings.push(format!("encryption stays on for {space}; it was off in the backup"));
        }
        config.encryption_enabled |= in_force.encryption_enabled;
        Ok(config)
    }

    /// Returns whether the router accepts a field. For a backend that the nodes lack, it takes only some, and only in the
    /// namespace `default`.
    fn can_set(&self, space: &Space, field: Field) -> bool {
        let is_general =
            field.is_founded_for_all_backends() || (field.covers_backends() && self.state.has_covering_fields());
        self.target.backends.contains(&space.backend) || (space.namespace == DEFAULT_NAMESPACE && is_general)
    }
}

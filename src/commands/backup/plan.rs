//! Decides how a restore changes the configuration. This module does no IO.
//!
//! Every step is first applied to a copy of the cluster state, so a restore that the cluster would reject halfway fails
//! before it has changed anything. Settings that already match the backup produce no step.

use std::collections::BTreeMap;

use ringhold_model::{
    FeatureLevel,
    cluster::{ClusterState, Field, NodeState, Owner, Quota, Reservation, Section, SettingsPatch},
    config::{Backend, CacheConfig},
    events::NotifyFlags,
    key::DEFAULT_NAMESPACE,
};
use ringhold_router::Estimator;

use super::{
    contents::Contents,
    file::{Space, SpaceSize},
    restore::Rules,
    step::Step,
    target::Target,
};
use crate::failure::Failure;

/// The configuration changes of a restore.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The steps that run before the items are loaded.
    pub(super) before: Vec<Step>,
    /// The steps that run after the items are loaded, such as quotas and `min_in_sync`, which could reject items.
    pub(super) after: Vec<Step>,
    /// The expected differences between the restored cluster and the backup, with their reasons.
    pub(super) warnings: Vec<String>,
}

struct Planner<'a> {
    backup: &'a Contents,
    target: &'a Target,
    allows_eviction: bool,
    /// Estimates the load per node in the target cluster, assuming the backup's replication factor.
    estimator: Estimator,
    /// The target's state after all steps so far.
    state: ClusterState,
    steps: Vec<Step>,
    warnings: Vec<String>,
}

/// A configuration's `max_items` or `max_memory`, which apply to each node.
struct Limit {
    name: &'static str,
    saved: u64,
    /// The limit's current value in the target cluster. `None` if the namespace has neither items nor a configuration
    /// there.
    present: Option<u64>,
    /// Whether the target cluster has items that count against this limit. Lowering the limit could evict them.
    is_in_use: bool,
    /// The amount that the items need in the whole cluster, not counting replicas.
    demand: u64,
}

pub(super) fn plan(backup: &Contents, target: &Target, rules: Rules) -> Result<Plan, Failure> {
    let (steps, warnings, allows_eviction) = (Vec::new(), Vec::new(), rules.allows_eviction);
    let estimator = Estimator::of_plan(&target.state, backup.state.settings.replication_factor);
    let mut planner =
        Planner { backup, target, allows_eviction, estimator, state: target.state.clone(), steps, warnings };
    // First remove the reservations that differ from the backup's. The current reservations may not fit under the
    // restored limits, and the restored reservations may not fit under the current limits.
    for (name, quota, reservation) in namespaces(&target.state) {
        let saved = namespaces(&backup.state).find(|(saved, ..)| *saved == name);
        if reservation != Reservation::default() && saved.is_some_and(|(.., saved)| saved != reservation) {
            planner.namespace(name, quota, Reservation::default())?;
        }
    }
    planner.configs()?;
    for (name, quota, reservation) in namespaces(&backup.state) {
        // Set quotas only after the items are loaded. A namespace in the backup may exceed its quota, if the quota was
        // lowered after the items were written.
        let has_items = backup.spaces.keys().any(|space| space.namespace == name);
        planner.reserve(name, if has_items { Quota::default() } else { quota }, reservation)?;
    }
    planner.settings(planner.state.settings.min_in_sync.min(backup.state.settings.min_in_sync))?;
    if !rules.skips_api_keys {
        planner.api_keys()?;
    }
    planner.built_in_choices()?;
    planner.choices(Field::CompressionMethod)?;
    let before = std::mem::take(&mut planner.steps);

    for (name, quota, _) in namespaces(&backup.state) {
        let reservation = namespaces(&planner.state).find(|(other, ..)| *other == name).map(|(.., kept)| kept);
        planner.namespace(name, quota, reservation.unwrap_or_default())?;
    }
    // Keyspace notifications are enabled after the items are loaded, so that the restore itself does not trigger them.
    for (id, flags) in &backup.state.notifications {
        let Some(namespace) = backup.state.namespaces.get(id) else { continue };
        planner.push(Step::Notifications { namespace: namespace.name.clone(), flags: *flags })?;
    }
    planner.choices(Field::ReadFrom)?;
    planner.choices(Field::WriteBehindAck)?;
    for field in Field::mapped().filter(|field| backup.state.saved_value(*field) != target.state.saved_value(*field)) {
        planner.push(Step::Mapped(field, backup.state.saved_value(field)))?;
    }
    let (saved, nodes) = (backup.state.settings.min_in_sync, planner.nodes());
    if u64::from(saved) > nodes {
        planner.warnings.push(format!("min_in_sync is {nodes} instead of {saved}, because there are no more nodes"));
    }
    planner.settings(saved.min(nodes.try_into().unwrap_or(u8::MAX)))?;
    Ok(Plan { before, after: planner.steps, warnings: planner.warnings })
}

fn namespaces(state: &ClusterState) -> impl Iterator<Item = (&str, Quota, Reservation)> {
    let reservation = |id| state.reservations.get(id).copied().unwrap_or_default();
    state.namespaces.iter().map(move |(id, namespace)| (&*namespace.name, namespace.quota, reservation(id)))
}

/// Returns a space's own configuration, or `None` if it inherits one. The namespace `default` always has its own.
fn own_config(state: &ClusterState, space: &Space) -> Option<CacheConfig> {
    let id = state.namespace_id(&space.namespace)?;
    let is_own = space.namespace == DEFAULT_NAMESPACE || state.configs.contains_key(&(id, space.backend));
    is_own.then(|| state.config_of(id, space.backend).0)
}

/// Returns whether a configuration has only fields that a new cluster sets even for the backends that its nodes lack.
fn is_from_founding(space: &Space, config: &CacheConfig) -> bool {
    let is_founded = |field: Field| field.is_founded_for_all_backends() || field.in_config(config) == field.built_in();
    space.namespace == DEFAULT_NAMESPACE && Section::Cache.fields().all(is_founded)
}

/// Returns the value that a space has set for a field, or `None` if it is unset.
fn own_value(state: &ClusterState, space: &Space, field: Field) -> Option<u64> {
    state.own_value(Owner::Space(state.namespace_id(&space.namespace)?, space.backend), field)
}

/// Returns the configuration that applies to a space. A namespace that does not exist yet inherits that of `default`.
fn config_in_force(state: &ClusterState, space: &Space) -> CacheConfig {
    let id = state.namespace_id(&space.namespace).or(state.namespace_id(DEFAULT_NAMESPACE)).unwrap_or_default();
    state.config_of(id, space.backend).0
}

impl Planner<'_> {
    fn push(&mut self, step: Step) -> Result<(), Failure> {
        let refused = |rejection| Failure::failed(format!("{step} cannot be restored: {rejection}"));
        step.simulate(&mut self.state).map_err(refused)?;
        self.steps.push(step);
        Ok(())
    }

    fn namespace(&mut self, name: &str, quota: Quota, reservation: Reservation) -> Result<(), Failure> {
        if namespaces(&self.state).any(|present| present == (name, quota, reservation)) {
            return Ok(());
        }
        self.push(Step::Namespace { name: name.to_owned(), quota, reservation })
    }

    fn reserve(&mut self, name: &str, quota: Quota, reservation: Reservation) -> Result<(), Failure> {
        match self.namespace(name, quota, reservation) {
            Err(_) if self.allows_eviction => {
                self.warnings.push(format!("the reservation of namespace {name} does not fit and is left out"));
                self.namespace(name, quota, Reservation::default())
            }
            planned => planned,
        }
    }

    fn configs(&mut self) -> Result<(), Failure> {
        let backup = &self.backup.state;
        for (name, ..) in namespaces(backup) {
            for &backend in Backend::ALL {
                let space = Space { backend, namespace: name.to_owned() };
                let is_saved = backup.namespace_id(name).is_some_and(|id| backup.configs.contains_key(&(id, backend)));
                let saved = if is_saved { own_config(backup, &space) } else { self.inherited_config(&space) };
                match saved {
                    Some(saved) if self.target.backends.contains(&backend) => self.config(space, saved)?,
                    Some(saved) if is_saved && !is_from_founding(&space, &saved) => {
                        self.warnings
                            .push(format!("the configuration of {space} is left out: the nodes lack that backend"));
                    }
                    _ => {}
                }
            }
        }
        match backup.default_backend.filter(|saved| Some(*saved) != self.state.default_backend) {
            Some(saved) if self.target.backends.contains(&saved) => self.push(Step::DefaultBackend(saved))?,
            Some(saved) => self.warnings.push(format!("the default backend is unchanged: the nodes lack {saved}")),
            None => {}
        }
        Ok(())
    }

    /// Returns the new configuration for a space that has its own configuration in the target, but inherited that of
    /// `default` in the backup. It gets the values of the backup's `default`, but keeps its current `max_items` and
    /// `max_memory`.
    fn inherited_config(&self, space: &Space) -> Option<CacheConfig> {
        let (own, backup) = (own_config(&self.target.state, space)?, &self.backup.state);
        let inherited = backup.namespace_id(DEFAULT_NAMESPACE).and_then(|id| backup.configs.get(&(id, space.backend)));
        let config = inherited.map_or(&own, |record| &record.config).clone();
        Some(CacheConfig { max_items: own.max_items, max_memory: own.max_memory, ..config })
    }

    fn config(&mut self, space: Space, mut config: CacheConfig) -> Result<(), Failure> {
        let target = self.target;
        let (own, in_force) = (own_config(&target.state, &space), config_in_force(&target.state, &space));
        let is_in_use = target.down.contains(&space.backend)
            || target.held.iter().any(|held| self.counts_against(&held.space, &space));
        let limit = |name, saved, present, demand| Limit {
            name,
            saved,
            present: (own.is_some() || is_in_use).then_some(present),
            is_in_use,
            demand,
        };
        let (items, bytes) = self.demand(&space);
        config.max_items = self.limit(&space, &limit("max_items", config.max_items, in_force.max_items, items))?;
        config.max_memory = self.limit(&space, &limit("max_memory", config.max_memory, in_force.max_memory, bytes))?;

        if in_force.encryption_enabled && !config.encryption_enabled {
            self.warnings.push(format!("encryption stays on for {space}; it was off in the backup"));
            config.encryption_enabled = true;
        }
        // The router rejects a configuration change whose `default_ttl` exceeds its maximum TTL, so lower the value.
        // This is not needed if the target already has this configuration.
        if own.as_ref() != Some(&config) && config.default_ttl > target.max_ttl {
            self.warnings.push(format!(
                "default_ttl of {space} is {} instead of {}, because CACHE_MAX_TTL allows no more",
                target.max_ttl, config.default_ttl
            ));
            config.default_ttl = target.max_ttl;
        }
        let inherited = self.fields_to_inherit(&space, &config);
        let is_same = |field: Field| match own_value(&self.state, &space, field) {
            Some(value) => !inherited.contains(&field) && value == field.in_config(&config),
            None if space.namespace == DEFAULT_NAMESPACE => field.in_config(&config) == field.built_in(),
            None => inherited.contains(&field),
        };
        if Section::Cache.fields().all(is_same) {
            return Ok(());
        }
        let Space { namespace, backend } = space;
        self.push(Step::Config { namespace: namespace.clone(), config })?;
        if inherited.is_empty() { Ok(()) } else { self.push(Step::Inherit { namespace, backend, fields: inherited }) }
    }

    /// Returns the fields that a space inherited in the backup, and that it can inherit again instead of holding the values
    /// in `config`. A field stays set if the restore had to deviate from the backup, for example to keep encryption on.
    fn fields_to_inherit(&self, space: &Space, config: &CacheConfig) -> Vec<Field> {
        if space.namespace == DEFAULT_NAMESPACE || self.state.level < FeatureLevel::CONFIG_FIELDS {
            return Vec::new();
        }
        let parent =
            config_in_force(&self.state, &Space { backend: space.backend, namespace: DEFAULT_NAMESPACE.to_owned() });
        let saved = config_in_force(&self.backup.state, space);
        let is_unchanged =
            |field: Field| [&parent, &saved].iter().any(|other| field.in_config(other) == field.in_config(config));
        Section::Cache
            .fields()
            .filter(|field| own_value(&self.backup.state, space, *field).is_none() && is_unchanged(*field))
            .collect()
    }

    /// Returns whether the items of `space` count against the limits of `limited`.
    fn counts_against(&self, space: &Space, limited: &Space) -> bool {
        let has_own = own_config(&self.backup.state, space).or(own_config(&self.target.state, space)).is_some();
        let is_shared =
            limited.namespace == DEFAULT_NAMESPACE && Estimator::shares_node_limits(limited.backend, has_own);
        space.backend == limited.backend && (space == limited || is_shared)
    }

    /// Returns a lower bound for the items and bytes that count against the limits of `limited` after the restore.
    fn demand(&self, limited: &Space) -> (u64, u64) {
        let saved = self.backup.spaces.iter();
        let mut spaces: BTreeMap<_, _> =
            saved.map(|(space, all)| (space, (all.evictable, all.evictable_bytes))).collect();
        for SpaceSize { space, items, memory } in &self.target.held {
            let is_tiered = config_in_force(&self.target.state, space).strategy.is_in_tiers()
                || self.backup.spaces.get(space).is_some_and(|demand| demand.tiered > 0);
            if !is_tiered {
                // Take the maximum instead of the sum, because the target's items may have the same keys as the
                // backup's.
                let demand = spaces.entry(space).or_default();
                *demand = (demand.0.max(*items), demand.1.max(*memory));
            }
        }
        let counted = spaces.into_iter().filter(|(space, _)| self.counts_against(space, limited));
        let (items, bytes) = counted.fold((0, 0), |(items, bytes), (_, more)| (items + more.0, bytes + more.1));
        let is_node_limit = limited.namespace == DEFAULT_NAMESPACE && limited.backend == Backend::Memory;
        if !is_node_limit {
            return (items, bytes);
        }
        // Reservations may use at most half of a node's limit, so they need twice their amount.
        let reserved = |figure: fn(&Reservation) -> u64| {
            self.backup.state.reservations.values().map(figure).fold(0, u64::saturating_add).saturating_mul(2)
        };
        (items.max(reserved(|own| own.items)), bytes.max(reserved(|own| own.memory)))
    }

    /// Chooses the value of a limit, normally the backup's. A higher limit in the target is kept if the target has
    /// items under it, or if the backup's items would not fit under the backup's limit on the target's nodes.
    fn limit(&mut self, space: &Space, limit: &Limit) -> Result<u64, Failure> {
        let Limit { name, saved, present, is_in_use, demand } = *limit;
        let per_node = self.estimator.per_node(demand);
        // Keys never spread exactly evenly over the ranges, so the last tenth of a limit counts as too tight.
        let is_tight = per_node > saved - saved / 10;
        if saved == 0 || !(is_tight || is_in_use) {
            return Ok(saved);
        }
        let chosen = present.filter(|present| *present == 0 || *present > saved).unwrap_or(saved);
        // Tolerate 5 % over the limit. The backup of a full cache needs about all of its limit, and must not be
        // rejected because of a rounding error.
        if chosen != 0 && per_node > chosen + chosen / 20 && !self.allows_eviction {
            return Err(Failure::failed(format!(
                "the backup does not fit: {space} needs {name} of about {per_node} per node, and the limit is {chosen}. Add nodes, \
                 or raise it with `ringhold -n {} config set {name}={} --backend {}`, or give --allow-eviction",
                space.namespace,
                per_node.saturating_add(per_node / 4),
                space.backend
            )));
        }
        if chosen != saved {
            let reason = if is_tight { "is too low here" } else { "could evict items that the cluster holds" };
            self.warnings.push(format!("{name} of {space} stays {chosen}: the backup's {saved} {reason}"));
        }
        Ok(chosen)
    }

    fn settings(&mut self, min_in_sync: u8) -> Result<(), Failure> {
        let saved = &self.backup.state.settings;
        let patch = SettingsPatch {
            replication_factor: Some(saved.replication_factor),
            min_in_sync: Some(min_in_sync),
            // An operator pauses range moves only temporarily, for maintenance, so this setting is not restored.
            moves_paused: None,
            fill_bytes_per_s: Some(saved.fill_bytes_per_s),
            rehome_after_s: Some(saved.rehome_after_s),
            reset_after_s: Some(saved.reset_after_s),
        };
        if patch.applied_to(&self.state.settings) == self.state.settings {
            Ok(())
        } else {
            self.push(Step::Settings(patch))
        }
    }

    /// Resets the fields of a namespace that had their built-in values in the backup, which does not list those.
    fn built_in_choices(&mut self) -> Result<(), Failure> {
        let (backup, target) = (&self.backup.state, &self.target.state);
        for (name, ..) in namespaces(backup) {
            for field in [Field::ReadFrom, Field::WriteBehindAck, Field::CompressionMethod, Field::Notifications] {
                let value = |state: &ClusterState| state.own_value(Owner::Namespace(state.namespace_id(name)?), field);
                if value(backup).is_none() && value(target).is_some() {
                    let namespace = name.to_owned();
                    self.push(match field {
                        Field::Notifications => Step::Notifications { namespace, flags: NotifyFlags::default() },
                        _ => Step::Choice { namespace, field, value: field.built_in() },
                    })?;
                }
            }
        }
        Ok(())
    }

    /// Sets a field in each namespace of the backup that does not have the default.
    fn choices(&mut self, field: Field) -> Result<(), Failure> {
        let backup = &self.backup.state;
        for (id, namespace) in &backup.namespaces {
            if let Some(value) = backup.own_value(Owner::Namespace(*id), field) {
                self.push(Step::Choice { namespace: namespace.name.clone(), field, value })?;
            }
        }
        Ok(())
    }

    /// Adds the API keys that the target lacks and has not revoked. The target's own keys are never changed or removed, so
    /// the operator's key stays valid and no rotation is undone.
    fn api_keys(&mut self) -> Result<(), Failure> {
        let (backup, target) = (&self.backup.state, self.target);
        for (&id, key) in backup.keys.iter().filter(|(id, _)| !target.state.keys.contains_key(id)) {
            let step = Step::ApiKey { id, key: key.clone(), per_minute: backup.key_limits.get(&id).copied() };
            // Only a revocation removes a key. So the cluster's own backup also reveals those that it has no record of,
            // because an earlier release has revoked them.
            if backup.cluster == target.state.cluster || target.state.revoked_keys.covers(id, key.created_at_ms) {
                self.warnings.push(format!("{step} is left out, because this cluster has revoked it"));
            } else if target.has_authentication {
                self.push(step)?;
            } else {
                self.warnings.push(format!(
                    "{step} is left out, because authentication is off; turn it on and repeat with --on-conflict skip"
                ));
            }
        }
        Ok(())
    }

    fn nodes(&self) -> u64 {
        self.target.state.nodes.values().filter(|node| node.state == NodeState::Active).count().max(1) as u64
    }
}

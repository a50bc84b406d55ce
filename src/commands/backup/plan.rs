//! Decides how a restore changes the configuration. This module does no IO.
//!
//! Every step is first applied to a copy of the cluster state, so a restore that the cluster would reject halfway fails
//! before it has changed anything. Settings that already match the backup produce no step.
//!
//! `configs` plans the cache configurations, and `limits` chooses their `max_items` and `max_memory`.

mod configs;
mod limits;

use ringhold_model::{
    cluster::{ClusterState, Field, NodeState, Owner, Quota, Reservation, SettingsPatch},
    events::NotifyFlags,
};
use ringhold_router::Estimator;

use super::{contents::Contents, restore::Rules, step::Step, target::Target};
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
    if !rules.keeps_own_configuration || backup.state.cluster != target.state.cluster {
        planner.configs()?;
    }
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

//! Estimates what a change of the configuration would do to the items and the clients.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Command, Difference, Field, NodeState, Owner, Setting, SettingsPatch},
    config::{Backend, CacheConfig},
    key::DEFAULT_NAMESPACE,
    units::bytes,
    wire::{NodeStats, SpaceStats},
};
use ringhold_rest_core::{
    context::state::ApiState,
    error::{ApiError, CallKind},
};
use ringhold_router_core::cache::Estimator;
use ringhold_rpc::Deadline;

use crate::endpoints::{cluster::moves_of, config::kept_values};

/// The number of namespaces that one sentence names.
const NAMES_MAX: usize = 10;

/// The expected effects of some changes.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) sentences: Vec<String>,
    /// The number of items that would be evicted, not counting replicas.
    pub(super) evicted_items: u64,
    /// The bytes that would be sent to new replicas.
    pub(super) moved_bytes: u64,
}

/// The cluster's state before and after the changes.
type States<'a> = (&'a ClusterState, &'a ClusterState);

impl Effects {
    pub(super) async fn estimate(
        api: &ApiState,
        states @ (now, then): States<'_>,
        changes: &[Difference],
        (kind, deadline): (CallKind, Deadline),
    ) -> Result<Self, ApiError> {
        let has = |fields: &[Field]| changes.iter().any(|change| fields.contains(&change.setting.field));
        let mut effects = Self::default();
        if has(&[Field::MaxItems, Field::MaxMemory, Field::QuotaItems, Field::QuotaMemory, Field::ReplicationFactor]) {
            let nodes = api.cache.node_stats(None, deadline).await;
            let responded: Vec<_> = nodes.iter().filter_map(|(_, stats)| stats.as_ref()).collect();
            effects.add_evictions(states, &responded);
            effects.add_quotas(states, &responded);
            if responded.len() < nodes.len() {
                effects.sentences.push("Not every node responded, so the estimates may be too low.".into());
            }
        }
        if has(&[Field::ReplicationFactor]) {
            let (replication_factor, min_in_sync) =
                (Some(then.settings.replication_factor), Some(then.settings.min_in_sync));
            let patch = SettingsPatch { replication_factor, min_in_sync, ..SettingsPatch::default() };
            let plan = moves_of(api, Command::PatchSettings { patch }, kind).await?;
            effects.moved_bytes = plan.bytes;
            let (dropped, size) = (plan.dropped.iter().map(|dropped| dropped.ranges).sum::<u32>(), bytes(plan.bytes));
            let created = format!(
                "{} replicas of ranges are created, which moves about {size} in {} items.",
                plan.ranges, plan.keys
            );
            effects.sentences.extend((plan.ranges > 0).then_some(created));
            effects.sentences.extend((dropped > 0).then(|| format!("{dropped} replicas of ranges are dropped.")));
        }
        let nodes = then.nodes.values().filter(|node| node.state == NodeState::Active).count();
        if has(&[Field::ReplicationFactor]) && usize::from(then.settings.replication_factor) > nodes {
            effects
                .sentences
                .push(format!("A range cannot have more replicas than there are nodes, which is {nodes}."));
        }
        if has(&[Field::MinInSync]) && usize::from(then.settings.min_in_sync) > nodes {
            effects
                .sentences
                .push(format!("All writes fail, because min_in_sync is above the number of nodes, which is {nodes}."));
        }
        if let Some(old) = now.default_backend.filter(|_| has(&[Field::DefaultBackend])) {
            effects.sentences.push(format!("Requests that name no backend no longer find the items in {old}."));
        }
        effects.add_encryption(states);
        effects.add_inheritance(then, changes);
        Ok(effects)
    }

    fn add_evictions(&mut self, (now, then): States<'_>, nodes: &[&NodeStats]) {
        let load =
            |state: &ClusterState| Estimator::of_plan(now, state.settings.replication_factor).per_node(1 << 20) as f64;
        let is_same = now.settings.replication_factor == then.settings.replication_factor;
        let growth = if is_same { 1.0 } else { load(then) / load(now) };
        let evicted: f64 = nodes
            .iter()
            .flat_map(|node| Backend::ALL.iter().map(|backend| evicted_on(node, *backend, then, growth)))
            .sum();
        self.evicted_items = evicted.round() as u64;
        if self.evicted_items > 0 {
            self.sentences.push(format!("About {} items no longer fit and are evicted.", self.evicted_items));
        }
    }

    fn add_quotas(&mut self, (now, then): States<'_>, nodes: &[&NodeStats]) {
        let mut usage = BTreeMap::<NamespaceId, (u64, u64)>::new();
        for space in nodes.iter().flat_map(|node| &node.spaces) {
            let (items, bytes) = usage.entry(space.namespace).or_default();
            (*items, *bytes) = (*items + space.items, *bytes + space.bytes);
        }
        let is_over = |state: &ClusterState, id| {
            let Some((namespace, (items, bytes))) = state.namespaces.get(id).zip(usage.get(id)) else { return false };
            (1..*items).contains(&namespace.quota.max_items) || (1..*bytes).contains(&namespace.quota.max_memory)
        };
        let over = then.namespaces.iter().filter(|(id, _)| is_over(then, *id) && !is_over(now, *id));
        self.add_names(
            "New items are rejected in namespaces that are above their new quota",
            over.map(|(_, one)| &one.name),
        );
    }

    fn add_encryption(&mut self, (now, then): States<'_>) {
        let is_on = |state: &ClusterState, id, backend| state.config_of(id, backend).0.encryption_enabled;
        let turns_off = |id| Backend::ALL.iter().any(|backend| is_on(now, id, *backend) && !is_on(then, id, *backend));
        let exposed = now.namespaces.iter().filter(|(id, _)| turns_off(**id));
        self.add_names("New values are no longer encrypted in", exposed.map(|(_, namespace)| &namespace.name));
    }

    /// Names the backends and namespaces that do not follow a change of the namespace `default`.
    fn add_inheritance(&mut self, then: &ClusterState, changes: &[Difference]) {
        let (default, usual) = then.usual_space();
        let mut named = BTreeSet::new();
        for Difference { setting: Setting { owner, field }, .. } in changes {
            let backend = match owner {
                _ if owner.namespace().is_none_or(|name| name != DEFAULT_NAMESPACE) => continue,
                Owner::Space(_, backend) => *backend,
                _ if field.covers_backends() => {
                    self.sentences.extend(kept_values(then, default, *field).map(|sentence| sentence + "."));
                    usual
                }
                _ => continue,
            };
            let own = then.namespaces.iter().filter(|(id, _)| **id != default && then.sets(**id, backend, *field));
            let text = format!("Namespaces with their own {} on {backend} do not follow default", field.name());
            if named.insert((backend, *field)) {
                self.add_names(&text, own.map(|(_, namespace)| &namespace.name));
            }
        }
    }

    /// Adds a sentence that ends in a list of namespaces, unless there are none.
    fn add_names<'a>(&mut self, text: &str, names: impl Iterator<Item = &'a String>) {
        let names: BTreeSet<_> = names.map(String::as_str).collect();
        let shown = names.iter().take(NAMES_MAX).copied().collect::<Vec<_>>().join(", ");
        match names.len() {
            0 => {}
            1..=NAMES_MAX => self.sentences.push(format!("{text}: {shown}.")),
            count => self.sentences.push(format!("{text}: {shown} and {} more.", count - NAMES_MAX)),
        }
    }
}

/// Estimates how many of the items that a node is the primary of it evicts from one backend. The namespaces' own limits
/// apply first, and then those of the whole node. `growth` is the factor by which new replicas multiply its load.
fn evicted_on(node: &NodeStats, backend: Backend, then: &ClusterState, growth: f64) -> f64 {
    let default = then.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
    let held = |space: &SpaceStats| {
        [space.items + space.copy_items, space.bytes + space.copy_bytes].map(|amount| amount as f64 * growth)
    };
    let (mut evicted, mut shared, mut shared_primaries) = (0.0, [0.0; 2], 0.0);
    for space in
        node.spaces.iter().filter(|space| space.backend == backend && then.namespaces.contains_key(&space.namespace))
    {
        let own =
            then.configs.get(&(space.namespace, backend)).filter(|_| then.has_own_limits(space.namespace, backend));
        let kept = own.map_or(1.0, |own| fraction_kept(held(space), &own.config));
        evicted += space.items as f64 * (1.0 - kept);
        if Estimator::shares_node_limits(backend, own.is_some()) {
            shared = std::array::from_fn(|at| shared[at] + held(space)[at] * kept);
            shared_primaries += space.items as f64 * kept;
        }
    }
    evicted + shared_primaries * (1.0 - fraction_kept(shared, &then.config_of(default, backend).0))
}

/// Returns the fraction of this many items and bytes that fits into the limits of `config`.
fn fraction_kept(held: [f64; 2], config: &CacheConfig) -> f64 {
    let limits = [config.max_items, config.max_memory].into_iter().zip(held).filter(|(limit, _)| *limit != 0);
    limits.map(|(limit, held)| limit as f64 / held).fold(1.0, f64::min)
}

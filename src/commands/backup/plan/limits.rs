//! Chooses `max_items` and `max_memory`, so that a restore evicts neither its own items nor those of the cluster.

use std::collections::BTreeMap;

use ringhold_model::{
    cluster::Reservation,
    config::{Backend, CacheConfig},
    key::DEFAULT_NAMESPACE,
};
use ringhold_router::Estimator;

use super::{
    Planner,
    configs::{config_in_force, has_config},
};
use crate::{
    commands::backup::file::{Space, SpaceSize},
    failure::Failure,
};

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

impl Planner<'_> {
    /// Replaces the limits in `config` where the target must keep its own.
    pub(super) fn choose_limits(&mut self, space: &Space, config: &mut CacheConfig) -> Result<(), Failure> {
        let (target, in_force) = (self.target, config_in_force(&self.target.state, space));
        let is_in_use = target.down.contains(&space.backend)
            || target.held.iter().any(|held| self.counts_against(&held.space, space));
        let limit = |name, saved, present, demand| Limit {
            name,
            saved,
            present: (has_config(&target.state, space) || is_in_use).then_some(present),
            is_in_use,
            demand,
        };
        let (items, bytes) = self.demand(space);
        config.max_items = self.limit(space, &limit("max_items", config.max_items, in_force.max_items, items))?;
        config.max_memory = self.limit(space, &limit("max_memory", config.max_memory, in_force.max_memory, bytes))?;
        Ok(())
    }

    /// Returns whether the items of `space` count against the limits of `limited`.
    fn counts_against(&self, space: &Space, limited: &Space) -> bool {
        let has_own = [&self.backup.state, &self.target.state].iter().any(|state| {
            state.namespace_id(&space.namespace).is_some_and(|id| state.has_own_limits(id, space.backend))
        });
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
}

//! The engine's view of the cluster state: the spaces, their configurations, and the pools whose limits they share.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use arc_swap::ArcSwap;
use ringhold_model::{
    FeatureLevel, Generation, NamespaceId, NodeId,
    cluster::{ClusterState, RangeRecord, Reservation},
    config::{Backend, CacheConfig, Strategy},
    key::{DEFAULT_NAMESPACE, OWN_NAMESPACE, TRANSACTIONS_NAMESPACE},
};

use super::{
    memory_cap::StubLimits,
    quota::Allowance,
    sealing::Sealing,
    shard::Shared,
    space::{Former, SpaceInfo},
};
use crate::{
    policy::{Occupied, Pool, Shortlist},
    records::Budget,
};

/// The internal namespaces, each with its most items per node, or 0 for no limit. They do not count towards the configured limits.
const INTERNAL_SPACES: [(NamespaceId, u64); 2] = [(OWN_NAMESPACE, 100_000), (TRANSACTIONS_NAMESPACE, 0)];

/// One cluster state, prepared for use by operations. It is immutable and replaced atomically.
#[derive(Debug)]
pub(crate) struct View {
    /// The applied index of the cluster state.
    pub index: u64,
    /// All spaces, sorted by namespace and backend.
    pub spaces: Vec<Arc<SpaceInfo>>,
    /// The pools that count towards the node's limits, with the default pool first.
    pub pools: Vec<Arc<Pool>>,
    /// Those of `pools` that have records to evict.
    pub occupied: Occupied,
    /// Those of `pools` that are not idle. Any thread that finds it outdated replaces it.
    pub shortlist: ArcSwap<Shortlist>,
    /// The pools that do not count towards the node's limits: those of external backends and of the internal namespaces.
    pub external: Vec<Arc<Pool>>,
    /// The namespaces with a reservation, sorted by pool number.
    pub reserved: Vec<Reserved>,
    /// Those of `spaces` that compress with a dictionary.
    pub with_dictionary: Vec<Arc<SpaceInfo>>,
    /// The number of ranges of which this node is a member.
    pub hosted_ranges: u64,
    /// For each range, whether this node is its primary.
    pub is_led: Vec<bool>,
    /// The fewest in-sync members that a range needs to accept writes.
    pub min_in_sync: u8,
    /// The seed of the keys' hashes.
    pub hash_seed: u64,
    /// The index in `spaces` of the default namespace's memory space, which lookups try first.
    usual: usize,
}

/// A namespace with a reservation.
#[derive(Debug)]
pub(crate) struct Reserved {
    /// The namespace's memory space, which has its own pool.
    pub info: Arc<SpaceInfo>,
    pub reservation: Reservation,
}

/// Builds views, and assigns the numbers of spaces and pools. Only `apply_view` and the maintenance step change it,
/// under its lock.
#[derive(Debug)]
pub(crate) struct Registry {
    shards: usize,
    /// The counter that all pools share with [`Occupied`].
    occupancy_changes: Arc<AtomicU64>,
    default_pool: Arc<Pool>,
    /// The shared pool of each external backend, which the namespace `default` configures. It is indexed by
    /// [`Backend`].
    external: Vec<Arc<Pool>>,
    /// The spaces of removed namespaces whose records are still being freed.
    pub retiring: Vec<Arc<SpaceInfo>>,
    stub_limits: StubLimits,
    spaces: Numbers,
    pools: Numbers,
}

/// An allocator of small numbers that reuses freed ones.
#[derive(Debug, Default)]
struct Numbers {
    next: u16,
    free: Vec<u16>,
}

impl View {
    pub(crate) fn space(&self, namespace: NamespaceId, backend: Backend) -> Option<&Arc<SpaceInfo>> {
        // Most requests use the memory backend of the namespace `default`.
        let usual = self.spaces.get(self.usual).filter(|info| info.key() == (namespace, backend));
        usual.or_else(|| {
            let at = self.spaces.binary_search_by_key(&(namespace, backend), |info| info.key()).ok()?;
            Some(&self.spaces[at])
        })
    }

    /// Returns the memory space of the namespace `default`, whose config sets the node's limits.
    pub(crate) fn default_space(&self) -> Option<&Arc<SpaceInfo>> {
        self.spaces.get(self.usual)
    }

    /// Returns the space of the [intents and decisions](super::intent_record), which every view of a formed cluster has.
    pub(crate) fn transactions(&self) -> Option<&SpaceInfo> {
        self.spaces.last().map(Arc::as_ref)
    }

    /// Returns the part of an amount that corresponds to the ranges that this node leads.
    pub(crate) fn led_part_of(&self, amount: u64) -> u64 {
        amount * self.is_led.iter().filter(|is_led| **is_led).count() as u64 / self.is_led.len().max(1) as u64
    }

    /// Returns a space's number and the pools that hold its records, or `None` if there is no such space.
    pub(crate) fn pools_of_space(&self, (namespace, backend): (NamespaceId, Backend)) -> Option<(u16, Vec<Arc<Pool>>)> {
        let info = self.space(namespace, backend)?;
        let former = info.former.iter().filter(|former| !former.is_left.load(Relaxed)).map(|former| &former.pool);
        Some((info.number, std::iter::once(&info.pool).chain(former).cloned().collect()))
    }
}

impl Registry {
    pub(crate) fn new(shards: usize) -> Self {
        let mut pools = Numbers::default();
        let occupancy_changes = Arc::<AtomicU64>::default();
        let mut pool = |budget, is_in_total| {
            Arc::new(Pool::new(pools.take(), shards, budget, is_in_total, occupancy_changes.clone()))
        };
        let default_pool = pool(None, true);
        let external = Backend::ALL.iter().map(|_| pool(Some(Budget::default()), false)).collect();
        Self {
            shards,
            occupancy_changes,
            stub_limits: StubLimits::default(),
            default_pool,
            external,
            retiring: Vec::new(),
            spaces: Numbers::default(),
            pools,
        }
    }

    pub(crate) fn empty_view(&self) -> View {
        let (pools, external) = (vec![self.default_pool.clone()], self.external.clone());
        View {
            index: 0,
            spaces: Vec::new(),
            pools,
            occupied: Occupied::new(self.occupancy_changes.clone()),
            shortlist: ArcSwap::default(),
            external,
            reserved: Vec::new(),
            with_dictionary: Vec::new(),
            hosted_ranges: 0,
            is_led: Vec::new(),
            min_in_sync: 1,
            hash_seed: 0,
            usual: 0,
        }
    }

    /// Frees the numbers of a removed space and its pool for reuse. No shard may hold any of its records.
    pub(crate) fn retire(&mut self, info: &SpaceInfo) {
        self.spaces.free.push(info.number);
        if self.is_own(&info.pool) {
            self.pools.free.push(info.pool.number);
        }
    }

    fn view_without_spaces(&self, state: &ClusterState, me: NodeId) -> View {
        let is_held =
            |record: &&RangeRecord| record.in_sync.iter().chain(&record.pending).any(|member| member.node == me);
        View {
            hosted_ranges: state.ranges.iter().filter(is_held).count() as u64,
            is_led: state.ranges.iter().map(|record| record.primary == Some(me)).collect(),
            index: state.applied,
            min_in_sync: state.settings.min_in_sync,
            hash_seed: state.hash_seed,
            ..self.empty_view()
        }
    }

    pub(crate) fn next_view(&mut self, state: &ClusterState, me: NodeId, old: &View, node: &Shared) -> View {
        let default = state.namespace_id(DEFAULT_NAMESPACE);
        let mut view = self.view_without_spaces(state, me);
        let led = (state.primaries_of(me).count(), state.ranges.len());
        for (&namespace, record) in &state.namespaces {
            let known = old.space(namespace, Backend::Memory).and_then(|info| info.allowance.as_ref());
            let allowance = Allowance::of(&record.quota, known, led);
            for &backend in Backend::ALL {
                let own = state.configs.get(&(namespace, backend));
                let inherited = default.and_then(|default| state.configs.get(&(default, backend)));
                let config = own.or(inherited).map_or_else(CacheConfig::default, |record| record.config.clone());
                let (known, policy) = (old.space(namespace, backend), node.auto_policy.resolve(config.strategy));
                // Values in an external backend use no memory, so each backend has its own limits.
                let is_external = backend != Backend::Memory;
                let shared = if is_external { &self.external[backend as usize] } else { &self.default_pool }.clone();
                let is_default = Some(namespace) == default;
                let limits = if is_external { self.stub_limits.applied_to(&config) } else { config.clone() };
                if is_default {
                    shared.configure(&config, policy);
                    if is_external {
                        shared.limit_by(&limits)
                    } else {
                        node.total
                            .limit(config.max_items, self.stub_limits.memory_limit(config.max_memory, node.memory_cap))
                    }
                }
                let has_limits = state.has_own_limits(namespace, backend);
                let may_share = !is_external && inherited.is_some_and(|node| evicts_alike(&config, &node.config));
                let needs_pool = has_limits && !may_share;
                let reservation = state.reservations.get(&namespace).copied().filter(|_| !is_external);
                // A space needs its own pool if it has its own limits or a reservation. It keeps that pool when they
                // end, because a record supports only one move between pools.
                let pool = if needs_pool || reservation.is_some() || known.is_some_and(|known| self.is_own(&known.pool))
                {
                    let pool = self.own_pool(known, !is_external);
                    // A space that returns to inheriting all fields must lose its former limits. On an external backend,
                    // only its own pool can enforce the inherited ones.
                    if has_limits || is_external {
                        pool.limit_by(&limits);
                    } else {
                        pool.lift_limits();
                    }
                    pool.configure(&config, policy);
                    if is_external { &mut view.external } else { &mut view.pools }.push(pool.clone());
                    pool
                } else {
                    shared
                };
                let former = match known {
                    Some(known) if !Arc::ptr_eq(&known.pool, &pool) => Some(Arc::new(Former::new(&known.pool))),
                    known => known.and_then(|known| known.former.clone()),
                };
                let generation = record.generations.get(&backend).copied().unwrap_or_default();
                let dictionary_for = (!is_external && state.uses_dictionary(namespace)).then_some(generation);
                let info = SpaceInfo {
                    number: known.map_or_else(|| self.spaces.take(), |known| known.number),
                    namespace,
                    backend,
                    generation,
                    sealing: Sealing::new(&config, dictionary_for, known.map(|known| &known.sealing)),
                    config,
                    pool,
                    former,
                    allowance: allowance.clone(),
                    is_primary_only: record.silent.contains_key(&backend),
                    is_sampled: !is_external && state.shares_memory(namespace),
                    reads_nearest: state.nearest_reads.contains(&namespace),
                    defers_rows: state.memory_acks.contains(&namespace) || known.is_some_and(|known| known.defers_rows),
                    stores_structures: state.level >= FeatureLevel::STORED_STRUCTURES,
                    edits_ttls: state.level >= FeatureLevel::TTL_EDITS,
                    is_default: backend == state.default_backend.unwrap_or(Backend::Memory),
                    seen_rows: known.map_or_else(Arc::default, |known| known.seen_rows.clone()),
                    is_removed: known.map_or_else(Arc::default, |known| known.is_removed.clone()),
                };
                let info = Arc::new(info);
                view.reserved.extend(reservation.map(|reservation| Reserved { info: info.clone(), reservation }));
                view.with_dictionary.extend(dictionary_for.map(|_| info.clone()));
                view.spaces.push(info);
            }
        }
        view.spaces.extend(INTERNAL_SPACES.map(|it| Arc::new(self.internal_space(it, old, &mut view.external))));
        view.spaces.sort_unstable_by_key(|info| info.key());
        view.reserved.sort_unstable_by_key(|reserved| reserved.info.pool.number);
        let is_usual = |info: &Arc<SpaceInfo>| Some(info.namespace) == default && info.backend == Backend::Memory;
        view.usual = view.spaces.iter().position(is_usual).unwrap_or(0);
        view
    }

    /// Builds the space of an internal namespace. It has its own pool, so that it takes no room from users' items.
    fn internal_space(
        &mut self,
        (namespace, max_items): (NamespaceId, u64),
        old: &View,
        pools: &mut Vec<Arc<Pool>>,
    ) -> SpaceInfo {
        let (backend, config) = (Backend::Memory, CacheConfig { max_items, max_memory: 0, ..CacheConfig::default() });
        let known = old.space(namespace, backend);
        let pool = self.own_pool(known, false);
        pool.limit_by(&config);
        pool.configure(&config, config.strategy);
        pools.push(pool.clone());
        SpaceInfo {
            number: known.map_or_else(|| self.spaces.take(), |known| known.number),
            namespace,
            backend,
            generation: Generation::default(),
            sealing: Sealing::new(&config, None, known.map(|known| &known.sealing)),
            config,
            pool,
            former: None,
            allowance: None,
            is_primary_only: false,
            is_sampled: false,
            reads_nearest: false,
            defers_rows: false,
            stores_structures: false,
            edits_ttls: false,
            is_default: false,
            seen_rows: Arc::default(),
            is_removed: Arc::default(),
        }
    }

    /// Returns the number of items in each pool of an external backend.
    pub(crate) fn external_item_counts(&self, view: &View) -> Vec<u64> {
        self.external_owners(view).filter_map(|info| Some(info.pool.budget.as_ref()?.items())).collect()
    }

    /// Puts new limits for the stubs in force, for this view and the following ones.
    pub(crate) fn limit_for_stubs(&mut self, view: &View, node: &Shared, limits: StubLimits) {
        let before = std::mem::replace(&mut self.stub_limits, limits);
        if let Some(SpaceInfo { config, .. }) = view.default_space().map(Arc::as_ref) {
            node.total.limit(config.max_items, limits.memory_limit(config.max_memory, node.memory_cap));
        }
        if before.items_max != limits.items_max {
            self.external_owners(view).for_each(|info| info.pool.limit_by(&limits.applied_to(&info.config)));
        }
    }

    /// Returns the spaces whose configurations limit the pools of the external backends.
    fn external_owners<'a>(&self, view: &'a View) -> impl Iterator<Item = &'a Arc<SpaceInfo>> {
        let default = view.default_space().map(|info| info.namespace);
        let is_owner = move |info: &SpaceInfo| Some(info.namespace) == default || self.is_own(&info.pool);
        view.spaces.iter().filter(move |info| info.backend != Backend::Memory && is_owner(info))
    }

    /// Returns whether a pool belongs to a single space.
    fn is_own(&self, pool: &Arc<Pool>) -> bool {
        pool.budget.is_some() && !self.external.iter().any(|shared| Arc::ptr_eq(shared, pool))
    }

    fn own_pool(&mut self, known: Option<&Arc<SpaceInfo>>, is_in_total: bool) -> Arc<Pool> {
        match known.filter(|known| self.is_own(&known.pool)) {
            Some(known) => known.pool.clone(),
            None => {
                let changes = self.occupancy_changes.clone();
                Arc::new(Pool::new(self.pools.take(), self.shards, Some(Budget::default()), is_in_total, changes))
            }
        }
    }
}

/// Whether a namespace with the config `own` would lose the same records in its own pool as in the node's. Its limits
/// must add nothing to the node's, and its policy must keep one order across pools.
fn evicts_alike(own: &CacheConfig, node: &CacheConfig) -> bool {
    let settings = |config: &CacheConfig| (config.max_items, config.max_memory, config.strategy, config.lfu_aging);
    settings(own) == settings(node) && matches!(own.strategy, Strategy::Lru | Strategy::Fifo | Strategy::Ttl)
}

impl Numbers {
    fn take(&mut self) -> u16 {
        self.free.pop().unwrap_or_else(|| {
            let number = self.next;
            self.next = self.next.checked_add(1).expect("namespaces are bounded far below 65,536");
            number
        })
    }
}

//! What the engine takes from the replicated state: which spaces there are, how they are configured, who shares a limit,
//! and what this node is to each range.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use ringhold_model::{
    FeatureLevel, Generation, NamespaceId, NodeId,
    cluster::ClusterState,
    config::{Backend, CacheConfig},
    key::{DEFAULT_NAMESPACE, OWN_NAMESPACE},
};

use super::{
    quota::Allowance,
    sealing::Sealing,
    space::{Former, SpaceInfo},
};
use crate::engine::{policy::Pool, records::Budget};

/// Most items that the cluster counts in for itself, on one node, beside the limits of the configuration.
const OWN_ITEMS_MAX: u64 = 100_000;
/// One state of the cluster, ready for use by operations. Replaced as a whole.
#[derive(Debug)]
pub(crate) struct View {
    /// `applied` of the state.
    pub index: u64,
    /// Ascending by namespace and backend.
    pub spaces: Vec<Arc<SpaceInfo>>,
    /// All pools that the node's total counts, the default one first.
    pub pools: Vec<Arc<Pool>>,
    /// The pools of what backends outside keep.
    pub outside: Vec<Arc<Pool>>,
    /// In-sync members without which nothing is written.
    pub min_in_sync: u8,
    /// What all nodes can do.
    pub level: FeatureLevel,
    /// Place of the space that is looked at first when one is searched.
    usual: usize,
}

/// Hands out the numbers of spaces and pools. Written by `apply_view` and by the chores that retire numbers, one at a time.
#[derive(Debug)]
pub(crate) struct Registry {
    shards: usize,
    default_pool: Arc<Pool>,
    /// The pools of the namespace `default` on backends outside, by [`Backend`] as a number.
    outside: Vec<Arc<Pool>>,
    /// Spaces whose namespace is gone and whose records are being freed.
    pub retiring: Vec<Arc<SpaceInfo>>,
    spaces: Numbers,
    pools: Numbers,
}

/// Small numbers that are used again.
#[derive(Debug, Default)]
struct Numbers {
    next: u16,
    free: Vec<u16>,
}

impl View {
    pub(crate) fn space(&self, namespace: NamespaceId, backend: Backend) -> Option<&Arc<SpaceInfo>> {
        // Mostly it is that of memory in the namespace `default`.
        let usual = self.spaces.get(self.usual).filter(|info| info.key() == (namespace, backend));
        usual.or_else(|| {
            let at = self.spaces.binary_search_by_key(&(namespace, backend), |info| info.key()).ok()?;
            Some(&self.spaces[at])
        })
    }

    /// Whose records make room where a limit is reached: the pools, and the number of the space if it is that of one; `space`: see
    /// [`Shortage::space`](crate::engine::replication::plan::Shortage::space). `None`: there is no such space.
    pub(crate) fn pools_short(&self, space: Option<(NamespaceId, Backend)>) -> Option<(Option<u16>, Vec<Arc<Pool>>)> {
        let Some((namespace, backend)) = space else { return Some((None, self.pools.clone())) };
        let info = self.space(namespace, backend)?;
        let former = info.former.iter().filter(|former| !former.is_left.load(Relaxed)).map(|former| &former.pool);
        Some((Some(info.number), std::iter::once(&info.pool).chain(former).cloned().collect()))
    }
}

impl Registry {
    pub(crate) fn new(shards: usize) -> Self {
        let mut pools = Numbers::default();
        let default_pool = Arc::new(Pool::new(pools.take(), shards, None, true));
        let outside = |_: &Backend| Arc::new(Pool::new(pools.take(), shards, Some(Budget::default()), false));
        let outside = Backend::ALL.iter().map(outside).collect();
        Self { shards, default_pool, outside, retiring: Vec::new(), spaces: Numbers::default(), pools }
    }

    pub(crate) fn empty_view(&self) -> View {
        let (pools, outside) = (vec![self.default_pool.clone()], self.outside.clone());
        View { index: 0, spaces: Vec::new(), pools, outside, min_in_sync: 1, level: FeatureLevel::V0, usual: 0 }
    }

    /// No shard holds anything of a retired space any more: its numbers may be used again.
    pub(crate) fn retire(&mut self, info: &SpaceInfo) {
        self.spaces.free.push(info.number);
        if self.is_own(&info.pool) {
            self.pools.free.push(info.pool.number);
        }
    }

    pub(crate) fn next_view(&mut self, state: &ClusterState, me: NodeId, old: &View, total: &Budget) -> View {
        let default = state.namespace_id(DEFAULT_NAMESPACE);
        let mut view = View {
            index: state.applied,
            min_in_sync: state.settings.min_in_sync,
            level: state.level,
            ..self.empty_view()
        };
        let led = (state.primaries_of(me).count(), state.ranges.len());
        for (&namespace, record) in &state.namespaces {
            let known = old.space(namespace, Backend::Memory).and_then(|info| info.allowance.as_ref());
            let allowance = Allowance::of(&record.quota, known, led);
            for &backend in Backend::ALL {
                let own = state.configs.get(&(namespace, backend));
                let inherited = default.and_then(|default| state.configs.get(&(default, backend)));
                let config = own.or(inherited).map_or_else(CacheConfig::default, |record| record.config.clone());
                let known = old.space(namespace, backend);
                // What a backend outside keeps is not in memory: each has a limit of its own.
                let is_outside = backend != Backend::Memory;
                let pool = if Some(namespace) == default && is_outside {
                    let pool = self.outside[backend as usize].clone();
                    pool.budget.as_ref().expect("made with one").limit(config.max_items, config.max_memory);
                    pool.configure(&config);
                    pool
                } else if Some(namespace) == default {
                    total.limit(config.max_items, config.max_memory);
                    self.default_pool.configure(&config);
                    self.default_pool.clone()
                } else if own.is_some() {
                    let pool = self.own_pool(known, !is_outside);
                    pool.budget.as_ref().expect("own pools have one").limit(config.max_items, config.max_memory);
                    pool.configure(&config);
                    if is_outside { &mut view.outside } else { &mut view.pools }.push(pool.clone());
                    pool
                } else if is_outside {
                    self.outside[backend as usize].clone()
                } else {
                    self.default_pool.clone()
                };
                let former = match known {
                    Some(known) if !Arc::ptr_eq(&known.pool, &pool) => Some(Arc::new(Former::new(&known.pool))),
                    known => known.and_then(|known| known.former.clone()),
                };
                let info = SpaceInfo {
                    number: known.map_or_else(|| self.spaces.take(), |known| known.number),
                    namespace,
                    backend,
                    generation: record.generations.get(&backend).copied().unwrap_or_default(),
                    sealing: Sealing::new(&config, known.map(|known| &known.sealing)),
                    config,
                    pool,
                    former,
                    allowance: allowance.clone(),
                    is_silent: record.silent.contains_key(&backend),
                    is_removed: known
                        .map_or_else(|| Arc::new(AtomicBool::new(false)), |known| known.is_removed.clone()),
                };
                view.spaces.push(Arc::new(info));
            }
        }
        view.spaces.push(Arc::new(self.own_space(old, &mut view.outside)));
        view.spaces.sort_unstable_by_key(|info| info.key());
        let is_usual = |info: &Arc<SpaceInfo>| Some(info.namespace) == default && info.backend == Backend::Memory;
        view.usual = view.spaces.iter().position(is_usual).unwrap_or(0);
        view
    }

    /// Where the cluster counts for itself: in a pool that leaves the room of the users' items alone.
    fn own_space(&mut self, old: &View, pools: &mut Vec<Arc<Pool>>) -> SpaceInfo {
        let (namespace, backend) = (OWN_NAMESPACE, Backend::Memory);
        let config = CacheConfig { max_items: OWN_ITEMS_MAX, max_memory: 0, ..CacheConfig::default() };
        let known = old.space(namespace, backend);
        let pool = self.own_pool(known, false);
        pool.budget.as_ref().expect("own pools have one").limit(config.max_items, config.max_memory);
        pool.configure(&config);
        pools.push(pool.clone());
        SpaceInfo {
            number: known.map_or_else(|| self.spaces.take(), |known| known.number),
            namespace,
            backend,
            generation: Generation::default(),
            sealing: Sealing::new(&config, known.map(|known| &known.sealing)),
            config,
            pool,
            former: None,
            allowance: None,
            is_silent: false,
            is_removed: Arc::default(),
        }
    }

    /// Whether a pool belongs to one space alone.
    fn is_own(&self, pool: &Arc<Pool>) -> bool {
        pool.budget.is_some() && !self.outside.iter().any(|shared| Arc::ptr_eq(shared, pool))
    }

    fn own_pool(&mut self, known: Option<&Arc<SpaceInfo>>, is_in_total: bool) -> Arc<Pool> {
        match known.filter(|known| self.is_own(&known.pool)) {
            Some(known) => known.pool.clone(),
            None => Arc::new(Pool::new(self.pools.take(), self.shards, Some(Budget::default()), is_in_total)),
        }
    }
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

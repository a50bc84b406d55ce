//! What the engine takes from the replicated state: which spaces there are, how they are configured, who shares a limit,
//! and what this node is to each range.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use ringhold_model::{
    FeatureLevel, Generation, NamespaceId, NodeId,
    cluster::{ClusterState, RangeRecord, Reservation},
    config::{Backend, CacheConfig},
    key::{DEFAULT_NAMESPACE, OWN_NAMESPACE},
};

use super::{
    quota::Allowance,
    sealing::Sealing,
    space::{Former, SpaceInfo},
};
use crate::{policy::Pool, records::Budget};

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
    /// The namespaces with a reservation, ascending by the numbers of their pools.
    pub reserved: Vec<Reserved>,
    /// Ranges of which this node has a replica or is the primary.
    pub held_ranges: u64,
    /// In-sync members without which nothing is written.
    pub min_in_sync: u8,
    /// What all nodes can do.
    pub level: FeatureLevel,
    /// Place of the space that is looked at first when one is searched.
    usual: usize,
}

/// A namespace with a reservation.
#[derive(Debug)]
pub(crate) struct Reserved {
    /// Its space in memory, which has a pool of its own.
    pub info: Arc<SpaceInfo>,
    pub reservation: Reservation,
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

    /// The number of a space whose own limit is reached, and the pools that hold its records. `None`: there is no such space.
    pub(crate) fn pools_of_space(&self, (namespace, backend): (NamespaceId, Backend)) -> Option<(u16, Vec<Arc<Pool>>)> {
        let info = self.space(namespace, backend)?;
        let former = info.former.iter().filter(|former| !former.is_left.load(Relaxed)).map(|former| &former.pool);
        Some((info.number, std::iter::once(&info.pool).chain(former).cloned().collect()))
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
        View {
            index: 0,
            spaces: Vec::new(),
            pools,
            outside,
            reserved: Vec::new(),
            held_ranges: 0,
            min_in_sync: 1,
            level: FeatureLevel::V0,
            usual: 0,
        }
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
        let is_held =
            |record: &&RangeRecord| record.in_sync.iter().chain(&record.pending).any(|member| member.node == me);
        let mut view = View {
            held_ranges: state.ranges.iter().filter(is_held).count() as u64,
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
                let shared = if is_outside { &self.outside[backend as usize] } else { &self.default_pool }.clone();
                let is_default = Some(namespace) == default;
                if is_default {
                    shared.configure(&config);
                    if is_outside { shared.limit_by(&config) } else { total.limit(config.max_items, config.max_memory) }
                }
                let has_limits = own.is_some() && !is_default;
                let reservation = state.reservations.get(&namespace).copied().filter(|_| !is_outside);
                // Records change pools only once, so a pool stays after the reservation that it was made for.
                let pool = if has_limits || reservation.is_some() || known.is_some_and(|known| self.is_own(&known.pool))
                {
                    let pool = self.own_pool(known, !is_outside);
                    if has_limits {
                        pool.limit_by(&config);
                    }
                    pool.configure(&config);
                    if is_outside { &mut view.outside } else { &mut view.pools }.push(pool.clone());
                    pool
                } else {
                    shared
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
                let info = Arc::new(info);
                view.reserved.extend(reservation.map(|reservation| Reserved { info: info.clone(), reservation }));
                view.spaces.push(info);
            }
        }
        view.spaces.push(Arc::new(self.own_space(old, &mut view.outside)));
        view.spaces.sort_unstable_by_key(|info| info.key());
        view.reserved.sort_unstable_by_key(|reserved| reserved.info.pool.number);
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
        pool.limit_by(&config);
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

//! Leaves idle pools out of the search for a victim, as long as that cannot change the choice.
//!
//! From time to time, a *survey* sums up the pools whose lists have not changed since the previous one. An eviction
//! searches only the other pools, the *shortlist*, if those sums show that the victim is among them. Otherwise it
//! searches all. A pool that changes rejoins the shortlist at once.
//!
//! One figure may lag until the next survey: the replicated records of idle namespaces with a reservation. If they come
//! to fill half of the node, such a namespace loses its protection a little later.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use arc_swap::Guard;
use ringhold_model::config::Strategy;

use super::{
    reserved::is_within_share,
    victim::{fullest_list, holds, ranks_comparable},
};
use crate::{
    policy::{IdlePools, POOL_LISTS, Pool, Pools, Rank, STRUCTURES_LIST, Shortlist, list_of},
    table::{Shared, View},
};

/// A survey is due when evictions have done the work of this many searches of all pools. It costs about two.
const SEARCHES_PER_SURVEY: usize = 32;

impl View {
    /// Returns the current shortlist.
    pub(crate) fn shortlist(&self, shared: &Shared) -> Guard<Arc<Shortlist>> {
        let (changes, known) = (self.occupied.changes(), self.shortlist.load());
        let searched = known.idle.searched.fetch_add(known.pools.len() + known.reserved.len(), Relaxed);
        let is_due = searched >= SEARCHES_PER_SURVEY * known.idle.watches.len()
            || known.idle.listed_ranges != shared.relisting.listed_ranges();
        if !is_due && known.changes == changes {
            return known;
        }
        let idle = if is_due { Arc::new(self.survey(shared)) } else { known.idle.clone() };
        let (mut pools, mut reserved) = (Vec::new(), Vec::new());
        for (pool, watch) in self.pools.iter().zip(&idle.watches) {
            if !watch.is_some_and(|watch| pool.is_unchanged(watch)) {
                pools.extend((pool.budget.is_none() || pool.is_occupied()).then(|| pool.clone()));
                reserved.extend(self.reservation_of(pool));
            }
        }
        reserved.sort_unstable();
        let shortlist = Arc::new(Shortlist { changes, pools, reserved, idle });
        self.shortlist.store(shortlist.clone());
        Guard::from_inner(shortlist)
    }

    /// Returns the unprotected pools of a shortlist, or `None` if the next victim may be in another pool.
    pub(crate) fn evictable_of<'a>(&self, shortlist: &'a Shortlist, shared: &Shared) -> Option<Pools<'a>> {
        let pools = self.unprotected(shortlist, shared).filter(|pools| has_victim(pools, &shortlist.idle, shared));
        if pools.is_none() {
            shortlist.idle.searched.fetch_add(self.occupied.among(&self.pools).len(), Relaxed);
        }
        pools
    }

    /// Returns `None` if protected namespaces may fill half of the node, because any of them can then be evicted from.
    fn unprotected<'a>(&self, shortlist: &'a Shortlist, shared: &Shared) -> Option<Pools<'a>> {
        let reserved = shortlist.reserved.iter().map(|at| &self.reserved[*at]);
        let protected: Vec<&Pool> = reserved
            .filter(|reserved| is_within_share(reserved, shared))
            .map(|reserved| &*reserved.info.pool)
            .collect();
        let [items, bytes] = protected.iter().copied().fold(shortlist.idle.protected, add_usage);
        let fits = |used: u64, max: u64| max == 0 || used <= max / 2;
        if !fits(items, shared.total.max_items()) || !fits(bytes, shared.total.max_bytes()) {
            return None;
        }
        if protected.is_empty() {
            return Some(Pools::Borrowed(&shortlist.pools));
        }
        let is_evictable = |pool: &&Arc<Pool>| protected.binary_search_by_key(&pool.number, |own| own.number).is_err();
        Some(Pools::Owned(shortlist.pools.iter().filter(is_evictable).cloned().collect()))
    }

    #[cold]
    fn survey(&self, shared: &Shared) -> IdlePools {
        let mut idle = IdlePools { listed_ranges: shared.relisting.listed_ranges(), ..IdlePools::default() };
        let is_lru = self.pools[0].list() == list_of(Strategy::Lru);
        for pool in &self.pools {
            let watch = pool.budget.as_ref().and_then(|_| pool.watch()).filter(|_| {
                if self.reservation_of(pool).is_some_and(|at| is_within_share(&self.reserved[at], shared)) {
                    idle.protected = add_usage(idle.protected, pool);
                    return true;
                }
                // No bound rules out a pool that may be drawn at random (see `in_eviction_order`), or a structure that
                // competes with victims whose ranks do not tell their last use.
                let has_bounds = pool.has_own_limits() && (is_lru || !pool.is_open(STRUCTURES_LIST));
                if has_bounds {
                    idle.add(pool);
                }
                has_bounds || !pool.is_occupied()
            });
            idle.watches.push(watch);
        }
        idle
    }
}

/// Whether adding the idle pools to `pools` would leave the choice of the next victim as it is.
fn has_victim(pools: &[Arc<Pool>], idle: &IdlePools, shared: &Shared) -> bool {
    if idle.lists.iter().all(Option::is_none) {
        return true;
    }
    let by_items = shared.total.is_bound_by_items();
    let Some(list) = fullest_list(pools, by_items, [false; POOL_LISTS]) else { return false };
    // Any idle item may replace a structure. And the first victim may be the record that needs the room, so every
    // condition must hold for a second one too.
    if list == STRUCTURES_LIST || !pools.iter().any(|pool| pool.is_spread(list)) {
        return false;
    }
    // Aging in one pool changes how all pools are compared.
    if idle.ages && list == list_of(Strategy::Lfu) && ranks_comparable(pools, list) {
        return false;
    }
    let precedes = |rank: Rank| {
        let firsts = pools.iter().flat_map(|pool| (0..1 << shared.shard_bits).map(|at| pool.first_rank(at, list)));
        firsts.filter(|first| *first < rank).nth(1).is_some()
    };
    let held = |list| pools.iter().map(|pool| holds(pool, list, by_items)).sum::<u64>();
    let mut lists = idle.lists.iter().enumerate().filter_map(|(other, bounds)| Some((other, bounds.as_ref()?)));
    lists.all(|(other, bounds)| {
        if other != list {
            let is_spared = other != STRUCTURES_LIST || (list == list_of(Strategy::Lru) && precedes(bounds.rank_min));
            is_spared && held(other) + if by_items { bounds.items } else { bounds.bytes } < held(list)
        } else if ranks_comparable(pools, list) {
            precedes(bounds.rank_min)
        } else {
            pools.iter().any(|pool| holds(pool, list, true) > bounds.pool_items_max)
        }
    })
}

fn add_usage([items, bytes]: [u64; 2], pool: &Pool) -> [u64; 2] {
    pool.budget.as_ref().map_or([items, bytes], |own| [items + own.items(), bytes + own.bytes()])
}

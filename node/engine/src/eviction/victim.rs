//! Chooses the record to evict: first the list that is furthest over its share, then the record that its policy
//! selects.
//!
//! All non-empty lists have equal shares of the nearer limit, items or bytes, so the fullest list is chosen. On a tie,
//! the list of the configured strategy wins. For the node's limit, the lists of all pools are combined by strategy. If
//! their ranks are comparable they form one order; otherwise the largest pool is evicted from. Pools that a reservation
//! protects are left out (see `reserved`).

use std::{
    borrow::Borrow,
    cmp::Reverse,
    slice,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use parking_lot::MutexGuard;
use ringhold_model::config::Strategy;

use super::{cause::Cause, large::LargeInUse, room::FullLimit, structures::Candidate};
use crate::{
    policy::{LISTS, POOL_LISTS, Pool, Rank, STRUCTURES_LIST, UNCACHED, Verdict, queue_of, queues_of, rival_of},
    records::{Budget, Slot, prefetch_lines},
    table::{Engine, Now, Shard, Shared},
};

/// With at most this many pools, searching all is as fast as keeping a shortlist.
const FEW_POOLS: usize = if cfg!(test) { 1 } else { 3 };
/// The maximum number of records that are examined to find one that can be removed now.
const VICTIMS_MAX: usize = 64;

/// The maximum number of records that a policy may spare before the next one is evicted regardless. This bounds a
/// write's latency when many records were accessed since the last eviction.
const SPARED_MAX: usize = 65_536;

/// The maximum number of dirty (not yet written behind) records that one search moves to the back of their list.
const DIRTY_SKIPS_MAX: usize = 1_024;

/// A record with its pool and the number of its shard.
type Located<'a> = (&'a Pool, usize, Candidate);

/// The parameters of one eviction.
#[derive(Clone, Copy, Debug)]
struct EvictionContext<'a> {
    cause: Cause,
    now_ms: u64,
    /// The hash of the record for which room is being made, which must not be evicted.
    protected_hash: Option<u64>,
    /// The pools that are searched for a record that has been idle longer and should be evicted instead of the policy's
    /// victim (see `structures.rs`). Empty if no such search is wanted.
    pools: &'a [Arc<Pool>],
    /// The structure without a TTL that has been idle longest in `pools`. It may be evicted instead of the victim.
    idlest: Option<Located<'a>>,
    /// Recognises large records that are in use. They are not evicted while replicated records take too much of this
    /// node's memory (see `large.rs`).
    large: LargeInUse,
    /// The pool whose own limit is reached. `None` stands for the node's limit.
    only: Option<&'a Arc<Pool>>,
    /// Whether only items are lacking, whichever limit is nearer.
    lacks_only_items: bool,
}

impl Engine {
    /// Returns whether an eviction from `pools` must spare the items whose values are only in their write store. `limit` is the
    /// pool whose own limit is reached, or `None` for the node's.
    ///
    /// Such items are evicted when there are too many of them, but not because pinned values leave no other victim (rule R5).
    pub(crate) fn spares_stored_items(&self, limit: Option<&Pool>, pools: &[Arc<Pool>]) -> bool {
        let pinned = self.pinned_within(&self.view.load(), limit);
        let stored = || pools.iter().map(|pool| pool.bytes_of(UNCACHED)).sum::<u64>();
        pinned > 0 && (stored() < pinned || fullest_list(pools, false, [false; POOL_LISTS]) != Some(UNCACHED))
    }

    /// Evicts the next victim for the given limit. Returns false if nothing is evictable.
    pub(crate) fn evict(
        &self,
        pool: &Arc<Pool>,
        short: FullLimit,
        (protected_hash, lacks_only_items): (Option<u64>, bool),
        now: Now,
    ) -> bool {
        if self.is_relisting() {
            self.list_a_victim((short == FullLimit::Pool).then_some(pool));
        }
        let budget = self.budget(pool, short);
        let (cause, large) = (Cause::in_budget(budget), LargeInUse::of(budget, now));
        let context = EvictionContext {
            cause,
            now_ms: now.mono_ms,
            protected_hash,
            pools: &[],
            idlest: None,
            large,
            only: None,
            lacks_only_items,
        };
        match (short, &pool.budget) {
            (FullLimit::Pool, Some(_)) => {
                self.evict_from(slice::from_ref(pool), budget, EvictionContext { only: Some(pool), ..context })
            }
            _ => {
                let view = self.view.load();
                let from_shortlist = || {
                    let shortlist = view.shortlist(&self.shared);
                    view.evictable_of(&shortlist, &self.shared)
                        .is_some_and(|pools| self.evict_from(&pools, budget, context))
                };
                (view.pools.len() > FEW_POOLS && from_shortlist())
                    || self.evict_from(&view.evictable(&self.shared), budget, context)
            }
        }
    }

    fn evict_from(&self, pools: &[Arc<Pool>], budget: &Budget, context: EvictionContext<'_>) -> bool {
        let (idlest, is_large_in_use) = self.idlest_structure(pools, context).unzip();
        // If even the least recently used structure is large and in use, all other structures are in use too. So evict
        // from the list of structures last, even if it is the fullest.
        let are_structures_last = is_large_in_use == Some(true);
        let context = EvictionContext { pools, idlest: idlest.filter(|_| !are_structures_last), ..context };
        let mut without = [false; POOL_LISTS];
        without[STRUCTURES_LIST] = are_structures_last;
        while let Some(list) = fullest_list(pools, context.lacks_only_items || budget.is_bound_by_items(), without) {
            if list == UNCACHED && self.spares_stored_items(context.only.map(Arc::as_ref), pools) {
                without[list] = true;
                continue;
            }
            match self.evict_of(pools, list, context) {
                Some(false) if are_structures_last => break,
                Some(is_evicted) => return is_evicted,
                None => without[list] = true,
            }
        }
        are_structures_last && self.evict_of(pools, STRUCTURES_LIST, context) == Some(true)
    }

    /// Returns the structure without a TTL that has been idle longest, and whether it is large and in use.
    fn idlest_structure<'a>(
        &self,
        pools: &'a [Arc<Pool>],
        context: EvictionContext<'_>,
    ) -> Option<(Located<'a>, bool)> {
        if !pools.iter().any(|pool| pool.is_open(STRUCTURES_LIST)) {
            return None;
        }
        let queue = queues_of(STRUCTURES_LIST).start;
        let (pool, number) = lowest(pools, queue)?;
        let shard = self.shards[number].lock();
        // Ignore the record for which room is being made. Its write has already moved it to the end of the list, so if
        // it is also first, the list has no other candidate.
        let first = shard
            .lists
            .first(pool, (STRUCTURES_LIST, queue))
            .filter(|at| context.protected_hash != Some(shard.slots.get(*at).hash))?;
        Some(((pool, number, shard.candidate(first)), context.large.covers(&self.shared, shard.slots.get(first))))
    }

    /// Evicts the first record of a list and returns whether that succeeded. Returns `None` if the list holds only the
    /// record in `context.protected_hash`.
    fn evict_of(&self, pools: &[Arc<Pool>], list: usize, context: EvictionContext<'_>) -> Option<bool> {
        if ranks_comparable(pools, list) {
            return self.evict_among(pools, list, context);
        }
        in_eviction_order(&self.shared, pools, list)
            .into_iter()
            .find_map(|pool| self.evict_among(slice::from_ref(pool), list, context))
    }

    /// Like [`Engine::evict_of`], for a single pool or for pools whose ranks are comparable.
    fn evict_among<P: Borrow<Pool>>(&self, pools: &[P], list: usize, context: EvictionContext<'_>) -> Option<bool> {
        let items = |queue| pools.iter().map(|pool| pool.borrow().items(queue)).sum();
        // A list with several queues has ranks that are not comparable, so it is evicted from one pool at a time.
        let common = &pools.first()?.borrow().common;
        let (mut queue, mut skipped) = (queue_of(list, common, items), 0);
        for spared in 0..=SPARED_MAX {
            let Some((pool, number)) = lowest(pools, queue) else {
                // The chosen queue has become empty, because its records were moved or removed. Choose a queue again.
                let next = queue_of(list, common, items);
                if next == queue {
                    return Some(false);
                }
                queue = next;
                continue;
            };
            let mut shard = self.shards[number].lock();
            if !LISTS[list].ranks_comparable && shard.has_only(context.protected_hash, pool, (list, queue)) {
                return None;
            }
            if spared == SPARED_MAX {
                return Some(self.evict_first(shard, pool, (list, queue), context));
            }
            let Shard { lists, slots, .. } = &mut *shard;
            let verdict = lists.examine(slots, pool, (list, queue), &self.shared.ticks);
            if let Verdict::Victim(at) = verdict
                && spared < DIRTY_SKIPS_MAX
                && slots.get(at).block().is_dirty()
                && skipped < items(queue)
            {
                // A dirty record cannot be evicted, so move it behind those that can.
                shard.touch(at, self.shared.tick());
                skipped += 1;
                continue;
            }
            let Shard { lists, slots, holds, .. } = &mut *shard;
            match verdict {
                Verdict::Spared => {}
                Verdict::Victim(at) if holds.has(slots.get(at).hash) => {
                    drop(shard);
                    return self.evict_past_held(pool, number, (list, queue), context).then_some(true);
                }
                Verdict::Victim(at)
                    if LISTS[list].ranks_comparable && context.protected_hash == Some(slots.get(at).hash) =>
                {
                    let next = lists.rank_after(slots, pool, at);
                    let other = lowest_except(pools, queue, Some((pool.number, number)));
                    if let Some((pool, number)) =
                        other.filter(|(_, _, rank)| *rank < next).map(|other| (other.0, other.1))
                    {
                        drop(shard);
                        return Some(self.evict_first(self.shards[number].lock(), pool, (list, queue), context));
                    }
                    return (next != Rank::NONE).then(|| self.evict_first(shard, pool, (list, queue), context));
                }
                Verdict::Victim(_) | Verdict::Empty => {
                    return Some(self.evict_first(shard, pool, (list, queue), context));
                }
                Verdict::Contends { uses } => {
                    drop(shard);
                    let rival = (list, rival_of(list, items));
                    return Some(self.contest(pool, number, uses, (list, queue), rival, context));
                }
            }
        }
        Some(false)
    }

    /// Evicts another record when a transaction holds the policy's victim. It tries the next record in the same shard,
    /// and then the first records of the other shards.
    #[cold]
    fn evict_past_held(&self, pool: &Pool, number: usize, queue: (usize, usize), context: EvictionContext<'_>) -> bool {
        (number..self.shards.len()).chain(0..number).any(|number| {
            let shard = self.shards[number].lock();
            shard.lists.first(pool, queue).is_some() && self.evict_first(shard, pool, queue, context)
        })
    }

    /// Evicts the first record of another shard or queue, because shard `number` has only the record for which room is
    /// being made.
    #[cold]
    fn evict_past_protected(
        &self,
        pool: &Pool,
        number: usize,
        (list, queue): (usize, usize),
        context: EvictionContext<'_>,
    ) -> bool {
        let context = EvictionContext { pools: &[], ..context };
        let others = queues_of(list).filter(|other| *other != queue).map(|other| (other, None));
        [(queue, Some(number))].into_iter().chain(others).any(|(queue, except)| {
            let first = pool.lowest_except(queue, except);
            first.is_some_and(|(number, _)| self.evict_first(self.shards[number].lock(), pool, (list, queue), context))
        })
    }

    /// W-TinyLFU's admission test: evicts the first record of `queue`, unless it was used more often than the first
    /// record of `rival`, which is then evicted instead. Only one shard is locked at a time, so a concurrent change can
    /// make the choice worse, but never unsafe.
    fn contest(
        &self,
        pool: &Pool,
        number: usize,
        uses: u64,
        queue: (usize, usize),
        rival: (usize, usize),
        context: EvictionContext<'_>,
    ) -> bool {
        if let Some((other, _)) = pool.lowest(rival.1) {
            let shard = self.shards[other].lock();
            if shard.lists.uses(&shard.slots, pool, rival).is_some_and(|rival| uses > rival) {
                let is_evicted = self.evict_first(shard, pool, rival, context);
                let mut shard = self.shards[number].lock();
                let Shard { lists, slots, .. } = &mut *shard;
                lists.admit(slots, pool, queue.0, &self.shared.ticks);
                return is_evicted;
            }
        }
        self.evict_first(self.shards[number].lock(), pool, queue, context)
    }

    /// Evicts the first record of a queue that can be removed now, or a record that has been idle longer and takes its
    /// place (see `structures.rs`). Returns false if there is none.
    fn evict_first(
        &self,
        mut shard: MutexGuard<'_, Shard>,
        pool: &Pool,
        (list, queue): (usize, usize),
        context: EvictionContext<'_>,
    ) -> bool {
        // Other threads may have emptied the queue since it was chosen. They have then made room, so report success.
        let Some(first) = shard.lists.first(pool, (list, queue)) else { return true };
        // Clearing the way to the next victim is progress too.
        if self.is_relisting() && shard.unlist_if_not_led(&self.shared, first) {
            return true;
        }
        let after = |at: &u32| shard.lists.after(&shard.slots, pool, *at);
        let victims = std::iter::successors(Some(first), after).take(VICTIMS_MAX);
        let is_evictable =
            |slot: &Slot| shard.may_remove(&self.shared, slot.hash) && !shard.is_pinned(&self.shared, slot);
        let mut victims = victims.filter(|at| is_evictable(shard.slots.get(*at)));
        let is_protected = |at: &u32| context.protected_hash == Some(shard.slots.get(*at).hash);
        let Some(mut at) = victims.next() else { return false };
        if is_protected(&at) {
            match victims.next() {
                Some(next) => at = next,
                // The only candidate here is the record for which room is being made. An empty `pools` means that this
                // call is itself trying an alternative victim, so leave further attempts to the caller.
                None if context.pools.is_empty() => return false,
                None => {
                    let number = self.shard_number(shard.slots.get(at).hash);
                    drop(shard);
                    return self.evict_past_protected(pool, number, (list, queue), context);
                }
            }
        }
        let hash = shard.slots.get(at).hash;
        let substitute =
            shard.substitute(context.pools, at, |other| is_evictable(shard.slots.get(other)) && !is_protected(&other));
        if substitute.is_none()
            && let Some((other, number, _)) = context.idlest.filter(|idlest| idlest.2.replaces(shard.candidate(at)))
        {
            drop(shard);
            let context = EvictionContext { pools: &[], idlest: None, ..context };
            return self.evict_first(
                self.shards[number].lock(),
                other,
                (STRUCTURES_LIST, queues_of(STRUCTURES_LIST).start),
                context,
            ) || self.evict_first(self.shard_of(hash).lock(), pool, (list, queue), context);
        }
        if substitute.is_none() && context.large.covers(&self.shared, shard.slots.get(at)) {
            let bytes = (self.shared.charge)(shard.slots.get(at).block());
            drop(shard);
            let context = EvictionContext { large: LargeInUse::NONE, ..context };
            return !self.is_crowded_by_replicas(bytes, context.only)
                && self.evict_first(self.shard_of(hash).lock(), pool, (list, queue), context);
        }
        let block = shard.evict_listed(&self.shared, substitute.unwrap_or(at), context.cause, context.now_ms);
        shard.prefetch_victims(pool, (list, queue));
        drop(shard);
        drop(block);
        true
    }
}

impl Shard {
    /// Whether the record with this hash is the only one in a pool's list.
    fn has_only(&self, hash: Option<u64>, pool: &Pool, (list, queue): (usize, usize)) -> bool {
        pool.items_of(list) == 1
            && self.lists.first(pool, (list, queue)).is_some_and(|at| hash == Some(self.slots.get(at).hash))
    }

    /// Prefetches the memory that the next evictions from a queue will read. Each victim is prefetched over three
    /// evictions: first its slot, then its block and wheel neighbours, then its predecessors in the index bucket.
    fn prefetch_victims(&self, pool: &Pool, queue: (usize, usize)) {
        let index_of = |slot: &Slot| Some(&self.space_at(slot.space)?.index);
        let mut next = self.lists.next(&self.slots, pool, queue);
        let Some(first) = next.next() else { return };
        let (second, third) = (next.next(), next.next());
        if let Some(third) = third {
            self.slots.prefetch(third);
        }
        let slot = self.slots.get(first);
        if let Some(index) = index_of(slot) {
            index.probe(&self.slots, slot.hash);
        }
        let at = second.unwrap_or(first);
        let slot = self.slots.get(at);
        prefetch_lines(slot.block().address(), 2);
        self.slots.prefetch_wheel_neighbours(at);
        if let Some(index) = index_of(slot) {
            index.prefetch(slot.hash);
        }
    }
}

/// Returns the list to evict from, or `None` if all are empty. Sizes are summed only if several lists have records.
pub(crate) fn fullest_list<P: Borrow<Pool>>(pools: &[P], by_items: bool, without: [bool; POOL_LISTS]) -> Option<usize> {
    // Records without a cached value do not count as items, so evicting them would not help with the item limit.
    let gives = |list: &usize| !without[*list] && (!by_items || *list != UNCACHED);
    let is_open = |list: &usize| pools.iter().any(|pool| pool.borrow().is_open(*list));
    let mut open = (0..POOL_LISTS).filter(gives).filter(is_open);
    let first = open.next()?;
    let Some(second) = open.next() else { return Some(first) };
    let held = |list: usize| -> u64 { pools.iter().map(|pool| holds(pool.borrow(), list, by_items)).sum() };
    let own = pools.first().map_or(0, |pool| pool.borrow().list());
    [first, second]
        .into_iter()
        .chain(open)
        .map(|list| (held(list), list == own, list))
        .max_by_key(|(held, is_own, list)| (*held, *is_own, Reverse(*list)))
        .map(|(_, _, list)| list)
}

/// Orders the pools for eviction from a list whose ranks are not comparable across pools. The largest pool comes first,
/// and empty pools are left out.
///
/// Pools without their own limits are separate only because of reservations, and should behave like one shared pool. So
/// if the largest pool is one of them, the first pool is drawn from among them at random, weighted by size. Otherwise a
/// small pool would keep its records for ever, even those that exceed its reservation, and even after the reservation
/// has ended.
pub(crate) fn in_eviction_order<'a>(shared: &Shared, pools: &'a [Arc<Pool>], list: usize) -> Vec<&'a Arc<Pool>> {
    let open = pools.iter().rev().filter(|pool| pool.is_open(list));
    let mut sized: Vec<_> = open.map(|pool| (pool.items_of(list), pool)).collect();
    sized.sort_by_key(|(items, _)| Reverse(*items));
    if sized.first().is_some_and(|(_, pool)| !pool.has_own_limits()) {
        let weight = |(items, pool): &(u64, &Arc<Pool>)| if pool.has_own_limits() { 0 } else { *items };
        let dice = shared.ticks.load(Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let drawn = ((u128::from(dice) * u128::from(sized.iter().map(weight).sum::<u64>())) >> 64) as u64;
        let mut sum = 0;
        let at = sized.iter().position(|entry| {
            sum += weight(entry);
            drawn < sum
        });
        sized[..=at.unwrap_or(0)].rotate_right(1);
    }
    sized.into_iter().map(|(_, pool)| pool).collect()
}

/// Whether a list's ranks are comparable across the pools. With LFU aging they are not, because each pool has its own
/// age.
pub(crate) fn ranks_comparable<P: Borrow<Pool>>(pools: &[P], list: usize) -> bool {
    LISTS[list].ranks_comparable
        && (LISTS[list].strategy != Strategy::Lfu || !pools.iter().any(|pool| pool.borrow().ages()))
}

/// Returns the items or bytes in a pool's list.
pub(super) fn holds(pool: &Pool, list: usize, by_items: bool) -> u64 {
    match (pool.is_open(list), by_items) {
        (false, _) => 0,
        (true, true) => pool.items_of(list),
        (true, false) => pool.bytes_of(list),
    }
}

/// Returns the pool and shard with the lowest rank in a queue.
fn lowest<P: Borrow<Pool>>(pools: &[P], queue: usize) -> Option<(&Pool, usize)> {
    lowest_except(pools, queue, None).map(|(pool, shard, _)| (pool, shard))
}

/// Like [`lowest`], but also returns the rank, and skips the pool and shard in `except`.
fn lowest_except<P: Borrow<Pool>>(
    pools: &[P],
    queue: usize,
    except: Option<(u16, usize)>,
) -> Option<(&Pool, usize, Rank)> {
    let mut lowest = None::<(&Pool, usize, Rank)>;
    for pool in pools.iter().map(Borrow::borrow) {
        let except = except.filter(|(number, _)| *number == pool.number).map(|(_, shard)| shard);
        if let Some((shard, rank)) = pool.lowest_except(queue, except)
            && lowest.is_none_or(|lowest| rank < lowest.2)
        {
            lowest = Some((pool, shard, rank));
        }
    }
    lowest
}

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

use super::{cause::Cause, large::LargeInUse, room::Short, structures::Candidate};
use crate::{
    policy::{KEPT, LISTS, Look, POOL_LISTS, Pool, Rank, UNCACHED, queue_of, queues_of, rival_of},
    records::{Budget, Slot, fetch_lines},
    table::{Engine, Now, Shard, Shared},
};

/// The maximum number of records that are examined to find one that can be removed now.
const VICTIMS_MAX: usize = 64;

/// The maximum number of records that a policy may spare before the next one is evicted regardless. This bounds a
/// write's latency when many records were accessed since the last eviction.
const SPARED_MAX: usize = 65_536;

/// The maximum number of dirty (not yet written behind) records that one search moves to the back of their list.
const HELD_MAX: usize = 1_024;

/// A record with its pool and the number of its shard.
type Located<'a> = (&'a Pool, usize, Candidate);

/// The parameters of one eviction.
#[derive(Clone, Copy, Debug)]
struct Why<'a> {
    cause: Cause,
    now_ms: u64,
    /// The hash of the record for which room is being made, which must not be evicted.
    spare: Option<u64>,
    /// The pools in which a substitute for the victim may be found. Empty when the victim is a substitute itself.
    pools: &'a [Arc<Pool>],
    /// The structure without a TTL that has been idle longest in these pools.
    idlest: Option<Located<'a>>,
    /// Matches the large records that are skipped while replicas crowd this node.
    large: LargeInUse,
    /// The pool whose own limit is reached. `None` stands for the node's limit.
    only: Option<&'a Arc<Pool>>,
}

impl Engine {
    /// Evicts the next victim for the given limit. Returns false if nothing is evictable.
    pub(crate) fn evict(&self, pool: &Arc<Pool>, short: Short, spare: Option<u64>, now: Now) -> bool {
        let budget = self.budget(pool, short);
        let (cause, large) = (Cause::in_budget(budget), LargeInUse::of(budget, now));
        let why = Why { cause, now_ms: now.mono_ms, spare, pools: &[], idlest: None, large, only: None };
        match (short, &pool.budget) {
            (Short::Pool, Some(_)) => self.evict_from(slice::from_ref(pool), budget, Why { only: Some(pool), ..why }),
            _ => self.evict_from(&self.view.load().evictable(&self.shared), budget, why),
        }
    }

    fn evict_from(&self, pools: &[Arc<Pool>], budget: &Budget, why: Why<'_>) -> bool {
        let (idlest, is_large_in_use) = self.idlest_structure(pools, why).unzip();
        // If even the idlest structure is large and in use, evict from the other lists first, however much the
        // structures hold.
        let are_structures_last = is_large_in_use == Some(true);
        let why = Why { pools, idlest: idlest.filter(|_| !are_structures_last), ..why };
        let mut without = [false; POOL_LISTS];
        without[KEPT] = are_structures_last;
        while let Some(list) = most_over_its_share(pools, budget.is_bound_by_items(), without) {
            match self.evict_of(pools, list, why) {
                Some(false) if are_structures_last => break,
                Some(is_evicted) => return is_evicted,
                None => without[list] = true,
            }
        }
        are_structures_last && self.evict_of(pools, KEPT, why) == Some(true)
    }

    /// Returns the structure without a TTL that has been idle longest, and whether it is large and in use.
    fn idlest_structure<'a>(&self, pools: &'a [Arc<Pool>], why: Why<'_>) -> Option<(Located<'a>, bool)> {
        if !pools.iter().any(|pool| pool.is_open(KEPT)) {
            return None;
        }
        let queue = queues_of(KEPT).start;
        let (pool, number) = lowest(pools, queue)?;
        let shard = self.shards[number].lock();
        // A write has just moved its own record to the end of the list, so that record is first only if it is alone.
        let first = shard.lists.first(pool, (KEPT, queue)).filter(|at| why.spare != Some(shard.slots.get(*at).hash))?;
        Some(((pool, number, shard.candidate(first)), why.large.covers(&self.shared, shard.slots.get(first))))
    }

    /// Evicts the first record of a list and returns whether that succeeded. Returns `None` if the list holds only the
    /// record in `why.spare`.
    fn evict_of(&self, pools: &[Arc<Pool>], list: usize, why: Why<'_>) -> Option<bool> {
        if compares(pools, list) {
            return self.evict_among(pools, list, why);
        }
        in_giving_order(&self.shared, pools, list)
            .into_iter()
            .find_map(|pool| self.evict_among(slice::from_ref(pool), list, why))
    }

    /// Like [`Engine::evict_of`], for a single pool or for pools whose ranks are comparable.
    fn evict_among<P: Borrow<Pool>>(&self, pools: &[P], list: usize, why: Why<'_>) -> Option<bool> {
        let items = |queue| pools.iter().map(|pool| pool.borrow().items(queue)).sum();
        let mut queue = queue_of(list, items);
        for spared in 0..=SPARED_MAX {
            let Some((pool, number)) = lowest(pools, queue) else {
                // The queue is empty now: its records were moved to another queue or removed.
                let next = queue_of(list, items);
                if next == queue {
                    return Some(false);
                }
                queue = next;
                continue;
            };
            let mut shard = self.shards[number].lock();
            if !LISTS[list].compares && shard.has_only(why.spare, pool, (list, queue)) {
                return None;
            }
            if spared == SPARED_MAX {
                return Some(self.give_up(shard, pool, (list, queue), why));
            }
            let Shard { lists, slots, .. } = &mut *shard;
            let look = lists.look(slots, pool, (list, queue), &self.shared.ticks);
            if let Look::Victim(at) = look
                && spared < HELD_MAX
                && slots.get(at).bytes().is_dirty()
            {
                // A dirty record cannot be evicted, so move it behind those that can.
                shard.touch(at, self.shared.tick());
                continue;
            }
            let Shard { lists, slots, holds, .. } = &mut *shard;
            match look {
                Look::Spared => {}
                Look::Victim(at) if holds.has(slots.get(at).hash) => {
                    drop(shard);
                    return self.evict_past_held(pool, number, (list, queue), why).then_some(true);
                }
                Look::Victim(at) if LISTS[list].compares && why.spare == Some(slots.get(at).hash) => {
                    let next = lists.rank_after(slots, pool, at);
                    let other = lowest_but(pools, queue, Some((pool.number, number)));
                    if let Some((pool, number)) =
                        other.filter(|(_, _, rank)| *rank < next).map(|other| (other.0, other.1))
                    {
                        drop(shard);
                        return Some(self.give_up(self.shards[number].lock(), pool, (list, queue), why));
                    }
                    return (next != Rank::NONE).then(|| self.give_up(shard, pool, (list, queue), why));
                }
                Look::Victim(_) | Look::Empty => return Some(self.give_up(shard, pool, (list, queue), why)),
                Look::Contends { uses } => {
                    drop(shard);
                    let rival = (list, rival_of(list, items));
                    return Some(self.contest(pool, number, uses, (list, queue), rival, why));
                }
            }
        }
        Some(false)
    }

    /// Evicts another record because a transaction holds the first one: the next in its shard, or else the first of another shard.
    #[cold]
    fn evict_past_held(&self, pool: &Pool, number: usize, queue: (usize, usize), why: Why<'_>) -> bool {
        (number..self.shards.len()).chain(0..number).any(|number| {
            let shard = self.shards[number].lock();
            shard.lists.first(pool, queue).is_some() && self.give_up(shard, pool, queue, why)
        })
    }

    /// Evicts the first record of another shard or queue, because shard `number` has only the record for which room is
    /// being made.
    #[cold]
    fn evict_past_spare(&self, pool: &Pool, number: usize, (list, queue): (usize, usize), why: Why<'_>) -> bool {
        let why = Why { pools: &[], ..why };
        let others = queues_of(list).filter(|other| *other != queue).map(|other| (other, None));
        [(queue, Some(number))].into_iter().chain(others).any(|(queue, but)| {
            let first = pool.lowest_but(queue, but);
            first.is_some_and(|(number, _)| self.give_up(self.shards[number].lock(), pool, (list, queue), why))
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
        why: Why<'_>,
    ) -> bool {
        if let Some((other, _)) = pool.lowest(rival.1) {
            let shard = self.shards[other].lock();
            if shard.lists.uses(&shard.slots, pool, rival).is_some_and(|rival| uses > rival) {
                let is_evicted = self.give_up(shard, pool, rival, why);
                let mut shard = self.shards[number].lock();
                let Shard { lists, slots, .. } = &mut *shard;
                lists.admit(slots, pool, queue.0, &self.shared.ticks);
                return is_evicted;
            }
        }
        self.give_up(self.shards[number].lock(), pool, queue, why)
    }

    /// Evicts the first record of a queue that can be removed now, or its substitute. Returns false if there is none.
    fn give_up(
        &self,
        mut shard: MutexGuard<'_, Shard>,
        pool: &Pool,
        (list, queue): (usize, usize),
        why: Why<'_>,
    ) -> bool {
        // Other threads may have emptied the queue since its rank was read, in which case they have made room.
        let Some(first) = shard.lists.first(pool, (list, queue)) else { return true };
        let after = |at: &u32| shard.lists.after(&shard.slots, pool, *at);
        let victims = std::iter::successors(Some(first), after).take(VICTIMS_MAX);
        let may_go = |slot: &Slot| shard.may_remove(&self.shared, slot.hash) && !shard.is_pinned(&self.shared, slot);
        let mut victims = victims.filter(|at| may_go(shard.slots.get(*at)));
        let is_spared = |at: &u32| why.spare == Some(shard.slots.get(*at).hash);
        let Some(mut at) = victims.next() else { return false };
        if is_spared(&at) {
            match victims.next() {
                Some(next) => at = next,
                // This call looks for a substitute, so the caller can still evict its original victim.
                None if why.pools.is_empty() => return false,
                None => {
                    let number = self.shard_number(shard.slots.get(at).hash);
                    drop(shard);
                    return self.evict_past_spare(pool, number, (list, queue), why);
                }
            }
        }
        let hash = shard.slots.get(at).hash;
        let substitute = shard.substitute(why.pools, at, |other| may_go(shard.slots.get(other)) && !is_spared(&other));
        if substitute.is_none()
            && let Some((other, number, _)) = why.idlest.filter(|idlest| idlest.2.replaces(shard.candidate(at)))
        {
            drop(shard);
            let why = Why { pools: &[], idlest: None, ..why };
            return self.give_up(self.shards[number].lock(), other, (KEPT, queues_of(KEPT).start), why)
                || self.give_up(self.shard_of(hash).lock(), pool, (list, queue), why);
        }
        if substitute.is_none() && why.large.covers(&self.shared, shard.slots.get(at)) {
            let bytes = (self.shared.charge)(shard.slots.get(at).bytes());
            drop(shard);
            let why = Why { large: LargeInUse::NONE, ..why };
            return !self.is_crowded_by_replicas(bytes, why.only)
                && self.give_up(self.shard_of(hash).lock(), pool, (list, queue), why);
        }
        let block = shard.evict_listed(&self.shared, substitute.unwrap_or(at), why.cause, why.now_ms);
        shard.fetch_victims(pool, (list, queue));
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
    fn fetch_victims(&self, pool: &Pool, queue: (usize, usize)) {
        let index_of = |slot: &Slot| Some(&self.space_at(slot.space)?.index);
        let mut next = self.lists.next(&self.slots, pool, queue);
        let Some(first) = next.next() else { return };
        let (second, third) = (next.next(), next.next());
        if let Some(third) = third {
            self.slots.fetch(third);
        }
        let slot = self.slots.get(first);
        if let Some(index) = index_of(slot) {
            index.probe(&self.slots, slot.hash);
        }
        let at = second.unwrap_or(first);
        let slot = self.slots.get(at);
        fetch_lines(slot.bytes().address(), 2);
        self.slots.fetch_wheel_neighbours(at);
        if let Some(index) = index_of(slot) {
            index.fetch(slot.hash);
        }
    }
}

/// Returns the list to evict from, or `None` if all are empty. Sizes are summed only if several lists have records.
pub(crate) fn most_over_its_share<P: Borrow<Pool>>(
    pools: &[P],
    by_items: bool,
    without: [bool; POOL_LISTS],
) -> Option<usize> {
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

/// Orders the pools for eviction from a list whose ranks are not comparable across pools: the largest first, and empty
/// ones left out.
///
/// Pools without their own limits exist only because of reservations, and stand in for one shared pool. Among them, the
/// first is drawn at random in proportion to its size. Otherwise a small pool would keep its records for ever, beyond
/// its reservation and after it has ended.
pub(crate) fn in_giving_order<'a>(shared: &Shared, pools: &'a [Arc<Pool>], list: usize) -> Vec<&'a Arc<Pool>> {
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
pub(crate) fn compares<P: Borrow<Pool>>(pools: &[P], list: usize) -> bool {
    LISTS[list].compares && (LISTS[list].strategy != Strategy::Lfu || !pools.iter().any(|pool| pool.borrow().ages()))
}

fn holds(pool: &Pool, list: usize, by_items: bool) -> u64 {
    if by_items { pool.items_of(list) } else { pool.bytes_of(list) }
}

/// Returns the pool and shard with the lowest rank in a queue.
fn lowest<P: Borrow<Pool>>(pools: &[P], queue: usize) -> Option<(&Pool, usize)> {
    lowest_but(pools, queue, None).map(|(pool, shard, _)| (pool, shard))
}

/// Like [`lowest`], but also returns the rank, and skips the pool and shard in `but`.
fn lowest_but<P: Borrow<Pool>>(pools: &[P], queue: usize, but: Option<(u16, usize)>) -> Option<(&Pool, usize, Rank)> {
    let mut lowest = None::<(&Pool, usize, Rank)>;
    for pool in pools.iter().map(Borrow::borrow) {
        let but = but.filter(|(number, _)| *number == pool.number).map(|(_, shard)| shard);
        if let Some((shard, rank)) = pool.lowest_but(queue, but)
            && lowest.is_none_or(|lowest| rank < lowest.2)
        {
            lowest = Some((pool, shard, rank));
        }
    }
    lowest
}

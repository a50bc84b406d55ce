//! One shard's part of the eviction lists. Every change is published to the pool, so that victims can be chosen across
//! shards.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{
    LISTS, POOL_LISTS,
    order::{Policy, Verdict},
    pool::{Pool, PoolCharge},
    queue_of, queues_of,
    rank::Rank,
};
use crate::records::Slab;

/// One pool's lists in this shard, each created on first use.
type PoolLists = [Option<Box<dyn Policy>>; POOL_LISTS];

/// One shard's eviction lists, for every pool and strategy.
#[derive(Debug)]
pub(crate) struct Lists {
    /// The index of the shard.
    shard: usize,
    /// Indexed by pool number.
    pools: Vec<Option<Box<PoolLists>>>,
}

impl Lists {
    pub(crate) fn new(shard: usize) -> Self {
        Self { shard, pools: Vec::new() }
    }

    /// Adds an item to a list. Its slot must already hold the record.
    pub(crate) fn add(&mut self, slots: &mut Slab, pool_charge: PoolCharge<'_>, at: u32, list: usize, tick: u64) {
        self.add_with(slots, pool_charge, at, list, |policy, slots| {
            policy.insert(slots, &pool_charge.pool.common, at, tick);
            true
        });
    }

    /// Like [`Lists::add`], but `insert` passes the item to the policy. Returns whether it did.
    #[inline(always)]
    pub(crate) fn add_with(
        &mut self,
        slots: &mut Slab,
        pool_charge: PoolCharge<'_>,
        at: u32,
        list: usize,
        insert: impl FnOnce(&mut dyn Policy, &mut Slab) -> bool,
    ) -> bool {
        let PoolCharge { pool, bytes } = pool_charge;
        let number = usize::from(pool.number);
        if self.pools.len() <= number {
            self.pools.resize_with(number + 1, || None);
        }
        let own = self.pools[number].get_or_insert_with(Box::default);
        let policy = own[list].get_or_insert_with(|| (LISTS[list].open)()).as_mut();
        let was_empty = policy.is_empty();
        if !insert(policy, slots) {
            return false;
        }
        if was_empty {
            pool.opened(list);
        }
        slots.get_mut(at).set_list(list);
        pool.publish(self.shard, list, policy, |held| held + bytes);
        pool.count_listed(list, None, Some(bytes));
        true
    }

    /// Prepares a [`Lists::add`] at a past tick; see [`Policy::seek`].
    pub(crate) fn seek(
        &mut self,
        slots: &Slab,
        pool: &Pool,
        at: u32,
        (list, tick): (usize, u64),
        budget: &mut u32,
    ) -> bool {
        self.policy(pool, list).is_none() || self.policy_mut(pool, list).seek(slots, &pool.common, at, tick, budget)
    }

    /// Returns the tick closest to `tick` at which a [`Lists::add`] takes no long search. Returns `None` if the policy
    /// cannot tell, because its queues are not plain chains.
    pub(crate) fn near_end(&self, slots: &Slab, pool: &Pool, list: usize, tick: u64) -> Option<u64> {
        let Some(policy) = self.policy(pool, list) else { return Some(tick) };
        (0..LISTS[list].queues).try_fold(tick, |tick, queue| Some(policy.chain(queue)?.near_end(slots, tick)))
    }

    /// Records an access to an item: a read, or the start of an overwrite. Does nothing if it is in no list.
    pub(crate) fn touch(&mut self, slots: &mut Slab, pool: &Pool, at: u32, tick: u64) {
        let (shard, list) = (self.shard, slots.get(at).list());
        if list >= POOL_LISTS {
            return;
        }
        let policy = self.policy_mut(pool, list);
        if policy.touch(slots, &pool.common, at, tick) {
            pool.publish_ranks(shard, list, policy);
        }
    }

    /// Favours a listed item; see [`Policy::warm`].
    pub(crate) fn warm(&mut self, slots: &mut Slab, pool: &Pool, at: u32, tick: u64) {
        let (shard, list) = (self.shard, slots.get(at).list());
        let policy = self.policy_mut(pool, list);
        policy.warm(slots, &pool.common, at, tick);
        pool.publish_ranks(shard, list, policy);
    }

    /// Whether a listed item has the standing of a warmed one.
    pub(crate) fn is_warm(&self, slots: &Slab, pool: &Pool, at: u32) -> bool {
        self.policy(pool, slots.get(at).list()).is_some_and(|policy| policy.is_warm(slots, at))
    }

    /// See [`Policy::awaits_read`].
    pub(crate) fn awaits_read(&self, slots: &Slab, pool: &Pool, at: u32) -> bool {
        self.policy(pool, slots.get(at).list()).is_some_and(|policy| policy.awaits_read(slots, at))
    }

    /// Prepares an item for a change of its deadline or of its eviction list. `next` is the list that the item will be
    /// in afterwards, and `pool_charge` holds the item's charge before the change. Call [`Lists::renew`] after the
    /// change.
    pub(crate) fn prepare(&mut self, slots: &mut Slab, pool_charge: PoolCharge<'_>, at: u32, next: usize) {
        let list = slots.get(at).list();
        if list == next {
            self.policy_mut(pool_charge.pool, list).prepare(slots, at);
        } else {
            self.remove(slots, pool_charge, at);
        }
    }

    /// Updates an item's position and byte count after its value, deadline or list has changed. [`Lists::touch`] and
    /// [`Lists::prepare`] must have been called before the change. `was` is the item's previous charge.
    pub(crate) fn renew(
        &mut self,
        slots: &mut Slab,
        pool_charge: PoolCharge<'_>,
        was: u64,
        at: u32,
        next: usize,
        (tick, is_new): (u64, bool),
    ) {
        let list = slots.get(at).list();
        if list != next {
            return self.add(slots, pool_charge, at, next, tick);
        }
        let shard = self.shard;
        let policy = self.policy_mut(pool_charge.pool, list);
        if policy.renew(slots, &pool_charge.pool.common, at, tick, is_new) || pool_charge.bytes != was {
            pool_charge.pool.publish(shard, list, policy, |held| held + pool_charge.bytes - was);
            pool_charge.pool.count_listed(list, Some(was), Some(pool_charge.bytes));
        }
    }

    /// Updates the byte counts after the charge of an item in `list` has changed from `was`. The item does not move.
    pub(crate) fn recharge(&mut self, PoolCharge { pool, bytes }: PoolCharge<'_>, was: u64, list: usize) {
        pool.publish(self.shard, list, self.policy_mut(pool, list), |held| held + bytes - was);
        pool.count_listed(list, Some(was), Some(bytes));
    }

    /// Removes an item from its list.
    pub(crate) fn remove(&mut self, slots: &mut Slab, pool_charge: PoolCharge<'_>, at: u32) {
        let PoolCharge { pool, bytes } = pool_charge;
        let (shard, list) = (self.shard, slots.get(at).list());
        let policy = self.policy_mut(pool, list);
        let round = policy.rank(0).major;
        policy.remove(slots, &pool.common, at);
        let (is_empty, passes) = (policy.is_empty(), policy.rank(0).major != round);
        pool.publish(shard, list, policy, |held| held - bytes);
        pool.count_listed(list, Some(bytes), None);
        if passes && LISTS[list].has_hand {
            // SIEVE: the removal has moved this shard's hand out of its round. If no other shard has items left in that
            // round either, advance the pool to the next round.
            let round = pool.lowest(queues_of(list).start).map_or(0, |(_, rank)| rank.major);
            pool.common.round.fetch_max(round, Relaxed);
        }
        if is_empty {
            pool.closed(list);
        }
    }

    /// Follows a listed item that has moved to another slot.
    pub(crate) fn renumber(&mut self, slots: &mut Slab, pool: &Pool, from: u32, to: u32) {
        self.policy_mut(pool, slots.get(to).list()).renumber(slots, from, to);
    }

    /// Tells all policies that the shard has shrunk to this number of slots.
    pub(crate) fn shrink(&mut self, slots: usize) {
        let policies = self.pools.iter_mut().flatten().flat_map(|own| own.iter_mut().flatten());
        policies.for_each(|policy| policy.shrink(slots));
    }

    /// Asks the policy whether to evict the first item of a queue.
    pub(crate) fn examine(
        &mut self,
        slots: &mut Slab,
        pool: &Pool,
        (list, queue): (usize, usize),
        ticks: &AtomicU64,
    ) -> Verdict {
        if self.policy(pool, list).is_none() {
            return Verdict::Empty;
        }
        let shard = self.shard;
        let policy = self.policy_mut(pool, list);
        let examine = policy.examine(slots, &pool.common, queue - queues_of(list).start, ticks);
        if examine == Verdict::Spared {
            pool.publish_ranks(shard, list, policy);
        }
        examine
    }

    pub(crate) fn first(&self, pool: &Pool, (list, queue): (usize, usize)) -> Option<u32> {
        self.policy(pool, list)?.first(queue - queues_of(list).start)
    }

    /// Returns up to three of a queue's next victims. For a tree it returns only the first, because finding the others
    /// takes a search.
    pub(crate) fn next(&self, slots: &Slab, pool: &Pool, queue: (usize, usize)) -> impl Iterator<Item = u32> {
        let known = if LISTS[queue.0].is_tree { 1 } else { 3 };
        std::iter::successors(self.first(pool, queue), |at| self.after(slots, pool, *at)).take(known)
    }

    /// Returns the successor of `at` in its queue.
    pub(crate) fn after(&self, slots: &Slab, pool: &Pool, at: u32) -> Option<u32> {
        self.policy(pool, slots.get(at).list())?.after(slots, at)
    }

    /// Iterates over a list's items, queue by queue, starting with the queue that is evicted from next.
    pub(crate) fn walk<'a>(
        &'a self,
        slots: &'a Slab,
        pool: &Pool,
        list: usize,
    ) -> impl Iterator<Item = (Rank, u32)> + 'a {
        let policy = self.policy(pool, list);
        let (next, queues) = (queue_of(list, &pool.common, |queue| pool.items(queue)), queues_of(list));
        let others = queues.clone().filter(move |queue| *queue != next);
        let first = move |queue| policy.and_then(|policy| policy.first(queue - queues.start));
        std::iter::once(next).chain(others).flat_map(move |queue| {
            let after = move |at: &u32| policy.and_then(|policy| policy.after(slots, *at));
            std::iter::successors(first(queue), after)
                .map(move |at| (policy.map_or(Rank::NONE, |p| p.rank_of(slots, at)), at))
        })
    }

    /// Returns the rank of the successor of `at`, or `Rank::NONE` if it has none.
    pub(crate) fn rank_after(&self, slots: &Slab, pool: &Pool, at: u32) -> Rank {
        let policy = self.policy(pool, slots.get(at).list());
        policy.and_then(|policy| Some(policy.rank_of(slots, policy.after(slots, at)?))).unwrap_or(Rank::NONE)
    }

    /// Returns the estimated recent access count of a queue's first item.
    pub(crate) fn uses(&self, slots: &Slab, pool: &Pool, (list, queue): (usize, usize)) -> Option<u64> {
        let policy = self.policy(pool, list)?;
        policy.first(queue - queues_of(list).start).map(|at| policy.uses(slots, at))
    }

    /// Moves the first item of W-TinyLFU's window to the main part, after it has won the admission test.
    pub(crate) fn admit(&mut self, slots: &mut Slab, pool: &Pool, list: usize, ticks: &AtomicU64) {
        let shard = self.shard;
        let policy = self.policy_mut(pool, list);
        policy.admit(slots, &pool.common, ticks);
        pool.publish_ranks(shard, list, policy);
    }

    /// Notifies the policy that an item is being evicted. [`Lists::remove`] follows.
    pub(crate) fn evict(&mut self, slots: &Slab, pool: &Pool, at: u32) {
        self.policy_mut(pool, slots.get(at).list()).evict(slots, &pool.common, at);
    }

    fn policy(&self, pool: &Pool, list: usize) -> Option<&dyn Policy> {
        self.pools.get(usize::from(pool.number))?.as_ref()?[list].as_deref()
    }

    fn policy_mut(&mut self, pool: &Pool, list: usize) -> &mut dyn Policy {
        let own = self.pools[usize::from(pool.number)].as_mut().expect("a listed slot's pool has lists");
        own[list].as_deref_mut().expect("a listed slot's list is there")
    }

    /// Iterates over all existing lists, with their numbers.
    #[cfg(test)]
    pub(crate) fn all(&self) -> impl Iterator<Item = (usize, &dyn Policy)> {
        let own = self.pools.iter().flatten();
        own.flat_map(|own| own.iter().enumerate().filter_map(|(list, policy)| Some((list, policy.as_deref()?))))
    }
}

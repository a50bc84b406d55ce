//! Reserves room from the budgets, and frees expired records or evicts when a budget is full. `victim` chooses which
//! record to evict.

use std::sync::Arc;

use ringhold_model::wire::Fault;

use crate::{
    policy::Pool,
    records::{Budget, Margin},
    table::{Engine, Now, Shortage, View},
};

/// The maximum number of slots that are examined per acquisition of a shard's lock.
const SLOTS_PER_LOCK: u32 = 160;

/// The maximum number of lock acquisitions that one write spends searching for an expired record. That is enough for
/// about 250,000 slots. The bound is high because the search may first have to move many unexpired records to a lower
/// level of the expiry wheel.
const SEARCH_ROUNDS_MAX: u32 = 1_600;

/// The maximum number of records that are evicted at once to make room for replicated records. It is enough to free 1
/// MiB even if all items have the minimum size.
const EVICTIONS_MAX: u32 = 16_384;

/// The limit that has no room left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FullLimit {
    /// The limit of the namespace's own config.
    Pool,
    /// The limit of the node.
    Total,
}

impl FullLimit {
    /// Returns `pool` if this is its own limit, and `None` if it is the node's.
    pub(crate) fn own_pool(self, pool: &Pool) -> Option<&Pool> {
        (self == Self::Pool).then_some(pool)
    }
}

impl Engine {
    /// Reserves room for a write in its pool and in the node's total. The caller holds the shard's lock.
    pub(crate) fn reserve(&self, pool: &Pool, items: u64, bytes: u64, margin: Margin) -> Result<(), FullLimit> {
        if let Some(own) = &pool.budget
            && !own.reserve(items, bytes, margin)
        {
            return Err(FullLimit::Pool);
        }
        if pool.is_in_total && !self.shared.total.reserve(items, bytes, margin) {
            if let Some(own) = &pool.budget {
                own.release(items, bytes);
            }
            return Err(FullLimit::Total);
        }
        Ok(())
    }

    /// Rejects a record that would not fit even after evicting everything evictable, so that nothing is evicted in
    /// vain.
    pub(crate) fn check_fits(&self, pool: &Pool, charge: u64) -> Result<(), Fault> {
        for budget in pool.budget.iter().chain(pool.is_in_total.then_some(&self.shared.total)) {
            let max = budget.max_bytes();
            if max != 0 && charge > max {
                return Err(Fault::TooLarge { bytes: charge, max });
            }
        }
        // Only a large item needs the check against reservations. Protected namespaces take at most slightly more than
        // half of the node's memory, so an item of up to a third of that memory always fits beside them.
        let max = self.shared.total.max_bytes();
        if pool.is_in_total && max != 0 && charge > max / 3 {
            let max = max.saturating_sub(self.view.load().protection(&self.shared).bytes_beside(pool));
            if charge > max {
                return Err(Fault::TooLarge { bytes: charge, max });
            }
        }
        Ok(())
    }

    /// Rejects a write if evicting cannot free the `growth` bytes that it needs.
    ///
    /// Unlike [`Engine::check_fits`], this also treats the reserved items of the write's own namespace as unevictable,
    /// because only that namespace's own limit can evict them.
    pub(crate) fn check_growth(&self, pool: &Pool, growth: u64) -> Result<(), Fault> {
        let max = self.shared.total.max_bytes();
        if !pool.is_in_total || max == 0 || growth <= max / 3 {
            return Ok(());
        }
        let view = self.view.load();
        let protection = view.protection(&self.shared);
        let (all, others) = (protection.bytes(), protection.bytes_beside(pool));
        let own_max = pool.budget.as_ref().map(Budget::max_bytes).filter(|max| *max != 0).unwrap_or(u64::MAX);
        let own = all.saturating_sub(others).min(own_max.saturating_sub(growth));
        let max = max.saturating_sub(others + own);
        if growth > max { Err(Fault::TooLarge { bytes: growth, max }) } else { Ok(()) }
    }

    /// Frees expired or retained records, or else evicts the node's next victim. Returns false if no progress is
    /// possible. The record with the hash `protected_hash`, which is about to be overwritten, is never evicted. The
    /// caller must hold no lock.
    pub(crate) fn make_room(&self, pool: &Arc<Pool>, short: FullLimit, protected_hash: Option<u64>, now: Now) -> bool {
        self.free_unused(pool, short, now) || self.evict(pool, short, (protected_hash, false), now)
    }

    /// Frees some expired or retained records. Returns false if there are none.
    #[inline]
    fn free_unused(&self, pool: &Pool, short: FullLimit, now: Now) -> bool {
        self.free_expired(now.mono_ms)
            || self.expire_some_fields(now, &mut SLOTS_PER_LOCK.clone())
            || self.free_retained(short.own_pool(pool))
    }

    /// Frees some expired records. Returns false if there are none, or if the bounded search found none.
    pub(crate) fn free_expired(&self, now_ms: u64) -> bool {
        for _ in 0..SEARCH_ROUNDS_MAX {
            if !self.shared.next_due.may_be_due(now_ms) {
                return false;
            }
            let mut budget = SLOTS_PER_LOCK;
            let is_swept_by_another = self.shared.next_due.get() > now_ms;
            let freed = match is_swept_by_another {
                true => self.expire_in_shards(now_ms, &mut budget),
                false => self.expire_some(now_ms, &mut budget),
            };
            if freed > 0 || (is_swept_by_another && budget > 0) {
                return freed > 0;
            }
        }
        false
    }

    /// Frees expired records after a quota has refused a write, because they count against the quota until they are
    /// freed. Returns whether the write should be attempted again. If nothing is found, it still allows one last
    /// attempt and sets `is_last`, because another thread may just have freed the records.
    pub(crate) fn free_for_quota(&self, now_ms: u64, is_last: &mut bool) -> bool {
        self.free_expired(now_ms) || self.shared.next_due.get() <= now_ms || !std::mem::replace(is_last, true)
    }

    /// Frees expired records, deducting each examined slot from `budget`. Returns the number freed.
    pub(crate) fn expire_some(&self, now_ms: u64, budget: &mut u32) -> u64 {
        let mut freed = 0;
        while *budget > 0 && self.shared.next_due.get() <= now_ms {
            self.shared.next_due.begin_sweep();
            freed += self.expire_in_shards(now_ms, budget);
            self.shared.next_due.end_sweep();
        }
        freed
    }

    fn expire_in_shards(&self, now_ms: u64, budget: &mut u32) -> u64 {
        let mut freed = 0;
        for shard in &self.shards {
            let mut shard = shard.lock();
            if shard.next_due <= now_ms {
                let mut slots_left = (*budget).min(SLOTS_PER_LOCK);
                *budget -= slots_left;
                freed += shard.expire(&self.shared, now_ms, &mut slots_left);
                *budget += slots_left;
            }
            self.shared.next_due.lower(shard.next_due);
        }
        freed
    }

    /// Evicts records that this node leads, to make room for a range that it replicates or is taking over. Returns
    /// whether anything was freed.
    pub(crate) fn evict_for(&self, view: &View, shortage: Shortage, now: Now) -> bool {
        let pool =
            shortage.space.and_then(|(namespace, backend)| view.space(namespace, backend)).map(|info| &info.pool);
        let (pool, short) = pool.map_or((&view.pools[0], FullLimit::Total), |pool| (pool, FullLimit::Pool));
        let budget = self.budget(pool, short);
        // `shortage` says only how much is lacking beyond the room that is already free. Add that free room to get the
        // total amount that has to fit.
        let needed = |lacking: u64, free: u64| if lacking == 0 { 0 } else { lacking.saturating_add(free) };
        let (free_items, free_bytes) = budget.free();
        let (items, bytes) = (needed(shortage.items, free_items), needed(shortage.bytes, free_bytes));
        let mut freed = 0;
        while freed < EVICTIONS_MAX && budget.lacking(items, bytes) != (0, 0) {
            let lacks_only_items = budget.lacking(items, bytes).1 == 0;
            if !self.free_unused(pool, short, now) && !self.evict(pool, short, (None, lacks_only_items), now) {
                break;
            }
            freed += 1;
        }
        freed > 0
    }

    /// Frees one record if a pool or the node is over a lowered limit. Returns false if no limit is exceeded or nothing
    /// is evictable.
    pub(crate) fn trim(&self, now: Now) -> bool {
        self.over().first().is_some_and(|(pool, short)| self.make_room(pool, *short, None, now))
    }

    /// Returns the budget that `short` refers to.
    pub(crate) fn budget<'a>(&'a self, pool: &'a Pool, short: FullLimit) -> &'a Budget {
        pool.budget.as_ref().filter(|_| short == FullLimit::Pool).unwrap_or(&self.shared.total)
    }

    /// Returns all exceeded limits, with the node's limit last.
    pub(crate) fn over(&self) -> Vec<(Arc<Pool>, FullLimit)> {
        let view = self.view.load();
        let is_over = |pool: &&Arc<Pool>| pool.budget.as_ref().is_some_and(Budget::is_over);
        let own = view.pools.iter().chain(&view.external).filter(is_over).map(|pool| (pool.clone(), FullLimit::Pool));
        own.chain(self.shared.total.is_over().then(|| (view.pools[0].clone(), FullLimit::Total))).collect()
    }
}

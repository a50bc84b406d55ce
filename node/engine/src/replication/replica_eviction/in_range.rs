//! Makes room at a replica by evicting from the range whose effect it refused. Only the primary may do that (rule E2).
//!
//! Victims are chosen as for the primary's own limits: from the list that most exceeds its share, in the order of its
//! policy, but only among the range's records. Policies give no second chances here, so the head of a queue is evicted.

use std::sync::Arc;

use ringhold_model::{NamespaceId, RangeId, config::Backend};

use crate::{
    eviction::{Cause, LargeInUse, SAMPLE, fullest_list, in_eviction_order, ranks_comparable},
    policy::{POOL_LISTS, Pool, UNCACHED},
    records::{Block, Slot, charge},
    table::{Engine, Now, Shard, Shared, Shortage, View},
};

/// The most evictions per acquisition of the shard's lock.
const EVICTIONS_MAX: usize = 1_024;
/// The most list entries that are examined per lock acquisition. A list mixes all ranges of the shard, so only a
/// fraction of them qualify.
const EXAMINED_MAX: usize = 4_096;
/// Stored items are not evicted for a member while they take less than this part of the memory limit.
const STORED_PARTS: u64 = 4;

/// The state of a search for victims: the remaining shortage, the conditions and the remaining effort.
struct Search<'a> {
    view: &'a View,
    /// The pools to evict from.
    pools: &'a [Arc<Pool>],
    /// The range's index in its shard.
    part: usize,
    /// The number of the space to evict from, or `None` for any space.
    only: Option<u16>,
    items: u64,
    bytes: u64,
    steps_left: usize,
    /// Records with a higher sequence number than this are spared.
    newest: u64,
    /// Identifies the large, recently used records, which must not be evicted.
    large: LargeInUse,
    /// Whether items whose values are only in their write store must not be evicted.
    spares_stored: bool,
}

impl Engine {
    /// Evicts from one range until a replica's shortage is covered, no victim is left, the work limit for one lock
    /// acquisition is reached, or the tail is full. Returns whether anything was evicted.
    ///
    /// Records with a sequence number above `newest` are spared, and so are the `large` ones.
    pub(crate) fn evict_in_range(
        &self,
        range: RangeId,
        shortage: Shortage,
        (newest, large): (u64, LargeInUse),
        now: Now,
    ) -> bool {
        let view = self.view.load();
        let Shortage { space, items, bytes } = shortage;
        let Some((only, pools)) = self.pools_for_shortage(&view, space) else { return false };
        let spares_stored = self.spares_stored_items_for(&view, shortage);
        let mut shard = self.shard_of(self.start_of(range)).lock();
        let mut search = Search {
            view: &view,
            pools: &pools,
            part: shard.part_of(range),
            only,
            items,
            bytes,
            steps_left: EXAMINED_MAX,
            newest,
            large,
            spares_stored,
        };
        let (mut to_drop, mut without) = (Vec::new(), [false; POOL_LISTS]);
        // While a range is entering the lists, they may hold only its newest records.
        let is_entering = shard.parts[search.part].is_entering_lists();
        while !is_entering && !search.is_over(&to_drop) {
            let Some(list) = fullest_list(&pools, search.items > 0, without) else { break };
            without[list] = true;
            let pools = group_pools(&self.shared, &pools, list);
            let victims = shard.first_victims_in(&self.shared, &pools, list, &mut search);
            shard.evict_all(&self.shared, victims, &mut search, &mut to_drop, now.mono_ms);
        }
        if to_drop.is_empty() && !search.is_covered() {
            // The examined part of the eviction lists held no victim from this range. Fall back on a sample of the
            // range's records from the hash index.
            let victims = shard.sample(&self.shared, search.part, |space| search.may_evict_from(&self.shared, space));
            search.steps_left = SAMPLE;
            shard.evict_all(&self.shared, victims, &mut search, &mut to_drop, now.mono_ms);
        }
        drop(shard);
        !to_drop.is_empty()
    }

    /// Returns the filter that protects large, recently used records from eviction. What counts as large depends on the
    /// limit that the member has reached. This node's own limit stands in for it, because all nodes have the same
    /// limits.
    pub(crate) fn large_in_use(&self, shortage: Shortage, now: Now) -> LargeInUse {
        let view = self.view.load();
        let info = shortage.space.and_then(|(namespace, backend)| view.space(namespace, backend));
        LargeInUse::of(info.and_then(|info| info.pool.budget.as_ref()).unwrap_or(&self.shared.total), now)
    }

    /// Applies [`Engine::spares_stored_items`] to a member's shortage, with this node standing in for the member. The member may pin
    /// values that this node does not, so stored items are also spared while they are too few to be the cause.
    pub(crate) fn spares_stored_items_for(&self, view: &View, shortage: Shortage) -> bool {
        let limit =
            shortage.space.and_then(|(namespace, backend)| view.space(namespace, backend)).map(|info| &*info.pool);
        let are_few = |pools: &[Arc<Pool>]| {
            let led_bytes: u64 = pools.iter().map(|pool| pool.bytes_of(UNCACHED)).sum();
            let led_ranges = view.is_led.iter().filter(|is_led| **is_led).count().max(1) as u64;
            let max_bytes = limit.and_then(|pool| pool.budget.as_ref()).unwrap_or(&self.shared.total).max_bytes();
            led_bytes.saturating_mul(view.hosted_ranges) / led_ranges < max_bytes / STORED_PARTS
        };
        let spares = |(_, pools): (_, Vec<_>)| are_few(&pools) || self.spares_stored_items(limit, &pools);
        self.has_tiers() && self.pools_for_shortage(view, shortage.space).is_some_and(spares)
    }

    /// Returns the number of the space that a [`Shortage`] names, if any, and the pools to evict from. Returns `None`
    /// if that space does not exist.
    pub(crate) fn pools_for_shortage(
        &self,
        view: &View,
        space: Option<(NamespaceId, Backend)>,
    ) -> Option<(Option<u16>, Vec<Arc<Pool>>)> {
        match space {
            None => Some((None, view.evictable(&self.shared).to_vec())),
            Some(space) => view.pools_of_space(space).map(|(number, pools)| (Some(number), pools)),
        }
    }
}

/// Groups the pools whose victims can be chosen together from the eviction list `list`. If the eviction priorities of
/// different pools can be compared, all pools form one group. Otherwise each pool is its own group, and the groups are
/// in the order in which to evict from them.
pub(crate) fn group_pools(shared: &Shared, pools: &[Arc<Pool>], list: usize) -> Vec<Vec<Arc<Pool>>> {
    if ranks_comparable(pools, list) {
        return vec![pools.to_vec()];
    }
    in_eviction_order(shared, pools, list).into_iter().map(|pool| vec![pool.clone()]).collect()
}

impl Search<'_> {
    /// Returns whether a space may be evicted from. It is checked for each victim, because a namespace may shrink to
    /// its reservation during the search.
    fn may_evict_from(&self, shared: &Shared, space: u16) -> bool {
        let has_intents = self.view.transactions().is_some_and(|transactions| transactions.number == space);
        self.only.map_or_else(|| !has_intents && !self.view.protects(shared, space), |only| only == space)
    }

    fn is_covered(&self) -> bool {
        self.items == 0 && self.bytes == 0
    }

    fn is_over(&self, to_drop: &[Block]) -> bool {
        self.is_covered() || self.steps_left == 0 || to_drop.len() >= EVICTIONS_MAX
    }
}

impl Shard {
    /// Returns the range's first victims in a list, in eviction order, and enough of them to cover the shortage if
    /// possible.
    fn first_victims_in(
        &self,
        shared: &Shared,
        pools: &[Vec<Arc<Pool>>],
        list: usize,
        search: &mut Search<'_>,
    ) -> Vec<u32> {
        let mut found = Vec::new();
        for together in pools {
            let mut ranked = Vec::new();
            for pool in together {
                let (mut items, mut bytes) = (search.items, search.bytes);
                for (rank, at) in self.lists.walk(&self.slots, pool, list) {
                    if (items == 0 && bytes == 0) || search.steps_left == 0 || ranked.len() >= EVICTIONS_MAX {
                        break;
                    }
                    search.steps_left -= 1;
                    let slot = self.slots.get(at);
                    let is_here = self.part_index(shared, slot.hash) == search.part;
                    if is_here
                        && search.only.is_none_or(|only| only == slot.space)
                        && !self.is_cleared(slot)
                        && !self.holds.is_overwritten(slot.hash)
                        && !self.is_spared(shared, slot, search.spares_stored)
                        && !self.lists.awaits_read(&self.slots, pool, at)
                        && !search.large.covers(shared, slot)
                    {
                        items = items.saturating_sub(charge::items(slot.block()));
                        bytes = bytes.saturating_sub((shared.charge)(slot.block()));
                        ranked.push((rank, at));
                    }
                }
            }
            if together.len() > 1 {
                ranked.sort_unstable();
            }
            found.extend(ranked.into_iter().map(|(_, at)| at));
        }
        found
    }

    /// Evicts the eligible `victims` until the shortage is covered or the tail is full.
    fn evict_all(
        &mut self,
        shared: &Shared,
        victims: Vec<u32>,
        search: &mut Search<'_>,
        to_drop: &mut Vec<Block>,
        now_ms: u64,
    ) {
        for at in victims {
            let range = &self.parts[search.part].range;
            if !range.may_order() || !range.has_last_room() {
                search.steps_left = 0;
                return;
            }
            if search.is_covered() || to_drop.len() >= EVICTIONS_MAX {
                return;
            }
            let is_evictable = |slot: &Slot| {
                self.part_index(shared, slot.hash) == search.part
                    && slot.block().version().seq <= search.newest
                    // A record that is not charged as an item cannot relieve a shortage of items.
                    && (charge::items(slot.block()) > 0 || search.bytes > 0)
                    && !self.is_cleared(slot)
                    && !self.holds.is_overwritten(slot.hash)
                    && !self.is_spared(shared, slot, search.spares_stored)
                    && !search.large.covers(shared, slot)
                    && search.may_evict_from(shared, slot.space)
            };
            // An earlier iteration may have evicted this record in place of its own victim, so check that it still
            // exists.
            if !self.slots.live(at).is_some_and(is_evictable) {
                continue;
            }
            let at = self.substitute(search.pools, at, |other| is_evictable(self.slots.get(other))).unwrap_or(at);
            let held = charge::items(self.slots.get(at).block());
            let block = self.evict_listed(shared, at, Cause::Replicas, now_ms);
            search.items = search.items.saturating_sub(held);
            search.bytes = search.bytes.saturating_sub((shared.charge)(&block));
            to_drop.push(block);
        }
    }
}

//! Makes room at a replica by evicting from any range that this node leads and the replica holds.
//!
//! In a range with few records, even the first victim may be one of the newest records on the node, or the one that was
//! just written. So the primary chooses victims across all shared ranges, unless removals in flight already free
//! enough. The evictions are sent before the refused effect is retried.

use std::sync::Arc;

use ringhold_model::{NamespaceId, NodeId, RangeId, config::Backend};

use super::in_range::group_pools;
use crate::{
    eviction::{Cause, LargeInUse, fullest_list, ranks_comparable},
    policy::{POOL_LISTS, Pool},
    records::{Block, charge},
    table::{Engine, Now, Shard, Shared, Shortage},
};

/// The fewest records that a range needs for victims to be chosen from it alone. In a smaller range, even the oldest
/// record may have been written very recently.
const RECORDS_MIN: u64 = 32;
/// Victims are chosen from one range alone only if the bytes to free are at most the range's bytes divided by this
/// number. Larger shortages are spread over all ranges.
const RANGE_PARTS: u64 = 4;
/// After a replica has refused the same record this many times in a row for lack of room, the primary evicts only from
/// that record's range.
pub(crate) const REFUSALS_MAX: u8 = 4;
/// The most records of one shard's list that are examined to find a victim that the replica holds.
const EXAMINED_MAX: usize = 64;
/// The most victims that are chosen one by one, in the exact order of the eviction policy, after a replica has refused
/// an effect. If more room is needed, records are evicted in bulk, evenly from all shards.
const EVICTIONS_MAX: usize = 64;
/// The most victims that are chosen one by one if the shortage exceeds twice `EVICTIONS_MAX` average records, as that for a
/// chunk does. Each exact choice may search all shards, and would hardly change the result.
const EVICTIONS_BEFORE_BULK: usize = 2;
/// The most records of a list that bulk eviction examines per acquisition of a shard's lock.
const BULK_EXAMINED_MAX: usize = 1_024;

/// Returns whether a range with these evictable items and bytes is too small to cover a shortage with old records
/// alone.
pub(crate) const fn is_sparse((items, bytes): (u64, u64), shortage: Shortage) -> bool {
    items < RECORDS_MIN || bytes / RANGE_PARTS < shortage.bytes
}

/// The conditions that a victim must meet.
struct VictimFilter {
    member: NodeId,
    /// The number of the space to evict from, or `None` for any space.
    only: Option<u16>,
    /// Whether the member has reached only its item limit, not its byte limit. Evicting a record that does not count as
    /// an item would then not help.
    counts_items: bool,
    /// Identifies the large, recently used records, which must not be evicted.
    large: LargeInUse,
    /// Whether items whose values are only in their write store must not be evicted.
    spares_stored: bool,
}

impl Engine {
    /// Evicts records that this node leads and `member` holds, in the policy's order, until the member's shortage is
    /// covered. Returns `false` if no room could be made.
    ///
    /// `range` is the range whose effect was refused. Its in-flight effects are already included in `shortage`.
    pub(crate) fn make_room_at(&self, member: NodeId, range: Option<RangeId>, shortage: Shortage, now: Now) -> bool {
        let view = self.view.load_full();
        let given = self.freed_in_flight(member, range, shortage.space);
        let (mut items, mut bytes) = (shortage.items.saturating_sub(given.0), shortage.bytes.saturating_sub(given.1));
        if (items, bytes) == (0, 0) {
            return true;
        }
        let (mut without, mut evicted) = ([false; POOL_LISTS], 0);
        let (large, spares_stored) = (self.large_in_use(shortage, now), self.spares_stored_items_for(&view, shortage));
        let average_bytes = self.shared.total.bytes() / self.shared.total.items().max(1);
        let is_bulk = items == 0 && bytes > 2 * EVICTIONS_MAX as u64 * average_bytes;
        let exact_max = if is_bulk { EVICTIONS_BEFORE_BULK } else { EVICTIONS_MAX };
        while (items, bytes) != (0, 0) && evicted < exact_max {
            if self.is_relisting() {
                let info = shortage.space.and_then(|(namespace, backend)| view.space(namespace, backend));
                self.list_a_victim(info.map(|info| &info.pool));
            }
            // Look up the pools again for each victim. The previous evictions may have shrunk a namespace to its
            // reservation, which protects its remaining items.
            let Some((only, pools)) = self.pools_for_shortage(&view, shortage.space) else { break };
            let Some(list) = fullest_list(&pools, items > 0, without) else { break };
            let filter = VictimFilter { member, only, counts_items: bytes == 0, large, spares_stored };
            match self.evict_first_for(&filter, &pools, list, now) {
                Some(freed) => {
                    items = items.saturating_sub(freed.0);
                    bytes = bytes.saturating_sub(freed.1);
                    evicted += 1;
                }
                None => without[list] = true,
            }
        }
        if evicted == exact_max {
            // Shares are rounded up to whole records, so the shards take turns at being first.
            let first = self.shared.tick() as usize;
            for number in 0..self.shards.len() {
                let shard = &self.shards[first.wrapping_add(number) % self.shards.len()];
                let Some((only, pools)) = self.pools_for_shortage(&view, shortage.space).filter(|_| bytes > 0) else {
                    break;
                };
                let filter = VictimFilter { member, only, counts_items: false, large, spares_stored };
                let share = bytes.div_ceil((self.shards.len() - number) as u64);
                let to_drop = shard.lock().evict_bytes_for(&self.shared, &filter, &pools, share, now);
                bytes = bytes.saturating_sub(to_drop.iter().map(self.shared.charge).sum());
            }
        }
        evicted > 0
    }

    /// Returns the net items and bytes that the member will free when it applies its unacknowledged effects, in all
    /// ranges but `except`.
    pub(crate) fn freed_in_flight(
        &self,
        member: NodeId,
        except: Option<RangeId>,
        space: Option<(NamespaceId, Backend)>,
    ) -> (u64, u64) {
        let (mut items, mut bytes) = (0, 0);
        for shard in &self.shards {
            for part in shard.lock().parts.iter().filter(|part| Some(part.range.id()) != except) {
                for effect in part.range.untaken(member) {
                    if space.is_none_or(|space| space == (effect.namespace, effect.backend)) {
                        let needed = effect.room(self.shared.charge);
                        (items, bytes) = (items - needed.0, bytes - needed.1);
                    }
                }
            }
        }
        (items.try_into().unwrap_or(0), bytes.try_into().unwrap_or(0))
    }

    /// Evicts the first eligible record of a list, across all shards. Returns the freed items and bytes, or `None` if
    /// no record is eligible.
    fn evict_first_for(&self, filter: &VictimFilter, pools: &[Arc<Pool>], list: usize, now: Now) -> Option<(u64, u64)> {
        let mut has_passed_over = false;
        self.evict_first_of(filter, (pools, list), Some(&mut has_passed_over), now)
            .or_else(|| has_passed_over.then(|| self.evict_first_of(filter, (pools, list), None, now))?)
    }

    /// Makes one search. With `passed_over`, it spares warmed items that await their first read, and notes there that it met some.
    fn evict_first_of(
        &self,
        filter: &VictimFilter,
        (pools, list): (&[Arc<Pool>], usize),
        mut passed_over: Option<&mut bool>,
        now: Now,
    ) -> Option<(u64, u64)> {
        for together in group_pools(&self.shared, pools, list) {
            let first = |shard| together.iter().map(|pool| pool.first_rank(shard, list)).min();
            let mut shards: Vec<_> = (0..self.shards.len()).filter_map(|shard| Some((first(shard)?, shard))).collect();
            shards.sort_unstable();
            for (_, number) in shards {
                let mut shard = self.shards[number].lock();
                let Some(at) =
                    shard.first_victim_for(&self.shared, filter, (&together, list), passed_over.as_deref_mut())
                else {
                    continue;
                };
                let at = shard
                    .substitute(pools, at, |other| shard.is_evictable_for(&self.shared, filter, other))
                    .unwrap_or(at);
                let block = shard.slots.get(at).block();
                let freed = (charge::items(block), (self.shared.charge)(block));
                let to_drop = shard.evict_listed(&self.shared, at, Cause::Replicas, now.mono_ms);
                drop(shard);
                drop(to_drop);
                return Some(freed);
            }
        }
        None
    }
}

impl Shard {
    /// Evicts about `bytes` from this shard, in eviction order, choosing only records that the member holds. Returns
    /// their blocks, to be dropped after unlocking.
    fn evict_bytes_for(
        &mut self,
        shared: &Shared,
        filter: &VictimFilter,
        pools: &[Arc<Pool>],
        mut bytes: u64,
        now: Now,
    ) -> Vec<Block> {
        let (mut to_drop, mut without) = (Vec::new(), [false; POOL_LISTS]);
        while bytes > 0
            && self.shares_a_range_with(filter.member)
            && let Some(list) = fullest_list(pools, false, without)
        {
            without[list] = true;
            let mut first = Vec::new();
            for pool in pools {
                let (listed, mut found) = (self.lists.walk(&self.slots, pool, list).take(BULK_EXAMINED_MAX), 0);
                for (rank, at) in listed.filter(|(_, at)| self.is_evictable_for(shared, filter, *at)) {
                    first.push((rank, at));
                    found += (shared.charge)(self.slots.get(at).block());
                    if found >= bytes {
                        break;
                    }
                }
            }
            if pools.len() > 1 && ranks_comparable(pools, list) {
                first.sort_unstable();
            }
            for (_, at) in first {
                // An earlier iteration may have evicted this record in place of its own victim, so check that it still
                // exists.
                if bytes == 0 || self.slots.live(at).is_none() || !self.is_evictable_for(shared, filter, at) {
                    continue;
                }
                let at = self.substitute(pools, at, |other| self.is_evictable_for(shared, filter, other)).unwrap_or(at);
                let block = self.evict_listed(shared, at, Cause::Replicas, now.mono_ms);
                bytes = bytes.saturating_sub((shared.charge)(&block));
                to_drop.push(block);
            }
        }
        to_drop
    }

    /// Returns the slot of the first victim in a list that the member holds.
    fn first_victim_for(
        &self,
        shared: &Shared,
        filter: &VictimFilter,
        (pools, list): (&[Arc<Pool>], usize),
        mut passed_over: Option<&mut bool>,
    ) -> Option<u32> {
        if !self.shares_a_range_with(filter.member) {
            return None;
        }
        let mut is_victim = |pool: &Pool, at: u32| match passed_over.as_deref_mut() {
            _ if !self.is_evictable_for(shared, filter, at) => false,
            Some(has_passed_over) if self.lists.awaits_read(&self.slots, pool, at) => {
                *has_passed_over = true;
                false
            }
            _ => true,
        };
        let first = |pool: &Arc<Pool>| {
            self.lists.walk(&self.slots, pool, list).take(EXAMINED_MAX).find(|(_, at)| is_victim(pool, *at))
        };
        pools.iter().filter_map(first).min().map(|(_, at)| at)
    }

    /// Returns whether this node leads a range of the shard in which the member is in sync.
    fn shares_a_range_with(&self, member: NodeId) -> bool {
        self.parts.iter().any(|part| part.range.has_taken(member, 0))
    }

    /// Returns whether a record may be evicted now, and whether doing so would make room at the member.
    fn is_evictable_for(&self, shared: &Shared, filter: &VictimFilter, at: u32) -> bool {
        let slot = self.slots.get(at);
        let range = &self.parts[self.part_index(shared, slot.hash)].range;
        // The first check spares the records of other members a CPU cache miss for their version.
        range.has_taken(filter.member, 0)
            && range.has_taken(filter.member, slot.block().version().seq)
            && self.may_remove(shared, slot.hash)
            && filter.only.is_none_or(|only| only == slot.space)
            && !(filter.counts_items && charge::items(slot.block()) == 0)
            && !self.is_cleared(slot)
            && !self.is_spared(shared, slot, filter.spares_stored)
            && !filter.large.covers(shared, slot)
    }
}

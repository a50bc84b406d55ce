//! How a node makes room for a replicated record.
//!
//! It first frees retained records and drops cached values. Then it evicts from the ranges that it leads, if they hold
//! more than their share of its records. If it leads nothing evictable, it asks a primary to evict.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use ringhold_model::{Epoch, MembershipId, NodeId, RangeId, config::Strategy};

use crate::{
    eviction::{Cause, FullLimit, LargeInUse, headroom},
    policy::{Pool, Pools, list_of},
    records::Block,
    replica::Role,
    table::{Engine, Now, RoomRequest, Shard, Shared, Shortage},
};

/// The most cached values that are dropped from one pool per lock acquisition. `EXAMINED_MAX` limits the records that
/// are examined to find them.
const DROPPED_MAX: usize = 4;
const EXAMINED_MAX: usize = 64;
/// The most records that a range may have for each of them to be checked for being large and recently used. Such
/// records do not count as evictable when this node chooses which primary to ask for room.
const FEW_RECORDS: u64 = 8;

/// The evictable items that this node holds for one primary: their total, and the range with the most.
#[derive(Clone, Copy, Debug, Default)]
struct PrimaryHoldings {
    items: u64,
    largest: Option<(u64, RangeId, Epoch, MembershipId)>,
}

impl Engine {
    /// Frees retained records until a shortage is covered. Returns `false` if there are none.
    pub(crate) fn free_retained_for(&self, shortage: Shortage) -> bool {
        let view = self.view.load();
        let pool =
            shortage.space.and_then(|(namespace, backend)| view.space(namespace, backend)).map(|info| &*info.pool);
        let budget = pool.and_then(|pool| pool.budget.as_ref()).unwrap_or(&self.shared.total);
        let goal = (budget.items().saturating_sub(shortage.items), budget.bytes().saturating_sub(shortage.bytes));
        let is_freed = self.free_retained(pool);
        while is_freed && (budget.items() > goal.0 || budget.bytes() > goal.1) && self.free_retained(pool) {}
        is_freed
    }

    /// Drops cached values in the ranges that this node leads, to make room for replicated records. Cached values go
    /// first because a backend still has them. Returns `false` if there are no cached values, or if the tails of their
    /// ranges are full.
    pub(crate) fn drop_cached_values_for_replicas(&self, shortage: Shortage, now: Now) -> bool {
        if !self.shared.has_tiers.load(Relaxed) {
            return false;
        }
        let view = self.view.load();
        let own = shortage.space.map(|(namespace, backend)| view.space(namespace, backend));
        let own: Option<Vec<_>> = own.map(|info| info.map(|info| info.pool.clone()).into_iter().collect());
        let (mut items, mut bytes, mut to_drop) = (shortage.items, shortage.bytes, Vec::new());
        let first = self.shared.tick() as usize;
        for at in 0..self.shards.len() {
            let pools = own.as_deref().map_or_else(|| view.evictable(&self.shared), Pools::Borrowed);
            let mut shard = self.shards[(first + at) % self.shards.len()].lock();
            for block in pools.iter().flat_map(|pool| shard.drop_some_cached_values(&self.shared, pool, now.mono_ms)) {
                items = items.saturating_sub(1);
                bytes = bytes.saturating_sub((self.shared.charge)(&block));
                to_drop.push(block);
            }
            if items == 0 && bytes == 0 {
                break;
            }
        }
        !to_drop.is_empty()
    }

    /// Evicts from the ranges that this node leads, to make room for a replicated record of `range`. Returns whether
    /// anything was evicted.
    ///
    /// It evicts only if the led ranges hold more than their share of the node's records, if the range's primary has
    /// nothing evictable here, or if the same effect has been refused before.
    pub(crate) fn make_room_for_replica(&self, range: RangeId, shortage: Shortage, now: Now) -> bool {
        let view = self.view.load();
        let only = shortage.space.and_then(|(namespace, backend)| view.space(namespace, backend));
        let protection = view.protection(&self.shared);
        if only.is_none() && shortage.bytes > self.shared.total.bytes().saturating_sub(protection.bytes()) {
            // Even with every unprotected record evicted, the node would not have freed enough bytes, so evict nothing.
            return false;
        }
        let first = self.start_of(range);
        let (primary, replicas, is_again) = {
            let mut shard = self.shard_of(first).lock();
            let part = shard.part_of(range);
            let part = &mut shard.parts[part];
            let position = part.range.fill_cursor().or(Some(part.range.applied()));
            let is_again = std::mem::replace(&mut part.short_after, position) == position;
            (part.range.primary(), u64::from(part.range.copies()), is_again)
        };
        let (mut led, mut held, mut of_primary) = (0, 0, 0);
        for shard in &self.shards {
            for part in &shard.lock().parts {
                let items = protection.evictable_items(part, only.map(|info| info.number));
                led += if part.range.is_primary() { items } else { 0 };
                held += items;
                of_primary += if part.range.primary() == primary { items } else { 0 };
            }
        }
        if led * replicas <= held && of_primary > 0 && !is_again {
            return false;
        }
        let has_made_room = self.evict_for(&view, shortage, now);
        if !has_made_room {
            let (pool, short) = only.map_or((&view.pools[0], FullLimit::Total), |info| (&info.pool, FullLimit::Pool));
            let bytes = if shortage.bytes == 0 { 0 } else { shortage.bytes + headroom(self.budget(pool, short)) };
            self.ask_for_room(pool, short, (shortage.items, bytes), now);
        }
        has_made_room
    }

    /// Asks a primary to free this many items and bytes on this node. Returns `false` if there is no primary to ask.
    ///
    /// The request goes to the primary with the most records here, which is the least likely to evict a record that was
    /// just written. But items without their values free no item, so then each primary has a chance.
    pub(crate) fn ask_for_room(
        &self,
        pool: &Arc<Pool>,
        short: FullLimit,
        (items_short, bytes_short): (u64, u64),
        now: Now,
    ) -> bool {
        let view = self.view.load();
        let only = view.spaces.iter().find(|info| short == FullLimit::Pool && Arc::ptr_eq(&info.pool, pool));
        // If reservations fill half of this node, one namespace loses its protection here, so name it in the request.
        // The primary still considers that namespace protected, and would otherwise not evict from it.
        let protection = view.protection(&self.shared);
        let only = only.or(protection.crowded_out.filter(|_| short == FullLimit::Total).map(|reserved| &reserved.info));
        let large = LargeInUse::of(self.budget(pool, short), now);
        let mut primaries: BTreeMap<NodeId, PrimaryHoldings> = BTreeMap::new();
        for shard in &self.shards {
            let shard = shard.lock();
            for (at, part) in shard.parts.iter().enumerate().filter(|(_, part)| part.range.role() == Role::Copy) {
                let mut items = protection.evictable_items(part, only.map(|info| info.number));
                let (Some(primary), Some(me)) = (part.range.primary(), part.range.member()) else { continue };
                if items == 0 {
                    continue;
                }
                // Do not count large, recently used records as evictable. The request then goes to a primary that has
                // other records to evict, if there is one.
                if part.range.records() <= FEW_RECORDS && large.is_large(part.bytes(None)) {
                    let is_large = |slot: &u32| large.covers(&self.shared, shard.slots.get(*slot));
                    items = items
                        .saturating_sub(shard.slots_of(&self.shared, at).into_iter().filter(is_large).count() as u64);
                }
                let held = primaries.entry(primary).or_default();
                held.items += items;
                if held.largest.is_none_or(|(most, ..)| most < items) {
                    held.largest = Some((items, part.range.id(), part.range.epoch(), me.membership));
                }
            }
        }
        let most = if bytes_short == 0 && self.has_tiers() {
            draw(primaries, now.mono_ms)
        } else {
            primaries.into_iter().max_by_key(|(_, held)| held.items)
        };
        let Some((primary, PrimaryHoldings { largest: Some((_, range, epoch, membership)), .. })) = most else {
            return false;
        };
        let shortage = Shortage { space: only.map(|info| info.key()), items: items_short, bytes: bytes_short };
        self.shared.ranges.outbox.request_room(
            primary,
            RoomRequest { range, epoch, membership, shortage },
            now.mono_ms,
        );
        true
    }
}

/// Picks a primary by `seed`, with a chance that is proportional to its items.
fn draw(primaries: BTreeMap<NodeId, PrimaryHoldings>, seed: u64) -> Option<(NodeId, PrimaryHoldings)> {
    let total: u64 = primaries.values().map(|held| held.items).sum();
    let mut left = (seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16).checked_rem(total)?;
    primaries.into_iter().find(|(_, held)| left.checked_sub(held.items).inspect(|rest| left = *rest).is_none())
}

impl Shard {
    /// Drops a few of a pool's least recently used cached values. Returns the old blocks, to be dropped after
    /// unlocking.
    fn drop_some_cached_values(&mut self, shared: &Shared, pool: &Pool, now_ms: u64) -> Vec<Block> {
        let listed = self.lists.walk(&self.slots, pool, list_of(Strategy::Lru)).take(EXAMINED_MAX);
        let is_droppable = |at: &u32| {
            let slot = self.slots.get(*at);
            slot.block().is_cached() && !self.is_pinned(shared, slot)
        };
        let cached: Vec<u32> = listed.map(|(_, at)| at).filter(is_droppable).take(DROPPED_MAX).collect();
        let mut to_drop = Vec::new();
        for at in cached {
            if self.may_remove(shared, self.slots.get(at).hash) {
                to_drop.push(self.evict_record(shared, at, Cause::Replicas, now_ms));
            }
        }
        to_drop
    }
}

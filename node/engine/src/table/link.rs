//! Inserts records into a shard's indexes, lists and counters, and removes them again.
//!
//! These functions create no effects. The caller orders the change through `order`, or has received it from the
//! primary.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::key::TRANSACTIONS_NAMESPACE;

use super::{
    intent_record::{INTENT_KEY, IntentHead},
    jobs::relisting::Relisting,
    range::{record::Record, sums::Counted},
    shard::{Shard, Shared},
    space::SpaceInfo,
};
use crate::{
    policy::PoolCharge,
    records::{Block, Slot, charge, wheel},
};

/// A record that is about to be stored in a slot.
pub(crate) struct Incoming<'a> {
    pub hash: u64,
    pub info: &'a SpaceInfo,
    pub block: Block,
    pub deadline_ms: Option<u64>,
    pub accessed_at_ms: u64,
    pub access_count: u64,
    pub tick: u64,
    /// Whether this is a new item that overwrites the old one. If not, it is the same item after an increment or a TTL
    /// change.
    pub is_new: bool,
    /// Whether the record's row has already been written to its backend.
    pub has_row: bool,
}

impl<'a> Incoming<'a> {
    /// Wraps a record that was received from another node.
    pub(crate) fn replicated(record: Record, (info, hash): (&'a SpaceInfo, u64), tick: u64) -> Self {
        let Record { block, deadline_ms, accessed_at_ms, access_count } = record;
        Self {
            hash,
            info,
            block,
            deadline_ms: (deadline_ms != 0).then_some(deadline_ms),
            accessed_at_ms,
            access_count: u64::from(access_count),
            tick,
            is_new: true,
            has_row: false,
        }
    }
}

/// A record that has been removed from its slot.
pub(crate) struct Unlinked {
    /// The index of the record's range in the shard.
    pub part: usize,
    pub space: u16,
    /// The ordinal of the record's generation.
    pub generation: u16,
    /// Whether the record had moved to its space's new pool; see [`Slot::has_changed_pool`].
    pub has_changed_pool: bool,
    pub is_cleared: bool,
    pub hash: u64,
    /// The record's charge in bytes, which is still reserved.
    pub charge: u64,
    pub record: Record,
}

impl Shard {
    /// Inserts a new record. Its room must be reserved, and its key must not exist yet.
    pub(crate) fn insert(&mut self, shared: &Shared, incoming: Incoming<'_>) {
        let Incoming { hash, info, block, deadline_ms, accessed_at_ms, access_count, tick, has_row, .. } = incoming;
        let counted = Counted { hash, version: block.version(), charge: (shared.charge)(&block) };
        let part = self.part_index(shared, hash);
        shared.register_row(info, hash, &block, has_row);
        if info.namespace == TRANSACTIONS_NAMESPACE {
            self.note_intent(shared, hash, &block);
        }
        self.stubs.add(info.backend, &block);
        let at = self.slots.insert(hash, block);
        let space = self.space(shared, info);
        let (ordinal, has_changed_pool) = (space.ordinal, space.former_pool.is_some());
        let slot = self.slots.get_mut(at);
        slot.space = info.number;
        slot.set_generation(ordinal);
        if has_changed_pool {
            slot.set_changed_pool();
        }
        slot.set_accessed_at_ms(accessed_at_ms);
        slot.access_count = u32::try_from(access_count).unwrap_or(u32::MAX);
        let space = self.spaces[usize::from(info.number)].as_mut().expect("made above");
        space.index.insert(&mut self.slots, at);
        space.tags.insert(at, self.slots.get(at).block());
        if let Some(prefixes) = &mut space.prefixes {
            prefixes.insert(&self.slots, at);
        }
        space.tally.items += 1;
        space.tally.bytes += counted.charge;
        let part = &mut self.parts[part];
        part.sums.add(info.number, counted);
        part.range.record_added();
        let is_listed = part.is_listed;
        self.count_led(self.part_index(shared, hash), info.number, |led| led.admit(1, counted.charge));
        if is_listed {
            self.expire_at(shared, at, deadline_ms);
            self.enlist(at, tick, counted.charge);
        } else {
            self.slots.set_rank(at, tick);
            self.slots.get_mut(at).set_deadline_ms(deadline_ms.map_or(0, wheel::clamped));
        }
    }

    /// Replaces the record in a slot of the current generation. Returns the old block, to be dropped after unlocking,
    /// and the bytes by which the charge has fallen.
    ///
    /// The caller must have reserved any increase in the charge and, if the range is in the eviction lists, touched the
    /// record.
    pub(crate) fn replace(&mut self, shared: &Shared, at: u32, incoming: Incoming<'_>) -> (Option<Block>, u64) {
        let Incoming { hash, info, block, deadline_ms, accessed_at_ms, access_count, tick, is_new, has_row } = incoming;
        let part = self.part_index(shared, hash);
        shared.register_row(info, hash, &block, has_row);
        if info.namespace == TRANSACTIONS_NAMESPACE {
            self.note_intent(shared, hash, &block);
        }
        let old = self.slots.get(at).block();
        self.drop_other_row(shared, (info.number, hash), old, &block);
        if old.is_dirty() && !block.is_dirty() {
            self.end_flush(shared, (info.number, hash), old);
        }
        let before = Counted { hash, version: old.version(), charge: (shared.charge)(old) };
        let new = Counted { hash, version: block.version(), charge: (shared.charge)(&block) };
        self.count_led(part, info.number, |led| {
            led.admit(0, new.charge);
            led.release(0, before.charge);
        });
        let space = self.spaces[usize::from(info.number)].as_mut().expect("a used slot's space is there");
        space.tags.replace(at, old, &block);
        self.stubs.remove(info.backend, old);
        self.stubs.add(info.backend, &block);
        space.tally.bytes = (space.tally.bytes + new.charge).saturating_sub(before.charge);
        let part = &mut self.parts[part];
        part.sums.replace(info.number, before, new);
        let slot = self.slots.get_mut(at);
        let is_listed = slot.is_listed();
        slot.set_accessed_at_ms(accessed_at_ms);
        slot.access_count = u32::try_from(access_count).unwrap_or(u32::MAX);
        let old = slot.block.replace(block);
        if is_listed {
            let slot = self.slots.get(at);
            let (list, pool) = (space.list_for(slot.block(), deadline_ms.is_some()), space.pool_of(slot));
            self.lists.prepare(&mut self.slots, PoolCharge { pool, bytes: before.charge }, at, list);
            self.unschedule(at, old.as_ref().is_some_and(Block::has_field_ttls));
            self.expire_at(shared, at, deadline_ms);
            let space = self.spaces[usize::from(info.number)].as_ref().expect("a used slot's space is there");
            let pool_charge = PoolCharge { pool: space.pool_of(self.slots.get(at)), bytes: new.charge };
            self.lists.renew(&mut self.slots, pool_charge, before.charge, at, list, (tick, is_new));
        } else {
            self.slots.set_rank(at, tick);
            self.slots.get_mut(at).set_deadline_ms(deadline_ms.map_or(0, wheel::clamped));
        }
        (old, before.charge.saturating_sub(new.charge))
    }

    /// Replaces a record's block with another form of the same version, such as one with or without its cached value.
    /// Returns the old block, to be dropped after unlocking.
    ///
    /// Any additional room must be reserved already. Room that is no longer needed is released.
    pub(crate) fn exchange(&mut self, shared: &Shared, at: u32, block: Block) -> Block {
        let (slot, rank) = (self.slots.get(at), self.slots.rank(at));
        let (number, items) = (slot.space, charge::items(slot.block()).saturating_sub(charge::items(&block)));
        let (before, new) = self.recount(shared, at, &block);
        let space = self.spaces[usize::from(number)].as_ref().expect("a used slot's space is there");
        let pool = space.pool_of(self.slots.get(at)).clone();
        let is_listed = self.slots.get(at).is_listed();
        let is_warm = is_listed && self.lists.is_warm(&self.slots, &pool, at);
        if is_listed {
            self.lists.remove(&mut self.slots, PoolCharge { pool: &pool, bytes: before.charge }, at);
        }
        let old = self.slots.get_mut(at).block.replace(block).expect("a linked slot holds a block");
        if is_listed {
            // The record keeps its rank, unless finding that position would mean walking the list.
            let list = space.list_of(self.slots.get(at));
            let rank = self.lists.near_end(&self.slots, &pool, list, rank).unwrap_or_else(|| shared.tick());
            self.enlist_in(list, at, rank, new.charge);
        }
        if is_warm {
            self.warm(at, shared.tick());
        }
        pool.release(&shared.total, items, before.charge.saturating_sub(new.charge));
        old
    }

    /// Like [`Shard::exchange`] for a block that differs only in its compression. The record keeps its exact place in the
    /// eviction order.
    pub(crate) fn recompress(&mut self, shared: &Shared, at: u32, block: Block) -> Block {
        let (before, new) = self.recount(shared, at, &block);
        let slot = self.slots.get(at);
        let pool = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there").pool_of(slot);
        if slot.is_listed() {
            self.lists.recharge(PoolCharge { pool, bytes: new.charge }, before.charge, slot.list());
        }
        pool.release(&shared.total, 0, before.charge.saturating_sub(new.charge));
        self.slots.get_mut(at).block.replace(block).expect("a linked slot holds a block")
    }

    /// Updates the totals of a record's space, range and quota for another form of it. Returns the old and the new form.
    fn recount(&mut self, shared: &Shared, at: u32, block: &Block) -> (Counted, Counted) {
        let slot = self.slots.get(at);
        let (hash, number, part) = (slot.hash, slot.space, self.part_index(shared, slot.hash));
        let [before, new] = [slot.block(), block].map(|block| Counted {
            hash,
            version: block.version(),
            charge: (shared.charge)(block),
        });
        let backend = self.spaces[usize::from(number)].as_ref().expect("a used slot's space is there").backend;
        self.stubs.remove(backend, slot.block());
        self.stubs.add(backend, block);
        self.count_led(part, number, |led| {
            led.admit(0, new.charge);
            led.release(0, before.charge);
        });
        let space = self.spaces[usize::from(number)].as_mut().expect("a used slot's space is there");
        space.tally.bytes = (space.tally.bytes + new.charge).saturating_sub(before.charge);
        self.parts[part].sums.replace(number, before, new);
        (before, new)
    }

    /// Removes a record from the shard without releasing its room. The caller drops its block after unlocking.
    pub(crate) fn unlink(&mut self, shared: &Shared, at: u32) -> Unlinked {
        let slot = self.slots.get(at);
        let Slot { hash, space: number, access_count, .. } = *slot;
        let (generation, has_changed_pool) = (slot.generation(), slot.has_changed_pool());
        let (deadline_ms, accessed_at_ms, is_listed) = (slot.deadline_ms(), slot.accessed_at_ms(), slot.is_listed());
        let counted = Counted { hash, version: slot.block().version(), charge: (shared.charge)(slot.block()) };
        let part_index = self.part_index(shared, hash);
        let part = &mut self.parts[part_index];
        let space = self.spaces[usize::from(number)].as_mut().expect("a used slot's space is there");
        space.index.remove(&mut self.slots, at);
        space.tags.remove(at, self.slots.get(at).block());
        self.stubs.remove(space.backend, self.slots.get(at).block());
        if let Some(prefixes) = &mut space.prefixes {
            prefixes.remove(self.slots.get(at), at);
        }
        let (is_cleared, is_internal) = (generation != space.ordinal, space.namespace == TRANSACTIONS_NAMESPACE);
        if !is_cleared {
            space.tally.items -= 1;
            space.tally.bytes = space.tally.bytes.saturating_sub(counted.charge);
            part.sums.subtract(number, counted);
        }
        if is_listed {
            let pool = space.pool_by(has_changed_pool);
            self.lists.remove(&mut self.slots, PoolCharge { pool, bytes: counted.charge }, at);
            self.unschedule(at, self.slots.get(at).block().has_field_ttls());
        }
        if !is_cleared {
            self.count_led(part_index, number, |led| led.release(1, counted.charge));
        }
        let part = &mut self.parts[part_index];
        part.range.record_removed();
        if part.range.records() == 0 {
            // The range's last record is gone, which ends any wipe. A change of role during the wipe could not update
            // whether the range's records belong in the eviction lists, so update that now.
            let may_order = part.range.may_order();
            self.set_listed(shared, part_index, may_order, Relisting::Done);
        }
        let block = self.slots.remove(at).expect("a linked slot holds a block");
        if is_internal {
            self.note_intent_removal(hash, &block);
        }
        let record = Record { block, deadline_ms, accessed_at_ms, access_count };
        let charge = counted.charge;
        Unlinked { part: part_index, space: number, generation, has_changed_pool, is_cleared, hash, charge, record }
    }

    /// Adds a record to the eviction list of its policy.
    pub(crate) fn enlist(&mut self, at: u32, tick: u64, charge: u64) {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        self.enlist_in(space.list_of(slot), at, tick, charge);
    }

    /// Adds a record to the given eviction list of its pool.
    pub(crate) fn enlist_in(&mut self, list: usize, at: u32, tick: u64, charge: u64) {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        let pool_charge = PoolCharge { pool: space.pool_of(slot), bytes: charge };
        self.lists.add(&mut self.slots, pool_charge, at, list, tick);
    }

    /// Tells a record's eviction policy that a warm-up has written it. Does nothing if it is in no list.
    #[cold]
    pub(crate) fn warm(&mut self, at: u32, tick: u64) {
        let slot = self.slots.get(at);
        let pool = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there").pool_of(slot);
        if slot.is_listed() {
            self.lists.warm(&mut self.slots, pool, at, tick);
        }
    }

    /// Cancels the expiry of a record and of its fields.
    #[inline]
    fn unschedule(&mut self, at: u32, has_field_ttls: bool) {
        self.wheel.remove(&mut self.slots, at);
        if has_field_ttls {
            self.field_schedule.remove(at);
        }
    }

    /// Schedules the expiry of a record in the timing wheel, if it has a deadline, and that of a hash's fields.
    pub(crate) fn expire_at(&mut self, shared: &Shared, at: u32, deadline_ms: Option<u64>) {
        if let Some(wall_ms) = self.slots.get(at).block().first_field_deadline() {
            self.field_schedule.insert(at, wall_ms);
            shared.next_field_due.lower(wall_ms);
        }
        let Some(deadline) = deadline_ms else { return };
        self.wheel.insert(&mut self.slots, at, deadline);
        if deadline < self.next_due {
            self.next_due = deadline;
            shared.next_due.lower(deadline);
        }
    }

    /// Blocks a key because a record of the internal space has been stored, if that is an intent.
    #[cold]
    fn note_intent(&mut self, shared: &Shared, hash: u64, block: &Block) {
        if let Some(head) = IntentHead::read(block) {
            shared.has_tiers.fetch_or(head.names_tiers, Relaxed);
            self.holds.set_intent(hash, Some(head));
        }
    }

    /// Frees a key because a record of the internal space has been removed, if that was an intent.
    #[cold]
    fn note_intent_removal(&mut self, hash: u64, block: &Block) {
        if block.key() == INTENT_KEY {
            self.holds.set_intent(hash, None);
        }
    }
}

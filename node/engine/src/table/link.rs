//! The ways of a record into a shard and out of it. No effects: what is done here is ordered by `order` or was by another node.

use super::{
    range::{record::Record, sums::Counted},
    shard::{Shard, Shared},
    space::SpaceInfo,
};
use crate::{
    policy::PoolCharge,
    records::{Block, Slot, charge, wheel},
};

/// A new record on its way into its slot.
pub(crate) struct Incoming<'a> {
    pub hash: u64,
    pub info: &'a SpaceInfo,
    pub block: Block,
    pub deadline_ms: Option<u64>,
    pub accessed_at_ms: u64,
    pub access_count: u64,
    pub tick: u64,
    /// It replaces what was there; else it is that, counted up or with another time to live.
    pub is_new: bool,
    /// The row that it names is written, wherever rows lie.
    pub has_row: bool,
}

impl<'a> Incoming<'a> {
    /// A record that another node ordered.
    pub(crate) fn at_copy(record: Record, (info, hash): (&'a SpaceInfo, u64), tick: u64) -> Self {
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

/// A record that was unlinked.
pub(crate) struct Unlinked {
    /// Its part of the shard.
    pub part: usize,
    pub space: u16,
    /// Ordinal of its generation.
    pub generation: u16,
    /// See [`Slot::has_changed_pool`].
    pub has_changed_pool: bool,
    pub is_stale: bool,
    pub hash: u64,
    /// What it was charged; the room is still reserved.
    pub charge: u64,
    pub record: Record,
}

impl Shard {
    /// Links a new record. Its room is reserved and its key is not there.
    pub(crate) fn insert(&mut self, shared: &Shared, incoming: Incoming<'_>) {
        let Incoming { hash, info, block, deadline_ms, accessed_at_ms, access_count, tick, has_row, .. } = incoming;
        let counted = Counted { hash, version: block.version(), charge: (shared.charge)(&block) };
        let part = self.part_index(shared, hash);
        shared.entered(info, hash, &block, has_row);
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
        space.tags.insert(at, self.slots.get(at).bytes());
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

    /// Puts new bytes into the slot of a record of the current generation; in a listed range it was touched. The difference in
    /// charge is reserved already if it is positive. Returns the old bytes, to be dropped after unlocking, and by how much the
    /// charge fell.
    pub(crate) fn replace(&mut self, shared: &Shared, at: u32, incoming: Incoming<'_>) -> (Option<Block>, u64) {
        let Incoming { hash, info, block, deadline_ms, accessed_at_ms, access_count, tick, is_new, has_row } = incoming;
        let part = self.part_index(shared, hash);
        shared.entered(info, hash, &block, has_row);
        let old = self.slots.get(at).bytes();
        self.drop_other_row(shared, (info.number, hash), old, &block);
        if old.is_dirty() && !block.is_dirty() {
            self.drop_journal_row(shared, (info.number, hash), old);
        }
        let gone = Counted { hash, version: old.version(), charge: (shared.charge)(old) };
        let new = Counted { hash, version: block.version(), charge: (shared.charge)(&block) };
        self.count_led(part, info.number, |led| {
            led.admit(0, new.charge);
            led.release(0, gone.charge);
        });
        let space = self.spaces[usize::from(info.number)].as_mut().expect("a used slot's space is there");
        space.tags.replace(at, old, &block);
        space.tally.bytes = space.tally.bytes + new.charge - gone.charge;
        let part = &mut self.parts[part];
        part.sums.replace(info.number, gone, new);
        let is_listed = part.is_listed;
        let slot = self.slots.get_mut(at);
        slot.set_accessed_at_ms(accessed_at_ms);
        slot.access_count = u32::try_from(access_count).unwrap_or(u32::MAX);
        let old = slot.block.replace(block);
        if is_listed {
            let slot = self.slots.get(at);
            let (list, pool) = (space.list_for(slot.bytes(), deadline_ms.is_some()), space.pool_of(slot));
            self.lists.prepare(&mut self.slots, PoolCharge { pool, bytes: gone.charge }, at, list);
            self.wheel.remove(&mut self.slots, at);
            self.expire_at(shared, at, deadline_ms);
            let space = self.spaces[usize::from(info.number)].as_ref().expect("a used slot's space is there");
            let pool_charge = PoolCharge { pool: space.pool_of(self.slots.get(at)), bytes: new.charge };
            self.lists.renew(&mut self.slots, pool_charge, gone.charge, at, list, (tick, is_new));
        } else {
            self.slots.set_rank(at, tick);
            self.slots.get_mut(at).set_deadline_ms(deadline_ms.map_or(0, wheel::clamped));
        }
        (old, gone.charge.saturating_sub(new.charge))
    }

    /// Puts another form of the same record into its slot. Room that it takes in addition is reserved already; what it no longer takes is
    /// given back. Returns the bytes that were there, to be dropped after unlocking.
    pub(crate) fn exchange(&mut self, shared: &Shared, at: u32, block: Block) -> Block {
        let slot = self.slots.get(at);
        let (hash, number, rank, old) = (slot.hash, slot.space, self.slots.rank(at), slot.bytes());
        let items = charge::items(old).saturating_sub(charge::items(&block));
        let gone = Counted { hash, version: old.version(), charge: (shared.charge)(old) };
        let new = Counted { hash, version: block.version(), charge: (shared.charge)(&block) };
        let part_index = self.part_index(shared, hash);
        self.count_led(part_index, number, |led| {
            led.admit(0, new.charge);
            led.release(0, gone.charge);
        });
        let space = self.spaces[usize::from(number)].as_mut().expect("a used slot's space is there");
        space.tally.bytes = space.tally.bytes + new.charge - gone.charge;
        let pool = space.pool_of(self.slots.get(at)).clone();
        let part = &mut self.parts[part_index];
        part.sums.replace(number, gone, new);
        let is_listed = part.is_listed;
        if is_listed {
            self.lists.take(&mut self.slots, PoolCharge { pool: &pool, bytes: gone.charge }, at);
        }
        let old = self.slots.get_mut(at).block.replace(block).expect("a linked slot holds a block");
        if is_listed {
            self.enlist(at, rank, new.charge);
        }
        pool.release(&shared.total, items, gone.charge.saturating_sub(new.charge));
        old
    }

    /// Unlinks a record; its room stays reserved. The bytes are to be dropped after unlocking.
    pub(crate) fn unlink(&mut self, shared: &Shared, at: u32) -> Unlinked {
        let slot = self.slots.get(at);
        let Slot { hash, space: number, access_count, .. } = *slot;
        let (generation, has_changed_pool) = (slot.generation(), slot.has_changed_pool());
        let (deadline_ms, accessed_at_ms) = (slot.deadline_ms(), slot.accessed_at_ms());
        let counted = Counted { hash, version: slot.bytes().version(), charge: (shared.charge)(slot.bytes()) };
        let part_index = self.part_index(shared, hash);
        let part = &mut self.parts[part_index];
        let space = self.spaces[usize::from(number)].as_mut().expect("a used slot's space is there");
        space.index.remove(&mut self.slots, at);
        space.tags.remove(at, self.slots.get(at).bytes());
        let is_stale = generation != space.ordinal;
        if !is_stale {
            space.tally.items -= 1;
            space.tally.bytes -= counted.charge;
            part.sums.subtract(number, counted);
        }
        if part.is_listed {
            let pool = space.pool_by(has_changed_pool);
            self.lists.take(&mut self.slots, PoolCharge { pool, bytes: counted.charge }, at);
            self.wheel.remove(&mut self.slots, at);
        }
        if !is_stale {
            self.count_led(part_index, number, |led| led.release(1, counted.charge));
        }
        let part = &mut self.parts[part_index];
        part.range.record_removed();
        if part.range.records() == 0 {
            // A wipe may have ended, and with it what kept the range from being listed as its role demands.
            let may_order = part.range.may_order();
            self.set_listed(shared, part_index, may_order);
        }
        let block = self.slots.remove(at).expect("a linked slot holds a block");
        let record = Record { block, deadline_ms, accessed_at_ms, access_count };
        let charge = counted.charge;
        Unlinked { part: part_index, space: number, generation, has_changed_pool, is_stale, hash, charge, record }
    }

    /// Puts a record into its list.
    pub(crate) fn enlist(&mut self, at: u32, tick: u64, charge: u64) {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        self.enlist_in(space.list_of(slot), at, tick, charge);
    }

    /// Puts a record into a list of its pool.
    pub(crate) fn enlist_in(&mut self, list: usize, at: u32, tick: u64, charge: u64) {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        let pool_charge = PoolCharge { pool: space.pool_of(slot), bytes: charge };
        self.lists.add(&mut self.slots, pool_charge, at, list, tick);
    }

    /// Puts a listed record with a deadline into the wheel.
    pub(crate) fn expire_at(&mut self, shared: &Shared, at: u32, deadline_ms: Option<u64>) {
        let Some(deadline) = deadline_ms else { return };
        self.wheel.insert(&mut self.slots, at, deadline);
        if deadline < self.next_due {
            self.next_due = deadline;
            shared.next_due.lower(deadline);
        }
    }
}

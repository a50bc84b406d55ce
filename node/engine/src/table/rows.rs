//! What the table tells of rows, whenever a record comes, changes or goes.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{Version, config::Backend, value::Stub};

use super::{
    shard::{Shard, Shared},
    space::SpaceInfo,
};
use crate::records::{Block, DroppedRow, Reason, RecordLocation, Rows, STUB_BYTES, Slot};

impl Shared {
    /// A record comes into the table.
    #[inline(always)]
    pub(crate) fn entered(&self, info: &SpaceInfo, hash: u64, block: &Block, has_row: bool) {
        if block.has_row() || self.local.has(info.backend) {
            self.entered_with_row(info, hash, block, has_row);
        }
    }

    /// It has a row, or is to get one on this node's disk.
    fn entered_with_row(&self, info: &SpaceInfo, hash: u64, block: &Block, has_row: bool) {
        let in_tiers = block.is_in_tiers();
        if in_tiers {
            self.has_tiers.store(true, Relaxed);
        }
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        let is_dirty = block.is_dirty();
        if is_dirty {
            self.dirty.add(location);
        }
        let lacks_row = !in_tiers || is_dirty || (block.is_cached() && !has_row);
        if lacks_row && self.local.has_row_of(info.backend, block) {
            self.local.add_unwritten(location);
        }
    }

    /// Notes a row that no record names any more. `after`: see [`DroppedRow`].
    pub(crate) fn drop_one(
        &self,
        rows: Rows,
        location: RecordLocation,
        (block, stamp): (&Block, Version),
        (reason, after): (Reason, u64),
    ) {
        let in_tiers = block.is_in_tiers();
        let block = if block.value().len() > STUB_BYTES { block.without_value() } else { block.clone() };
        self.dropped.add(rows, DroppedRow { location, block, stamp, number: 0, in_tiers, after }, reason);
    }
}

impl Shard {
    /// Notes the row of a record that went. What a backend keeps that all nodes share its primary removes, what is on this node's own
    /// disk this node.
    pub(crate) fn drop_row(
        &self,
        shared: &Shared,
        (number, hash): (u16, u64),
        block: &Block,
        (reason, after): (Reason, u64),
    ) {
        let Some(space) = &self.spaces[usize::from(number)] else { return };
        let (namespace, backend) = (space.namespace, space.backend);
        let is_plain = backend == Backend::Memory && !shared.local.has(backend);
        if is_plain && !shared.has_tiers.load(Relaxed) {
            return;
        }
        if block.is_dirty() {
            self.drop_journal_row(shared, (number, hash), block);
        }
        let in_tiers = block.is_in_tiers();
        let is_local = if in_tiers { shared.local.has_tiers(backend) } else { shared.local.has(backend) };
        let is_mine = || reason != Reason::Wiped && self.parts[self.part_index(shared, hash)].range.is_primary();
        let stamp = match block.stub() {
            Some(stub) if is_local || is_mine() => stub.stamp,
            None if is_local => shared.local.last_row(),
            _ => return,
        };
        shared.drop_one(backend.into(), RecordLocation { namespace, backend, hash }, (block, stamp), (reason, after));
    }

    /// Notes the row of a record that is overwritten by one whose row, if it has any, does not take its place: where a backend keeps
    /// records in two tiers apart from others.
    pub(crate) fn drop_other_row(&self, shared: &Shared, location: (u16, u64), old: &Block, new: &Block) {
        if shared.has_tiers.load(Relaxed) && old.is_in_tiers() != new.is_in_tiers() {
            let backend = self.spaces[usize::from(location.0)].as_ref().map(|space| space.backend);
            if backend.is_some_and(|backend| backend == Backend::Memory || shared.local.has(backend)) {
                self.drop_row(shared, location, old, (Reason::Deleted, new.version().seq));
            }
        }
    }

    /// Notes that a record is dirty no more, which is linked no more or has another form by now: its row in the journal is to go.
    pub(crate) fn drop_journal_row(&self, shared: &Shared, (space, hash): (u16, u64), block: &Block) {
        let (Some(stub), Some(own)) = (block.stub(), &self.spaces[usize::from(space)]) else { return };
        let location = RecordLocation { namespace: own.namespace, backend: own.backend, hash };
        let is_other = |at: u32| {
            let other = self.slots.get(at).bytes();
            other.is_dirty() && other.key_bytes() != block.key_bytes()
        };
        // Another key may have the same hash.
        if !self.at_hash(space, hash).any(is_other) {
            shared.dirty.locations.lock().remove(&location);
            shared.local.needs_no_row(location);
        }
        shared.drop_one(Rows::Journal, location, (block, stub.stamp), (Reason::Deleted, 0));
    }

    /// The slots of a space with this hash.
    pub(crate) fn at_hash(&self, number: u16, hash: u64) -> impl Iterator<Item = u32> + '_ {
        let chain = self.space_at(number).map(|space| space.index.chain(&self.slots, space.index.bucket_of(hash)));
        chain.into_iter().flatten().filter(move |at| self.slots.get(*at).hash == hash)
    }

    /// True for a record whose value this node would have to read first: from its own disk, or of two tiers.
    pub(crate) fn lacks_value(&self, shared: &Shared, slot: &Slot) -> bool {
        self.local_stub(shared, slot).is_some() || slot.bytes().is_uncached()
    }

    /// The stub of a record whose value is on this node's disk.
    pub(crate) fn local_stub(&self, shared: &Shared, slot: &Slot) -> Option<Stub> {
        let (space, block) = (self.spaces[usize::from(slot.space)].as_ref()?, slot.bytes());
        block.absent().filter(|_| shared.local.has_row_of(space.backend, block))
    }

    /// Where a record is.
    pub(crate) fn location_of(&self, slot: &Slot) -> Option<RecordLocation> {
        let space = self.spaces[usize::from(slot.space)].as_ref()?;
        Some(RecordLocation { namespace: space.namespace, backend: space.backend, hash: slot.hash })
    }
}

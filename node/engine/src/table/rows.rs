//! Tracks which backend rows must be written or deleted when a record is inserted, replaced or removed.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{Version, config::Backend, value::Stub};

use super::{
    shard::{Shard, Shared},
    space::SpaceInfo,
};
use crate::records::{Block, DroppedRow, Reason, RecordLocation, Rows, STUB_BYTES, Slot};

impl Shared {
    /// Registers the row of a record that is being inserted into the table, if it needs one.
    #[inline(always)]
    pub(crate) fn register_row(&self, info: &SpaceInfo, hash: u64, block: &Block, has_row: bool) {
        if block.has_row() || self.local.has(info.backend) {
            self.register_backed_record(info, hash, block, has_row);
        }
    }

    /// Registers a record that has a row in a backend, or needs one on this node's disk.
    fn register_backed_record(&self, info: &SpaceInfo, hash: u64, block: &Block, has_row: bool) {
        let in_tiers = block.is_in_tiers();
        if in_tiers {
            self.has_tiers.store(true, Relaxed);
        }
        if block.is_placeholder() {
            self.has_placeholders.store(true, Relaxed);
        }
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        let is_dirty = block.is_dirty();
        if is_dirty {
            self.dirty.add(location);
        }
        let lacks_row = !in_tiers || is_dirty || (block.is_cached() && (!has_row || info.defers_rows));
        if self.note_row(info, block) && lacks_row {
            self.local.add_unwritten(location);
        }
    }

    /// Records that a space has had the row of this record. Returns whether the row is on this node's disk.
    pub(crate) fn note_row(&self, info: &SpaceInfo, block: &Block) -> bool {
        let is_local = self.local.has_row_of(info.backend, block);
        info.seen_rows.any.store(true, Relaxed);
        info.seen_rows.local.fetch_or(is_local, Relaxed);
        is_local
    }

    /// Queues an orphaned row for deletion. `after` is the sequence number that must be committed first; see
    /// [`DroppedRow`].
    pub(crate) fn queue_orphan(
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
    /// Queues the rows of a removed record for deletion. Each node deletes those on its own disk, and the primary those in
    /// shared backends. The replicas do that too if the primary's death must not leave the row behind.
    ///
    /// A cleared record has no `reason`. Nobody waits for its rows, because they carry their old generation.
    pub(crate) fn drop_row(
        &self,
        shared: &Shared,
        (number, hash): (u16, u64),
        block: &Block,
        (reason, after): (Option<Reason>, u64),
    ) {
        let Some(space) = &self.spaces[usize::from(number)] else { return };
        let (namespace, backend) = (space.namespace, space.backend);
        let is_plain = backend == Backend::Memory && !shared.local.has(backend);
        if is_plain && !shared.has_tiers.load(Relaxed) {
            return;
        }
        let location = RecordLocation { namespace, backend, hash };
        // A row normally expires with its record. But if this record's row was never written, the key's previous row
        // is still there, and a later delete or invalidation must wait until it is gone.
        let reason = match reason {
            Some(Reason::Expired) if block.is_dirty() || shared.local.is_unwritten(location) => Reason::Deleted,
            reason => reason.unwrap_or(Reason::Expired),
        };
        let is_local = if block.is_in_tiers() { shared.local.has_tiers(backend) } else { shared.local.has(backend) };
        let is_for_replicas = (block.is_dirty() && reason.needs_row_deleted()) || reason == Reason::Invalidated;
        let is_mine = || {
            reason != Reason::Wiped && (is_for_replicas || self.parts[self.part_index(shared, hash)].range.is_primary())
        };
        let stamp = match block.stub() {
            Some(stub) => (is_local || is_mine()).then_some(stub.stamp),
            None => is_local.then(|| shared.local.last_row()),
        };
        // A delete removes the backend's row first, but an invalidation only queues it.
        let lacks_journal = reason == Reason::Invalidated && block.is_dirty() && shared.local.is_unwritten(location);
        if lacks_journal {
            shared.local.invalidated.lock().insert(location, block.clone());
        }
        if let Some(stamp) = stamp {
            shared.queue_orphan(backend.into(), location, (block, stamp), (reason, after));
        }
        // The journal's row is queued last, because it stays for as long as the backend's row is queued.
        if block.is_dirty() {
            self.drop_journal_row(shared, (number, hash), block);
        }
        if lacks_journal {
            shared.local.add_unwritten(location);
        }
    }

    /// Queues an overwritten record's row for deletion if the new record will not overwrite that row. This happens when
    /// only one of the two records is write-through or write-behind, and the backend stores the rows of such records
    /// separately.
    pub(crate) fn drop_other_row(&self, shared: &Shared, location: (u16, u64), old: &Block, new: &Block) {
        if shared.has_tiers.load(Relaxed) && old.is_in_tiers() != new.is_in_tiers() {
            let backend = self.spaces[usize::from(location.0)].as_ref().map(|space| space.backend);
            if backend.is_some_and(|backend| backend == Backend::Memory || shared.local.has(backend)) {
                self.drop_row(shared, location, old, (Some(Reason::Deleted), new.version().seq));
            }
        }
    }

    /// Queues a write-behind record's journal row for deletion, after the record has been flushed, replaced or removed.
    pub(crate) fn drop_journal_row(&self, shared: &Shared, (space, hash): (u16, u64), block: &Block) {
        let (Some(stub), Some(own)) = (block.stub(), &self.spaces[usize::from(space)]) else { return };
        let location = RecordLocation { namespace: own.namespace, backend: own.backend, hash };
        let is_other = |at: u32| {
            let other = self.slots.get(at).block();
            other.is_dirty() && other.key_bytes() != block.key_bytes()
        };
        // The location stays dirty if another dirty key has the same hash.
        if !self.at_hash(space, hash).any(is_other) {
            shared.dirty.locations.lock().remove(&location);
            shared.local.needs_no_row(location);
        }
        // While a backend is down, a row that waits for it must not hold up those who wait for the whole journal.
        let reason = if shared.dropped.has(own.backend, location) { Reason::Evicted } else { Reason::Deleted };
        shared.queue_orphan(Rows::Journal, location, (block, stub.stamp), (reason, 0));
    }

    /// Returns the slots of a space that have this hash.
    pub(crate) fn at_hash(&self, number: u16, hash: u64) -> impl Iterator<Item = u32> + '_ {
        let chain = self.space_at(number).map(|space| space.index.chain(&self.slots, space.index.bucket_of(hash)));
        chain.into_iter().flatten().filter(move |at| self.slots.get(*at).hash == hash)
    }

    /// Returns whether a record's value must be loaded before use, either from this node's disk or, for a write-through
    /// or write-behind record, from its backend.
    pub(crate) fn lacks_value(&self, shared: &Shared, slot: &Slot) -> bool {
        self.local_stub(shared, slot).is_some() || slot.block().is_uncached()
    }

    /// Returns a record's stub if its value is on this node's disk and not in memory.
    pub(crate) fn local_stub(&self, shared: &Shared, slot: &Slot) -> Option<Stub> {
        let (space, block) = (self.spaces[usize::from(slot.space)].as_ref()?, slot.block());
        block.absent().filter(|_| shared.local.has_row_of(space.backend, block))
    }

    /// Returns the namespace, backend and hash of the record in a slot.
    pub(crate) fn location_of(&self, slot: &Slot) -> Option<RecordLocation> {
        let space = self.spaces[usize::from(slot.space)].as_ref()?;
        Some(RecordLocation { namespace: space.namespace, backend: space.backend, hash: slot.hash })
    }
}

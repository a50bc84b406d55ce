//! Queues the writes and deletions of rows that [`StoredState`] decides on when a record is inserted, replaced or removed.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{Version, config::Backend, fail_point::FailPoint, value::Stub};

use super::{
    shard::{Shard, Shared},
    space::SpaceInfo,
};
use crate::records::{
    Block, Deletion, DroppedRow, Reason, RecordLocation, Rows, STUB_BYTES, Slot, StoredEvent, StoredState,
};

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
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        self.note_row(info, block);
        let state = self.local.state(location, block);
        let actions = state.on(StoredEvent::Stored { has_row: has_row && !info.defers_rows });
        let is_pinned = StoredState { is_unwritten: true, ..state }.on(StoredEvent::Considered).is_pinned;
        let mut pinned_bytes = if is_pinned { (self.charge)(block) } else { 0 };
        if actions.flushes {
            self.dirty.add(location, std::mem::take(&mut pinned_bytes));
        }
        if actions.writes_row {
            self.local.add_unwritten(location, pinned_bytes);
        }
    }

    /// Records that this node and a space have had the row of this record.
    pub(crate) fn note_row(&self, info: &SpaceInfo, block: &Block) {
        if block.is_in_tiers() {
            self.has_tiers.store(true, Relaxed);
        }
        if block.is_placeholder() {
            self.has_placeholders.store(true, Relaxed);
        }
        self.has_rows.store(true, Relaxed);
        info.seen_rows.any.store(true, Relaxed);
        info.seen_rows.local.fetch_or(self.local.has_row_of(info.backend, block), Relaxed);
    }

    /// Queues an orphaned row for deletion. `after` is the sequence number that must be committed first; see
    /// [`DroppedRow`].
    pub(crate) fn queue_orphan(
        &self,
        rows: Rows,
        location: RecordLocation,
        (block, stamp): (&Block, Version),
        (deletion, after): (Deletion, u64),
    ) {
        let in_tiers = block.is_in_tiers();
        let block = if block.value().len() > STUB_BYTES || block.structure().is_some() {
            block.without_value()
        } else {
            block.clone()
        };
        self.dropped.add(rows, DroppedRow { location, block, stamp, number: 0, in_tiers, after }, deletion);
    }
}

impl Shard {
    /// Returns whether a record's value must stay in memory, because a store does not have it yet.
    #[inline]
    pub(crate) fn is_pinned(&self, shared: &Shared, slot: &Slot) -> bool {
        let block = slot.block();
        let state = || Some(shared.local.state(self.location_of(slot)?, block));
        block.has_row() && state().is_some_and(|state| state.on(StoredEvent::Considered).is_pinned)
    }

    /// Returns whether an eviction must leave a record alone. `spares_stored` is the result of
    /// [`Engine::spares_stored_items`](super::Engine::spares_stored_items).
    pub(crate) fn is_spared(&self, shared: &Shared, slot: &Slot, spares_stored: bool) -> bool {
        self.is_pinned(shared, slot) || (spares_stored && slot.block().is_uncached())
    }

    /// Queues the rows of a removed record for deletion. A cleared record has no `reason`.
    pub(crate) fn drop_row(
        &self,
        shared: &Shared,
        (number, hash): (u16, u64),
        block: &Block,
        removal: (Option<Reason>, u64),
    ) {
        let Some(space) = &self.spaces[usize::from(number)] else { return };
        let (namespace, backend) = (space.namespace, space.backend);
        let is_plain = backend == Backend::Memory && !shared.local.has(backend);
        if !is_plain || shared.has_tiers.load(Relaxed) {
            let location = RecordLocation { namespace, backend, hash };
            self.drop_rows(shared, (number, location), (block, shared.local.state(location, block)), removal);
        }
    }

    /// Like [`Shard::drop_row`], for a dirty record that was invalidated before it entered the table.
    pub(crate) fn drop_unseen_row(&self, shared: &Shared, (info, hash): (&SpaceInfo, u64), block: &Block) {
        if FailPoint::ForgetUnseenWrites.is_set() {
            return;
        }
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        shared.note_row(info, block);
        shared.dirty.is_used.store(true, Relaxed);
        let state = StoredState { is_unwritten: true, ..shared.local.state(location, block) };
        self.drop_rows(shared, (info.number, location), (block, state), (Some(Reason::Invalidated), 0));
    }

    /// Like [`Shard::drop_row`], for a stored record that was removed before it entered the table. It has no row on this
    /// node's disk, but the primary may have written one to a shared backend.
    pub(crate) fn drop_unseen_shared_row(
        &self,
        shared: &Shared,
        (info, hash): (&SpaceInfo, u64),
        block: &Block,
        reason: Reason,
    ) {
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        let state = shared.local.state(location, block);
        if !state.is_local {
            shared.note_row(info, block);
            self.drop_rows(shared, (info.number, location), (block, state), (Some(reason), 0));
        }
    }

    fn drop_rows(
        &self,
        shared: &Shared,
        (number, location): (u16, RecordLocation),
        (block, state): (&Block, StoredState),
        (reason, after): (Option<Reason>, u64),
    ) {
        let is_primary = self.parts[self.part_index(shared, location.hash)].range.is_primary();
        // A write or delete removes a stale record as an expired one, but its row lasts until the stale window ends.
        let reason = reason
            .map(|reason| if reason == Reason::Expired && block.stale_ms() > 0 { Reason::Deleted } else { reason });
        let actions = state.on(StoredEvent::Removed { reason, is_primary });
        if actions.hides_row {
            shared.local.add_invalidated(location, block.clone());
        }
        if let Some(deletion) = actions.deletes_row {
            let stamp = block.stub().map_or_else(|| shared.local.last_row(), |stub| stub.stamp);
            shared.queue_orphan(location.backend.into(), location, (block, stamp), (deletion, after));
        }
        // The journal's row is queued last, because it stays for as long as the backend's row is queued.
        if actions.deletes_journal_row {
            self.drop_journal_row(shared, (number, location), block);
        }
        if actions.hides_row {
            shared.local.add_unwritten(location, (shared.charge)(block));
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

    /// Ends the wait of a dirty record that has been flushed, or replaced by a record that is not dirty.
    pub(crate) fn end_flush(&self, shared: &Shared, (number, hash): (u16, u64), block: &Block) {
        let Some(space) = &self.spaces[usize::from(number)] else { return };
        let location = RecordLocation { namespace: space.namespace, backend: space.backend, hash };
        if shared.local.state(location, block).on(StoredEvent::Flushed).deletes_journal_row {
            self.drop_journal_row(shared, (number, location), block);
        }
    }

    fn drop_journal_row(&self, shared: &Shared, (number, location): (u16, RecordLocation), block: &Block) {
        let Some(stub) = block.stub() else { return };
        let is_other = |at: u32| {
            let other = self.slots.get(at).block();
            other.is_dirty() && other.key_bytes() != block.key_bytes()
        };
        // The location stays dirty if another dirty key has the same hash.
        if !self.at_hash(number, location.hash).any(is_other) {
            shared.dirty.remove(location);
            shared.local.needs_no_row(location);
        }
        // While a backend is down, a row that waits for it must not hold up those who wait for the whole journal.
        let deletion = if shared.dropped.has(location.backend, location) { Deletion::Owed } else { Deletion::Awaited };
        shared.queue_orphan(Rows::Journal, location, (block, stub.stamp), (deletion, 0));
    }

    /// Returns the slots of a space that have this hash.
    pub(crate) fn at_hash(&self, number: u16, hash: u64) -> impl Iterator<Item = u32> + '_ {
        let chain = self.space_at(number).map(|space| space.index.chain(&self.slots, space.index.bucket_of(hash)));
        chain.into_iter().flatten().filter(move |at| self.slots.get(*at).hash == hash)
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

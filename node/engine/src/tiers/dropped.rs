//! The queue of orphaned rows, which no record refers to any more and which the node must delete from their backends.

use std::ops::RangeInclusive;

use ringhold_model::{
    config::Backend,
    value::{Kind, Stub},
    wire::NewRecord,
};

use crate::{
    records::{Block, Deletion, DroppedRow, RecordLocation, Rows},
    table::Engine,
};

impl Engine {
    /// Removes and returns at most `max` orphaned rows. Rows whose removal is still uncommitted stay queued, because
    /// readers can still see them. A journal's row stays until the backend's row is gone, because it hides that row after a
    /// restart.
    ///
    /// The caller deletes the rows from the backend and then calls [`Engine::rows_gone`].
    pub fn take_dropped(&self, of: impl Into<Rows>, max: usize) -> Vec<DroppedRow> {
        let (of, mut deletable) = (of.into(), Vec::new());
        let queue = || self.shared.dropped.of(of);
        for list in Backend::ALL.iter().copied().filter(|_| of == Rows::Journal).map(Some).chain([None]) {
            // Rows that go back into their list are counted, so that a long list of them costs little in each call.
            let (mut unseen, mut returned) = (queue().waiting_for(list).len(), 0);
            while unseen > 0 && deletable.len() < max && returned < max {
                let Some(row) = queue().waiting_for(list).pop_front() else { break };
                unseen -= 1;
                let backend = row.location.backend;
                let hidden = (of == Rows::Journal && self.has_dropped(backend, row.location)).then_some(backend);
                if hidden.is_none() && self.is_removal_committed(&row) {
                    deletable.push(row);
                    continue;
                }
                let mut queue = queue();
                if hidden.is_some() {
                    // The backend's row may have been queued after this one. Those who wait for the whole journal must
                    // not wait for it.
                    queue.open.remove(&row.number);
                }
                returned += usize::from(hidden == list);
                queue.waiting_for(hidden).push_back(row);
            }
        }
        deletable
    }

    fn is_removal_committed(&self, row: &DroppedRow) -> bool {
        row.after == 0 || {
            let shard = self.shard_of(row.location.hash).lock();
            let range = &shard.parts[shard.part_index(&self.shared, row.location.hash)].range;
            !range.is_primary() || range.committed() >= row.after
        }
    }

    /// Queues a row on this node's disk that gets no record after a restart, so that later removals wait for it. A row of the
    /// journal takes the backend's older row with it.
    pub fn discard_row(&self, location: RecordLocation, key: &str, stub: Stub) {
        let (shared, view) = (&self.shared, self.view.load());
        let block = Block::build(key, &NewRecord { form: stub.into(), ..NewRecord::new(b"0", Kind::Json) }, 0);
        let Some((info, block)) = view.space(location.namespace, location.backend).zip(block) else { return };
        shared.note_row(info, &block);
        shared.queue_orphan(location.backend.into(), location, (&block, stub.stamp), (Deletion::Awaited, 0));
        if block.is_dirty() {
            shared.queue_orphan(Rows::Journal, location, (&block, stub.stamp), (Deletion::Owed, 0));
        }
    }

    /// Records that these rows have been deleted from the backend.
    pub fn rows_gone(&self, of: impl Into<Rows>, rows: &[DroppedRow]) {
        // This comes first, so that no row is written to the journal after its deletion has begun.
        for row in rows.iter().filter(|row| row.block.is_dirty()) {
            self.shared.local.forget_invalidated(row.location, row.stamp);
        }
        let mut queue = self.shared.dropped.of(of);
        for row in rows {
            queue.open.remove(&row.number);
            queue.locations.remove(&(row.location, row.number));
        }
    }

    /// Returns the sequence number that the next row in this deletion queue will get. Pass it to
    /// [`Engine::are_rows_gone`] to check on the rows that have been queued so far.
    pub fn next_dropped(&self, of: impl Into<Rows>) -> u64 {
        self.shared.dropped.of(of).next
    }

    /// Returns whether all queued rows with numbers below `before` have been deleted. Only the rows of items that a
    /// client has removed count.
    pub fn are_rows_gone(&self, of: impl Into<Rows>, before: u64) -> bool {
        let queue = self.shared.dropped.of(of);
        queue.lost == queue.swept && queue.open.first().is_none_or(|first| *first >= before)
    }

    /// Like [`Engine::are_rows_gone`], for the rows at some locations that a restart would restore. It does not consider
    /// [lost rows](Engine::lost_rows).
    pub fn are_rows_gone_at(&self, of: Rows, locations: &RangeInclusive<RecordLocation>, before: u64) -> bool {
        !self.shared.dropped.has_in(of, locations, before)
    }

    /// Returns whether the backend's row at a location, if it has one, is about to be replaced or deleted.
    pub fn has_outdated_row(&self, location: RecordLocation) -> bool {
        // A removal queues the row before its location stops being dirty, so this order misses none.
        self.is_dirty(location) || self.has_dropped(location.backend, location)
    }

    /// Returns how many rows of removed or evicted items were not queued because the queue was full. Only a
    /// sweep of the backend deletes such rows. Returns `None` if sweeps have already deleted all of them.
    pub fn lost_rows(&self, of: impl Into<Rows>) -> Option<u64> {
        let queue = self.shared.dropped.of(of);
        (queue.lost != queue.swept).then_some(queue.lost)
    }

    /// Records a completed sweep of the backend. `lost` is the result of [`Engine::lost_rows`] at the start of that
    /// sweep.
    pub fn rows_swept(&self, of: impl Into<Rows>, lost: u64) {
        self.shared.dropped.of(of).swept = lost;
    }

    /// Returns whether the backend may still have the row of a record that was removed from this location.
    pub fn has_dropped(&self, of: impl Into<Rows>, location: RecordLocation) -> bool {
        self.shared.dropped.has(of, location)
    }
}

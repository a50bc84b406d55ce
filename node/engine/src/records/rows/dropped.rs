//! Queues orphaned rows, which no record refers to any more, for deletion from their backends.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::RangeInclusive,
};

use parking_lot::{Mutex, MutexGuard};
use ringhold_model::{Version, config::Backend};

use super::{Deletion, RecordLocation};
use crate::records::block::Block;

/// The queue length at which bulk removals pause, and at which rows of expired or wiped records are no longer queued.
const WAITING_MAX: usize = 65_536;
/// The hard limit on the queue length. It is above `WAITING_MAX`, because single deletes and replicated removals cannot
/// pause and keep adding rows. Rows that do not fit are left to a sweep of the backend.
const KEPT_MAX: usize = 4 * WAITING_MAX;

/// Selects a deletion queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rows {
    /// The rows of a backend's items.
    Of(Backend),
    /// The rows in the write-behind journal.
    Journal,
}

impl From<Backend> for Rows {
    fn from(backend: Backend) -> Self {
        Self::Of(backend)
    }
}

impl Rows {
    const fn number(self) -> usize {
        match self {
            Self::Of(backend) => backend as usize,
            Self::Journal => Backend::ALL.len(),
        }
    }
}

/// A row that is to be deleted.
#[derive(Clone, Debug)]
pub struct DroppedRow {
    /// The location of the record that referred to the row.
    pub location: RecordLocation,
    /// The block of the record that referred to the row. It supplies the row's key.
    pub block: Block,
    /// The row's stamp. An older row of the same key is deleted too.
    pub stamp: Version,
    /// The row's sequence number in the deletion queue.
    pub number: u64,
    /// Whether the item was a write-through or write-behind item.
    pub in_tiers: bool,
    /// The sequence number of the removal in its range's history, or 0 if there is nothing to wait for. The row must
    /// stay until the removal is committed, because reads see the old record until then.
    pub after: u64,
}

/// One deletion queue for each value of [`Rows`]. Written under the shard locks.
#[derive(Debug, Default)]
pub(crate) struct Dropped([Mutex<Queue>; Backend::ALL.len() + 1]);

#[derive(Debug, Default)]
pub(crate) struct Queue {
    rows: VecDeque<DroppedRow>,
    /// For each backend, the journal's rows that were found to hide one of its rows. They wait apart, so that the outage
    /// of one backend delays no other rows.
    hiding: [VecDeque<DroppedRow>; Backend::ALL.len()],
    /// The sequence number for the next row.
    pub next: u64,
    /// The sequence numbers of the rows that are not deleted from the backend yet, although a client has removed their
    /// items.
    pub open: BTreeSet<u64>,
    /// The locations and sequence numbers of the queued rows that a restart would restore as items if they were not
    /// deleted first.
    pub locations: BTreeSet<(RecordLocation, u64)>,
    /// The number of rows of removed or evicted items that were not queued because the queue was full. Only a
    /// sweep of the backend deletes them.
    pub lost: u64,
    /// The value of `lost` when the last completed sweep of the backend began. That many of those rows are gone.
    pub swept: u64,
}

impl Queue {
    /// Returns the rows that wait for a backend, or else those that wait for none.
    pub(crate) fn waiting_for(&mut self, backend: Option<Backend>) -> &mut VecDeque<DroppedRow> {
        backend.map_or(&mut self.rows, |backend| &mut self.hiding[backend as usize])
    }

    fn len(&self) -> usize {
        self.rows.len() + self.hiding.iter().map(VecDeque::len).sum::<usize>()
    }
}

impl Dropped {
    /// Whether a row at this location is still waiting to be deleted.
    pub(crate) fn has(&self, of: impl Into<Rows>, location: RecordLocation) -> bool {
        self.has_in(of, &(location..=location), u64::MAX)
    }

    /// Whether a row at these locations, with a sequence number below `before`, is still waiting to be deleted.
    pub(crate) fn has_in(&self, of: impl Into<Rows>, locations: &RangeInclusive<RecordLocation>, before: u64) -> bool {
        let rows = (*locations.start(), 0)..=(*locations.end(), u64::MAX);
        self.of(of).locations.range(rows).any(|(_, number)| *number < before)
    }

    pub(crate) fn of(&self, rows: impl Into<Rows>) -> MutexGuard<'_, Queue> {
        self.0[rows.into().number()].lock()
    }

    pub(crate) fn add(&self, rows: Rows, mut row: DroppedRow, deletion: Deletion) {
        let mut queue = self.of(rows);
        if queue.len() >= if deletion == Deletion::Optional { WAITING_MAX } else { KEPT_MAX } {
            queue.lost +=
                u64::from(deletion == Deletion::Awaited || (deletion == Deletion::Owed && rows != Rows::Journal));
            return;
        }
        row.number = queue.next;
        queue.next += 1;
        if deletion == Deletion::Awaited {
            queue.open.insert(row.number);
        }
        if deletion != Deletion::Optional {
            queue.locations.insert((row.location, row.number));
        }
        queue.rows.push_back(row);
    }

    /// Whether the queue is short enough for a bulk removal to continue.
    pub(crate) fn has_room(&self, of: impl Into<Rows>) -> bool {
        self.of(of).len() < WAITING_MAX
    }
}

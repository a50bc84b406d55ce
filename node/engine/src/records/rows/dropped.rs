//! Rows of backends outside that no record names any more, on their way to whoever removes them there.

use std::collections::{BTreeSet, VecDeque};

use parking_lot::{Mutex, MutexGuard};
use ringhold_model::{Version, config::Backend};

use super::RecordLocation;
use crate::records::{block::Block, reason::Reason};

/// Rows of a backend that wait before removals of many records do.
const WAITING_MAX: usize = 65_536;
/// Most rows that wait: copies cannot refuse what is removed, and single records are not held up. A sweep of the backend finds the others.
const KEPT_MAX: usize = 4 * WAITING_MAX;

/// Whose rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rows {
    /// Those of a backend's items.
    Of(Backend),
    /// Those in the journal of what backends do not have yet.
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

/// A row that is to be removed.
#[derive(Clone, Debug)]
pub struct DroppedRow {
    /// Where its record was.
    pub location: RecordLocation,
    /// Holds its key.
    pub block: Block,
    /// Names it; an older one of the key goes too.
    pub stamp: Version,
    /// Its place among all that were dropped of the backend.
    pub number: u64,
    /// It is of a record in two tiers.
    pub in_tiers: bool,
    /// Number of the removal in the history of its range: until that is committed, readers are shown what was there. Zero: at once.
    pub after: u64,
}

/// Backend rows that wait to be deleted.
///
/// A queue for all [`Rows`]. Written under shards' locks.
#[derive(Debug, Default)]
pub(crate) struct Dropped([Mutex<Queue>; Backend::ALL.len() + 1]);

#[derive(Debug, Default)]
pub(crate) struct Queue {
    pub rows: VecDeque<DroppedRow>,
    /// The number of the next one.
    pub next: u64,
    /// Numbers of those that may be in the backend still and must not come back.
    pub open: BTreeSet<u64>,
    /// The same after their locations.
    pub locations: BTreeSet<(RecordLocation, u64)>,
    /// How many such rows were too many.
    pub lost: u64,
    /// How many of them a sweep has looked for since.
    pub swept: u64,
}

impl Dropped {
    /// Whether a row at this location is still to be removed.
    pub(crate) fn has(&self, of: impl Into<Rows>, location: RecordLocation) -> bool {
        self.of(of).locations.range((location, 0)..).next().is_some_and(|(there, _)| *there == location)
    }

    pub(crate) fn of(&self, rows: impl Into<Rows>) -> MutexGuard<'_, Queue> {
        self.0[rows.into().number()].lock()
    }

    pub(crate) fn add(&self, rows: Rows, mut row: DroppedRow, reason: Reason) {
        let mut queue = self.of(rows);
        if queue.rows.len() >= if reason.needs_row_gone() { KEPT_MAX } else { WAITING_MAX } {
            queue.lost += u64::from(reason.is_told());
            return;
        }
        row.number = queue.next;
        queue.next += 1;
        if reason.is_told() {
            queue.open.insert(row.number);
        }
        if reason.needs_row_gone() {
            queue.locations.insert((row.location, row.number));
        }
        queue.rows.push_back(row);
    }

    /// Whether there is room for more such rows.
    pub(crate) fn has_room(&self, of: impl Into<Rows>) -> bool {
        self.of(of).rows.len() < WAITING_MAX
    }
}

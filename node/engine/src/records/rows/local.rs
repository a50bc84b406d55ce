//! Tracks which backends store their rows on this node's own disk, and which records have not been written there yet.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{
        Bound::{Excluded, Unbounded},
        Deref,
    },
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;
use ringhold_model::{Epoch, Incarnation, Version, config::Backend};

use super::{Backlog, RecordLocation, Residence, StoredState};
use crate::records::Block;

/// The state of the local disk backends, shared by all shards.
#[derive(Debug)]
pub(crate) struct Local {
    /// One bit for each [`Backend`] that stores its rows on this node's disk.
    backends: u32,
    /// One bit for each backend whose write-through and write-behind items have their rows on this node's disk.
    tiers: u32,
    run: Epoch,
    /// The sequence number in the newest stamp that this node has given a local row. Relaxed ordering is enough,
    /// because the stamps of one key are assigned and compared under its shard's lock.
    last_row: AtomicU64,
    /// The locations of records that arrived with their value and have not been written to disk yet.
    unwritten: Mutex<Backlog>,
    /// The locations of records that lack both their value and their row. Their primary had no room for the value, or the disk has
    /// lost the row.
    valueless: Mutex<BTreeSet<RecordLocation>>,
    /// The dirty records that were invalidated before they reached the journal. Each still needs its row there while the backend has
    /// the key's older row, which a restart would otherwise restore.
    invalidated: Mutex<BTreeMap<RecordLocation, Block>>,
    /// Whether any namespace has ever had `write_behind_ack=memory`. It is set before that view is published.
    pub has_deferred: AtomicBool,
    /// Whether a store on this node's disk has taken no write for a while.
    pub is_stalled: AtomicBool,
}

impl Local {
    pub(crate) fn new(backends: &[Backend], tiers: &[Backend], run: Incarnation) -> Self {
        let bits = |backends: &[Backend]| backends.iter().fold(0, |bits, backend| bits | 1 << *backend as u32);
        Self {
            backends: bits(backends),
            tiers: bits(tiers),
            run: Epoch(run.0),
            last_row: AtomicU64::new(0),
            unwritten: Mutex::default(),
            valueless: Mutex::default(),
            invalidated: Mutex::default(),
            has_deferred: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
        }
    }

    pub(crate) const fn set_run(&mut self, run: Incarnation) {
        self.run = Epoch(run.0);
    }

    pub(crate) fn is_any(&self) -> bool {
        self.backends | self.tiers != 0
    }

    /// Whether a backend's rows are on this node's disk.
    pub(crate) fn has(&self, backend: Backend) -> bool {
        self.backends >> backend as u32 & 1 == 1
    }

    /// Whether the rows of a backend's write-through and write-behind items are on this node's disk.
    pub(crate) fn has_tiers(&self, backend: Backend) -> bool {
        self.tiers >> backend as u32 & 1 == 1
    }

    /// Whether a record's row, if it has one, is on this node's disk, either in its backend or in the journal.
    pub(crate) fn has_row_of(&self, backend: Backend, block: &Block) -> bool {
        block.is_dirty() || self.has_store_of(backend, block)
    }

    fn has_store_of(&self, backend: Backend, block: &Block) -> bool {
        if block.is_in_tiers() { self.has_tiers(backend) } else { self.has(backend) }
    }

    /// Returns the stored state of the record at a location.
    pub(crate) fn state(&self, location: RecordLocation, block: &Block) -> StoredState {
        let (residence, is_local) = (Residence::of(block), self.has_store_of(location.backend, block));
        StoredState {
            residence,
            is_local,
            is_unwritten: (is_local || residence != Residence::Whole) && self.is_unwritten(location),
        }
    }

    /// Queues a record to be written to disk. Until then, it pins `bytes`.
    pub(crate) fn add_unwritten(&self, location: RecordLocation, bytes: u64) {
        self.unwritten.lock().add(location, 0, bytes);
    }

    /// Queues a location again, unless it still is.
    pub(crate) fn keep_unwritten(&self, location: RecordLocation) {
        let mut unwritten = self.unwritten.lock();
        if !unwritten.has(location) {
            unwritten.add(location, 0, 0);
        }
    }

    /// Locks the unwritten locations for reading.
    pub(crate) fn unwritten(&self) -> impl Deref<Target = Backlog> {
        self.unwritten.lock()
    }

    /// Records whether the record at a location waits for its value, to write its row.
    pub(crate) fn set_valueless(&self, location: RecordLocation, is_valueless: bool) {
        let mut valueless = self.valueless.lock();
        if is_valueless {
            valueless.insert(location)
        } else {
            valueless.remove(&location)
        };
    }

    pub(crate) fn valueless_after(&self, after: Option<RecordLocation>, max: usize) -> Vec<RecordLocation> {
        self.valueless.lock().range((after.map_or(Unbounded, Excluded), Unbounded)).take(max).copied().collect()
    }

    pub(crate) fn is_valueless(&self, location: RecordLocation) -> bool {
        self.valueless.lock().contains(&location)
    }

    /// Keeps a dirty record that was invalidated before it reached the journal.
    pub(crate) fn add_invalidated(&self, location: RecordLocation, block: Block) {
        self.invalidated.lock().insert(location, block);
    }

    pub(crate) fn invalidated_count(&self) -> usize {
        self.invalidated.lock().len()
    }

    pub(crate) fn invalidated(&self, location: RecordLocation) -> Option<Block> {
        self.invalidated.lock().get(&location).cloned()
    }

    /// Removes a location from the records to be written.
    pub(crate) fn needs_no_row(&self, location: RecordLocation) {
        self.unwritten.lock().remove(location);
    }

    /// Forgets an invalidated record, because the backend's rows up to `stamp` are hidden or deleted.
    pub(crate) fn forget_invalidated(&self, location: RecordLocation, stamp: Version) {
        let mut invalidated = self.invalidated.lock();
        if invalidated.get(&location).and_then(Block::stub).is_some_and(|stub| stub.stamp <= stamp) {
            invalidated.remove(&location);
        }
    }

    /// Whether a record at this location may still have to be written to disk.
    pub(crate) fn is_unwritten(&self, location: RecordLocation) -> bool {
        self.unwritten.lock().has(location)
    }

    /// Returns the newest stamp that has been given to a local row. A record without a stub does not know its row's
    /// stamp, so its row is deleted up to this one. That spares all later rows, which get higher stamps.
    pub(crate) fn last_row(&self) -> Version {
        Version { epoch: self.run, seq: self.last_row.load(Relaxed) }
    }

    pub(crate) fn next_row(&self) -> Version {
        Version { epoch: self.run, seq: self.last_row.fetch_add(1, Relaxed) + 1 }
    }
}

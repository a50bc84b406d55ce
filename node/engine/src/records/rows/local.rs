//! Rows on this node's own disk: which backends have theirs there, and which records have none yet.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;
use ringhold_model::{Epoch, Incarnation, Version, config::Backend};

use super::RecordLocation;
use crate::records::Block;

/// What all shards know of such backends.
#[derive(Debug)]
pub(crate) struct Local {
    /// A bit for each [`Backend`].
    backends: u32,
    /// The same for those whose records in two tiers have their rows here.
    tiers: u32,
    run: Epoch,
    /// Relaxed: numbers of one key are drawn and compared under its shard's lock.
    last_row: AtomicU64,
    /// Where records came in whole since they were looked at; no more than there are records. Locked under shards' locks, or alone.
    pub unwritten: Mutex<BTreeSet<RecordLocation>>,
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
        }
    }

    pub(crate) fn is_any(&self) -> bool {
        self.backends | self.tiers != 0
    }

    /// True when the rows of a backend are on this node's disk.
    pub(crate) fn has(&self, backend: Backend) -> bool {
        self.backends >> backend as u32 & 1 == 1
    }

    /// The same for records in two tiers.
    pub(crate) fn has_tiers(&self, backend: Backend) -> bool {
        self.tiers >> backend as u32 & 1 == 1
    }

    /// True when the row of a record, if it has one, is on this node's disk: that of the backend, or one in the journal.
    pub(crate) fn has_row_of(&self, backend: Backend, block: &Block) -> bool {
        block.is_dirty() || if block.is_in_tiers() { self.has_tiers(backend) } else { self.has(backend) }
    }

    /// A record is there whose row is to be written.
    pub(crate) fn add_unwritten(&self, location: RecordLocation) {
        self.unwritten.lock().insert(location);
    }

    /// There is none any more.
    pub(crate) fn needs_no_row(&self, location: RecordLocation) {
        self.unwritten.lock().remove(&location);
    }

    /// True while there may be one.
    pub(crate) fn is_unwritten(&self, location: RecordLocation) -> bool {
        self.unwritten.lock().contains(&location)
    }

    /// The newest row that there may be of a record without a stub. Those that are written from now on have higher numbers.
    pub(crate) fn last_row(&self) -> Version {
        Version { epoch: self.run, seq: self.last_row.load(Relaxed) }
    }

    pub(crate) fn next_row(&self) -> Version {
        Version { epoch: self.run, seq: self.last_row.fetch_add(1, Relaxed) + 1 }
    }
}

//! Notices a log that has lost synced writes (rule R8). Both engines take a damaged record for the end of an interrupted write,
//! and silently open the log as it was before.
//!
//! Each sync stores its number in the log, and then in a file beside it. That file is not synced, so it can be behind the log
//! after a power cut, but never ahead of an intact one.

use std::{
    fs::{self, File, OpenOptions},
    os::unix::fs::FileExt as _,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use super::{LogDisk, Meta, Record, StoreError};
use crate::sealed;

/// The tag that is mixed into the checksum of the count.
const CHECKSUM_TAG: u64 = 0x5c;

/// A log that counts its syncs.
pub(super) struct Counted {
    disk: Arc<dyn LogDisk>,
    file: File,
    /// Only the thread that syncs uses it.
    syncs: AtomicU64,
}

impl Counted {
    /// Compares the log with the count in the file at `path`.
    pub(super) fn open(disk: Arc<dyn LogDisk>, path: &Path) -> Result<Self, StoreError> {
        let count = |bytes: Vec<u8>| sealed::open::<[u8; 8]>(CHECKSUM_TAG, "the count of syncs", &bytes);
        let syncs = disk.meta(Meta::Syncs)?.map(count).transpose()?.map_or(0, u64::from_be_bytes);
        // A power cut may have left the file empty.
        let recorded = fs::read(path).ok().and_then(|bytes| count(bytes).ok()).map_or(0, u64::from_be_bytes);
        if syncs < recorded {
            return Err(StoreError::Corrupt(format!("it has only {syncs} of the {recorded} writes that were synced")));
        }
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(path);
        Ok(Self { disk, file: file.map_err(StoreError::io(path))?, syncs: AtomicU64::new(syncs) })
    }
}

impl LogDisk for Counted {
    fn append(&self, records: Vec<Record>) -> Result<(), StoreError> {
        self.disk.append(records)
    }

    fn truncate(&self, since: u64) -> Result<(), StoreError> {
        self.disk.truncate(since)
    }

    fn purge(&self, upto: u64) -> Result<(), StoreError> {
        self.disk.purge(upto)
    }

    fn read(&self, from: u64, to: u64, entries_max: usize, bytes_max: usize) -> Result<Vec<Record>, StoreError> {
        self.disk.read(from, to, entries_max, bytes_max)
    }

    fn last(&self) -> Result<Option<Record>, StoreError> {
        self.disk.last()
    }

    fn put_meta(&self, meta: Meta, bytes: Vec<u8>) -> Result<(), StoreError> {
        self.disk.put_meta(meta, bytes)
    }

    fn remove_meta(&self, meta: Meta) -> Result<(), StoreError> {
        self.disk.remove_meta(meta)
    }

    fn meta(&self, meta: Meta) -> Result<Option<Vec<u8>>, StoreError> {
        self.disk.meta(meta)
    }

    fn sync(&self) -> Result<(), StoreError> {
        let count = sealed::seal(CHECKSUM_TAG, &(self.syncs.fetch_add(1, Relaxed) + 1).to_be_bytes())?;
        self.disk.put_meta(Meta::Syncs, count.clone())?;
        self.disk.sync()?;
        // A failure only leaves the file behind the log.
        drop(self.file.write_all_at(&count, 0));
        Ok(())
    }
}

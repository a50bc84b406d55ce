//! Implements openraft's log storage on top of any [`LogDisk`].

use std::{
    fmt::Debug,
    ops::{
        Bound::{Excluded, Included, Unbounded},
        RangeBounds,
    },
    sync::Arc,
};

use openraft::{
    AnyError, EntryPayload, LogState, OptionalSend, RaftLogReader, StorageIOError,
    storage::{LogFlushed, RaftLogStorage},
};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    Durability, ENTRY_BYTES_MAX, LogDisk, MEMBERSHIP_BYTES_MAX, Meta, OnFatal, Record, Reserve, StoreError,
    sync::{SyncThread, Write},
};
use crate::sealed;
use crate::types::{Entry, LogId, StorageError, TypeConfig, Vote};

/// The most entries that are sent to a peer in one call. The peer must be able to store them within the call's timeout
/// of about a second.
pub(crate) const READ_ENTRIES_MAX: usize = 64;
/// The size in bytes at which a batch of entries for a peer is cut off.
pub(crate) const READ_BYTES_MAX: usize = 1 << 20;
/// The number of entries that the integrity check at startup reads at a time.
const CHECK_ENTRIES: usize = 256;

/// One node's Raft log, vote and commit marker. Clones share the disk and its sync thread.
#[derive(Clone)]
pub(crate) struct LogStore {
    disk: Arc<dyn LogDisk>,
    sync: Arc<SyncThread>,
    durability: Durability,
}

impl LogStore {
    /// Checks the whole log for damaged or missing records, and starts the sync thread.
    pub(crate) fn open(
        disk: Arc<dyn LogDisk>,
        reserve: Option<Reserve>,
        on_fatal: OnFatal,
    ) -> Result<Self, StoreError> {
        check(&*disk)?;
        let durability = Durability::default();
        let sync = Arc::new(SyncThread::start(Arc::clone(&disk), reserve, durability.clone(), on_fatal)?);
        Ok(Self { disk, sync, durability })
    }

    /// Returns the tracker of which entries are durable.
    pub(crate) fn durability(&self) -> Durability {
        self.durability.clone()
    }

    /// Returns whether the log has never held an entry. A vote may be stored even so.
    pub(crate) fn is_empty(&self) -> Result<bool, StoreError> {
        let had_entries = self.disk.meta(Meta::Purged)?.is_some() || self.disk.meta(Meta::VoteFloor)?.is_some();
        Ok(self.durability.unsynced() == 0 && self.disk.last()?.is_none() && !had_entries)
    }

    /// Returns the index of the last purged entry.
    pub(crate) fn purged(&self) -> Result<Option<u64>, StoreError> {
        Ok(self.value::<LogId>(Meta::Purged)?.map(|id| id.index))
    }

    /// Returns all entries from index `from` on. Blocking.
    pub(crate) fn entries_from(&self, from: u64) -> Result<Vec<Entry>, StoreError> {
        self.entries(from, u64::MAX, usize::MAX, usize::MAX)
    }

    /// Returns the node's last vote, if any.
    pub(crate) fn vote(&self) -> Result<Option<Vote>, StoreError> {
        self.value(Meta::Vote)
    }

    /// Makes a log that has no entry after `last` begin there, durably. Blocking; the store must not be in use by Raft.
    pub(crate) fn start_after(&self, last: LogId, vote: Vote) -> Result<(), StoreError> {
        self.disk.put_meta(Meta::Vote, seal_value(Meta::Vote, &vote)?)?;
        self.disk.put_meta(Meta::Purged, seal_value(Meta::Purged, &last)?)?;
        self.disk.sync()
    }

    /// Stores a vote and appends entries durably. Blocking; the store must not be in use by Raft.
    pub(crate) fn force(&self, vote: Vote, entries: &[Entry]) -> Result<(), StoreError> {
        self.disk.put_meta(Meta::Vote, seal_value(Meta::Vote, &vote)?)?;
        self.disk.append(entries.iter().map(record).collect::<Result<_, _>>()?)?;
        self.disk.sync()
    }

    /// Returns the last log id that the log had before it was [rewound](Self::rewind).
    pub(crate) fn vote_floor(&self) -> Result<Option<LogId>, StoreError> {
        self.value(Meta::VoteFloor)
    }

    /// Returns the id of the last purged entry, if the log has no entries and the commit marker is before that id. Only
    /// the installation of a snapshot leaves a log in that state.
    pub(crate) fn purged_by_install(&self) -> Result<Option<LogId>, StoreError> {
        let committed = self.value::<Option<LogId>>(Meta::Committed)?.flatten();
        let has_entries = self.disk.last()?.is_some();
        Ok(self.value(Meta::Purged)?.filter(|purged| !has_entries && committed < Some(*purged)))
    }

    /// Rewinds a log that has no entries, so that its last log id is `to` instead of `from`, and stores `from` as the
    /// vote floor unless that is already higher. Blocking; the store must not be in use by Raft.
    pub(crate) fn rewind(&self, from: LogId, to: Option<LogId>) -> Result<(), StoreError> {
        let floor = self.vote_floor()?.map_or(from, |floor| floor.max(from));
        self.disk.put_meta(Meta::VoteFloor, seal_value(Meta::VoteFloor, &floor)?)?;
        self.disk.put_meta(Meta::Committed, seal_value(Meta::Committed, &to)?)?;
        self.disk.sync()?;
        match to {
            Some(to) => self.disk.put_meta(Meta::Purged, seal_value(Meta::Purged, &to)?)?,
            None => self.disk.remove_meta(Meta::Purged)?,
        }
        self.disk.sync()
    }

    fn value<T: DeserializeOwned>(&self, meta: Meta) -> Result<Option<T>, StoreError> {
        read_value(&*self.disk, meta)
    }

    async fn put<T: Serialize>(&self, meta: Meta, value: T) -> Result<(), StoreError> {
        self.sync.write(Write::Meta(meta, seal_value(meta, &value)?)).await
    }

    async fn queue(&self, entries: Vec<Entry>) -> Result<(), StoreError> {
        let records = entries.iter().map(record).collect::<Result<Vec<_>, _>>()?;
        let Some(first) = records.first() else { return Ok(()) };
        self.durability.begin_append(first.index).await?;
        self.sync.queue(Write::Append(records)).map(drop)
    }

    async fn note_committed(&self, committed: Option<LogId>) -> Result<(), StoreError> {
        if let Some(committed) = committed {
            self.durability.reaches(committed.index).await?;
        }
        self.sync.queue(Write::Meta(Meta::Committed, seal_value(Meta::Committed, &committed)?)).map(drop)
    }

    fn entries(&self, from: u64, to: u64, entries_max: usize, bytes_max: usize) -> Result<Vec<Entry>, StoreError> {
        self.disk.read(from, to, entries_max, bytes_max)?.iter().map(entry).collect()
    }

    fn state(&self) -> Result<LogState<TypeConfig>, StoreError> {
        let purged = self.value::<LogId>(Meta::Purged)?;
        let last = self.disk.last()?.map(|record| entry(&record)).transpose()?.map(|entry| entry.log_id);
        // After a crash during a purge, the last stored entry may be older than the purge marker.
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.max(purged) })
    }

    /// Purges the entries up to `id`. The snapshot is made durable first, then the purge marker, and only then are the
    /// entries deleted, so that a crash leaves no unexplained gap.
    async fn drop_up_to(&self, id: LogId) -> Result<(), StoreError> {
        self.durability.snapshot_reaches(id.index).await?;
        self.put(Meta::Purged, id).await?;
        self.sync.write(Write::Purge(id.index)).await
    }
}

fn failed_write(error: &StoreError) -> StorageError {
    StorageIOError::write_logs(AnyError::new(error)).into()
}

fn failed_read(error: &StoreError) -> StorageError {
    StorageIOError::read_logs(AnyError::new(error)).into()
}

fn failed_vote(error: &StoreError) -> StorageError {
    StorageIOError::write_vote(AnyError::new(error)).into()
}

/// Returns entries only once they are durable, so that a leader never sends an entry that it could lose.
impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        let from = match range.start_bound() {
            Included(at) => *at,
            Excluded(at) => at + 1,
            Unbounded => 0,
        };
        let to = match range.end_bound() {
            Included(at) => at + 1,
            Excluded(at) => *at,
            Unbounded => u64::MAX,
        };
        self.durability.covers(Excluded(to)).await.map_err(|error| failed_read(&error))?;
        self.entries(from, to, usize::MAX, usize::MAX).map_err(|error| failed_read(&error))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        self.durability.covers(Excluded(end)).await.map_err(|error| failed_read(&error))?;
        self.entries(start, end, READ_ENTRIES_MAX, READ_BYTES_MAX).map_err(|error| failed_read(&error))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        self.sync.write(Write::Barrier).await.map_err(|error| failed_read(&error))?;
        self.state().map_err(|error| failed_read(&error))
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.put(Meta::Vote, *vote).await.map_err(|error| failed_vote(&error))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        self.value(Meta::Vote).map_err(|error| StorageIOError::read_vote(AnyError::new(&error)).into())
    }

    /// openraft calls this before every apply, so waiting for the entries here keeps it from applying any that could
    /// still be lost.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.note_committed(committed).await.map_err(|error| failed_write(&error))
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        self.sync.write(Write::Barrier).await.map_err(|error| failed_read(&error))?;
        let value = self.value::<Option<LogId>>(Meta::Committed).map_err(|error| failed_read(&error))?;
        Ok(value.flatten())
    }

    /// Reports the entries as flushed once they are queued. [`Durability`] explains why that is sound.
    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().collect();
        self.queue(entries).await.map_err(|error| failed_write(&error))?;
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.sync.write(Write::Truncate(log_id.index)).await.map_err(|error| failed_write(&error))
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.drop_up_to(log_id).await.map_err(|error| failed_write(&error))
    }
}

fn record(entry: &Entry) -> Result<Record, StoreError> {
    let index = entry.log_id.index;
    let bytes = sealed::seal(index, entry)?;
    let max = if matches!(entry.payload, EntryPayload::Membership(_)) { MEMBERSHIP_BYTES_MAX } else { ENTRY_BYTES_MAX };
    if bytes.len() > max {
        return Err(StoreError::TooLarge { bytes: bytes.len(), max });
    }
    Ok(Record { index, bytes })
}

fn entry(record: &Record) -> Result<Entry, StoreError> {
    let name = format!("entry {}", record.index);
    let entry: Entry = sealed::open(record.index, &name, &record.bytes)?;
    if entry.log_id.index != record.index {
        return Err(StoreError::Corrupt(format!("{name} says it is entry {}", entry.log_id.index)));
    }
    Ok(entry)
}

/// Returns the checksum tag of a metadata value. The tags count down from `u64::MAX`, so they never equal a log index,
/// which is the tag of an entry.
fn meta_tag(meta: Meta) -> u64 {
    u64::MAX - meta as u64
}

fn seal_value<T: Serialize>(meta: Meta, value: &T) -> Result<Vec<u8>, StoreError> {
    Ok(sealed::seal(meta_tag(meta), value)?)
}

fn read_value<T: DeserializeOwned>(disk: &dyn LogDisk, meta: Meta) -> Result<Option<T>, StoreError> {
    Ok(disk.meta(meta)?.map(|bytes| sealed::open(meta_tag(meta), meta.key(), &bytes)).transpose()?)
}

/// Checks that every record can be decoded, and that the log has no gap between the purge marker and its end.
fn check(disk: &dyn LogDisk) -> Result<(), StoreError> {
    read_value::<Vote>(disk, Meta::Vote)?;
    read_value::<Option<LogId>>(disk, Meta::Committed)?;
    let purged = read_value::<LogId>(disk, Meta::Purged)?;
    let mut next = purged.map_or(0, |id| id.index + 1);
    disk.purge_leftovers(next)?;
    loop {
        let records = disk.read(next, u64::MAX, CHECK_ENTRIES, usize::MAX)?;
        if records.is_empty() {
            return Ok(());
        }
        for record in records {
            if record.index != next {
                return Err(StoreError::Corrupt(format!("entries {next} to {} are missing", record.index - 1)));
            }
            entry(&record)?;
            next += 1;
        }
    }
}

impl dyn LogDisk {
    /// Finishes a purge that a crash has interrupted.
    fn purge_leftovers(&self, first: u64) -> Result<(), StoreError> {
        match first.checked_sub(1) {
            Some(upto) => self.purge(upto),
            None => Ok(()),
        }
    }
}

//! A simulated disk for a Raft log and its snapshots. A crash loses all writes that were not synced, and the simulation
//! controls how long a sync takes.
//!
//! At a [`CrashPoint`] the disk freezes: no write returns or becomes durable any more. The simulation then kills the
//! process.

use std::{collections::BTreeMap, fmt::Debug, future::pending, ops::RangeBounds, sync::Arc, time::Duration};

use openraft::{
    LogState, OptionalSend, RaftLogReader,
    storage::{LogFlushed, RaftLogStorage},
};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::crash_point::{CrashPoint, Moment, StoreWrite};
use crate::{
    snapshot::{SnapshotStore, Stored},
    store::{Durability, StoreError},
    types::{Entry, LogId, StorageError, TypeConfig, Vote},
};

/// The shortest duration of a sync, and the interval at which a waiting sync checks whether a stall has ended.
const SYNC: Duration = Duration::from_millis(2);

const NEVER_FAILS: &str = "a simulated disk does not fail";

/// A node's simulated disk, which survives restarts of the node. Clones share the same disk.
#[derive(Clone, Debug, Default)]
pub struct Disk(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The records that the running process reads, including those that are not synced.
    written: Records,
    /// The records that would survive a crash now.
    synced: Records,
    unsynced: Vec<Change>,
    /// The newest snapshot. It is a file of its own, so a sync of the log does not include it.
    snapshot: Option<Stored>,
    crash_point: Option<CrashPoint>,
    /// Whether the running process has reached the crash point.
    is_frozen: bool,
    /// The reason why the latest process could not start from this disk.
    start_failure: Option<String>,
    is_stalled: bool,
    sync_time: Duration,
    /// The durability tracker of the running process.
    durability: Durability,
    /// The lock that is held during a sync, so that only one runs at a time.
    sync_lock: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Clone, Debug, Default)]
struct Records {
    entries: BTreeMap<u64, Entry>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
}

#[derive(Clone, Debug)]
enum Change {
    Append(Vec<Entry>),
    Truncate(u64),
    Purge(LogId),
    Vote(Vote),
    Committed(Option<LogId>),
}

impl Disk {
    /// Creates an empty disk on which every sync takes `sync_time`.
    pub fn with_sync_time(sync_time: Duration) -> Self {
        Self(Arc::new(Mutex::new(State { sync_time, ..State::default() })))
    }

    /// Returns another disk with the durable content of this one, as a volume snapshot does.
    #[must_use]
    pub fn copy(&self) -> Self {
        let state = self.0.lock();
        let (synced, snapshot) = (state.synced.clone(), state.snapshot.clone());
        Self(Arc::new(Mutex::new(State { synced, snapshot, sync_time: state.sync_time, ..State::default() })))
    }

    /// Begins or ends a stall. No sync completes during a stall.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.0.lock().is_stalled = is_stalled;
    }

    /// Returns whether the disk is stalled.
    pub fn is_stalled(&self) -> bool {
        self.0.lock().is_stalled
    }

    /// Sets the crash point. It triggers only once, in the running process or in a later one.
    pub fn set_crash_point(&self, point: Option<CrashPoint>) {
        self.0.lock().crash_point = point;
    }

    /// Returns whether the latest process has reached the crash point.
    pub fn is_frozen(&self) -> bool {
        self.0.lock().is_frozen
    }

    /// Returns the reason why the latest process could not start from this disk, if it failed.
    pub fn start_failure(&self) -> Option<String> {
        self.0.lock().start_failure.clone()
    }

    pub(super) fn note_start_failure(&self, why: String) {
        self.0.lock().start_failure = Some(why);
    }

    /// Prepares the disk for a new process by discarding all writes that were not synced.
    pub(super) fn begin(&self) {
        let mut state = self.0.lock();
        state.unsynced.clear();
        state.written = state.synced.clone();
        (state.durability, state.sync_lock, state.is_frozen, state.start_failure) = Default::default();
    }

    /// Returns the tracker of which entries of the running process are durable.
    pub(super) fn durability(&self) -> Durability {
        self.0.lock().durability.clone()
    }

    /// Syncs appended entries in the background, as the sync thread of a real node does.
    pub(super) async fn keep_syncing(self) {
        while self.durability().needs_sync().await.is_ok() {
            self.sync().await;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        let state = self.0.lock();
        state.written.entries.is_empty() && state.written.purged.is_none()
    }

    /// Returns the index of the last purged entry.
    pub(super) fn purged(&self) -> Option<u64> {
        self.0.lock().written.purged.map(|id| id.index)
    }

    async fn change(&self, write: StoreWrite, change: Change) {
        self.between_crash_points(write, |state, is_last| {
            state.written.apply(&change);
            state.unsynced.push(change);
            if is_last {
                state.synced = state.written.clone();
            }
        })
        .await;
    }

    /// Performs a write, and never returns if the process is to die before or after it. The second argument of `apply`
    /// is true if the process dies right after this write.
    async fn between_crash_points(&self, write: StoreWrite, apply: impl FnOnce(&mut State, bool)) {
        let is_frozen = {
            let mut state = self.0.lock();
            let moment = state.crash_point.take_if(|point| point.write == write).map(|point| point.moment);
            if !state.is_frozen && moment != Some(Moment::Before) {
                apply(&mut state, moment.is_some());
            }
            state.is_frozen |= moment.is_some();
            state.is_frozen
        };
        if is_frozen {
            pending::<()>().await;
        }
    }

    /// Waits for the duration of one fsync, and then for as long as the disk is stalled or frozen.
    async fn wait_for_sync(&self) {
        let sync_time = self.0.lock().sync_time;
        sleep(sync_time.max(SYNC)).await;
        while self.is_stalled() || self.is_frozen() {
            sleep(SYNC).await;
        }
    }

    /// Makes all earlier writes durable.
    async fn sync(&self) {
        let durability = self.durability();
        let sync_lock = Arc::clone(&self.0.lock().sync_lock);
        let _guard = sync_lock.lock().await;
        let (count, appends) = (self.0.lock().unsynced.len(), durability.unsynced());
        durability.begin_sync();
        self.wait_for_sync().await;
        let mut state = self.0.lock();
        let State { synced, unsynced, .. } = &mut *state;
        unsynced.drain(..count).for_each(|change| synced.apply(&change));
        durability.end_sync(appends);
    }
}

impl Records {
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Append(entries) => {
                self.entries.extend(entries.iter().map(|entry| (entry.log_id.index, entry.clone())));
            }
            Change::Truncate(since) => drop(self.entries.split_off(since)),
            Change::Purge(upto) => {
                self.purged = Some(*upto);
                self.entries = self.entries.split_off(&(upto.index + 1));
            }
            Change::Vote(vote) => self.vote = Some(*vote),
            Change::Committed(committed) => self.committed = *committed,
        }
    }
}

impl SnapshotStore for Disk {
    fn newest(&self) -> Result<Option<Stored>, StoreError> {
        Ok(self.0.lock().snapshot.clone())
    }

    async fn read(&self) -> Result<Option<Stored>, StoreError> {
        self.newest()
    }

    async fn write(&self, stored: Stored) -> Result<(), StoreError> {
        // Tell the node's own snapshots from those that the leader sent. Only the leader's can reach beyond this node's
        // commit position.
        let is_own = stored.meta.last_log_id <= self.0.lock().written.committed;
        let write = if is_own { StoreWrite::OwnSnapshot } else { StoreWrite::LeadersSnapshot };
        // A real snapshot takes two fsyncs: one of the file, and one of its folder.
        self.wait_for_sync().await;
        self.wait_for_sync().await;
        self.between_crash_points(write, |state, _| {
            if state.snapshot.as_ref().and_then(Stored::last_index) <= stored.last_index() {
                state.snapshot = Some(stored);
            }
        })
        .await;
        Ok(())
    }
}

impl RaftLogReader<TypeConfig> for Disk {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        let end = range.end_bound().cloned();
        self.durability().covers(end).await.expect(NEVER_FAILS);
        Ok(self.0.lock().written.entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

/// The simulated log. Each of its methods waits for a sync exactly where the real store does.
impl RaftLogStorage<TypeConfig> for Disk {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let state = self.0.lock();
        let last = state.written.entries.last_key_value().map(|(_, entry)| entry.log_id);
        let purged = state.written.purged;
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.or(purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.change(StoreWrite::Vote, Change::Vote(*vote)).await;
        self.sync().await;
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.0.lock().written.vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        if let Some(committed) = committed {
            self.durability().reaches(committed.index).await.expect(NEVER_FAILS);
        }
        self.change(StoreWrite::Committed, Change::Committed(committed)).await;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        Ok(self.0.lock().written.committed)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        if let Some(first) = entries.first() {
            self.durability().begin_append(first.log_id.index).await.expect(NEVER_FAILS);
            self.change(StoreWrite::Append, Change::Append(entries)).await;
        }
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.change(StoreWrite::Truncate, Change::Truncate(log_id.index)).await;
        self.sync().await;
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.durability().snapshot_reaches(log_id.index).await.expect(NEVER_FAILS);
        self.change(StoreWrite::Purge, Change::Purge(log_id)).await;
        self.sync().await;
        Ok(())
    }
}

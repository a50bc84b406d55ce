//! A disk under a Raft log: a crash cuts it back to what was synced, and a sync takes as long as the simulation wants.

use std::{collections::BTreeMap, fmt::Debug, ops::RangeBounds, sync::Arc, time::Duration};

use openraft::{
    LogState, OptionalSend, RaftLogReader,
    storage::{LogFlushed, RaftLogStorage},
};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::{
    store::Durability,
    types::{Entry, LogId, StorageError, TypeConfig, Vote},
};

/// What a sync takes at least; so often is it looked whether the disk still stalls.
const SYNC: Duration = Duration::from_millis(2);

const NEVER_FAILS: &str = "a simulated disk does not fail";

/// What outlives the processes of one node. Clones are the same disk.
#[derive(Clone, Debug, Default)]
pub struct Disk(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// What the running process finds.
    written: Records,
    /// What the next one will find if this one crashes now.
    synced: Records,
    unsynced: Vec<Change>,
    is_stalled: bool,
    sync_time: Duration,
    /// Of the running process.
    durability: Durability,
    /// Held during a sync: the disk does one at a time.
    turn: Arc<tokio::sync::Mutex<()>>,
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
    /// An empty disk on which every sync takes this long.
    pub fn with_sync_time(sync_time: Duration) -> Self {
        Self(Arc::new(Mutex::new(State { sync_time, ..State::default() })))
    }

    /// No sync ends while it stalls.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.0.lock().is_stalled = is_stalled;
    }

    /// Whether it stalls.
    pub fn is_stalled(&self) -> bool {
        self.0.lock().is_stalled
    }

    /// A process begins: what a former one had not synced is gone.
    pub(super) fn begin(&self) {
        let mut state = self.0.lock();
        state.unsynced.clear();
        state.written = state.synced.clone();
        (state.durability, state.turn) = Default::default();
    }

    /// Tells which entries of the running process are durable.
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
        self.0.lock().written.entries.is_empty()
    }

    fn write(&self, change: Change) {
        let mut state = self.0.lock();
        state.written.take(&change);
        state.unsynced.push(change);
    }

    /// Ends when everything written before is durable.
    async fn sync(&self) {
        let durability = self.durability();
        let turn = Arc::clone(&self.0.lock().turn);
        let _turn = turn.lock().await;
        let (count, appends) = (self.0.lock().unsynced.len(), durability.unsynced());
        durability.begin_sync();
        let sync_time = self.0.lock().sync_time;
        sleep(sync_time.max(SYNC)).await;
        while self.is_stalled() {
            sleep(SYNC).await;
        }
        let mut state = self.0.lock();
        let State { synced, unsynced, .. } = &mut *state;
        unsynced.drain(..count).for_each(|change| synced.take(&change));
        durability.end_sync(appends);
    }
}

impl Records {
    fn take(&mut self, change: &Change) {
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

/// Waits for durability at the same steps as the real store.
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
        self.write(Change::Vote(*vote));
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
        self.write(Change::Committed(committed));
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
            self.write(Change::Append(entries));
        }
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.write(Change::Truncate(log_id.index));
        self.sync().await;
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.write(Change::Purge(log_id));
        self.sync().await;
        Ok(())
    }
}

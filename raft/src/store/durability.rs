//! Tracks which log entries are on disk, and how long the disk takes.
//!
//! openraft 0.9 handles nothing else while it waits for an append: no heartbeat, no confirmation of the leadership for
//! leases, and no further proposal. On a slow disk, healthy leaders would be deposed, and every proposal would need its
//! own fsync. So a store reports an append to openraft as soon as it is queued, and each step that relies on the entry
//! being durable waits here instead:
//!
//! | step | waits in | because |
//! | --- | --- | --- |
//! | a leader sends an entry | the store's log reader | a restarted leader may keep its term, and would reuse the id of an entry that it lost |
//! | a follower acknowledges an entry | the control service | the leader counts the acknowledgement towards a majority |
//! | a node applies an entry | the store's `save_committed` | a sole voter commits without any acknowledgement |
//! | a node purges entries | the store's `purge` | openraft purges without waiting until the leader's snapshot is on disk |
//!
//! A leader counts its own log towards a majority at once. That is sound, because the rest of that majority only gets
//! entries that the leader has synced. Votes and truncations are synced, with everything before them, before openraft
//! continues.

use std::{
    collections::VecDeque,
    ops::Bound,
    sync::Arc,
    time::{Duration, Instant},
};

use ringhold_model::fail_point::FailPoint;
use tokio::sync::watch;

use super::StoreError;

/// The most appends that may be waiting for an fsync. Beyond that, openraft has to wait too.
pub(super) const UNSYNCED_MAX: usize = 256;
/// The number of recent syncs whose durations are kept. The fastest is used, so that a single stall has no lasting
/// effect.
const SAMPLES: usize = 3;

/// Tracks which entries of one log are durable. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Durability(Arc<watch::Sender<Progress>>);

#[derive(Debug, Default)]
struct Progress {
    /// The first index of each append that is not durable yet, oldest first.
    unsynced: VecDeque<u64>,
    /// The start of the sync that is running, if any.
    syncing_since: Option<Instant>,
    /// The durations of the latest syncs, newest first.
    recent: VecDeque<Duration>,
    /// The first index that no durable snapshot covers. `None` if no state machine uses this log.
    snapshot_end: Option<u64>,
    /// The reason why the store has failed. Nothing becomes durable after a failure.
    failure: Option<String>,
}

impl Durability {
    /// Registers an append that starts at index `first`, waiting while [`UNSYNCED_MAX`] appends are unsynced. The
    /// caller must queue the append before it awaits anything else.
    pub(crate) async fn begin_append(&self, first: u64) -> Result<(), StoreError> {
        self.wait_for(|progress| progress.unsynced.len() < UNSYNCED_MAX).await?;
        self.0.send_modify(|progress| progress.unsynced.push_back(first));
        Ok(())
    }

    /// Waits until every entry of the log up to and including `index` is durable.
    pub(crate) async fn reaches(&self, index: u64) -> Result<(), StoreError> {
        self.wait_for(|progress| progress.unsynced.front().is_none_or(|first| *first > index)).await
    }

    /// Waits until every entry of the log up to the bound `end` is durable.
    pub(crate) async fn covers(&self, end: Bound<u64>) -> Result<(), StoreError> {
        match end {
            Bound::Included(last) => self.reaches(last).await,
            Bound::Excluded(end) => self.reaches(end.saturating_sub(1)).await,
            Bound::Unbounded => self.reaches(u64::MAX).await,
        }
    }

    /// Records that a snapshot up to and including the entry `last` is durable. `None` means that there is no snapshot
    /// yet.
    pub(crate) fn note_snapshot(&self, last: Option<u64>) {
        let end = Some(last.map_or(0, |last| last + 1));
        self.0.send_modify(|progress| progress.snapshot_end = progress.snapshot_end.max(end));
    }

    /// Waits until a durable snapshot covers the entry at `index`, so that the entry may be purged.
    pub(crate) async fn snapshot_reaches(&self, index: u64) -> Result<(), StoreError> {
        let is_skipped = FailPoint::PurgeBeforeSnapshot.is_set();
        self.wait_for(|progress| is_skipped || progress.snapshot_end.is_none_or(|end| end > index)).await
    }

    /// Returns the number of appends that are not durable yet.
    pub(crate) fn unsynced(&self) -> usize {
        self.0.borrow().unsynced.len()
    }

    /// Waits until there is an append to sync.
    pub(crate) async fn needs_sync(&self) -> Result<(), StoreError> {
        self.wait_for(|progress| !progress.unsynced.is_empty()).await
    }

    /// Records that a batch of writes and its sync have begun.
    pub(crate) fn begin_sync(&self) {
        self.0.send_modify(|progress| progress.syncing_since = Some(Instant::now()));
    }

    /// Records that the sync has made the oldest `appends` appends durable, and returns how long it took.
    pub(crate) fn end_sync(&self, appends: usize) -> Duration {
        let duration = self.running_sync();
        self.0.send_modify(|progress| {
            progress.unsynced.drain(..appends);
            progress.syncing_since = None;
            progress.recent.push_front(duration);
            progress.recent.truncate(SAMPLES);
        });
        duration
    }

    /// Returns for how long the current sync has been running, or zero if there is none.
    pub(crate) fn running_sync(&self) -> Duration {
        self.0.borrow().syncing_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns the time that a sync is expected to take now.
    pub(crate) fn sync_time(&self) -> Duration {
        let usual = self.0.borrow().recent.iter().min().copied().unwrap_or_default();
        usual.max(self.running_sync())
    }

    /// Fails every present and future wait. The first failure is the one that is reported.
    pub(crate) fn fail(&self, error: &StoreError) {
        self.0.send_modify(|progress| {
            progress.failure.get_or_insert_with(|| error.to_string());
        });
    }

    /// Returns an error once the store has failed.
    pub(super) fn check(&self) -> Result<(), StoreError> {
        self.0.borrow().failure.clone().map_or(Ok(()), |why| Err(StoreError::Poisoned(why)))
    }

    async fn wait_for(&self, is_reached: impl Fn(&Progress) -> bool) -> Result<(), StoreError> {
        // The wait cannot fail: `self` holds the sender.
        drop(self.0.subscribe().wait_for(|progress| progress.failure.is_some() || is_reached(progress)).await);
        self.check()
    }
}

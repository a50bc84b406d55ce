//! Wraps the driver of a store on the node's own disk, which can half work.
//!
//! Reading order: this file → `checksum` → `floor` → `stall`.

mod checksum;
mod floor;
mod stall;

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_backends::{
    CallFuture, DiskSpace, Driver, Error, Put, Row, RowKey, RowPage, ScanPage, Stamp, TimeSource, database::Sqlite,
    row::is_tombstone,
};
use ringhold_model::wire::DiskRoom;
use tokio::time::Instant;

pub(crate) use self::floor::LOW_ROOM;
use self::{
    floor::{Floor, needed_for},
    stall::{Outcome, Stall},
};
use super::write_health::PROBE_FOLDER;

/// The time for which a failed read is reported.
const REPORTED_FOR: Duration = Duration::from_secs(15 * 60);

/// The state that a wrapped driver shares with the node's tasks. The atomics are independent of each other, and so relaxed.
#[derive(Debug, Default)]
pub(crate) struct DiskState {
    damaged: AtomicU64,
    /// The number of signs that rows are missing, apart from those that the driver counts.
    missing: AtomicU64,
    /// The number of all signs up to which the missing rows have been restored.
    repaired: AtomicU64,
    /// The time and the error of the last read that failed.
    failed_read: Mutex<Option<(Instant, String)>>,
    floor: Floor,
    stall: Stall,
}

impl DiskState {
    /// Records that the disk lacks a row, and so may lack others.
    pub(super) fn note_missing_row(&self) {
        self.missing.fetch_add(1, Relaxed);
    }

    /// Sets the bytes that rows must leave for the node's save.
    pub(super) fn set_saved_bytes(&self, bytes: u64) {
        self.floor.set_saved_bytes(bytes);
    }

    /// Returns the room that new rows may take.
    pub(super) fn room_for_rows(&self, space: DiskSpace) -> DiskRoom {
        self.floor.room_for_rows(space)
    }

    pub(super) fn note_failed_read(&self, error: &Error) {
        *self.failed_read.lock() = Some((Instant::now(), error.to_string()));
    }

    /// Returns the error of the last read that failed, if that was recent.
    pub(super) fn failed_read(&self) -> Option<String> {
        self.failed_read.lock().clone().filter(|(at, _)| at.elapsed() < REPORTED_FOR).map(|(_, error)| error)
    }

    /// Returns for how long the disk has taken none of the writes that it was given, and the size of a row to test it with.
    pub(super) fn stall(&self, driver: &dyn Driver) -> Option<(Duration, usize)> {
        self.stall.note_progress(driver.progress());
        self.stall.current()
    }

    /// Watches a write of the ledger for which an item's row waits. Otherwise such a write begins no stall.
    pub(super) async fn watch(&self, put: impl Future<Output = Result<Vec<Put>, Error>>) -> Result<Vec<Put>, Error> {
        let attempt = self.stall.begin(0);
        let puts = put.await?;
        attempt.end(if puts.iter().any(is_disks_fault) { Outcome::Failed } else { Outcome::Stored });
        Ok(puts)
    }

    /// Records a write that was refused without trying the disk. Test rows then tell whether the disk still fails.
    pub(super) fn note_refused_write(&self) {
        self.stall.begin(self.stall.current().map_or(0, |(_, bytes)| bytes)).end(Outcome::Failed);
    }

    /// Counts the signs of missing rows, including those that the store's `driver` has seen.
    pub(super) fn signs(&self, driver: &dyn Driver) -> u64 {
        driver.damaged() + driver.setbacks() + self.missing.load(Relaxed)
    }

    /// Records that the rows which were missing at that count of [signs](Self::signs) are back.
    pub(super) fn set_repaired(&self, signs: u64) {
        self.repaired.store(signs, Relaxed);
    }

    pub(super) fn is_whole(&self, driver: &dyn Driver) -> bool {
        !driver.sqlite().is_some_and(Sqlite::is_corrupt) && self.repaired.load(Relaxed) == self.signs(driver)
    }
}

/// A driver that never returns a damaged row (rule R7), never fills its disk, and notices when the disk stalls.
#[derive(Debug)]
pub(super) struct Disk {
    pub(super) driver: Box<dyn Driver>,
    pub(super) state: Arc<DiskState>,
    /// Whether rows get a checksum here. The file backend has its own.
    pub(super) adds_checksums: bool,
}

impl Disk {
    fn checked(&self, key: &RowKey, body: Option<Bytes>) -> Option<Bytes> {
        let checked = checksum::verified(key, body?);
        if checked.is_none() && self.state.damaged.fetch_add(1, Relaxed) == 0 {
            tracing::error!(
                "a row on this node's disk fails its checksum, and is fetched from another replica; check the disk"
            );
        }
        checked
    }

    /// Returns the size of a row. A test row is small, but needs as much room as the write that has failed.
    fn size_of(&self, row: &Row) -> usize {
        let failed = is_probe(&row.key).then(|| self.state.stall.current()).flatten();
        row.body.len().max(failed.map_or(0, |(_, bytes)| bytes))
    }

    /// Returns whether a row's write or deletion tells the disk's health. Every node writes a ledger and test rows, even to a store
    /// that it does not use, so they begin no stall.
    fn is_watched(&self, key: &RowKey) -> bool {
        !is_ledger(key) && (!is_probe(key) || self.state.stall.current().is_some())
    }

    async fn put_rows(&self, rows: &[Row]) -> Result<Vec<Put>, Error> {
        // The ledger and tombstones keep outdated rows from coming back, so they may use the last room.
        let new = rows.iter().filter(|row| !is_ledger(&row.key) && !is_tombstone(&row.body));
        let mut needed: DiskRoom = new.map(|row| needed_for(self.size_of(row))).sum();
        if rows.iter().any(|row| is_probe(&row.key)) && self.state.stall.current().is_some() {
            needed.inodes = needed.inodes.max(self.state.floor.refused_inodes());
        }
        self.state.floor.admit(&*self.driver, needed).await?;
        let summed: Option<Vec<Row>> = self.adds_checksums.then(|| rows.iter().map(checksum::added).collect());
        self.driver.put(summed.as_deref().unwrap_or(rows)).await
    }

    async fn watch_delete(
        &self,
        rows: &[(RowKey, Stamp)],
        delete: CallFuture<'_, Vec<Result<bool, Error>>>,
    ) -> Result<Vec<Result<bool, Error>>, Error> {
        if !rows.iter().any(|(key, _)| self.is_watched(key)) {
            return delete.await;
        }
        let attempt = self.state.stall.begin(0);
        let deleted = delete.await?;
        attempt.end(if deleted.iter().any(Result::is_ok) { Outcome::Responded } else { Outcome::Failed });
        Ok(deleted)
    }
}

impl Driver for Disk {
    fn is_shared(&self) -> bool {
        false
    }

    fn get<'a>(&'a self, keys: &'a [RowKey]) -> CallFuture<'a, Vec<Option<Bytes>>> {
        Box::pin(async move {
            Ok(keys.iter().zip(self.driver.get(keys).await?).map(|(key, body)| self.checked(key, body)).collect())
        })
    }

    fn put<'a>(&'a self, rows: &'a [Row]) -> CallFuture<'a, Vec<Put>> {
        Box::pin(async move {
            let sizes = rows.iter().filter(|row| self.is_watched(&row.key)).map(|row| self.size_of(row));
            let attempt = sizes
                .reduce(|sum, size| sum + size.max(floor::BLOCK_BYTES / 2))
                .map(|bytes| self.state.stall.begin(bytes));
            let puts = self.put_rows(rows).await?;
            attempt.into_iter().for_each(|attempt| attempt.end(outcome_of(&puts, rows)));
            Ok(puts)
        })
    }

    fn delete<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        Box::pin(self.watch_delete(rows, self.driver.delete(rows)))
    }

    fn delete_unchanged<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        Box::pin(self.watch_delete(rows, self.driver.delete_unchanged(rows)))
    }

    fn scan<'a>(&'a self, namespace: &'a str, after: Option<&'a str>, rows_max: usize) -> CallFuture<'a, ScanPage> {
        self.driver.scan(namespace, after, rows_max)
    }

    fn scan_all<'a>(&'a self, after: Option<&'a str>, rows_max: usize) -> CallFuture<'a, RowPage> {
        self.driver.scan_all(after, rows_max)
    }

    fn begin_sweep(&self) {
        self.driver.begin_sweep();
    }

    fn set_clock(&self, source: TimeSource) {
        self.driver.set_clock(source);
    }

    fn check(&self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            self.driver.check().await?;
            self.state.floor.admit(&*self.driver, needed_for(0)).await
        })
    }

    fn check_writes(&self) -> CallFuture<'_, ()> {
        self.driver.check_writes()
    }

    fn used(&self) -> CallFuture<'_, DiskRoom> {
        self.driver.used()
    }

    fn sqlite(&self) -> Option<&Sqlite> {
        self.driver.sqlite()
    }

    fn space(&self) -> CallFuture<'_, Option<DiskSpace>> {
        self.driver.space()
    }

    fn keep_copy(&self) -> CallFuture<'_, PathBuf> {
        self.driver.keep_copy()
    }

    fn setbacks(&self) -> u64 {
        self.driver.setbacks()
    }

    fn progress(&self) -> u64 {
        self.driver.progress()
    }

    fn damaged(&self) -> u64 {
        self.driver.damaged() + self.state.damaged.load(Relaxed)
    }
}

fn is_ledger(key: &RowKey) -> bool {
    key.namespace.is_empty()
}

fn is_probe(key: &RowKey) -> bool {
    &*key.namespace == PROBE_FOLDER
}

fn is_disks_fault(put: &Put) -> bool {
    matches!(put, Put::Refused(Error::Down(_) | Error::Silent(_) | Error::Refused(_)))
}

fn outcome_of(puts: &[Put], rows: &[Row]) -> Outcome {
    if puts.iter().zip(rows).any(|(put, row)| *put == Put::Stored && !is_tombstone(&row.body)) {
        Outcome::Stored
    } else if puts.iter().any(is_disks_fault) {
        Outcome::Failed
    } else {
        Outcome::Responded
    }
}

//! Wraps the driver of a store on the node's own disk, which can half work.
//!
//! Reading order: this file → `checksum` → `floor`.

mod checksum;
mod floor;

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use bytes::Bytes;
use ringhold_backends::{
    CallFuture, Driver, Error, Put, Row, RowKey, RowPage, ScanPage, Stamp, TimeSource, row::is_tombstone,
};

use self::floor::Floor;

/// The state that a wrapped driver shares with the node's tasks. The atomics are independent of each other, and so relaxed.
#[derive(Debug, Default)]
pub(crate) struct DiskState {
    /// Whether new rows get a checksum. It is set once the cluster's feature level allows it.
    pub(super) writes_checksums: AtomicBool,
    damaged: AtomicU64,
    /// The number of signs that rows are missing, apart from those that the driver counts.
    missing: AtomicU64,
    floor: Floor,
}

impl DiskState {
    /// Records that the disk lacks a row, and so may lack others.
    pub(super) fn note_missing_row(&self) {
        self.missing.fetch_add(1, Relaxed);
    }

    pub(super) fn missing_rows(&self) -> u64 {
        self.missing.load(Relaxed)
    }
}

/// A driver that never returns a damaged row (rule R7), and never fills its disk.
#[derive(Debug)]
pub(super) struct Disk {
    pub(super) driver: Box<dyn Driver>,
    pub(super) state: Arc<DiskState>,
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
            // The ledger and tombstones keep outdated rows from coming back, so they may use the last room.
            let new = rows.iter().filter(|row| !row.key.namespace.is_empty() && !is_tombstone(&row.body));
            self.state.floor.admit(&*self.driver, new.map(|row| row.body.len())).await?;
            let summed: Option<Vec<Row>> =
                self.state.writes_checksums.load(Relaxed).then(|| rows.iter().map(checksum::added).collect());
            self.driver.put(summed.as_deref().unwrap_or(rows)).await
        })
    }

    fn delete<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.driver.delete(rows)
    }

    fn delete_unchanged<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.driver.delete_unchanged(rows)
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
            self.state.floor.admit(&*self.driver, [0].into_iter()).await
        })
    }

    fn check_writes(&self) -> CallFuture<'_, ()> {
        self.driver.check_writes()
    }

    fn setbacks(&self) -> u64 {
        self.driver.setbacks()
    }

    fn damaged(&self) -> u64 {
        self.driver.damaged() + self.state.damaged.load(Relaxed)
    }
}

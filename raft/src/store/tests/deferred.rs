//! Tests that openraft does not wait for an append's sync, while every step that relies on the entry does.

use std::{
    sync::{
        Arc,
        mpsc::{Receiver, sync_channel},
    },
    time::Duration,
};

use openraft::{
    RaftLogReader as _,
    storage::{RaftLogStorage as _, RaftLogStorageExt as _},
};
use parking_lot::Mutex;

use super::{block_on, entry, log_id, panic_on_fatal};
use crate::store::{LogDisk, LogStore, Meta, Record, SledDisk, StoreError};

/// A disk on which each sync waits for a permit, until the sender of permits is dropped.
struct Gated(SledDisk, Mutex<Receiver<()>>);

impl LogDisk for Gated {
    fn append(&self, records: Vec<Record>) -> Result<(), StoreError> {
        self.0.append(records)
    }
    fn truncate(&self, since: u64) -> Result<(), StoreError> {
        self.0.truncate(since)
    }
    fn purge(&self, upto: u64) -> Result<(), StoreError> {
        self.0.purge(upto)
    }
    fn read(&self, from: u64, to: u64, entries_max: usize, bytes_max: usize) -> Result<Vec<Record>, StoreError> {
        self.0.read(from, to, entries_max, bytes_max)
    }
    fn last(&self) -> Result<Option<Record>, StoreError> {
        self.0.last()
    }
    fn put_meta(&self, meta: Meta, bytes: Vec<u8>) -> Result<(), StoreError> {
        self.0.put_meta(meta, bytes)
    }
    fn remove_meta(&self, meta: Meta) -> Result<(), StoreError> {
        self.0.remove_meta(meta)
    }
    fn meta(&self, meta: Meta) -> Result<Option<Vec<u8>>, StoreError> {
        self.0.meta(meta)
    }
    fn sync(&self) -> Result<(), StoreError> {
        self.1.lock().recv().unwrap_or_default();
        self.0.sync()
    }
}

/// Returns whether a future is ready when it is first polled.
async fn is_ready(step: impl Future) -> bool {
    tokio::time::timeout(Duration::ZERO, step).await.is_ok()
}

#[test]
fn an_entry_is_not_sent_acknowledged_or_applied_before_its_sync() {
    let (dir, (permits, gate)) = (tempfile::tempdir().unwrap(), sync_channel(2));
    let disk = Gated(SledDisk::open(dir.path()).unwrap(), Mutex::new(gate));
    let mut store = LogStore::open(Arc::new(disk), None, panic_on_fatal()).unwrap();
    // Rebind `permits` so that it is dropped before `store`. If an assertion fails, that unblocks the sync thread,
    // which the store's destructor would otherwise wait for forever.
    let permits = permits;
    block_on(async {
        permits.send(()).unwrap();
        store.blocking_append([entry(0, 10)]).await.unwrap();
        store.durability().reaches(0).await.unwrap();
        for index in 1..=50 {
            assert!(is_ready(store.blocking_append([entry(index, 10)])).await, "openraft goes on");
        }
        assert!(is_ready(store.limited_get_log_entries(0, 1)).await, "the first entry is durable");
        assert!(!is_ready(store.limited_get_log_entries(0, 2)).await, "a leader would send it");
        assert!(!is_ready(store.try_get_log_entries(..=1)).await, "a leader would send it");
        assert!(!is_ready(store.durability().reaches(1)).await, "a follower would acknowledge it");
        assert!(!is_ready(store.save_committed(Some(log_id(1)))).await, "a sole voter would apply it");
        // Allow two syncs: the one that is already blocked, and one more that covers all the remaining appends
        // together.
        (0..2).for_each(|_| permits.send(()).unwrap());
        assert_eq!(store.try_get_log_entries(..).await.unwrap().len(), 51);
    });
}

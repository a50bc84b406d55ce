//! Striped async locks that allow one backend write per key at a time, without holding an engine lock during the call.

use tokio::sync::{Mutex, MutexGuard};

/// Number of lock stripes. A request acquires its stripes in ascending order to avoid deadlocks.
const LOCKS: usize = 1_024;

/// A set of fair (FIFO) locks, selected by key hash.
#[derive(Debug)]
pub(super) struct KeyLocks(Box<[Mutex<()>]>);

impl Default for KeyLocks {
    fn default() -> Self {
        Self((0..LOCKS).map(|_| Mutex::new(())).collect())
    }
}

impl KeyLocks {
    /// Acquires every lock, which waits for all operations in progress.
    pub(super) async fn all(&self) -> Vec<MutexGuard<'_, ()>> {
        self.lock(0..LOCKS as u64).await
    }

    /// Acquires the locks of the keys with these hashes.
    pub(super) async fn lock(&self, hashes: impl Iterator<Item = u64>) -> Vec<MutexGuard<'_, ()>> {
        let mut places: Vec<usize> = hashes.map(|hash| hash as usize % LOCKS).collect();
        places.sort_unstable();
        places.dedup();
        let mut held = Vec::with_capacity(places.len());
        for place in places {
            held.push(self.0[place].lock().await);
        }
        held
    }
}

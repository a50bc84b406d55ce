//! The order in which the blocked clients of a router are served.
//!
//! Each key has a queue, which all workers share. Only the client at its head waits at the key's primary, so a router has one open call for
//! each key, and a push wakes one client instead of all.

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use ringhold_model::value::Kind;
use tokio::sync::Mutex as FairMutex;

/// A key that clients wait for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Awaited {
    pub(super) namespace: String,
    pub(super) key: String,
    pub(super) kind: Kind,
}

/// The queues of a router.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    /// The queue of each awaited key. Empty queues are removed.
    by_key: Mutex<HashMap<Awaited, Queue>>,
    clients: AtomicUsize,
}

#[derive(Debug, Default)]
struct Queue {
    /// Locked by the client at the head of the queue. Tokio's mutex is fair, so clients get it in FIFO order.
    head: Arc<FairMutex<()>>,
    length: usize,
}

/// One client's entries in the queues of its keys. Dropping it leaves the queues.
pub(super) struct QueueEntries<'a> {
    queues: &'a Queues,
    keys: &'a [Awaited],
}

impl Queues {
    /// The number of blocked clients.
    pub(crate) fn clients(&self) -> usize {
        self.clients.load(Relaxed)
    }

    /// Returns whether any client is waiting for one of these keys.
    pub(super) fn has_any(&self, keys: &[Awaited]) -> bool {
        let by_key = self.by_key.lock();
        keys.iter().any(|key| by_key.contains_key(key))
    }

    /// Appends a client to the queue of each key in `keys`, which must be distinct. Returns a future for each key,
    /// which yields a guard when the client reaches the head of that queue. The client stays at the head until it drops
    /// the guard.
    pub(super) fn join<'a>(
        &'a self,
        keys: &'a [Awaited],
    ) -> (QueueEntries<'a>, Vec<impl Future<Output = impl Send + use<>> + Send + use<>>) {
        let mut by_key = self.by_key.lock();
        let turns = keys.iter().map(|key| {
            let queue = by_key.entry(key.clone()).or_default();
            queue.length += 1;
            let mut turn = Box::pin(tokio::task::unconstrained(queue.head.clone().lock_owned()));
            // Poll the mutex's lock future once now, because the first poll fixes the client's position in the queue.
            let granted = (&mut turn).now_or_never();
            async move {
                match granted {
                    Some(head) => head,
                    None => turn.await,
                }
            }
        });
        let turns = turns.collect();
        self.clients.fetch_add(1, Relaxed);
        (QueueEntries { queues: self, keys }, turns)
    }
}

impl Drop for QueueEntries<'_> {
    fn drop(&mut self) {
        let mut by_key = self.queues.by_key.lock();
        for key in self.keys {
            if let Entry::Occupied(mut queue) = by_key.entry(key.clone()) {
                queue.get_mut().length -= 1;
                if queue.get().length == 0 {
                    queue.remove();
                }
            }
        }
        self.queues.clients.fetch_sub(1, Relaxed);
    }
}

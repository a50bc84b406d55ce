//! Limits the bytes of large messages that a namespace has in flight to the nodes.
//!
//! All namespaces of a worker share its connections to the nodes. If the mailbox's calls queued up behind a flood of
//! publishes, they would time out, and every subscriber would be disconnected.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum bytes of large messages in flight for one namespace. A message that exceeds it is sent alone.
const IN_FLIGHT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The size in bytes from which a batch of messages counts as large. Smaller ones need no limit, because each
/// connection publishes one batch at a time.
const LARGE_BYTES_MIN: usize = 4 * 1024;

/// The budgets of the namespaces that are publishing large messages on one worker.
#[derive(Debug, Default)]
pub(crate) struct Throttle(Mutex<HashMap<String, Weak<Semaphore>>>);

impl Throttle {
    /// Waits until a message of this size may be sent. The permit is held until the nodes have it.
    pub(crate) async fn admit(&self, namespace: &str, bytes: usize) -> Option<OwnedSemaphorePermit> {
        if bytes < LARGE_BYTES_MIN {
            return None;
        }
        self.budget(namespace).acquire_many_owned(bytes.min(IN_FLIGHT_BYTES_MAX) as u32).await.ok()
    }

    fn budget(&self, namespace: &str) -> Arc<Semaphore> {
        let mut budgets = self.0.lock();
        if let Some(budget) = budgets.get(namespace).and_then(Weak::upgrade) {
            return budget;
        }
        budgets.retain(|_, budget| budget.strong_count() > 0);
        let budget = Arc::new(Semaphore::new(IN_FLIGHT_BYTES_MAX));
        budgets.insert(namespace.to_owned(), Arc::downgrade(&budget));
        budget
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn only_large_messages_of_the_same_namespace_wait() {
        let throttle = Throttle::default();
        let passes = |namespace, bytes| throttle.admit(namespace, bytes).now_or_never().is_some();
        let in_flight = throttle.admit("busy", 2 * IN_FLIGHT_BYTES_MAX).await;
        assert!(!passes("busy", LARGE_BYTES_MIN) && passes("busy", 100) && passes("calm", IN_FLIGHT_BYTES_MAX));
        drop(in_flight);
        assert!(passes("busy", LARGE_BYTES_MIN));
    }
}

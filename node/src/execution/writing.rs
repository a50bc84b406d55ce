//! Counts the requests whose writes are waiting for replicas, so that a stopping node can let them finish.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use tokio::sync::Notify;

/// The number of requests with uncommitted writes. The workers update it, and the handover waits for it to reach zero.
#[derive(Debug, Default)]
pub(crate) struct PendingWrites {
    count: AtomicUsize,
    /// Whether anything has ever waited. Until then, requests skip the notification, which takes a mutex.
    is_awaited: AtomicBool,
    idle: Notify,
}

/// A guard that counts one request until it is dropped.
#[derive(Debug)]
pub(crate) struct WriteGuard<'a>(&'a PendingWrites);

impl PendingWrites {
    pub(crate) fn begin(&self) -> WriteGuard<'_> {
        self.count.fetch_add(1, SeqCst);
        WriteGuard(self)
    }

    /// Waits until no request has uncommitted writes.
    pub(crate) async fn wait_until_idle(&self) {
        self.is_awaited.store(true, SeqCst);
        loop {
            let idle = self.idle.notified();
            if self.count.load(SeqCst) == 0 {
                return;
            }
            idle.await;
        }
    }
}

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, SeqCst) == 1 && self.0.is_awaited.load(SeqCst) {
            self.0.idle.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime;

    use super::*;

    #[test]
    fn the_wait_ends_when_the_last_request_completes() {
        let runtime = runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let writing = PendingWrites::default();
            writing.wait_until_idle().await;
            let frames = [writing.begin(), writing.begin()];
            let mut frames = frames.into_iter();
            let answer = async {
                drop(frames.next());
                tokio::task::yield_now().await;
                assert_eq!(writing.count.load(SeqCst), 1);
                drop(frames.next());
            };
            let (at_the_end, ()) = tokio::join!(
                async {
                    writing.wait_until_idle().await;
                    writing.count.load(SeqCst)
                },
                answer
            );
            assert_eq!(at_the_end, 0);
        });
    }
}

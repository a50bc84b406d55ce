//! The invalidations that wait to be sent on one connection.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use ringhold_commands::{Protocol, Reply};
use ringhold_model::key::key_bytes;
use tokio::sync::Notify;

/// The maximum size of the pending keys, in bytes. Beyond that, the client is told to drop its whole cache instead.
const BYTES_MAX: usize = 4 * 1024 * 1024;
/// The channel on which RESP2 connections get invalidations.
const CHANNEL: &[u8] = b"__redis__:invalidate";

/// The pending invalidations of one connection. Any worker may add to it, because `REDIRECT` may name a connection of
/// another worker.
#[derive(Debug, Default)]
pub(crate) struct InvalidationQueue {
    /// Whether any message is pending. Relaxed ordering is enough, because a connection that misses the flag is woken
    /// by the `Notify`.
    has_pending: AtomicBool,
    is_closed: AtomicBool,
    pending: Mutex<Pending>,
    notify: Notify,
}

#[derive(Debug, Default)]
struct Pending {
    drops_all: bool,
    keys: VecDeque<Arc<str>>,
    bytes: usize,
    /// The id of this connection's `REDIRECT` target, if that target has closed.
    broken_redirect: Option<u64>,
}

impl InvalidationQueue {
    /// Queues an invalidation of one key.
    pub(super) fn invalidate(&self, key: &Arc<str>) {
        self.post(|pending| {
            pending.bytes += size_of::<Arc<str>>() + key.len();
            pending.keys.push_back(key.clone());
            if pending.bytes > BYTES_MAX {
                pending.drop_all();
            }
        });
    }

    /// Queues an invalidation of the client's whole cache.
    pub(crate) fn invalidate_all(&self) {
        self.post(Pending::drop_all);
    }

    /// Queues a `tracking-redir-broken` message, which reports that the `REDIRECT` target has closed.
    pub(super) fn report_broken_redirect(&self, id: u64) {
        self.post(|pending| pending.broken_redirect = Some(id));
    }

    fn post(&self, add: impl FnOnce(&mut Pending)) {
        add(&mut self.pending.lock());
        self.has_pending.store(true, Relaxed);
        self.notify.notify_one();
    }

    /// Marks the invalidation queue as closed, because its connection has ended or switched to another credential.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Relaxed)
    }

    #[inline]
    pub(crate) fn has_pending(&self) -> bool {
        self.has_pending.load(Relaxed)
    }

    /// Waits until a message may be pending.
    pub(crate) async fn notified(&self) {
        self.notify.notified().await;
    }

    /// Appends all waiting messages. A RESP2 connection can get them only while it is a subscriber; otherwise they are discarded, as in Redis.
    pub(crate) fn write(&self, reply: &mut Reply, is_subscriber: bool) {
        self.has_pending.store(false, Relaxed);
        let Pending { drops_all, keys, broken_redirect, .. } = std::mem::take(&mut *self.pending.lock());
        let is_resp3 = reply.protocol == Protocol::Resp3;
        if let Some(id) = broken_redirect.filter(|_| is_resp3) {
            reply.push(2);
            reply.bulk(b"tracking-redir-broken");
            reply.integer(id as i64);
        }
        let head: &[&[u8]] = match (is_resp3, is_subscriber) {
            (true, _) => &[b"invalidate"],
            (false, true) => &[b"message", CHANNEL],
            (false, false) => return,
        };
        for key in drops_all.then_some(None).into_iter().chain(keys.iter().map(Some)) {
            reply.push(head.len() + 1);
            head.iter().for_each(|word| reply.bulk(word));
            match key {
                Some(key) => {
                    reply.array(1);
                    reply.bulk(&key_bytes(key));
                }
                None => reply.null(),
            }
        }
    }
}

impl Pending {
    fn drop_all(&mut self) {
        *self = Self { drops_all: true, broken_redirect: self.broken_redirect, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_does_not_read_is_told_to_drop_everything() {
        let (invalidations, key) = (InvalidationQueue::default(), Arc::from("k".repeat(BYTES_MAX / 2)));
        [&key, &key, &Arc::from("last")].into_iter().for_each(|key| invalidations.invalidate(key));
        let mut reply = Reply::new(Protocol::Resp3, usize::MAX);
        invalidations.write(&mut reply, false);
        assert_eq!(reply.out, b">2\r\n$10\r\ninvalidate\r\n_\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$4\r\nlast\r\n");
        assert!(!invalidations.has_pending());
    }
}

//! The queue of undelivered pub/sub messages of one client.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use ringhold_commands::Reply;
use ringhold_model::wire::Message;
use ringhold_router_core::usage::Reservation;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The maximum size of one client's queue, in bytes. Beyond that the client is disconnected, so that a slow reader
/// never blocks others.
const BYTES_MAX: usize = 32 * 1024 * 1024;
/// The size of a backlog, in bytes, that costs no subscriber its connection even if the router is short of memory.
const KEPT_BYTES: usize = 1024 * 1024;

/// The memory of all undelivered messages in one namespace.
#[derive(Clone, Debug, Default)]
pub(super) struct Backlog(pub(super) Arc<Mutex<Reservation>>);

impl Backlog {
    fn change(&self, change: impl FnOnce(usize) -> usize) {
        let mut memory = self.0.lock();
        let bytes = change(memory.bytes());
        memory.resize_anyway(bytes);
    }

    /// Returns whether the messages take more than `bytes_max`, or more than the router's budget allows.
    pub(super) fn exceeds(&self, bytes_max: usize) -> bool {
        let memory = self.0.lock();
        memory.bytes() > bytes_max || (memory.bytes() > KEPT_BYTES && memory.check().is_err())
    }
}

/// A message that its receivers share. It counts towards the namespace's backlog until the last receiver has consumed
/// it.
#[derive(Debug)]
pub(super) struct Published {
    channel: Box<[u8]>,
    payload: Box<[u8]>,
    backlog: Backlog,
    charged_bytes: usize,
}

impl Published {
    pub(super) fn new(message: &Message<'_>, receivers: usize, backlog: &Backlog) -> Self {
        let charged_bytes =
            size_of::<Self>() + message.channel.len() + message.payload.len() + receivers * size_of::<Delivery>();
        backlog.change(|bytes| bytes + charged_bytes);
        let (channel, payload) = (Box::from(&*message.channel), Box::from(&*message.payload));
        Self { channel, payload, backlog: backlog.clone(), charged_bytes }
    }
}

impl Drop for Published {
    fn drop(&mut self) {
        self.backlog.change(|bytes| bytes - self.charged_bytes);
    }
}

/// A message queued for one client.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    /// The pattern that matched, or `None` for a channel subscription.
    pub(super) pattern: Option<Bytes>,
    pub(super) message: Arc<Published>,
}

impl Delivery {
    /// Appends the message as a `message` or `pmessage` push.
    pub(crate) fn write(&self, reply: &mut Reply) {
        match &self.pattern {
            None => {
                reply.push(3);
                reply.bulk(b"message");
            }
            Some(pattern) => {
                reply.push(4);
                reply.bulk(b"pmessage");
                reply.bulk(pattern);
            }
        }
        reply.bulk(&self.message.channel);
        reply.bulk(&self.message.payload);
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.message.channel.len() + self.message.payload.len()
    }
}

/// A shared handle to one client's message queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    queue: Mutex<Queue>,
    notify: Notify,
    closed: CancellationToken,
}

#[derive(Debug, Default)]
struct Queue {
    all: VecDeque<Delivery>,
    bytes: usize,
}

impl Outbox {
    /// Queues a message, or closes the outbox if that exceeds its limit.
    pub(super) fn push(&self, delivery: Delivery) {
        if self.0.closed.is_cancelled() {
            return;
        }
        let mut queue = self.0.queue.lock();
        queue.bytes += delivery.size();
        queue.all.push_back(delivery);
        let is_full = queue.bytes > BYTES_MAX && queue.all.len() > 1;
        drop(queue);
        if is_full { self.close() } else { self.0.notify.notify_one() }
    }

    /// Drops the queued messages and wakes the connection, which then closes.
    pub(super) fn close(&self) {
        self.0.closed.cancel();
        *self.0.queue.lock() = Queue::default();
        self.0.notify.notify_one();
    }

    /// Waits until the outbox is closed.
    pub(crate) async fn closed(&self) {
        self.0.closed.cancelled().await;
    }

    /// Returns the size of the queued messages, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.0.queue.lock().bytes
    }

    /// Makes the connection's next wait for messages return immediately.
    pub(crate) fn wake(&self) {
        self.0.notify.notify_one();
    }

    /// Waits until a message may be queued or the outbox has been closed.
    pub(crate) async fn notified(&self) {
        self.0.notify.notified().await;
    }

    /// Removes the next message, or returns `None` if the queue is empty.
    ///
    /// # Errors
    /// The outbox is closed because messages may have been missed, and the connection must close too.
    pub(crate) fn next(&self) -> Result<Option<Delivery>, Closed> {
        let mut queue = self.0.queue.lock();
        if self.0.closed.is_cancelled() {
            return Err(Closed);
        }
        let next = queue.all.pop_front();
        queue.bytes -= next.as_ref().map_or(0, Delivery::size);
        Ok(next)
    }
}

/// The error of a closed outbox, whose subscriber may have missed messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

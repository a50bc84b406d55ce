//! The queue in which a tenant's requests wait for the router's memory, in the order of their arrival.
//!
//! Few requests watch the budget at a time, so a release wakes few tasks. Requests that already hold memory have a queue of
//! their own, because the others may be waiting for just that memory.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{
            AtomicUsize,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_rpc::{fair::now_ns, overload::Gauge};
use tokio::time::{Instant, timeout};

use super::{
    budget::Waiter,
    meter::{Meter, hold_anyway, with_meter},
    reservation::{Holder, UNIT_BYTES},
};
use crate::failure::OutOfMemory;

/// The time for which earlier requests keep a later one waiting, although it may be smaller and fit.
const FIRST_FOR: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct MemoryQueue {
    /// The number of requests that wait.
    len: AtomicUsize,
    /// The first request holds this lock, which is granted in order.
    first: tokio::sync::Mutex<()>,
    /// The first of the requests that wait while they hold memory has this lock.
    first_holder: tokio::sync::Mutex<()>,
    /// The bytes that those requests hold.
    reserved: AtomicUsize,
    gauge: Mutex<Gauge>,
}

/// Counts a request in its queue until it is dropped.
struct Place<'q>(&'q MemoryQueue);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        if self.0.len.fetch_sub(1, Relaxed) == 1 {
            self.0.gauge.lock().note_empty();
        }
    }
}

/// Counts the memory of a waiting request in its queue until it is dropped.
struct Reserved<'q>(&'q MemoryQueue, usize);

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        self.0.reserved.fetch_sub(self.1, SeqCst);
    }
}

/// Like [`hold`](super::hold), but waits while the budget is short, as long as the request can still meet its timeout.
///
/// # Errors
/// The budget has stayed short, or can never have that much room, or the queue is overloaded.
#[inline]
pub fn hold_in_turn(bytes: usize) -> impl Future<Output = Result<(), OutOfMemory>> {
    hold_beside(0, bytes)
}

/// Like [`hold_in_turn`], for a request that already has `reserved` bytes in a reservation of its own.
///
/// # Errors
/// See [`hold_in_turn`].
#[inline]
pub async fn hold_beside(reserved: usize, bytes: usize) -> Result<(), OutOfMemory> {
    let must_wait = |meter: &mut Meter| {
        let reserved = reserved + meter.request.bytes();
        let is_new = reserved <= UNIT_BYTES;
        let is_behind = is_new && bytes > UNIT_BYTES && meter.holder.account.tenant.memory_queue.len.load(Relaxed) > 0;
        (is_behind || !meter.request.try_grow(bytes)).then(|| Request::of(meter, reserved, bytes))
    };
    match with_meter(must_wait).flatten() {
        None => Ok(()),
        Some(request) => Box::pin(request.wait()).await,
    }
}

/// The current request, while it waits for memory.
struct Request {
    holder: Arc<Holder>,
    reserved: usize,
    more: usize,
    /// The time since it asked for its turn on the worker.
    age: Duration,
    clients_hang_up: bool,
}

impl Request {
    #[cold]
    fn of(meter: &Meter, reserved: usize, more: usize) -> Self {
        let age = Duration::from_nanos(now_ns().saturating_sub(meter.asked_ns));
        Self { holder: meter.holder.clone(), reserved, more, age, clients_hang_up: meter.clients_hang_up() }
    }

    async fn wait(self) -> Result<(), OutOfMemory> {
        let (usage, queue) = (&self.holder.usage, &self.holder.account.tenant.memory_queue);
        let wait_max = Gauge::wait_limit(usage.request_timeout());
        let has_memory = match self.reserved {
            _ if !usage.budget.can_fit(self.reserved + self.more) => false,
            ..=UNIT_BYTES => self.wait_in(queue, wait_max.saturating_sub(self.age).max(FIRST_FOR)).await,
            _ => timeout(wait_max, self.wait_among_holders(queue)).await.is_ok(),
        };
        if has_memory { Ok(()) } else { Err(self.holder.refuse()) }
    }

    /// Returns whether the request has got its memory within `wait_max`.
    async fn wait_in(&self, queue: &MemoryQueue, wait_max: Duration) -> bool {
        let (since, request_timeout) = (Instant::now(), self.holder.usage.request_timeout());
        let _place = queue.enter(self.clients_hang_up, since);
        let waiting = async {
            let Some(first) = self.lock_or_pass(&queue.first).await else { return true };
            if queue.sheds(since.elapsed(), request_timeout) {
                return false;
            }
            if timeout(FIRST_FOR, self.grow(|| false)).await.is_ok() {
                return true;
            }
            drop(first);
            if queue.sheds(since.elapsed(), request_timeout) {
                return false;
            }
            self.grow(|| false).await;
            true
        };
        let waited = timeout(wait_max, waiting).await;
        match waited {
            Ok(true) => queue.gauge.lock().note_served(),
            Ok(false) => {}
            // The request has used up its whole timeout, by which the gauge judges the queue.
            Err(_) => _ = queue.sheds(request_timeout, request_timeout),
        }
        waited == Ok(true)
    }

    async fn wait_among_holders(&self, queue: &MemoryQueue) {
        let Holder { usage, account, .. } = &*self.holder;
        let waiting = queue.reserved.fetch_add(self.reserved, SeqCst) + self.reserved;
        let _reserved = Reserved(queue, self.reserved);
        // The first request may have counted on this one to release its memory.
        if usage.budget.is_blocked_by(waiting, 0) {
            usage.budget.released.notify_waiters();
        }
        let Some(first) = self.lock_or_pass(&queue.first_holder).await else { return };
        let is_blocked = || {
            let waiting = queue.reserved.load(SeqCst);
            usage.budget.is_blocked_by(waiting, self.more) || usage.allows(&account.tenant, waiting, self.more)
        };
        if timeout(FIRST_FOR, self.grow(&is_blocked)).await.is_err() {
            drop(first);
            self.grow(&is_blocked).await;
        }
    }

    /// Waits to be the first of a queue. Returns `None` if the request has got its memory before that, ahead of larger ones.
    async fn lock_or_pass<'q>(&self, first: &'q tokio::sync::Mutex<()>) -> Option<tokio::sync::MutexGuard<'q, ()>> {
        let mut locking = pin!(first.lock());
        loop {
            match timeout(FIRST_FOR, &mut locking).await {
                Ok(first) => return Some(first),
                Err(_) if try_hold(self.more) => return None,
                Err(_) => {}
            }
        }
    }

    /// Takes the memory as soon as the budget has room, or `may_exceed` returns true.
    async fn grow(&self, may_exceed: impl Fn() -> bool) {
        let budget = &self.holder.usage.budget;
        loop {
            let waiter = Waiter::enter(budget);
            if with_meter(|meter| meter.request.try_grow(self.more)).unwrap_or(true) {
                return;
            }
            if may_exceed() {
                return hold_anyway(self.more);
            }
            waiter.wait().await;
        }
    }
}

impl MemoryQueue {
    fn enter(&self, clients_hang_up: bool, now: Instant) -> Place<'_> {
        self.len.fetch_add(1, Relaxed);
        let mut gauge = self.gauge.lock();
        gauge.note_waiting(now);
        if clients_hang_up {
            gauge.note_hang_ups(now);
        }
        Place(self)
    }

    /// Returns whether a request is shed after this `wait`. One that waits alone says nothing about an overload.
    fn sheds(&self, wait: Duration, timeout: Duration) -> bool {
        let mut gauge = self.gauge.lock();
        let is_shed =
            self.len.load(Relaxed) > 1 && gauge.judge(wait, timeout, Instant::now()).is_some_and(|max| wait > max);
        if is_shed {
            gauge.note_refused();
        }
        is_shed
    }
}

/// Like [`hold_in_turn`], for a request that does not know how much it will need, up to `bytes_max` more. If it must wait, it
/// takes enough to finish, so that it does not wait again with a part. Returns the bytes that it has taken beyond `bytes`.
///
/// # Errors
/// See [`hold_in_turn`].
pub async fn hold_ahead(bytes: usize, bytes_max: usize) -> Result<usize, OutOfMemory> {
    let ahead = |meter: &mut Meter| {
        let budget = &meter.holder.usage.budget;
        let all = bytes_max.min(budget.ahead_max()).max(bytes);
        if meter.request.can_grow(bytes) || !budget.can_fit(meter.request.bytes() + all) { 0 } else { all - bytes }
    };
    let ahead = with_meter(ahead).unwrap_or(0);
    hold_in_turn(bytes + ahead).await.map(|()| ahead)
}

/// Like [`hold`](super::hold), but a short budget does not count as a refusal. Returns whether it had room.
#[inline]
pub fn try_hold(bytes: usize) -> bool {
    with_meter(|meter| meter.request.try_grow(bytes)).unwrap_or(true)
}

/// Returns whether the current request could [hold](super::hold) this much more at once.
pub(crate) fn has_room(bytes: usize) -> bool {
    with_meter(|meter| meter.request.can_grow(bytes)).unwrap_or(true)
}

/// Returns whether a few values of the largest allowed size can make the current request's budget short.
#[inline]
pub(crate) fn are_values_large() -> bool {
    with_meter(|meter| meter.holder.usage.budget.are_values_large.load(Relaxed)).unwrap_or(false)
}

/// Releases memory that the current request has held and not used.
pub fn release(bytes: usize) {
    with_meter(|meter| meter.request.resize_anyway(meter.request.bytes().saturating_sub(bytes)));
}

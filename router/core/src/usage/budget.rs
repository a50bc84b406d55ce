//! The router's memory budget, and the rule that decides who is refused when it is short.
//!
//! | memory in use | who gets more |
//! | --- | --- |
//! | up to two thirds of the budget | everyone |
//! | up to fifteen sixteenths | everyone but the namespace that holds the most, and a connection that is nearly alone |
//! | up to the budget | namespaces that hold little, and the replies of writes that have been applied |
//!
//! Requests that wait for more memory while they hold some can use up the two thirds, and would then wait for each other. So
//! the first of them may go on up to five sixths, and so may a transaction that has been admitted.
//!
//! The memory in use is measured: it is what the process has allocated, plus what has been [promised](super::Promise) and is
//! not allocated yet. So connections, parsed requests and frames count without an estimate. It is never less than the
//! reservations, which also tell who holds the memory. Decision 60 gives the reasons.

use std::{
    sync::{
        OnceLock,
        atomic::{
            AtomicBool, AtomicUsize,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::Duration,
};

use tokio::{
    sync::{Notify, futures::Notified},
    time::timeout,
};

use super::{
    accounts::{Tenant, Usage},
    reservation::UNIT_BYTES,
};

/// The sixths of the budget from which it is short, and up to which a request may go on that others wait for.
const SHORT_SIXTHS: usize = 4;
const BLOCKED_SIXTHS: usize = 5;
/// The sixths of the budget up to which memory may be taken only to make requests faster.
const PLENTIFUL_SIXTHS: usize = 2;
/// A namespace holds little if it has at most the budget divided by this.
const LITTLE_DIVISOR: usize = 64;
/// The part of the budget that is kept for namespaces that hold little, as a divisor.
const RESERVE_DIVISOR: usize = 16;
/// The part of the budget that a request may reserve beyond what it needs at present, as a divisor.
const AHEAD_DIVISOR: usize = 8;
/// The interval at which a waiting task measures again, because memory that had no reservation is freed without a notice.
const MEASURE_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Budget {
    /// The limit in bytes, or `usize::MAX` if there is none.
    pub(super) limit: usize,
    /// The bytes of all reservations.
    pub(super) reserved: AtomicUsize,
    /// The number of reservations. The first unit of each stands for a connection's small buffers.
    pub(super) reservations: AtomicUsize,
    /// The bytes of all promises.
    pub(super) promised: AtomicUsize,
    /// Whether one value can be more than what a namespace that holds little may have.
    pub(super) are_values_large: AtomicBool,
    heap: OnceLock<Heap>,
    /// The number of tasks that wait for `released`.
    pub(super) waiters: AtomicUsize,
    pub(super) released: Notify,
}

#[derive(Debug)]
struct Heap {
    allocated: fn() -> usize,
    /// The bytes that were allocated before the first client came.
    at_start: usize,
}

/// A task that waits for memory. It must be created before the budget is checked, so that it misses no release.
pub(super) struct Waiter<'a> {
    _counted: Counted<'a>,
    released: Notified<'a>,
}

struct Counted<'a>(&'a Budget);

impl<'a> Waiter<'a> {
    pub(super) fn enter(budget: &'a Budget) -> Self {
        budget.waiters.fetch_add(1, SeqCst);
        Self { _counted: Counted(budget), released: budget.released.notified() }
    }

    /// Waits until the budget may have more room.
    pub(super) async fn wait(self) {
        let Self { _counted, released } = self;
        let _ = timeout(MEASURE_INTERVAL, released).await;
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, SeqCst);
    }
}

impl Budget {
    pub(super) fn new(limit: usize) -> Self {
        let (reserved, reservations, promised, are_values_large, heap, waiters, released) = Default::default();
        let limit = if limit == 0 { usize::MAX } else { limit };
        Self { limit, reserved, reservations, promised, are_values_large, heap, waiters, released }
    }

    pub(super) fn measure_with(&self, allocated: fn() -> usize) {
        let _ = self.heap.set(Heap { allocated, at_start: allocated() });
    }

    pub(super) fn set_value_bytes_max(&self, bytes: usize) {
        self.are_values_large.store(bytes > self.limit / LITTLE_DIVISOR, Relaxed);
    }

    /// Returns the memory in use, in bytes.
    pub(super) fn used(&self) -> usize {
        let measured = |heap: &Heap| (heap.allocated)().saturating_sub(heap.at_start) + self.promised.load(SeqCst);
        self.heap.get().map_or(0, measured).max(self.reserved.load(SeqCst))
    }

    /// Returns whether a connection could hold this much if it were alone.
    pub(super) const fn can_fit(&self, bytes: usize) -> bool {
        bytes <= self.limit - self.limit / RESERVE_DIVISOR
    }

    /// Returns the most that a request should reserve beyond what it needs at present. It fits between two thirds and five
    /// sixths of the budget.
    pub(super) const fn ahead_max(&self) -> usize {
        self.limit / AHEAD_DIVISOR
    }

    /// Returns whether `more` bytes should be granted only because requests that wait hold most of the memory in use.
    pub(super) fn is_blocked_by(&self, waiting: usize, more: usize) -> bool {
        waiting >= self.of_requests() / 2 && !self.exceeds(self.used().saturating_add(more), BLOCKED_SIXTHS)
    }

    /// Returns whether even the requests that have been admitted may not go on.
    pub(super) fn is_nearly_used(&self) -> bool {
        self.exceeds(self.used(), BLOCKED_SIXTHS)
    }

    /// Returns whether `more` bytes may be taken only to make a request faster.
    pub(super) fn is_plentiful(&self, more: usize) -> bool {
        !self.exceeds(self.used().saturating_add(more), PLENTIFUL_SIXTHS)
    }

    const fn exceeds(&self, used: usize, sixths: usize) -> bool {
        used > self.limit / 6 * sixths
    }

    /// Returns the reserved bytes beyond the small buffers of connections.
    fn of_requests(&self) -> usize {
        self.reserved.load(SeqCst).saturating_sub(self.reservations.load(Relaxed) * UNIT_BYTES)
    }
}

impl Usage {
    /// Waits while so much memory is in use that only the reserve is left. Call it before allocating buffers for a
    /// connection, because those cannot be refused later.
    pub async fn await_room_for_buffers(&self) {
        while !self.budget.can_fit(self.budget.used()) {
            tokio::time::sleep(MEASURE_INTERVAL).await;
        }
    }

    /// Returns whether a connection that holds `own` bytes may take `more`.
    pub(super) fn allows(&self, tenant: &Tenant, own: usize, more: usize) -> bool {
        let limit = self.budget.limit;
        let (used, of_tenant) =
            (self.budget.used().saturating_add(more), tenant.totals.bytes.load(Relaxed).saturating_add(more));
        if !self.budget.exceeds(used, SHORT_SIXTHS) {
            return true;
        }
        if of_tenant <= limit / LITTLE_DIVISOR {
            return used <= limit;
        }
        let reserve = limit / RESERVE_DIVISOR;
        let is_alone = self.budget.of_requests().saturating_sub(own) <= reserve;
        let is_largest = || self.tenants.lock().values().all(|other| other.totals.bytes.load(Relaxed) <= of_tenant);
        used <= limit - reserve && (is_alone || !is_largest())
    }
}

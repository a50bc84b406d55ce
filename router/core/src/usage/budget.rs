//! The router's memory budget, and the rule that decides who is refused when it is short.
//!
//! | memory in use | who gets more |
//! | --- | --- |
//! | up to two thirds of the budget | everyone |
//! | up to fifteen sixteenths | everyone but the namespace that holds the most, and a connection that is nearly alone |
//! | up to the budget | namespaces that hold little, and the replies of writes that have been applied |
//!
//! Requests that wait for more memory while they hold some can use up the two thirds, and would then wait for each other. So
//! the first of them may go on up to five sixths.
//!
//! Open connections cannot be refused memory, so theirs is deducted from the budget of which requests get two thirds.

use std::sync::{
    Arc,
    atomic::{
        AtomicBool, AtomicUsize,
        Ordering::{Relaxed, SeqCst},
    },
};

use tokio::sync::Notify;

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

/// The memory of an open connection: its task, its small buffers and the allocator's overhead for them.
const CONNECTION_BYTES: usize = 24 << 10;
/// The further memory of a connection with TLS: its keys, and a record in each direction.
const TLS_BYTES: usize = 16 << 10;
/// The part of the budget that connections always leave to requests, as a divisor.
const REQUESTS_DIVISOR: usize = 8;

#[derive(Debug)]
pub(super) struct Budget {
    /// The limit in bytes, or `usize::MAX` if there is none.
    pub(super) limit: usize,
    pub(super) used: AtomicUsize,
    /// The number of reservations in `used`. The first unit of each stands for a connection's small buffers.
    pub(super) reservations: AtomicUsize,
    /// Whether clients connect with TLS.
    pub(super) has_tls: AtomicBool,
    /// The memory of the open client connections, in bytes.
    of_connections: AtomicUsize,
    /// The number of tasks that wait for `released`.
    pub(super) waiters: AtomicUsize,
    pub(super) released: Notify,
}

/// Counts a task that waits for memory, until it is dropped.
pub(super) struct Waiter<'a>(&'a Budget);

impl<'a> Waiter<'a> {
    pub(super) fn enter(budget: &'a Budget) -> Self {
        budget.waiters.fetch_add(1, SeqCst);
        Self(budget)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, SeqCst);
    }
}

/// Counts a connection against the budget, until it is dropped.
#[derive(Debug)]
pub(super) struct OpenConnection(Arc<Usage>);

impl OpenConnection {
    pub(super) fn count(usage: Arc<Usage>) -> Self {
        usage.budget.of_connections.fetch_add(usage.budget.connection_bytes(), Relaxed);
        Self(usage)
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.budget.of_connections.fetch_sub(self.0.budget.connection_bytes(), Relaxed);
    }
}

impl Budget {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit: if limit == 0 { usize::MAX } else { limit },
            used: AtomicUsize::new(0),
            reservations: AtomicUsize::new(0),
            has_tls: AtomicBool::new(false),
            of_connections: AtomicUsize::new(0),
            waiters: AtomicUsize::new(0),
            released: Notify::new(),
        }
    }

    fn connection_bytes(&self) -> usize {
        CONNECTION_BYTES + if self.has_tls.load(Relaxed) { TLS_BYTES } else { 0 }
    }

    /// Returns whether a connection could hold this much if it were alone.
    pub(super) const fn can_fit(&self, bytes: usize) -> bool {
        bytes <= self.limit - self.limit / RESERVE_DIVISOR
    }

    /// Returns the most that a request should reserve beyond what it needs at present. It fits between two thirds and five
    /// sixths of the budget.
    pub(super) const fn ahead_max(&self) -> usize {
        self.limit / REQUESTS_DIVISOR
    }

    /// Returns whether `more` bytes should be granted only because requests that wait hold most of the memory in use.
    pub(super) fn is_blocked_by(&self, waiting: usize, more: usize) -> bool {
        let used = self.used.load(SeqCst);
        waiting >= self.of_requests(used) / 2 && !self.exceeds(used.saturating_add(more), BLOCKED_SIXTHS)
    }

    pub(super) fn is_plentiful(&self, used: usize) -> bool {
        !self.exceeds(used, PLENTIFUL_SIXTHS)
    }

    fn exceeds(&self, used: usize, sixths: usize) -> bool {
        let room = self.limit.saturating_sub(self.of_connections.load(Relaxed)).max(self.limit / REQUESTS_DIVISOR);
        used > self.limit / 6 * sixths || self.of_requests(used) > room / 6 * sixths
    }

    fn of_requests(&self, used: usize) -> usize {
        used.saturating_sub(self.reservations.load(Relaxed) * UNIT_BYTES)
    }
}

impl Usage {
    /// Returns whether a connection that holds `own` bytes may take `more`.
    pub(super) fn allows(&self, tenant: &Tenant, own: usize, more: usize) -> bool {
        let Budget { limit, used, .. } = &self.budget;
        let (used, held) =
            (used.load(SeqCst).saturating_add(more), tenant.totals.bytes.load(Relaxed).saturating_add(more));
        if !self.budget.exceeds(used, SHORT_SIXTHS) {
            return true;
        }
        if held <= limit / LITTLE_DIVISOR {
            return used <= *limit;
        }
        let reserve = limit / RESERVE_DIVISOR;
        let is_alone = used.saturating_sub(own.saturating_add(more)) <= reserve;
        let is_largest = || self.tenants.lock().values().all(|other| other.totals.bytes.load(Relaxed) <= held);
        used <= limit - reserve && (is_alone || !is_largest())
    }
}

//! Memory that is counted against the router's budget until it is dropped.

use std::{
    sync::{
        Arc,
        atomic::{
            AtomicUsize,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::Duration,
};

use ringhold_rpc::{Deadline, overload::Limit};
use tokio::time::timeout_at;

use super::{Usage, accounts::Account, budget::Waiter, meter::with_meter};
use crate::failure::OutOfMemory;

/// The unit in which memory is reserved, in bytes. Changes within a unit touch no shared counter.
pub(super) const UNIT_BYTES: usize = 8 << 10;

/// One connection in one account.
#[derive(Debug)]
pub(super) struct Holder {
    pub(super) usage: Arc<Usage>,
    pub(super) account: Arc<Account>,
    /// The bytes of all the connection's reservations.
    bytes: AtomicUsize,
}

impl Holder {
    pub(super) fn new(usage: Arc<Usage>, account: Arc<Account>) -> Arc<Self> {
        Arc::new(Self { usage, account, bytes: AtomicUsize::new(0) })
    }

    fn allows(&self, more: usize) -> bool {
        self.usage.allows(&self.account.tenant, self.bytes.load(Relaxed), more)
    }

    pub(super) fn refuse(&self) -> OutOfMemory {
        self.usage.overload().count(Limit::RouterMemory, 1);
        self.account.tenant.refused.fetch_add(1, Relaxed);
        OutOfMemory { limit: self.usage.budget.limit }
    }

    fn change(&self, from: usize, to: usize) {
        // Atomic additions wrap, so adding the wrapped difference subtracts.
        let add = |counter: &AtomicUsize| counter.fetch_add(to.wrapping_sub(from), SeqCst);
        add(&self.bytes);
        add(&self.account.totals.bytes);
        add(&self.account.tenant.totals.bytes);
        self.account.tenant.reserved.fetch_add(to.saturating_sub(from) as u64, Relaxed);
        let budget = &self.usage.budget;
        add(&budget.reserved);
        if from == 0 || to == 0 {
            budget.reservations.fetch_add(usize::from(from == 0).wrapping_sub(usize::from(to == 0)), Relaxed);
        }
        if to < from && budget.waiters.load(SeqCst) > 0 {
            budget.released.notify_waiters();
        }
    }
}

/// Memory that a client makes the router hold. It is charged to the connection that created the reservation.
#[derive(Debug)]
pub struct Reservation {
    /// `None` if the reservation was created without a meter, in which case it is never refused.
    holder: Option<Arc<Holder>>,
    bytes: usize,
    /// The bytes that are counted against the budget: `bytes`, rounded up to whole units.
    counted: usize,
}

impl Default for Reservation {
    /// Creates an empty reservation for the current connection.
    fn default() -> Self {
        Self::of(with_meter(|meter| meter.holder.clone()))
    }
}

impl Reservation {
    pub(super) const fn of(holder: Option<Arc<Holder>>) -> Self {
        Self { holder, bytes: 0, counted: 0 }
    }

    /// Returns the size of the reservation, in bytes.
    #[inline]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Grows or shrinks the reservation. Call it before the memory is allocated.
    ///
    /// # Errors
    /// The budget is short. The reservation keeps its size.
    #[inline]
    pub fn resize(&mut self, bytes: usize) -> Result<(), OutOfMemory> {
        if let Some(holder) = self.refusing(bytes) {
            return Err(holder.refuse());
        }
        self.resize_anyway(bytes);
        Ok(())
    }

    /// Returns whether the budget has room for `more` bytes.
    #[inline]
    pub(super) fn can_grow(&self, more: usize) -> bool {
        self.refusing(self.bytes + more).is_none()
    }

    /// Grows the reservation by `more` bytes if the budget has room. Unlike a failed resize, false is no refusal.
    #[inline]
    pub(super) fn try_grow(&mut self, more: usize) -> bool {
        let has_room = self.can_grow(more);
        if has_room {
            self.resize_anyway(self.bytes + more);
        }
        has_room
    }

    /// Grows the reservation to at least `bytes`, for memory that only makes a request faster. Returns false if more than a
    /// third of the budget would then be in use.
    pub fn grow_if_plentiful(&mut self, bytes: usize) -> bool {
        let is_plentiful = self.is_plentiful(bytes.saturating_sub(self.counted));
        if is_plentiful {
            self.resize_anyway(bytes.max(self.bytes));
        }
        is_plentiful
    }

    /// Returns whether at most a third of the budget would be in use with `more` bytes.
    pub fn is_plentiful(&self, more: usize) -> bool {
        self.holder.as_ref().is_none_or(|holder| holder.usage.budget.is_plentiful(more))
    }

    /// Resizes the reservation for memory that cannot be refused any more. Later requests are refused instead.
    #[inline]
    pub fn resize_anyway(&mut self, bytes: usize) {
        self.bytes = bytes;
        if bytes > UNIT_BYTES || self.counted != UNIT_BYTES {
            self.count(bytes);
        }
    }

    #[inline(never)]
    fn count(&mut self, bytes: usize) {
        let counted = bytes.next_multiple_of(UNIT_BYTES).max(self.counted.min(UNIT_BYTES));
        if counted != self.counted {
            self.holder.iter().for_each(|holder| holder.change(self.counted, counted));
        }
        self.counted = counted;
    }

    /// Like [`Reservation::resize`], but waits until `deadline` for others to release memory.
    ///
    /// # Errors
    /// The budget is still short at the deadline.
    pub async fn resize_by(&mut self, bytes: usize, deadline: Deadline) -> Result<(), OutOfMemory> {
        while let Some(holder) = self.refusing(bytes) {
            let waiter = Waiter::enter(&holder.usage.budget);
            if self.refusing(bytes).is_some() && timeout_at(deadline.instant(), waiter.wait()).await.is_err() {
                return Err(holder.refuse());
            }
        }
        self.resize_anyway(bytes);
        Ok(())
    }

    /// Checks that the memory which has been counted anyway is within what the namespace may hold.
    ///
    /// # Errors
    /// The budget is short, and the namespace should release memory.
    pub fn check(&self) -> Result<(), OutOfMemory> {
        self.holder.as_ref().filter(|holder| !holder.allows(0)).map_or(Ok(()), |holder| Err(holder.refuse()))
    }

    /// Like [`Reservation::check`], for a request that has waited for its admission. Admissions fill the budget until it is
    /// short, so that alone is no reason to end the request.
    ///
    /// # Errors
    /// The budget is nearly used up, and the namespace should release memory.
    pub fn check_admitted(&self) -> Result<(), OutOfMemory> {
        let is_nearly_used = self.holder.as_ref().is_some_and(|holder| holder.usage.budget.is_nearly_used());
        if is_nearly_used { self.check() } else { Ok(()) }
    }

    /// Charges time that was spent for the reservation's owner outside its connection's task.
    pub fn charge_time(&self, time: Duration) {
        if let Some(holder) = &self.holder {
            holder.account.tenant.share.charge(time);
            holder.account.add_time(time.as_nanos() as u64);
        }
    }

    /// Returns the holder if growing to `bytes` must be refused. The first unit never is, so that any connection can
    /// still make small requests.
    #[inline]
    fn refusing(&self, bytes: usize) -> Option<&Holder> {
        if bytes <= self.counted.max(UNIT_BYTES) {
            return None;
        }
        self.holder.as_deref().filter(|holder| !holder.allows(bytes - self.counted))
    }

    /// Charges the reservation to the current connection's account from now on.
    pub fn reassign(&mut self) {
        let holder = with_meter(|meter| meter.holder.clone());
        if holder.as_ref().map(Arc::as_ptr) != self.holder.as_ref().map(Arc::as_ptr) {
            self.move_to(holder);
        }
    }

    pub(super) fn move_to(&mut self, holder: Option<Arc<Holder>>) {
        let bytes = self.bytes;
        *self = Self::of(holder);
        self.resize_anyway(bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.holder.iter().filter(|_| self.counted > 0).for_each(|holder| holder.change(self.counted, 0));
    }
}

//! The node's own lease, in a form that the data plane can check without a lock.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering, fence},
};

use super::clock::now_ms;

/// The time until which this node may serve (rule L1). It is cheap to clone and usable from any thread. Clones may
/// outlive the node, and then report that the lease has ended.
#[derive(Clone, Debug)]
pub struct Lease {
    /// The end of the lease, in milliseconds on the lease clock. The lease client writes it, and an atomic spares
    /// readers a lock.
    until_ms: Arc<AtomicU64>,
}

impl Lease {
    pub(crate) fn new() -> Self {
        Self::until(0)
    }

    /// Returns whether the node may serve at this instant. It costs one atomic load and one clock read, some tens of
    /// nanoseconds without a system call.
    ///
    /// A read must call this after it has read the value, and under the same lock (rule L8). A memory fence keeps
    /// earlier loads from being reordered after the clock read.
    #[inline]
    pub fn holds_now(&self) -> bool {
        fence(Ordering::Acquire);
        now_ms() < self.until_ms.load(Ordering::Acquire)
    }

    /// Returns the end of the lease in milliseconds since the machine booted, or 0 if there is no lease.
    pub fn until_ms(&self) -> u64 {
        self.until_ms.load(Ordering::Acquire)
    }

    /// Returns the milliseconds for which the node may still serve, or 0 if the lease has ended.
    pub fn remaining_ms(&self) -> u64 {
        self.until_ms().saturating_sub(now_ms())
    }

    /// Returns a lease that never ends, for tests and simulations.
    pub fn always() -> Self {
        Self::until(u64::MAX)
    }

    /// Returns a lease that is never held, for tests and simulations.
    pub fn never() -> Self {
        Self::until(0)
    }

    /// Returns a lease and the switch that controls it, for tests and simulations. The lease is not held at first.
    pub fn manual() -> (Self, LeaseSwitch) {
        let lease = Self::never();
        let switch = LeaseSwitch { lease: lease.clone() };
        (lease, switch)
    }

    fn until(until_ms: u64) -> Self {
        Self { until_ms: Arc::new(AtomicU64::new(until_ms)) }
    }

    pub(crate) fn set_until(&self, until_ms: u64) {
        self.until_ms.store(until_ms, Ordering::Release);
    }
}

/// Controls a lease that [`Lease::manual`] created.
#[derive(Clone, Debug)]
pub struct LeaseSwitch {
    lease: Lease,
}

impl LeaseSwitch {
    /// Grants the lease without a time limit if `holds` is true, and ends it otherwise.
    pub fn set(&self, holds: bool) {
        self.lease.set_until(if holds { u64::MAX } else { 0 });
    }

    /// Makes the lease end `ms` milliseconds from now.
    pub fn set_remaining_ms(&self, ms: u64) {
        self.lease.set_until(now_ms().saturating_add(ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_held_until_its_end() {
        assert!(Lease::always().holds_now());
        assert!(!Lease::never().holds_now() && !Lease::new().holds_now());
        let (lease, switch) = Lease::manual();
        let clone = lease.clone();
        assert!(!lease.holds_now());
        switch.set_remaining_ms(3_600_000);
        assert!(lease.holds_now() && clone.holds_now());
        switch.set_remaining_ms(0);
        assert!(!lease.holds_now());
        switch.set(true);
        assert!(clone.holds_now());
        switch.set(false);
        assert!(!clone.holds_now() && clone.until_ms() == 0);
    }
}

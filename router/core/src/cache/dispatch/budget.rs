//! The retry budget, a token bucket that limits a worker's hedged reads and its retries at busy nodes.
//!
//! Without a budget, a cluster that slows down would receive more calls and never recover.

use std::sync::atomic::{AtomicI32, Ordering::Relaxed};

/// The tokens that one extra call costs. Each first call earns one token, so extra calls add at most 10 %.
const EXTRA_COST: i32 = 10;
/// The maximum number of extra calls that can be saved up for a burst.
const SAVED_MAX: i32 = 10;

/// One worker's retry budget.
#[derive(Debug)]
pub(super) struct Budget {
    /// The available tokens, or a debt. Only one thread uses this counter; it is atomic because request handlers must be `Sync`.
    saved: AtomicI32,
}

impl Budget {
    /// Returns a full budget.
    pub(super) const fn new() -> Self {
        Self { saved: AtomicI32::new(SAVED_MAX * EXTRA_COST) }
    }

    /// Adds the tokens that the first calls of a new request earn.
    #[inline]
    pub(super) fn earn(&self, calls: usize) {
        let saved = self.saved.load(Relaxed);
        if saved < SAVED_MAX * EXTRA_COST {
            self.saved.store((saved + calls as i32).min(SAVED_MAX * EXTRA_COST), Relaxed);
        }
    }

    /// Spends the tokens for one extra call. Returns `false` if there are too few.
    #[inline]
    pub(super) fn spend(&self) -> bool {
        self.saved.try_update(Relaxed, Relaxed, |saved| (saved >= EXTRA_COST).then(|| saved - EXTRA_COST)).is_ok()
    }

    /// Charges further calls that go with an allowed one, even if that leaves a debt.
    pub(super) fn charge(&self, calls: usize) {
        self.saved.fetch_sub(calls as i32 * EXTRA_COST, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_requests_earn_one_extra_call_and_few_can_be_saved() {
        let budget = Budget::new();
        let spend_all = || (0..1_000).filter(|_| budget.spend()).count();
        assert_eq!(spend_all(), 10);
        (0..9).for_each(|_| budget.earn(1));
        assert_eq!(spend_all(), 0);
        budget.earn(1);
        assert_eq!(spend_all(), 1);
        (0..10_000).for_each(|_| budget.earn(1));
        assert_eq!(spend_all(), 10);
        budget.charge(3);
        budget.earn(39);
        assert_eq!(spend_all(), 0, "a debt is paid first");
    }
}

//! The retry budget, a token bucket that limits a worker's hedged reads and its retries at busy nodes.
//!
//! Without a budget, a cluster that slows down would receive more calls and never recover.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// The tokens that one extra call costs. Each request earns one token, so extra calls are at most 10 % of requests.
const EXTRA_COST: u32 = 10;
/// The maximum number of extra calls that can be saved up for a burst.
const SAVED_MAX: u32 = 10;

/// One worker's retry budget.
#[derive(Debug)]
pub(super) struct Budget {
    /// The available tokens. Only one thread uses this counter; it is atomic because request handlers must be `Sync`.
    saved: AtomicU32,
}

impl Budget {
    /// Returns a full budget.
    pub(super) const fn new() -> Self {
        Self { saved: AtomicU32::new(SAVED_MAX * EXTRA_COST) }
    }

    /// Adds the token that a new request earns.
    #[inline]
    pub(super) fn earn(&self) {
        let saved = self.saved.load(Relaxed);
        if saved < SAVED_MAX * EXTRA_COST {
            self.saved.store(saved + 1, Relaxed);
        }
    }

    /// Spends the tokens for one extra call. Returns `false` if there are too few.
    #[inline]
    pub(super) fn spend(&self) -> bool {
        self.saved.fetch_update(Relaxed, Relaxed, |saved| saved.checked_sub(EXTRA_COST)).is_ok()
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
        (0..9).for_each(|_| budget.earn());
        assert_eq!(spend_all(), 0);
        budget.earn();
        assert_eq!(spend_all(), 1);
        (0..10_000).for_each(|_| budget.earn());
        assert_eq!(spend_all(), 10);
    }
}

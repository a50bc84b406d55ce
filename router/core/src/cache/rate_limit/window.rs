//! One payer's rate limit window at one router. This module does no IO: the time is an argument, and calls to the
//! counter are requested by return value.

use std::time::Duration;

use tokio::time::Instant;

use crate::failure::{RateLimit, RateLimitStatus};

/// The number of equal parts, called allowances, into which a limit is divided. A router reserves one allowance at a
/// time from the cluster-wide counter, so it leaves at most one unused.
const ALLOWANCES: u64 = 50;
/// The pause before the counter is called again after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// This router's view of one payer's current window.
#[derive(Debug)]
pub(super) struct Window {
    ends_at: Instant,
    /// The total that the cluster-wide counter last reported, plus the amount that this router has admitted since then
    /// because the counter was unreachable.
    spent: u64,
    /// The amount that this router has reserved from the cluster-wide counter and not used yet.
    allowance: u64,
    /// The amount that was admitted while the cluster-wide counter was unreachable. The next call adds it to the
    /// counter.
    owed: u64,
    /// After a failed call to the cluster-wide counter, the earliest time at which it may be called again.
    ask_at: Instant,
}

/// The decision for one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The request is admitted.
    Admit,
    /// The request is rejected.
    Reject,
    /// This amount must be added to the cluster-wide counter, whose response then decides on the request.
    CallCounter(u64),
}

impl Window {
    /// Creates an unused window.
    pub(super) fn new(now: Instant) -> Self {
        Self { ends_at: now, spent: 0, allowance: 0, owed: 0, ask_at: now }
    }

    /// Returns whether the window has ended, so that the account can be dropped.
    pub(super) fn is_over(&self, now: Instant) -> bool {
        now >= self.ends_at
    }

    /// Returns whether the limit is exhausted, as far as this router knows without calling the counter.
    pub(super) fn is_spent(&self, rate_limit: RateLimit, now: Instant) -> bool {
        !self.is_over(now) && self.allowance == 0 && self.spent >= rate_limit.limit
    }

    /// Decides on a request that costs `price`. A price above the limit is capped at the limit.
    pub(super) fn spend(&mut self, rate_limit: RateLimit, price: u64, now: Instant) -> Step {
        if self.is_over(now) {
            *self = Self { ends_at: now + rate_limit.window, ask_at: self.ask_at, ..Self::new(now) };
        }
        let price = price.min(rate_limit.limit);
        if let Some(left) = self.allowance.checked_sub(price) {
            self.allowance = left;
            return Step::Admit;
        }
        if self.spent >= rate_limit.limit {
            return Step::Reject;
        }
        if now >= self.ask_at {
            return Step::CallCounter(price.max(rate_limit.limit / ALLOWANCES) + self.owed);
        }
        if self.spent + price > rate_limit.limit {
            return Step::Reject;
        }
        self.spent += price;
        self.owed += price;
        Step::Admit
    }

    /// Admits as many of `count` requests as the limit still allows, after they were rejected as a batch. Returns that
    /// number.
    pub(super) fn spend_rest(&mut self, rate_limit: RateLimit, count: u64) -> u64 {
        let allowance = self.allowance.min(count);
        // Beyond its reserved `allowance`, this router may admit the part of the limit that is not known to be spent.
        // That part is zero unless the cluster-wide counter is unreachable, and is reported to it later as `owed`.
        let borrowed = rate_limit.limit.saturating_sub(self.spent).min(count - allowance);
        self.allowance -= allowance;
        self.spent += borrowed;
        self.owed += borrowed;
        allowance + borrowed
    }

    /// Records the response of the cluster-wide counter to an increment by `asked`. `sum` is the new total, and the
    /// counter expires `ends_in` after `asked_at`.
    pub(super) fn record_counter(
        &mut self,
        rate_limit: RateLimit,
        asked: u64,
        (sum, ends_in): (u64, Duration),
        asked_at: Instant,
    ) {
        let beyond = sum.saturating_sub(rate_limit.limit);
        self.allowance += asked.saturating_sub(self.owed).saturating_sub(beyond);
        self.owed = 0;
        self.spent = sum;
        self.ends_at = asked_at + ends_in;
    }

    /// Records that the counter was unreachable, and suspends calls to it for [`PAUSE`].
    pub(super) fn record_failure(&mut self, now: Instant) {
        self.ask_at = now + PAUSE;
    }

    /// Returns the payer's current status.
    pub(super) fn status(&self, rate_limit: RateLimit, now: Instant) -> RateLimitStatus {
        let remaining = rate_limit.limit.saturating_sub(self.spent) + self.allowance;
        RateLimitStatus { rate_limit, remaining, resets_in: self.ends_at.saturating_duration_since(now) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MINUTE: RateLimit = RateLimit { limit: 1_000, window: Duration::from_secs(60) };

    /// A model of the cluster-wide counter.
    struct Counter {
        sum: u64,
        ends_at: Instant,
    }

    impl Counter {
        fn add(&mut self, by: u64, rate_limit: RateLimit, now: Instant) -> (u64, Duration) {
            if now >= self.ends_at {
                *self = Self { sum: 0, ends_at: now + rate_limit.window };
            }
            self.sum += by;
            (self.sum, self.ends_at - now)
        }
    }

    fn passes(window: &mut Window, counter: Option<&mut Counter>, price: u64, now: Instant) -> bool {
        let asked = match window.spend(MINUTE, price, now) {
            Step::CallCounter(asked) => asked,
            step => return step == Step::Admit,
        };
        match counter {
            Some(counter) => window.record_counter(MINUTE, asked, counter.add(asked, MINUTE, now), now),
            None => window.record_failure(now),
        }
        match window.spend(MINUTE, price, now) {
            Step::CallCounter(_) => panic!("asked twice for one request"),
            step => step == Step::Admit,
        }
    }

    proptest! {
        /// However the load is spread over routers, the limit is never exceeded. It is undershot only by the amounts
        /// that routers have reserved and not used.
        #[test]
        fn routers_keep_a_limit_together(picks in proptest::collection::vec(0..3_usize, 3_000..4_000)) {
            let now = Instant::now();
            let mut windows = [(); 3].map(|()| Window::new(now));
            let mut counter = Counter { sum: 0, ends_at: now };
            let passed = picks.iter().filter(|pick| passes(&mut windows[**pick], Some(&mut counter), 1, now)).count();
            prop_assert!((1_000 - 2 * 19..=1_000).contains(&passed), "{passed}");
        }
    }

    #[test]
    fn a_window_begins_with_its_first_request_and_ends_for_all_routers() {
        let start = Instant::now();
        let mut windows = [(); 2].map(|()| Window::new(start));
        let mut counter = Counter { sum: 0, ends_at: start };
        let mut count = |at: Duration| {
            let tries = (0..2_000).filter(|n| passes(&mut windows[n % 2], Some(&mut counter), 1, start + at));
            tries.count()
        };
        assert_eq!([0, 59, 60, 119].map(|at| count(Duration::from_secs(at))), [1_000, 0, 1_000, 0]);
    }

    #[test]
    fn without_the_counter_a_router_spends_the_remainder_and_reports_it_later() {
        let now = Instant::now();
        let mut window = Window::new(now);
        let mut counter = Counter { sum: 0, ends_at: now };
        assert!((0..600).all(|_| passes(&mut window, Some(&mut counter), 1, now)));
        assert_eq!((0..2_000).filter(|_| passes(&mut window, None, 1, now)).count(), 400);
        assert_eq!(counter.sum, 600);
        let later = now + PAUSE;
        assert!(!passes(&mut window, Some(&mut counter), 1, later), "nothing is left");
        // Once the counter is reachable again, the next call adds the owed amount, so that other routers see it.
        let mut window = Window { spent: 600, owed: 100, ..Window::new(now) };
        window.ends_at = now + MINUTE.window;
        assert!(passes(&mut window, Some(&mut counter), 1, later));
        assert_eq!(counter.sum, 720);
    }

    #[test]
    fn a_client_that_waits_for_the_reported_seconds_is_admitted() {
        let start = Instant::now();
        for taken_ms in [0, 1, 999, 59_001, 59_999] {
            let mut window = Window::new(start);
            let mut counter = Counter { sum: 0, ends_at: start };
            assert!((0..1_000).all(|_| passes(&mut window, Some(&mut counter), 1, start)));
            let refused_at = start + Duration::from_millis(taken_ms);
            assert!(!passes(&mut window, Some(&mut counter), 1, refused_at));
            let counter_state = window.status(MINUTE, refused_at).resets_in_s();
            assert!((1..=60).contains(&counter_state), "{counter_state}");
            assert!(
                passes(&mut window, Some(&mut counter), 1, refused_at + Duration::from_secs(counter_state)),
                "{taken_ms}"
            );
        }
    }

    #[test]
    fn the_rest_of_a_limit_is_spent_once_with_or_without_the_counter() {
        let now = Instant::now();
        for is_reachable in [true, false] {
            let (mut window, mut counter) = (Window::new(now), Counter { sum: 0, ends_at: now });
            assert!(passes(&mut window, Some(&mut counter), 900, now));
            assert!(!passes(&mut window, is_reachable.then_some(&mut counter), 300, now));
            assert_eq!([window.spend_rest(MINUTE, 300), window.spend_rest(MINUTE, 300)], [100, 0]);
        }
    }

    #[test]
    fn a_price_above_the_limit_is_capped() {
        let now = Instant::now();
        let mut window = Window::new(now);
        let mut counter = Counter { sum: 0, ends_at: now };
        assert!(passes(&mut window, Some(&mut counter), 5_000, now));
        assert!(!passes(&mut window, Some(&mut counter), 1, now));
        assert_eq!(window.status(MINUTE, now).remaining, 0);
    }
}

//! Counters that also give their rates over the last few seconds, without a timer.

/// The length of a period. A rate covers the previous period and the elapsed part of the current one.
const PERIOD_MS: u64 = 5_000;

/// `N` counters, with the values that they had at the start of the last two periods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rates<const N: usize> {
    totals: [u64; N],
    at_previous_start: [u64; N],
    at_current_start: [u64; N],
    /// The end of the period of the last addition.
    ends_ms: u64,
}

impl<const N: usize> Default for Rates<N> {
    fn default() -> Self {
        Self { totals: [0; N], at_previous_start: [0; N], at_current_start: [0; N], ends_ms: 0 }
    }
}

impl<const N: usize> Rates<N> {
    /// Adds to the counters at the monotonic time `now_ms`.
    #[inline]
    pub fn add(&mut self, counts: [u64; N], now_ms: u64) {
        if now_ms >= self.ends_ms {
            self.begin_period(now_ms);
        }
        self.totals.iter_mut().zip(counts).for_each(|(total, count)| *total += count);
    }

    /// Returns the sums of all additions.
    pub const fn totals(&self) -> [u64; N] {
        self.totals
    }

    /// Returns the increase of each counter per second, over the last 5 to 10 seconds.
    pub fn per_second(mut self, now_ms: u64) -> [f64; N] {
        self.add([0; N], now_ms);
        let seconds = (PERIOD_MS + now_ms % PERIOD_MS) as f64 / 1_000.0;
        std::array::from_fn(|at| (self.totals[at] - self.at_previous_start[at]) as f64 / seconds)
    }

    #[cold]
    fn begin_period(&mut self, now_ms: u64) {
        let start_ms = now_ms - now_ms % PERIOD_MS;
        self.at_previous_start = if start_ms == self.ends_ms { self.at_current_start } else { self.totals };
        (self.at_current_start, self.ends_ms) = (self.totals, start_ms + PERIOD_MS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_rate_is_reported_at_any_moment_and_fades_after_it_stops() {
        let mut rates = Rates::<1>::default();
        for now_ms in (0..30_000).step_by(100) {
            assert!(now_ms < PERIOD_MS || rates.per_second(now_ms) == [70.0], "at {now_ms}");
            rates.add([7], now_ms);
        }
        assert_eq!([32_000, 35_000].map(|now_ms| rates.per_second(now_ms)), [[50.0], [0.0]]);
        assert_eq!(rates.totals(), [2_100]);
    }
}

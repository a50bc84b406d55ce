//! Capped exponential backoff, with jitter so that many callers do not retry in lockstep.

use std::time::Duration;

use rand::RngExt as _;

/// An endless iterator over the pauses between retries.
#[derive(Clone, Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    /// Creates a backoff whose longest possible pause doubles with each retry, from `min` up to `max`. The actual pause
    /// is a random 50 to 100% of that, and at least `min`.
    pub fn new(min: Duration, max: Duration) -> Self {
        let max = max.max(min);
        Self { min, max, next: min }
    }

    /// Returns to the shortest pause. Call it after a success.
    pub const fn reset(&mut self) {
        self.next = self.min;
    }

    /// Returns the next pause, and doubles the upper bound for the pause after it.
    pub fn pause(&mut self) -> Duration {
        let step = self.next;
        self.next = step.saturating_mul(2).min(self.max);
        let low = (step / 2).max(self.min);
        if low >= step { step } else { rand::rng().random_range(low..=step) }
    }
}

impl Iterator for Backoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(self.pause())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_within_their_bounds_and_start_over() {
        let (min, max) = (Duration::from_millis(10), Duration::from_millis(200));
        let mut backoff = Backoff::new(min, max);
        let pauses: Vec<_> = backoff.by_ref().take(50).collect();
        assert_eq!(pauses[0], min);
        assert!(pauses.iter().all(|pause| (min..=max).contains(pause)));
        assert!(pauses[10..].iter().all(|pause| *pause >= max / 2));
        backoff.reset();
        assert_eq!(backoff.pause(), min);
    }
}

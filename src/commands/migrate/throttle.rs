//! Rate-limits the reads from the source.

use std::{num::NonZeroU32, time::Duration};

use tokio::time::{Instant, sleep_until};

/// The `COUNT` of one `SCAN`, unless the rate limit is low.
const SCAN_KEYS: u32 = 500;
/// With a low rate limit, each second's keys are read in this many steps.
const STEPS_PER_SECOND: u32 = 10;

/// Limits the number of keys read per second. Unused time is not saved up, so a delay is never followed by a burst.
#[derive(Debug)]
pub(super) struct Throttle {
    rate: Option<NonZeroU32>,
    last: Instant,
}

impl Throttle {
    pub(super) fn new(rate: Option<NonZeroU32>) -> Self {
        Self { rate, last: Instant::now() }
    }

    /// Returns the number of keys to read at once.
    pub(super) fn step(&self) -> u32 {
        self.rate.map_or(SCAN_KEYS, |rate| (rate.get() / STEPS_PER_SECOND).clamp(1, SCAN_KEYS))
    }

    /// Waits until this many more keys may be read.
    pub(super) async fn admit(&mut self, keys: u32) {
        if let Some(rate) = self.rate {
            self.last = (self.last + Duration::from_secs(keys.into()) / rate.get()).max(Instant::now());
            sleep_until(self.last).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_rate_holds_after_a_pause_too() {
        let mut throttle = Throttle::new(NonZeroU32::new(100));
        tokio::time::sleep(Duration::from_secs(60)).await;
        let start = Instant::now();
        for _ in 0..21 {
            throttle.admit(throttle.step()).await;
        }
        assert_eq!(start.elapsed(), Duration::from_secs(2));
    }
}

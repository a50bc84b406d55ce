//! Timer coalescing for periodic loops.

use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// A common origin for timers, so that loops whose periods divide each other wake at the same instants. Waking a thread
/// costs more than most periodic checks do, and evicts the CPU caches of the threads that serve requests.
#[derive(Clone, Copy, Debug)]
pub struct Ticks {
    origin: Instant,
}

impl Default for Ticks {
    fn default() -> Self {
        Self { origin: Instant::now() }
    }
}

impl Ticks {
    /// Returns a timer that fires at the next multiple of `period`, which must not be zero. Missed ticks are skipped.
    pub fn next(&self, period: Duration) -> Sleep {
        let now = Instant::now();
        let passed = (now - self.origin).as_nanos() % period.as_nanos();
        sleep_until(now + period - Duration::from_nanos(passed as u64))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn loops_wake_together_whenever_they_began_to_wait() {
        let ticks = Ticks::default();
        let due_ms = |period_ms| (ticks.next(Duration::from_millis(period_ms)).deadline() - ticks.origin).as_millis();
        assert_eq!([25, 50, 100].map(due_ms), [25, 50, 100]);
        advance(Duration::from_millis(1_083)).await;
        assert_eq!([25, 50, 100].map(due_ms), [1_100; 3]);
        advance(Duration::from_millis(17)).await;
        assert_eq!([25, 50, 100].map(due_ms), [1_125, 1_150, 1_200], "not the same moment twice");
    }
}

//! Tells from recent samples whether most clients give up before they are served.

use std::time::Duration;

use tokio::time::Instant;

/// The number of samples that make one verdict.
const SAMPLES: u32 = 16;
/// The pause after which the earlier samples no longer describe the load.
const STALE: Duration = Duration::from_secs(2);

/// Counts the clients that were still connected after a long wait, and those that were not.
#[derive(Debug, Default)]
pub struct HangUps {
    samples: u32,
    hang_ups: u32,
    last_at: Option<Instant>,
}

impl HangUps {
    /// Adds a sample. Returns true if it completes a set of samples in which most clients had hung up.
    pub fn record(&mut self, has_hung_up: bool, now: Instant) -> bool {
        if self.last_at.replace(now).is_none_or(|at| now - at >= STALE) || self.samples == SAMPLES {
            (self.samples, self.hang_ups) = (0, 0);
        }
        self.samples += 1;
        self.hang_ups += u32::from(has_hung_up);
        self.samples == SAMPLES && self.hang_ups > SAMPLES / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_majority_counts() {
        let verdicts = |has_hung_up: fn(u32) -> bool, pause: Duration| {
            let (mut hang_ups, start) = (HangUps::default(), Instant::now());
            (0..3 * SAMPLES).filter(|n| hang_ups.record(has_hung_up(*n), start + pause * *n)).count()
        };
        assert_eq!(verdicts(|n| n % 4 != 0, Duration::ZERO), 3);
        assert_eq!(verdicts(|n| n % 2 == 0, Duration::ZERO), 0);
        assert_eq!(verdicts(|_| true, STALE), 0);
    }
}

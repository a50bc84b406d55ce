//! Estimates how long a newly queued call would wait, from the peer's response rate.

use std::time::Duration;

use tokio::time::Instant;

/// The shortest duration of one measurement.
const WINDOW: Duration = Duration::from_millis(100);
/// The age at which a measurement is discarded. Measurements only run while the queue is long, so an old one does not
/// describe the current load.
const STALE: Duration = Duration::from_secs(1);

/// The peer's response rate, which is measured only while the queue is long.
#[derive(Debug, Default)]
pub(super) struct ResponseRate {
    /// The start of the current measurement, and the total number of responses at that instant.
    begun: Option<(Instant, u64)>,
    /// The responses per second in the previous measurement.
    per_s: Option<f64>,
}

impl ResponseRate {
    /// Returns the expected time for `waiting` calls to finish. `responses` is the total number of responses so far.
    ///
    /// Returns `None` if there is no measurement yet, or if it saw no response at all. The peer is then silent rather
    /// than overloaded, and the wait cannot be estimated.
    pub(super) fn expected_wait(&mut self, waiting: usize, responses: u64, now: Instant) -> Option<Duration> {
        match self.begun {
            Some((start, before)) if now - start < STALE => {
                let elapsed = now - start;
                if elapsed >= WINDOW {
                    self.per_s = Some((responses - before) as f64 / elapsed.as_secs_f64());
                    self.begun = Some((now, responses));
                }
            }
            _ => (self.begun, self.per_s) = (Some((now, responses)), None),
        }
        let per_s = self.per_s.filter(|per_s| *per_s > 0.0)?;
        Duration::try_from_secs_f64(waiting as f64 / per_s).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(100);

    #[test]
    fn the_wait_is_the_queue_over_the_rate_of_answers() {
        let (mut response_rate, start) = (ResponseRate::default(), Instant::now());
        assert_eq!(response_rate.expected_wait(1_000, 5_000, start), None, "nothing is measured yet");
        assert_eq!(response_rate.expected_wait(1_000, 5_020, start + STEP / 2), None);
        assert_eq!(
            response_rate.expected_wait(1_000, 5_050, start + STEP),
            Some(Duration::from_secs(2)),
            "500 a second"
        );
        assert_eq!(response_rate.expected_wait(3_000, 5_050, start + STEP), Some(Duration::from_secs(6)));
    }

    #[test]
    fn silence_and_a_queue_that_was_short_for_long_tell_nothing() {
        let (mut response_rate, start) = (ResponseRate::default(), Instant::now());
        response_rate.expected_wait(1_000, 0, start);
        assert_eq!(response_rate.expected_wait(1_000, 0, start + STEP), None);
        assert_eq!(
            response_rate.expected_wait(1_000, 1, start + STEP * 50),
            None,
            "the rate since then would be that of idleness"
        );
        assert_eq!(response_rate.expected_wait(1_000, 101, start + STEP * 51), Some(Duration::from_secs(1)));
    }
}

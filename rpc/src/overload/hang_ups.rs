//! Tells from recent samples whether most clients give up before they are served.

use std::time::Duration;

use tokio::time::Instant;

/// The fewest samples that make a verdict, and the shortest time that they span. A few dead connections that are served in a
/// row are no majority.
const SAMPLES_MIN: u32 = 16;
const SPAN_MIN: Duration = Duration::from_millis(250);
/// The pause after which the earlier samples no longer describe the load.
const STALE: Duration = Duration::from_secs(2);

/// Counts the clients that were still connected after a long wait, and those that were not.
#[derive(Debug, Default)]
pub struct HangUps {
    samples: u32,
    hang_ups: u32,
    /// The instants of the first and the last sample.
    span: Option<(Instant, Instant)>,
}

impl HangUps {
    /// Adds a sample. Returns true if it completes a set of samples in which most clients had hung up.
    pub fn record(&mut self, has_hung_up: bool, now: Instant) -> bool {
        if self.span.is_some_and(|(_, last)| now - last >= STALE) {
            *self = Self::default();
        }
        let first = self.span.map_or(now, |(first, _)| first);
        self.span = Some((first, now));
        self.samples += 1;
        self.hang_ups += u32::from(has_hung_up);
        if self.samples < SAMPLES_MIN || now - first < SPAN_MIN {
            return false;
        }
        let Self { samples, hang_ups, .. } = std::mem::take(self);
        hang_ups > samples / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_majority_counts() {
        let verdicts = |has_hung_up: fn(u32) -> bool, pause_ms: u64| {
            let (mut hang_ups, start, pause) = (HangUps::default(), Instant::now(), Duration::from_millis(pause_ms));
            (0..800).filter(|n| hang_ups.record(has_hung_up(*n), start + pause * *n)).count()
        };
        assert_eq!(verdicts(|n| n % 4 != 0, 1), 3);
        assert_eq!(verdicts(|n| n % 4 == 0, 1), 0);
        assert_eq!(verdicts(|n| (100..200).contains(&n), 1), 0, "they come in a row");
        assert_eq!(verdicts(|_| true, 2_000), 0);
    }
}

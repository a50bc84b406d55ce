//! Measures how fast a backlog is worked off, to forecast the wait of work whose size is known.

use std::time::Duration;

use tokio::time::Instant;

/// The shortest duration of one measurement.
const WINDOW: Duration = Duration::from_millis(250);

/// The recent rate at which a backlog is worked off. It is measured only while there is one, because the rate of an idle
/// link says nothing about its capacity.
#[derive(Clone, Debug, Default)]
pub struct Throughput {
    current: Option<Window>,
    /// The last two measurements. The faster one counts, because a pause may have spoilt the other.
    last: [Option<Measurement>; 2],
}

#[derive(Clone, Copy, Debug)]
struct Window {
    start: Instant,
    backlog_at_start: usize,
    done: usize,
}

#[derive(Clone, Copy, Debug)]
struct Measurement {
    per_s: f64,
    /// Whether at least half as much again has arrived as was done.
    has_grown: bool,
}

impl Throughput {
    /// Records that an amount of work has been done, and that `backlog` remains. A peer that has stalled does no work,
    /// so its backlog changes no forecast.
    pub fn record(&mut self, done: usize, backlog: usize, now: Instant) {
        let next = Window { start: now, backlog_at_start: backlog, done: 0 };
        let Some(window) = &mut self.current else { return self.current = Some(next) };
        window.done += done;
        if window.done > 0 && now - window.start >= WINDOW {
            let per_s = window.done as f64 / (now - window.start).as_secs_f64();
            let has_grown = backlog >= window.backlog_at_start + window.done / 2;
            (self.last, *window) = ([self.last[1], Some(Measurement { per_s, has_grown })], next);
        }
    }

    /// Drops the running measurement, because the backlog is gone for a moment. The earlier ones still count.
    pub const fn pause(&mut self) {
        self.current = None;
    }

    /// Returns the time that a backlog needs, or `None` until there are two measurements.
    pub fn time_for(&self, backlog: usize) -> Option<Duration> {
        let [Some(earlier), Some(later)] = self.last else { return None };
        Duration::try_from_secs_f64(backlog as f64 / earlier.per_s.max(later.per_s)).ok()
    }

    /// Returns whether the backlog has grown quickly during both measurements.
    pub(super) fn is_surging(&self) -> bool {
        self.last.iter().all(|measurement| measurement.is_some_and(|measurement| measurement.has_grown))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records 100 units of work after each pause, given in milliseconds with the backlog that remains.
    fn after(steps: &[(u64, usize)]) -> Throughput {
        let (mut throughput, mut now) = (Throughput::default(), Instant::now());
        for &(pause_ms, backlog) in steps {
            now += Duration::from_millis(pause_ms);
            throughput.record(100, backlog, now);
        }
        throughput
    }

    #[test]
    fn the_forecast_needs_two_measurements_and_ignores_one_pause() {
        assert_eq!(after(&[(0, 0), (500, 0)]).time_for(1_000), None);
        assert_eq!(after(&[(0, 0), (500, 0), (9_000, 0)]).time_for(1_000), Some(Duration::from_secs(5)));
    }

    #[test]
    fn neither_a_burst_nor_a_steady_backlog_is_a_surge() {
        assert!(after(&[(0, 100), (500, 200), (500, 300)]).is_surging());
        assert!(!after(&[(0, 100), (500, 900), (500, 800)]).is_surging());
        assert!(!after(&[(0, 900), (500, 900), (500, 900)]).is_surging());
    }
}

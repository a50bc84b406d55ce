//! A circuit breaker, which keeps an unresponsive backend from delaying every request until its deadline.

use std::time::{Duration, Instant};

/// Number of consecutive failures that opens the breaker.
const FAILURES_MAX: u32 = 3;
/// How long the breaker stays open the first time. The pause doubles with each failed probe.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The state of a circuit breaker. A closed breaker admits all calls, an open one none, and a half-open one a single
/// probe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Breaker {
    /// Closed: all calls are admitted.
    #[default]
    Closed,
    /// Still closed, after this many consecutive failures.
    Failing(u32),
    /// Open: no call is admitted.
    Open {
        /// When the next call may probe the backend.
        until: Instant,
        /// The length of the current pause.
        pause: Duration,
    },
    /// Half-open: one probe is in flight. If it never completes, another is admitted at `until`.
    Probing {
        /// When another call may probe the backend.
        until: Instant,
        /// The length of the last pause.
        pause: Duration,
    },
}

impl Breaker {
    /// Admits or rejects a call. The error is the time until the next call may be admitted.
    pub fn admit(&mut self, now: Instant) -> Result<(), Duration> {
        match *self {
            Self::Closed | Self::Failing(_) => Ok(()),
            Self::Open { until, pause } | Self::Probing { until, pause } if until <= now => {
                *self = Self::Probing { until: now + pause.max(PAUSE_MIN), pause };
                Ok(())
            }
            Self::Open { until, .. } | Self::Probing { until, .. } => Err(until - now),
        }
    }

    /// Records that the backend responded, even if with an error, and closes the breaker.
    pub fn succeeded(&mut self) {
        *self = Self::Closed;
    }

    /// Records a failed call.
    pub fn failed(&mut self, now: Instant) {
        *self = match *self {
            Self::Closed => Self::Failing(1),
            Self::Failing(count) if count + 1 < FAILURES_MAX => Self::Failing(count + 1),
            Self::Failing(_) => Self::Open { until: now + PAUSE_MIN, pause: PAUSE_MIN },
            Self::Probing { pause, .. } => {
                let pause = (pause * 2).min(PAUSE_MAX);
                Self::Open { until: now + pause, pause }
            }
            // The breaker is already open, so the failed call was sent before it opened. Do not extend the pause for
            // it.
            open @ Self::Open { .. } => open,
        };
    }

    /// Returns the name of the state, for status reports.
    pub const fn state(self) -> &'static str {
        match self {
            Self::Closed | Self::Failing(_) => "closed",
            Self::Open { .. } => "open",
            Self::Probing { .. } => "half_open",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_opens_after_three_failures_and_one_probe_closes_it() {
        let (mut breaker, start) = (Breaker::default(), Instant::now());
        let after = |millis| start + Duration::from_millis(millis);
        for _ in 0..3 {
            assert_eq!(breaker.admit(start), Ok(()));
            breaker.failed(start);
        }
        assert_eq!((breaker.admit(after(499)), breaker.state()), (Err(Duration::from_millis(1)), "open"));
        assert_eq!(breaker.admit(after(500)), Ok(()));
        assert_eq!(breaker.state(), "half_open");
        assert!(breaker.admit(after(500)).is_err(), "one probe at a time");
        breaker.failed(after(600));
        assert!(breaker.admit(after(1_599)).is_err(), "the pause has doubled");
        assert_eq!(breaker.admit(after(1_600)), Ok(()));
        breaker.succeeded();
        assert_eq!((breaker, breaker.admit(after(1_600))), (Breaker::Closed, Ok(())));
    }

    #[test]
    fn a_success_between_failures_keeps_it_closed_and_a_lost_probe_is_replaced() {
        let (mut breaker, start) = (Breaker::default(), Instant::now());
        for _ in 0..10 {
            breaker.failed(start);
            breaker.failed(start);
            breaker.succeeded();
        }
        assert_eq!(breaker, Breaker::Closed);
        (0..3).for_each(|_| breaker.failed(start));
        let probe = start + PAUSE_MIN;
        assert_eq!(breaker.admit(probe), Ok(()));
        assert!(breaker.admit(probe).is_err());
        assert_eq!(breaker.admit(probe + PAUSE_MIN), Ok(()));
    }
}

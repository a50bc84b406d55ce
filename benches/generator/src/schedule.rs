//! Decides when requests are due.

use std::time::{Duration, Instant};

/// The load of one phase.
pub enum Schedule {
    /// An open loop: requests are due at even intervals, whatever becomes of earlier ones.
    Rate { per_second: f64, start: Instant, issued: u64 },
    /// A closed loop with this many requests in flight.
    Busy(usize),
}

impl Schedule {
    /// Parses `rate N` or `busy N`.
    pub fn parse(command: &str, now: Instant) -> Option<Self> {
        match command.split_once(' ')? {
            ("rate", number) => {
                let per_second = number.parse().ok().filter(|rate: &f64| rate.is_finite() && *rate >= 0.0)?;
                Some(Self::Rate { per_second, start: now, issued: 0 })
            }
            ("busy", number) => number.parse().ok().map(Self::Busy),
            _ => None,
        }
    }

    /// Returns the due times of the requests that have become due since the last call.
    pub fn take_due(&mut self, now: Instant, in_flight: usize) -> Vec<Instant> {
        match self {
            Self::Rate { per_second, start, issued } => {
                let total = ((now - *start).as_secs_f64() * *per_second) as u64;
                let numbers = *issued + 1..=total;
                *issued = total;
                numbers.map(|number| *start + Duration::from_secs_f64(number as f64 / *per_second)).collect()
            }
            Self::Busy(wanted) => vec![now; wanted.saturating_sub(in_flight)],
        }
    }
}

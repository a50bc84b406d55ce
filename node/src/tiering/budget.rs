//! Adapts the size and the time limit of a background task's batches to the speed of the backend.
//!
//! A batch that times out is not repeated as it was: the next one has a quarter of its rows and twice its time. So even a
//! single large row eventually passes a slow link.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use ringhold_backends::time_limit;
use ringhold_rpc::Deadline;

/// The time limit of a batch while the backend is fast.
const TIME_MIN: Duration = Duration::from_secs(2);
/// A batch that succeeds within this time may grow, and one that fails within it has not timed out.
const FAST: Duration = Duration::from_millis(500);
/// How long the time limit stays up after a timeout, so that quick batches in between do not take it from the retry.
const TIME_HOLD: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Budget(Mutex<Limits>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limits {
    rows: usize,
    time: Duration,
    /// The shortest time that a full batch has taken since the last timeout.
    fastest: Duration,
    timed_out_at: Option<Instant>,
}

impl Default for Budget {
    fn default() -> Self {
        Self(Mutex::new(Limits { rows: usize::MAX, time: TIME_MIN, fastest: time_limit::MAX, timed_out_at: None }))
    }
}

impl Budget {
    /// Returns the number of rows for the next batch, which is at most `max`.
    pub(super) fn rows(&self, max: usize) -> usize {
        self.0.lock().rows.min(max)
    }

    /// Runs a batch of `rows` rows with the current time limit, and adapts the limits to its outcome.
    pub(super) async fn run<T, E, F>(&self, rows: usize, batch: impl FnOnce(Deadline) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let (time, began) = (self.0.lock().time, Instant::now());
        let outcome = time_limit::extended(time, batch(Deadline::after(time))).await;
        self.0.lock().adapt(rows, began..Instant::now(), outcome.is_ok());
        outcome
    }
}

impl Limits {
    fn adapt(&mut self, rows: usize, span: Range<Instant>, is_done: bool) {
        let elapsed = span.end - span.start;
        if is_done {
            let is_held = self.timed_out_at.is_some_and(|at| span.end < at + TIME_HOLD);
            self.time =
                (elapsed * 3).max(if is_held { self.time } else { self.time / 2 }).clamp(TIME_MIN, time_limit::MAX);
            if rows >= self.rows {
                self.fastest = self.fastest.min(elapsed);
                // If the time hardly depends on the size, the backend has a high latency, and larger batches are better.
                if elapsed < FAST.max(self.fastest * 3 / 2) {
                    self.rows = self.rows.saturating_mul(2);
                }
            }
        } else if elapsed >= FAST {
            // The time grows only as far as it was used. More of it would not help against a lock timeout.
            let time = (self.time * 2).min(elapsed * 4).clamp(self.time, time_limit::MAX);
            *self = Self { rows: (rows / 4).max(1), time, fastest: time_limit::MAX, timed_out_at: Some(span.end) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends `left` rows over a modelled link, and returns the numbers of calls and of timeouts.
    fn send(limits: &mut Limits, now: Instant, mut left: usize, call_ms: u64, row_ms: u64) -> (u32, u32) {
        let (mut calls, mut timeouts) = (0, 0);
        while left > 0 && calls < 1_000 {
            let rows = limits.rows.min(left).min(256);
            let needed = Duration::from_millis(call_ms + row_ms * rows as u64);
            let is_done = needed <= limits.time;
            limits.adapt(rows, now..now + needed.min(limits.time), is_done);
            if !is_done {
                // Another, quick batch comes before the retry.
                limits.adapt(0, now..now, true);
            }
            left -= if is_done { rows } else { 0 };
            (calls, timeouts) = (calls + 1, timeouts + u32::from(!is_done));
        }
        (calls, timeouts)
    }

    #[test]
    fn batches_adapt_to_a_slow_backend_and_recover() {
        // A thin link, a high latency, and rows that each exceed the usual timeout.
        for (rows, call_ms, row_ms, calls_max) in [(2_000, 1, 50, 40), (2_000, 5_000, 0, 20), (10, 1, 20_000, 15)] {
            let mut limits = Budget::default().0.into_inner();
            let (calls, timeouts) = send(&mut limits, Instant::now(), rows, call_ms, row_ms);
            assert!(calls <= calls_max && timeouts <= 4, "{calls} calls, {timeouts} timeouts");
            send(&mut limits, Instant::now() + 2 * TIME_HOLD, 2_000, 1, 0);
            assert!(limits.rows >= 256 && limits.time == TIME_MIN, "{limits:?}");
        }
    }
}

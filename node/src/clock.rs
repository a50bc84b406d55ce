//! The node's clocks: a monotonic one for deadlines, and the wall clock for the times that clients see.

use std::{
    sync::{
        Arc,
        atomic::{
            AtomicU64,
            Ordering::{Acquire, Relaxed, Release},
        },
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use ringhold_engine::Now;
use ringhold_raft::AgreedTime;
use tokio::time::Instant;

/// A measurement of the offset between the two clocks that takes longer than this was interrupted, and is repeated.
const MEASUREMENT_MAX: Duration = Duration::from_micros(500);

/// Reads both clocks. The wall time is the monotonic time plus an offset in whole milliseconds, which changes only when the system's clock
/// is set. An expiry that a client gave as a Unix time is therefore reported back exactly. While the system's clock is
/// wrong, the offset is the one on which most nodes agree.
#[derive(Debug)]
pub(crate) struct Clock {
    origin: Instant,
    offset_ms: AtomicU64,
    /// The monotonic millisecond in which the offset was last compared with the system's clock.
    checked_ms: AtomicU64,
    agreed: Arc<AgreedTime>,
}

impl Clock {
    pub(crate) fn new(agreed: Arc<AgreedTime>) -> Self {
        Self { origin: agreed.origin(), offset_ms: AtomicU64::new(0), checked_ms: AtomicU64::new(u64::MAX), agreed }
    }

    /// Returns the current time.
    pub(crate) fn now(&self) -> Now {
        self.at(Instant::now())
    }

    /// Returns the time at an instant that the caller has just read.
    pub(crate) fn at(&self, now: Instant) -> Now {
        let mono_ms = (now - self.origin).as_millis() as u64;
        if self.checked_ms.load(Acquire) == mono_ms {
            return Now { mono_ms, wall_ms: mono_ms + self.agreed.corrected(self.offset_ms.load(Relaxed)) };
        }
        let time = self.with_wall_clock(now, || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        self.checked_ms.store(mono_ms, Release);
        time
    }

    fn with_wall_clock(&self, now: Instant, wall_clock: impl Fn() -> Duration) -> Now {
        let offset_at = |instant: Instant| wall_clock().saturating_sub(instant - self.origin).as_millis() as u64;
        let mut offset_ms = self.offset_ms.load(Relaxed);
        // An offset that differs by 1 ms is only rounding. A larger difference means that the system's clock was set or
        // that this thread was preempted since `now`, so measure the offset again.
        if offset_at(now).abs_diff(offset_ms) > 1 {
            let measured_ms = loop {
                let start = Instant::now();
                let measured_ms = offset_at(start);
                if start.elapsed() <= MEASUREMENT_MAX {
                    break measured_ms;
                }
            };
            if measured_ms.abs_diff(offset_ms) > 1 {
                offset_ms = measured_ms;
                self.offset_ms.store(offset_ms, Relaxed);
            }
        }
        let mono_ms = (now - self.origin).as_millis() as u64;
        Now { mono_ms, wall_ms: mono_ms + self.agreed.corrected(offset_ms) }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    /// Returns the offset that the clock reports at `now`, if the wall clock is this many microseconds ahead of the
    /// monotonic one.
    fn offset_ms(clock: &Clock, now: Instant, ahead_us: u64) -> u64 {
        let now = clock.with_wall_clock(now, || clock.origin.elapsed() + Duration::from_micros(ahead_us));
        now.wall_ms - now.mono_ms
    }

    #[tokio::test(start_paused = true)]
    async fn the_offset_changes_only_when_the_wall_clock_is_set() {
        let (clock, start) = (Clock::new(Arc::default()), Instant::now());
        assert_eq!(offset_ms(&clock, start, 5_000_999), 5_000);
        assert_eq!(offset_ms(&clock, start, 5_001_001), 5_000, "jitter across a whole millisecond");
        advance(Duration::from_millis(40)).await;
        assert_eq!(offset_ms(&clock, start, 5_000_999), 5_000, "the thread was preempted between the two clocks");
        assert_eq!(offset_ms(&clock, Instant::now(), 9_000_999), 9_000);
        assert_eq!(offset_ms(&clock, Instant::now(), 9_001_001), 9_000);
        assert_eq!(offset_ms(&clock, Instant::now(), 2_000_000), 2_000);
    }
}

//! Timers for periodic background tasks. The timers slow down while the process is idle, because waking a thread 40
//! times per second costs more than everything else that an idle process does.

use std::{
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};

use crate::ticks::Ticks;

/// The interval at which [`Pace::watch`] checks whether the process has become idle.
const WATCH_PERIOD: Duration = Duration::from_millis(100);

/// A timer that periodic background tasks share. It slows them down while the process is idle, and restores their usual
/// periods as soon as there is activity.
#[derive(Debug)]
pub struct Pace {
    ticks: Ticks,
    idle_period: Duration,
    /// The number of [`WATCH_PERIOD`]s without activity after which the process counts as idle.
    idle_after: u32,
    /// The number of [`WATCH_PERIOD`]s since the last activity, up to `idle_after`. Relaxed ordering suffices, because
    /// a background task that misses a change is only late by one period.
    quiet_periods: AtomicU32,
    resumed: Notify,
}

impl Pace {
    /// Creates the timer. After `idle_after` without activity, the tasks that use it run only once per `idle_period`.
    /// `idle_period` should be a multiple of their usual periods.
    pub fn new(idle_after: Duration, idle_period: Duration) -> Self {
        let idle_after = idle_after.div_duration_f64(WATCH_PERIOD).ceil() as u32;
        Self {
            ticks: Ticks::default(),
            idle_period,
            idle_after,
            quiet_periods: AtomicU32::new(0),
            resumed: Notify::new(),
        }
    }

    /// Returns whether the process is idle, which slows down the background tasks that use this timer.
    pub fn is_idle(&self) -> bool {
        self.quiet_periods.load(Relaxed) >= self.idle_after
    }

    /// Records activity, such as a request. Background tasks that had slowed down return to their usual periods.
    #[inline]
    pub fn note_activity(&self) {
        if self.quiet_periods.load(Relaxed) != 0 && self.quiet_periods.swap(0, Relaxed) >= self.idle_after {
            self.resumed.notify_waiters();
        }
    }

    /// Completes at the next multiple of `period`. While the process is idle, it waits for the next multiple of the
    /// longer idle period instead, or until activity resumes.
    pub fn next(&self, period: Duration) -> impl Future<Output = ()> {
        let resumed = self.resumed.notified();
        let is_idle = self.is_idle();
        let tick = self.ticks.next(if is_idle { self.idle_period.max(period) } else { period });
        async move {
            tokio::select! {
                biased;
                () = tick => {}
                () = resumed, if is_idle => {}
            }
        }
    }

    /// Returns the next multiple of `period`, even while the process is idle. A timer that is set to this instant
    /// shares its wake-up with the other background tasks.
    pub fn next_multiple(&self, period: Duration) -> Instant {
        self.ticks.next(period).deadline()
    }

    /// Detects idleness by counting the periods without activity, and never returns. Unless this future is polled,
    /// [`Pace::next`] never slows down.
    pub async fn watch(&self) {
        loop {
            self.next(WATCH_PERIOD).await;
            let _ =
                self.quiet_periods.try_update(Relaxed, Relaxed, |quiet| (quiet < self.idle_after).then_some(quiet + 1));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn loops_slow_down_without_activity_and_resume_at_once() {
        const PERIOD: Duration = Duration::from_millis(25);
        const IDLE_AFTER: Duration = Duration::from_secs(5);
        const IDLE_PERIOD: Duration = Duration::from_millis(400);
        let pace = Pace::new(IDLE_AFTER, IDLE_PERIOD);
        let period = async || {
            pace.next(PERIOD).await;
            let start = Instant::now();
            pace.next(PERIOD).await;
            start.elapsed()
        };
        let check = async {
            assert_eq!(period().await, PERIOD);
            sleep(IDLE_AFTER + WATCH_PERIOD).await;
            assert_eq!(period().await, IDLE_PERIOD);
            let (waiting, start) = (pace.next(PERIOD), Instant::now());
            pace.note_activity();
            waiting.await;
            assert_eq!((start.elapsed(), period().await), (Duration::ZERO, PERIOD));
        };
        tokio::select! {
            () = pace.watch() => unreachable!("it never returns"),
            () = check => {}
        }
    }
}

//! The timers of the node's background loops. They slow down while the node is idle, because waking a thread 40 times per second costs
//! more than everything that an idle node does. Any request, replication message or new cluster state restores the full pace at once.

use std::{
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use ringhold_rpc::Ticks;
use tokio::sync::Notify;

/// The period of all loops on an idle node. It is a multiple of their usual periods.
const IDLE_PERIOD: Duration = Duration::from_millis(400);
/// The period of [`Pace::watch`].
const WATCH_PERIOD: Duration = Duration::from_millis(100);
/// A node is idle after this many of those periods without activity. That is longer than a failover or a hold lasts.
const IDLE_AFTER: u32 = 50;

#[derive(Debug, Default)]
pub(crate) struct Pace {
    ticks: Ticks,
    /// The number of periods since the last activity, up to [`IDLE_AFTER`]. Relaxed: a loop that misses a change is late by one period.
    quiet_periods: AtomicU32,
    resumed: Notify,
}

impl Pace {
    /// Records that the background loops may get work.
    #[inline]
    pub(crate) fn note_activity(&self) {
        if self.quiet_periods.load(Relaxed) != 0 && self.quiet_periods.swap(0, Relaxed) >= IDLE_AFTER {
            self.resumed.notify_waiters();
        }
    }

    /// Completes at the next multiple of `period`. On an idle node it completes later, or when activity resumes.
    pub(crate) fn next(&self, period: Duration) -> impl Future<Output = ()> {
        let resumed = self.resumed.notified();
        let is_idle = self.quiet_periods.load(Relaxed) >= IDLE_AFTER;
        let tick = self.ticks.next(if is_idle { IDLE_PERIOD } else { period });
        async move {
            tokio::select! {
                biased;
                () = tick => {}
                () = resumed, if is_idle => {}
            }
        }
    }

    /// Counts the periods without activity. It never returns.
    pub(crate) async fn watch(&self) {
        loop {
            self.next(WATCH_PERIOD).await;
            let _ =
                self.quiet_periods.fetch_update(Relaxed, Relaxed, |quiet| (quiet < IDLE_AFTER).then_some(quiet + 1));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn loops_slow_down_on_an_idle_node_and_resume_at_once() {
        const PERIOD: Duration = Duration::from_millis(25);
        let pace = Pace::default();
        let period = async || {
            pace.next(PERIOD).await;
            let start = Instant::now();
            pace.next(PERIOD).await;
            start.elapsed()
        };
        let check = async {
            assert_eq!(period().await, PERIOD);
            sleep(WATCH_PERIOD * (IDLE_AFTER + 1)).await;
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

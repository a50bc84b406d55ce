//! Decides how many of a node's workers are in use.
//!
//! On one thread, the calls and replication messages of all connections share wake-ups and system calls, and a write never
//! crosses to another thread. So work is spread only when a worker is close to its limit. Busy time is wall time, so that
//! a worker that is often preempted gets help too.

use std::time::Duration;

use tokio::{runtime::Handle, sync::watch, time::Instant};

use super::assignments::Assignments;
use ringhold_rpc::Pace;

/// The interval at which the workers' busy time is read.
const INTERVAL: Duration = Duration::from_millis(100);
/// The number of active workers doubles when one of them is busy for a larger part of an interval.
const BUSY_ABOVE: f64 = 0.7;
/// The number halves when all stay below this part for [`QUIET_FOR`]. Twice this part must be less than [`BUSY_ABOVE`].
const QUIET_BELOW: f64 = 0.3;
const QUIET_FOR: Duration = Duration::from_secs(3);

#[derive(Debug)]
struct ActiveCount {
    count: usize,
    max: usize,
    quiet_since: Instant,
}

impl ActiveCount {
    /// Returns the new count if it changes. `busiest` is the part of the last interval in which the busiest worker had work.
    fn update(&mut self, busiest: f64, now: Instant) -> Option<usize> {
        if busiest < QUIET_BELOW && now - self.quiet_since < QUIET_FOR {
            return None;
        }
        self.quiet_since = now;
        let count = match busiest {
            ..QUIET_BELOW => self.count.div_ceil(2),
            BUSY_ABOVE.. => (2 * self.count).min(self.max),
            _ => self.count,
        };
        (std::mem::replace(&mut self.count, count) != count).then_some(count)
    }
}

/// Adapts the number of active workers to their load, and never returns. It spreads the served connections over them, and
/// publishes their runtimes in `active`.
pub(crate) async fn adapt(
    runtimes: Vec<Handle>,
    (assignments, active): (&Assignments, &watch::Sender<Vec<Handle>>),
    pace: &Pace,
) {
    if runtimes.len() == 1 {
        return std::future::pending().await;
    }
    let read = || runtimes.iter().map(|runtime| runtime.metrics().worker_total_busy_duration(0)).collect::<Vec<_>>();
    let (mut before, mut read_at) = (read(), Instant::now());
    let mut state = ActiveCount { count: 1, max: runtimes.len(), quiet_since: read_at };
    loop {
        pace.next(INTERVAL).await;
        let (busy, now) = (read(), Instant::now());
        // The timer also fires early, when an idle node gets work.
        if now - read_at < INTERVAL / 2 {
            continue;
        }
        let busiest = busy.iter().zip(&before).map(|(busy, before)| *busy - *before).max().unwrap_or_default();
        if let Some(count) = state.update(busiest.div_duration_f64(now - read_at), now) {
            tracing::debug!(workers = count, "the number of active workers has changed");
            assignments.spread_over(count);
            active.send_replace(runtimes[..count].to_vec());
        }
        (before, read_at) = (busy, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the changes of the count, each with the number of its interval.
    fn changes(count: usize, loads: impl IntoIterator<Item = f64>) -> Vec<(u32, usize)> {
        let start = Instant::now();
        let mut state = ActiveCount { count, max: 6, quiet_since: start };
        (1..).zip(loads).filter_map(|(n, busiest)| Some((n, state.update(busiest, start + INTERVAL * n)?))).collect()
    }

    #[test]
    fn a_busy_node_uses_all_workers_within_a_few_intervals() {
        assert_eq!(changes(1, [0.8; 100]), [(1, 2), (2, 4), (3, 6)]);
    }

    #[test]
    fn a_quiet_node_returns_to_one_worker_in_steps() {
        assert_eq!(changes(6, [0.2; 200]), [(30, 3), (60, 2), (90, 1)]);
    }

    #[test]
    fn a_moderate_load_and_short_pauses_change_nothing() {
        assert_eq!(changes(2, [[0.5; 20], [0.0; 20]].concat().repeat(5)), []);
    }
}

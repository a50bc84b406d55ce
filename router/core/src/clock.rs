//! The wall clock, and its correction by the time on which the nodes agree (decision 42).

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use ringhold_model::wire::Method;
use ringhold_rpc::{Caller, Deadline};
use tokio::time::Instant;

/// The router's own clock counts while it is at most this many milliseconds from the nodes' time.
const TOLERANCE_MS: u64 = 2_000;
/// A response that took longer tells the time too roughly.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// Returns the wall-clock time in milliseconds since the Unix epoch.
#[inline]
pub fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// The nodes' time, as an offset from the monotonic clock, so that no step of this machine's wall clock moves it.
#[derive(Debug)]
pub(crate) struct ClusterClock {
    origin: Instant,
    /// The nodes' Unix time at `origin` in milliseconds, or 0 while it is unknown.
    offset_ms: AtomicU64,
}

impl Default for ClusterClock {
    fn default() -> Self {
        Self { origin: Instant::now(), offset_ms: AtomicU64::new(0) }
    }
}

impl ClusterClock {
    /// Returns this machine's time, or that of the nodes if this machine's clock is wrong.
    pub(crate) fn now_ms(&self) -> u64 {
        let (own_ms, offset_ms) = (wall_ms(), self.offset_ms.load(Relaxed));
        let agreed_ms = offset_ms + self.origin.elapsed().as_millis() as u64;
        if offset_ms == 0 || agreed_ms.abs_diff(own_ms) <= TOLERANCE_MS { own_ms } else { agreed_ms }
    }

    /// Returns whether a node has told its time.
    pub(crate) fn is_known(&self) -> bool {
        self.offset_ms.load(Relaxed) != 0
    }

    /// Asks a node for the agreed time, and returns whether it has responded.
    pub(crate) async fn ask(&self, node: &Caller) -> bool {
        let sent = Instant::now();
        let response = node.call_typed(Method::AgreedTime, &(), Deadline::after(ROUND_TRIP_MAX)).await;
        response.map(|time_ms| self.set(time_ms, sent)).is_ok()
    }

    /// Records a node's response to a request for the time that was `sent` then.
    fn set(&self, time_ms: u64, sent: Instant) {
        let round_trip = sent.elapsed();
        if round_trip <= ROUND_TRIP_MAX {
            let since_origin = sent + round_trip / 2 - self.origin;
            self.offset_ms.store(time_ms.saturating_sub(since_origin.as_millis() as u64), Relaxed);
        }
    }
}

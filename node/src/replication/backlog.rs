//! Decides when new writes are shed because the link to a replica is full (decision 44).
//!
//! The verdict changes only when the replica responds. The backlog of one that has died or paused therefore sheds nothing,
//! and its writes wait for the failover.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::NodeId;
use ringhold_rpc::SMALL_REQUEST_BYTES;
use tokio::time::Instant;

/// A smaller backlog never sheds, however distant the replica is.
const BYTES_MIN: usize = 256 << 10;

/// The shortest interval between two measurements of the backlog, each of which visits all ranges.
const MEASURE_INTERVAL: Duration = Duration::from_millis(20);

/// The shortest period over which the link's rate is measured.
const PERIOD: Duration = Duration::from_millis(300);

/// The time that the link may need for its backlog in a burst, and once writes had to be shed.
const BURST_DELAY: Duration = Duration::from_secs(2);
const OVERLOAD_DELAY: Duration = Duration::from_millis(500);

/// The time for which an overload lasts after the delay was last too long.
const OVERLOAD_LINGER: Duration = Duration::from_secs(2);

/// The backlog of one replica.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    measured_at: Option<Instant>,
    /// The start of the current period with a backlog, and the bytes that were confirmed in it.
    period: Option<(Instant, usize)>,
    /// The bytes per second of the last two periods. The higher one counts, because a pause may have spoilt the other.
    rates: [Option<f64>; 2],
    overloaded_until: Option<Instant>,
    /// The size from which requests are shed, if any are.
    pub(super) sheds_from: Option<usize>,
}

impl Backlog {
    /// Returns whether every response must be recorded, because there was a backlog at the last one.
    pub(super) const fn is_watched(&self) -> bool {
        self.period.is_some()
    }

    /// Records that nothing is in flight or waiting.
    pub(super) const fn clear(&mut self) {
        (self.period, self.sheds_from) = (None, None);
    }

    /// Records a response to `confirmed` bytes. `measure` returns the bytes that remain.
    pub(super) fn on_response(&mut self, confirmed: usize, now: Instant, measure: impl FnOnce() -> usize) {
        self.period.iter_mut().for_each(|(_, bytes)| *bytes += confirmed);
        if self.measured_at.is_some_and(|at| now < at + MEASURE_INTERVAL) {
            return;
        }
        self.measured_at = Some(now);
        let backlog = measure();
        if backlog < BYTES_MIN {
            return self.clear();
        }
        let is_overloaded = self.overloaded_until.is_some_and(|until| now < until);
        if self.period.is_none() && !is_overloaded {
            self.rates = [None; 2];
        }
        let (start, bytes) = *self.period.get_or_insert((now, 0));
        if now - start >= PERIOD {
            self.rates = [self.rates[1], Some(bytes as f64 / (now - start).as_secs_f64())];
            self.period = Some((now, 0));
        }
        let [Some(earlier), Some(later)] = self.rates else { return };
        let exceeds = |delay: Duration| backlog as f64 > earlier.max(later) * delay.as_secs_f64();
        self.sheds_from = match exceeds(BURST_DELAY) {
            true => Some(0),
            false => (is_overloaded && exceeds(OVERLOAD_DELAY)).then_some(SMALL_REQUEST_BYTES),
        };
        if self.sheds_from.is_some() {
            self.overloaded_until = Some(now + OVERLOAD_LINGER);
        }
    }
}

/// The replicas for which writes are shed. The peers' tasks write it, and every request reads the flag.
#[derive(Debug, Default)]
pub(crate) struct FullLinks {
    has_any: AtomicBool,
    sheds_from: Mutex<BTreeMap<NodeId, usize>>,
}

impl FullLinks {
    #[inline]
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Relaxed)
    }

    /// Returns whether a request of `bytes` is shed if it writes to a range of `replica`.
    pub(crate) fn sheds(&self, replica: NodeId, bytes: usize) -> bool {
        self.sheds_from.lock().get(&replica).is_some_and(|from| bytes >= *from)
    }

    pub(super) fn set(&self, replica: NodeId, sheds_from: Option<usize>) {
        let mut all = self.sheds_from.lock();
        all.remove(&replica);
        all.extend(sheds_from.map(|bytes| (replica, bytes)));
        self.has_any.store(!all.is_empty(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict after each response to 400 kB. A response is given by its delay in milliseconds, and by the
    /// kilobytes that remain.
    fn verdicts(responses: &[(u64, usize)]) -> Vec<Option<usize>> {
        let (mut backlog, mut now) = (Backlog::default(), Instant::now());
        let verdict = |&(after_ms, kilobytes): &(u64, usize)| {
            now += Duration::from_millis(after_ms);
            backlog.on_response(400_000, now, || kilobytes * 1_000);
            backlog.sheds_from
        };
        responses.iter().map(verdict).collect()
    }

    #[test]
    fn a_long_backlog_sheds_until_it_is_short() {
        let responses = [900, 1_500, 1_900, 2_100, 1_900, 400, 600].map(|kilobytes| (400, kilobytes));
        let large = Some(SMALL_REQUEST_BYTES);
        assert_eq!(verdicts(&responses), [None, None, None, Some(0), large, None, large]);
    }

    #[test]
    fn the_backlog_after_a_pause_of_the_replica_sheds_nothing() {
        assert_eq!(verdicts(&[(400, 300), (400, 300), (400, 300), (1_400, 1_700), (400, 1_300)]), [None; 5]);
        assert_eq!(verdicts(&[(1_400, 50_000), (30, 20_000), (30, 0)]), [None; 3]);
    }
}

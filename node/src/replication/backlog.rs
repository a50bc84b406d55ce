//! Decides when new writes are shed because the link to a replica is full (decisions 44 and 49).
//!
//! The forecast changes only when the replica responds. The backlog of one that has died or paused therefore sheds nothing,
//! and its writes wait for the failover.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::NodeId;
use ringhold_rpc::{
    SMALL_REQUEST_BYTES,
    overload::{Gauge, Throughput},
};
use tokio::time::Instant;

/// A smaller backlog never sheds, however distant the replica is.
const BYTES_MIN: usize = 256 << 10;

/// The shortest interval between two measurements of the backlog, each of which visits all ranges.
const MEASURE_INTERVAL: Duration = Duration::from_millis(20);

/// The time for which the link's rate still counts after its backlog has gone. Shedding itself ends a backlog briefly.
const RATE_KEPT: Duration = Duration::from_secs(1);

/// A backlog is trimmed to this multiple of the wait in other queues. A write that is shed here has used the link from its
/// router already, so the routers' throttles should keep the backlog below that.
const TRIMMED_FACTOR: u32 = 2;

/// The backlog of one replica.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    measured_at: Option<Instant>,
    /// The bytes that remained at the last measurement, if they were enough to matter.
    bytes: Option<usize>,
    /// The instant at which there last were that many.
    seen_at: Option<Instant>,
    /// The bytes that were confirmed since the last measurement.
    confirmed: usize,
    throughput: Throughput,
}

impl Backlog {
    /// Returns whether every response must be recorded, because there was a backlog at the last one.
    pub(super) const fn is_watched(&self) -> bool {
        self.bytes.is_some()
    }

    /// Records that nothing is in flight or waiting.
    pub(super) const fn clear(&mut self) {
        self.bytes = None;
        self.throughput.pause();
    }

    /// Records a response to `confirmed` bytes. `measure` returns the bytes that remain.
    pub(super) fn on_response(&mut self, confirmed: usize, now: Instant, measure: impl FnOnce() -> usize) {
        self.confirmed += confirmed;
        if self.measured_at.is_some_and(|at| now < at + MEASURE_INTERVAL) {
            return;
        }
        self.measured_at = Some(now);
        let (bytes, confirmed) = (measure(), std::mem::take(&mut self.confirmed));
        if bytes < BYTES_MIN {
            return self.clear();
        }
        let seen_before = self.seen_at.replace(now);
        if self.bytes.replace(bytes).is_none() && seen_before.is_none_or(|at| now - at >= RATE_KEPT) {
            self.throughput = Throughput::default();
        }
        self.throughput.record(confirmed, bytes, now);
    }

    /// Returns how long a new write would wait for the link, which is zero until the rate is known, or `None` if there is
    /// no backlog.
    pub(super) fn wait(&self) -> Option<Duration> {
        self.bytes.map(|bytes| self.throughput.time_for(bytes).unwrap_or_default())
    }
}

/// The replicas whose links have a backlog or are overloaded. The peers' tasks write it, and every request reads the flag.
#[derive(Debug, Default)]
pub(crate) struct FullLinks {
    has_any: AtomicBool,
    links: Mutex<BTreeMap<NodeId, FullLink>>,
}

#[derive(Debug, Default)]
struct FullLink {
    wait: Option<Duration>,
    gauge: Gauge,
}

impl FullLinks {
    #[inline]
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Relaxed)
    }

    /// Returns whether a request of `bytes` that writes to ranges of these `replicas` is shed.
    ///
    /// All tenants share a backlog. So a small request, which hardly adds to it, is shed only if it would miss its
    /// `timeout`.
    pub(crate) fn sheds(
        &self,
        mut replicas: impl Iterator<Item = NodeId>,
        bytes: usize,
        (timeout, clients_hang_up): (Duration, bool),
    ) -> bool {
        let (mut links, now) = (self.links.lock(), Instant::now());
        self.forget_idle(&mut links, now);
        replicas.any(|replica| {
            let Some(FullLink { wait, gauge }) = links.get_mut(&replica) else { return false };
            let wait = wait.unwrap_or_default();
            let is_late = Gauge::is_too_long(wait, timeout);
            if bytes < SMALL_REQUEST_BYTES {
                return is_late;
            }
            if clients_hang_up {
                gauge.note_hang_ups(now);
            }
            let is_shed = gauge.judge(wait, timeout, now).is_some_and(|max| wait > max * TRIMMED_FACTOR) || is_late;
            if is_shed {
                gauge.note_refused()
            } else {
                gauge.note_served()
            }
            is_shed
        })
    }

    /// Publishes the [wait](Backlog::wait) for the link to a replica.
    pub(super) fn set(&self, replica: NodeId, wait: Option<Duration>) {
        let (mut links, now) = (self.links.lock(), Instant::now());
        let link = links.entry(replica).or_default();
        link.wait = wait;
        if wait.is_some() {
            link.gauge.note_waiting(now)
        } else {
            link.gauge.note_empty()
        }
        self.forget_idle(&mut links, now);
    }

    fn forget_idle(&self, links: &mut BTreeMap<NodeId, FullLink>, now: Instant) {
        links.retain(|_, link| link.wait.is_some() || link.gauge.is_overloaded(now));
        self.has_any.store(!links.is_empty(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use ringhold_rpc::overload::DEFAULT_TIMEOUT;
    use tokio::time::advance;

    use super::*;

    /// Returns whether a small and a large write are shed after each response to 400 kB. A response is given by its delay in
    /// milliseconds, and by the kilobytes that remain.
    async fn verdicts(responses: &[(u64, usize)]) -> Vec<[bool; 2]> {
        let (mut backlog, links, mut verdicts) = (Backlog::default(), FullLinks::default(), Vec::new());
        for &(after_ms, kilobytes) in responses {
            advance(Duration::from_millis(after_ms)).await;
            backlog.on_response(400_000, Instant::now(), || kilobytes * 1_000);
            links.set(NodeId(2), backlog.wait());
            verdicts
                .push([100, 5_000].map(|bytes| links.sheds([NodeId(2)].into_iter(), bytes, (DEFAULT_TIMEOUT, false))));
        }
        verdicts
    }

    #[tokio::test(start_paused = true)]
    async fn a_backlog_that_misses_the_timeout_sheds_until_it_is_short() {
        let responses = [900, 2_500, 3_900, 4_100, 1_900, 200, 600].map(|kilobytes| (400, kilobytes));
        let (none, large, all) = ([false, false], [false, true], [true, true]);
        assert_eq!(verdicts(&responses).await, [none, none, none, all, large, none, large]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_backlog_after_a_pause_of_the_replica_sheds_nothing() {
        let paused = [(400, 300), (400, 300), (400, 300), (1_400, 3_700), (400, 3_300)];
        assert_eq!(verdicts(&paused).await, [[false; 2]; 5]);
        assert_eq!(verdicts(&[(1_400, 50_000), (30, 20_000), (30, 0)]).await, [[false; 2]; 3]);
    }
}

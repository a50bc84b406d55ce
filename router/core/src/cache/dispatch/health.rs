//! Tracks whether a node responds to this worker, so that reads can avoid an unhealthy node if another replica can
//! serve them.
//!
//! Health only decides where a read is sent first. Writes always go to the primary, which the cluster state alone
//! determines.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// A node counts as failed if it sends no response for this long after a response became overdue, or for as long as
/// slow responses take anyway.
const SILENCE_MAX: Duration = Duration::from_millis(25);
/// How long a failed node is avoided at first. The time doubles with each failed probe.
const PAUSE_MIN: Duration = Duration::from_millis(200);
/// The longest time for which a failed node is avoided between two probes.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The health of one incarnation of a node.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// Whether the node has been slow or has failed since its last response. Every call checks this flag first, so that
    /// calls to a healthy node need not lock `trouble`.
    is_troubled: AtomicBool,
    trouble: Mutex<Trouble>,
}

#[derive(Debug, Default)]
struct Trouble {
    /// The time at which a response became overdue, if the node has not responded since.
    silent_since: Option<Instant>,
    /// The time until which the node is avoided. Set only after a failure.
    avoid_until: Option<Instant>,
    pause: Duration,
    has_stalled: bool,
}

impl Health {
    /// Marks the node as healthy, because it has responded.
    #[inline]
    pub(super) fn responded(&self) {
        if self.is_troubled.load(Relaxed) {
            *self.trouble.lock() = Trouble::default();
            self.is_troubled.store(false, Relaxed);
        }
    }

    /// Marks the node as failed, because it is unreachable or has reported that it does not serve.
    #[inline]
    pub(super) fn failed(&self, now: Instant) {
        self.is_troubled.store(true, Relaxed);
        let mut trouble = self.trouble.lock();
        trouble.has_stalled = true;
        trouble.fail(now);
    }

    /// Records that a response is overdue. `usual` is the pause that any node may make at present.
    pub(super) fn slow(&self, now: Instant, usual: Duration) {
        self.is_troubled.store(true, Relaxed);
        let mut trouble = self.trouble.lock();
        let since = *trouble.silent_since.get_or_insert(now);
        if now.saturating_duration_since(since) >= SILENCE_MAX.max(usual) {
            trouble.fail(now);
        }
    }

    /// Returns whether the node has failed and has not responded since.
    #[inline]
    pub(super) fn has_failed(&self) -> bool {
        self.is_troubled.load(Relaxed) && self.trouble.lock().avoid_until.is_some()
    }

    /// Returns whether the node has been slow or has failed since its last response.
    #[inline]
    pub(super) fn is_troubled(&self) -> bool {
        self.is_troubled.load(Relaxed)
    }

    /// Marks the node as stalled, because a response is long overdue. Call this after [`Self::slow`].
    pub(super) fn stalled(&self) {
        self.trouble.lock().has_stalled = true;
    }

    /// Returns whether the node has stalled or failed, as opposed to being a few milliseconds late.
    pub(super) fn has_stalled(&self) -> bool {
        self.trouble.lock().has_stalled
    }

    /// Returns whether a read should avoid the node. After each avoidance period, one read is let through to probe
    /// whether the node has recovered.
    pub(super) fn is_avoided(&self, now: Instant) -> bool {
        if !self.is_troubled.load(Relaxed) {
            return false;
        }
        let mut trouble = self.trouble.lock();
        let Some(until) = trouble.avoid_until else { return false };
        if until <= now {
            trouble.fail(now);
            return false;
        }
        true
    }
}

impl Trouble {
    /// Starts the next period in which reads avoid the node. A failure during such a period is ignored, because the
    /// failed call was sent before the period began.
    fn fail(&mut self, now: Instant) {
        if self.avoid_until.is_none_or(|until| until <= now) {
            self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
            self.avoid_until = Some(now + self.pause);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_node_is_avoided_and_probed_by_one_read_per_period() {
        let (health, start) = (Health::default(), Instant::now());
        assert!(!health.is_avoided(start));
        (0..50).for_each(|_| health.failed(start));
        let after = |millis| start + Duration::from_millis(millis);
        assert!(health.is_avoided(after(199)));
        assert!(!health.is_avoided(after(200)), "one read tries");
        assert!(health.is_avoided(after(200)) && health.is_avoided(after(599)), "the others wait, and longer");
        assert!(!health.is_avoided(after(600)) && health.has_failed());
        health.responded();
        assert!(!health.is_avoided(after(600)) && !health.has_failed() && !health.is_troubled());
    }

    #[test]
    fn one_late_response_is_no_failure_but_silence_is() {
        let (health, start) = (Health::default(), Instant::now());
        let after = |millis| start + Duration::from_millis(millis);
        health.slow(after(5), Duration::ZERO);
        assert!(!health.has_failed());
        health.responded();
        health.slow(after(31), Duration::ZERO);
        assert!(!health.has_failed(), "it answered in between");
        health.slow(after(56), Duration::ZERO);
        assert!(health.has_failed());
    }
}

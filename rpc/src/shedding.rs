//! Decides when a client's request has waited too long for a full link (decision 44). Both ends of a connection use it.
//!
//! A burst may wait for a good part of its timeout. Once a request had to be shed, the others wait only briefly, so that the
//! queue is short when the overload ends.

use std::time::Duration;

use tokio::time::Instant;

use crate::deadline::Deadline;

/// The parts of its timeout for which a request may wait in a burst, and in an overload: 1 s and 0.4 s by default.
const BURST_PART: f64 = 0.2;
const OVERLOAD_PART: f64 = 0.08;

/// The time for which an overload lasts after the last request was shed.
const OVERLOAD_LINGER: Duration = Duration::from_secs(2);

/// A request that is shed after a shorter wait had little time left, and begins no overload.
const OVERLOAD_WAIT_MIN: Duration = Duration::from_millis(700);

/// A link that carries nothing for this long is interrupted, not full. That wait does not count.
const STALL: Duration = Duration::from_secs(1);

/// A request below this size, such as a read or a delete, hardly fills a link. It may always wait as long as in a burst.
pub const SMALL_REQUEST_BYTES: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Shedding {
    moved_at: Instant,
    moving_since: Instant,
    overloaded_until: Instant,
}

impl Shedding {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { moved_at: now, moving_since: now, overloaded_until: now }
    }

    /// Records that the link has taken bytes while requests wait for it.
    pub(crate) fn note_progress(&mut self, now: Instant) {
        if now - self.moved_at >= STALL {
            self.moving_since = now;
        }
        self.moved_at = now;
    }

    /// Returns whether a request that has waited `since` then should be shed.
    pub(crate) fn is_too_late(&self, since: Instant, deadline: Deadline, is_small: bool, now: Instant) -> bool {
        let part = if now < self.overloaded_until && !is_small { OVERLOAD_PART } else { BURST_PART };
        now - self.moved_at < STALL && now - since.max(self.moving_since) > (deadline.instant() - since).mul_f64(part)
    }

    /// Records that a request was shed that has waited `since` then. Returns whether the link is overloaded.
    pub(crate) fn note_shed(&mut self, since: Instant, now: Instant) -> bool {
        if now < self.overloaded_until || now - since >= OVERLOAD_WAIT_MIN {
            self.overloaded_until = now + OVERLOAD_LINGER;
        }
        now < self.overloaded_until
    }
}

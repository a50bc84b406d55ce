//! Decides when to compact, from the *overhead*: the resident memory beyond the records' charge.
//!
//! Buffers and other uncounted memory are overhead too, and no compaction frees them. So a compaction starts when the
//! overhead has grown since the last one, and seldom while it is merely high.

use std::time::{Duration, Instant};

/// The overhead that is normal at any size.
const NORMAL_BYTES: u64 = 32 << 20;
/// The smallest growth of the overhead that starts a compaction.
const GROWTH_MIN: u64 = 8 << 20;
/// The delay of the compaction that frees the pages that became sparse during the previous one.
const FOLLOW_UP_AFTER: Duration = Duration::from_secs(1);
/// Without growth, compactions are at least this far apart, and this many times their duration.
const REST: (Duration, u32) = (Duration::from_secs(30), 500);

/// The memory of the process at one moment, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) at: Instant,
    pub(super) resident: u64,
    pub(super) charged: u64,
}

/// The reason for a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The overhead has grown.
    Growth,
    /// The overhead is still high, perhaps because the last compaction had to skip records that were in use.
    Retry,
}

/// The results of the last compaction.
#[derive(Debug, Default)]
pub(super) struct Trigger {
    /// The lowest overhead since then.
    overhead_min: u64,
    /// The resident memory at which it found nothing to move, or 0. Buffers that come and go stay below this.
    dense_resident: u64,
    retry_at: Option<Instant>,
}

impl Sample {
    /// Returns the growth of the overhead that is worth a compaction.
    pub(super) fn growth_min(self) -> u64 {
        GROWTH_MIN.max(self.charged / 32)
    }

    /// Whether a compaction should run without pauses.
    pub(super) const fn is_urgent(self) -> bool {
        self.overhead() > NORMAL_BYTES + self.charged / 10
    }

    const fn overhead(self) -> u64 {
        self.resident.saturating_sub(self.charged)
    }
}

impl Trigger {
    /// Returns why a compaction should start now, if it should.
    pub(super) fn check(&mut self, now: Sample) -> Option<Cause> {
        self.overhead_min = self.overhead_min.min(now.overhead());
        let growth = (now.overhead() - self.overhead_min).min(now.resident.saturating_sub(self.dense_resident));
        if now.overhead() <= NORMAL_BYTES + now.charged / 16 {
            None
        } else if growth >= now.growth_min() {
            Some(Cause::Growth)
        } else {
            self.retry_at.is_some_and(|at| at <= now.at).then_some(Cause::Retry)
        }
    }

    /// Records a compaction that ran from `start` to `end`.
    pub(super) fn note(&mut self, cause: Cause, [start, end]: [Sample; 2], has_moved: bool) {
        let rest = if has_moved && cause == Cause::Growth {
            FOLLOW_UP_AFTER
        } else {
            REST.0.max((end.at - start.at) * REST.1)
        };
        let dense_resident = if has_moved { 0 } else { start.resident };
        *self = Self { overhead_min: end.overhead(), dense_resident, retry_at: Some(end.at + rest) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds in which compactions start, for 400 MiB of items and the resident MiB in each second.
    fn starts(resident: impl IntoIterator<Item = u64>, has_moved: bool) -> Vec<u64> {
        let (mut trigger, start) = (Trigger::default(), Instant::now());
        let compact = |(second, mib): (u64, u64)| {
            let now = Sample { at: start + Duration::from_secs(second), resident: mib << 20, charged: 400 << 20 };
            let cause = trigger.check(now)?;
            trigger.note(cause, [now, now], has_moved);
            Some(second)
        };
        (0..).zip(resident).filter_map(compact).collect()
    }

    #[test]
    fn growth_starts_a_compaction_and_one_more_follows() {
        assert_eq!(starts([410, 450, 470, 470, 470, 475, 490], true), [2, 3, 6]);
    }

    #[test]
    fn buffers_that_come_and_go_seldom_start_one() {
        assert_eq!(starts([500, 430].repeat(30), false), [0, 30]);
    }
}

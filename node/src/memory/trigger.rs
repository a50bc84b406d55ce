//! Decides when to compact, from the *overhead*: the resident memory beyond the records' charge.
//!
//! Buffers and other uncounted memory are overhead too, and no compaction frees them. So a compaction starts when the
//! overhead has grown since the last one, and seldom while it is merely high.
//!
//! While many records are being freed, as when ranges move away, a compaction would copy records that are about to go. It
//! therefore waits until that has ended, unless the resident memory grows meanwhile.

use std::time::{Duration, Instant};

/// The overhead that is normal at any size.
const NORMAL_BYTES: u64 = 32 << 20;
/// The smallest growth of the overhead that starts a compaction.
const GROWTH_MIN: u64 = 8 << 20;
/// The delay of the compaction that frees the pages that became sparse during the previous one.
const FOLLOW_UP_AFTER: Duration = Duration::from_secs(1);
/// Without growth, compactions are at least this far apart, and this many times their duration.
const REST: (Duration, u32) = (Duration::from_secs(30), 500);
/// The charge is falling as long as it drops by this many bytes within this time.
const FALL: (u64, Duration) = (1 << 20, Duration::from_secs(2));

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
    /// The overhead has grown only because records were freed, so there is no hurry.
    Freed,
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
    /// The charge from which the next drop is measured.
    charged_mark: u64,
    fall: Option<Fall>,
}

/// A period in which records are freed.
#[derive(Clone, Copy, Debug)]
struct Fall {
    /// The resident memory at its start.
    resident: u64,
    /// The time at which it ends, unless the charge drops again.
    end: Instant,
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
        let fall = self.follow_charge(now).filter(|fall| now.resident < fall.resident + now.growth_min());
        if now.overhead() <= NORMAL_BYTES + now.charged / 16 || fall.is_some_and(|fall| now.at < fall.end) {
            None
        } else if growth >= now.growth_min() {
            Some(if fall.is_some() { Cause::Freed } else { Cause::Growth })
        } else {
            self.retry_at.is_some_and(|at| at <= now.at).then_some(Cause::Retry)
        }
    }

    /// Returns the fall of the charge that is going on, or that has just ended.
    fn follow_charge(&mut self, now: Sample) -> Option<Fall> {
        let fall = self.fall;
        self.fall = fall.filter(|fall| now.at < fall.end);
        if now.charged + FALL.0 <= self.charged_mark {
            self.fall = Some(Fall { resident: fall.map_or(now.resident, |fall| fall.resident), end: now.at + FALL.1 });
            self.charged_mark = now.charged;
        } else if now.charged >= self.charged_mark + now.growth_min() {
            // The mark ignores smaller rises, or the ups and downs of a full cache would be one endless fall.
            self.charged_mark = now.charged;
        }
        self.fall.or(fall)
    }

    /// Records a compaction that ran from `start` to `end`.
    pub(super) fn note(&mut self, cause: Cause, [start, end]: [Sample; 2], has_moved: bool) {
        let rest =
            if has_moved && cause != Cause::Retry { FOLLOW_UP_AFTER } else { REST.0.max((end.at - start.at) * REST.1) };
        let dense_resident = if has_moved { 0 } else { start.resident };
        let (overhead_min, retry_at) = (end.overhead(), Some(end.at + rest));
        *self = Self { overhead_min, dense_resident, retry_at, charged_mark: end.charged, fall: None };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second and the cause of each compaction, for the resident and the charged MiB in each second.
    fn compactions(mibs: impl IntoIterator<Item = (u64, u64)>, has_moved: bool) -> Vec<(u64, Cause)> {
        let (mut trigger, start) = (Trigger::default(), Instant::now());
        let compact = |(second, (resident, charged)): (u64, (u64, u64))| {
            let now =
                Sample { at: start + Duration::from_secs(second), resident: resident << 20, charged: charged << 20 };
            let cause = trigger.check(now)?;
            trigger.note(cause, [now, now], has_moved);
            Some((second, cause))
        };
        (0..).zip(mibs).filter_map(compact).collect()
    }

    /// Returns the seconds in which compactions start, for 400 MiB of items and the resident MiB in each second.
    fn starts(resident: impl IntoIterator<Item = u64>, has_moved: bool) -> Vec<u64> {
        compactions(resident.into_iter().map(|mib| (mib, 400)), has_moved).iter().map(|(second, _)| *second).collect()
    }

    #[test]
    fn growth_starts_a_compaction_and_one_more_follows() {
        assert_eq!(starts([410, 450, 470, 470, 470, 475, 490], true), [2, 3, 6]);
    }

    #[test]
    fn buffers_that_come_and_go_seldom_start_one() {
        assert_eq!(starts([500, 430].repeat(30), false), [0, 30]);
    }

    #[test]
    fn compaction_starts_after_freeing_stops() {
        let charged = [400, 350, 300, 250, 200, 200, 200, 200];
        assert_eq!(compactions(charged.map(|mib| (410, mib)), true), [(6, Cause::Freed), (7, Cause::Retry)]);
    }

    #[test]
    fn growth_does_not_wait_for_records_that_are_being_freed() {
        assert_eq!(compactions([(410, 400), (410, 390), (450, 380)], true), [(2, Cause::Growth)]);
    }

    #[test]
    fn the_ups_and_downs_of_a_full_cache_delay_none_for_long() {
        assert_eq!(compactions([(500, 400), (500, 397)].repeat(20), false), [(0, Cause::Growth), (30, Cause::Retry)]);
    }
}

//! The usage history of each space: how much its counters grew in each ten-second slot.
//!
//! The counters are sampled in the background, so the history costs operations nothing, and slot boundaries are
//! accurate to about a tenth of a second. Slots follow the wall clock, so that the histories of different nodes line
//! up. If the clock is set back, slots that now lie in the future are hidden until the clock reaches them again.

use std::collections::BTreeMap;

use ringhold_model::{
    NamespaceId,
    config::Backend,
    stats::MINUTES_KEPT,
    wire::{Minute, Recent},
};

use crate::table::now::Now;

/// The length of one slot.
const SLOT_MS: u64 = 10_000;
/// The number of slots that are kept: fifteen minutes, plus the current slot.
const SLOTS_KEPT: u64 = 91;
const SLOTS_PER_MINUTE: u64 = 60_000 / SLOT_MS;

type Key = (NamespaceId, Backend);

/// A space's cumulative counters, summed over all shards. The history stores the differences between samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub operations: u64,
    pub hits: u64,
    pub misses: u64,
    pub sets: u64,
    pub deletes: u64,
    pub evictions: u64,
    pub expired: u64,
}

impl Totals {
    pub(crate) fn add(&mut self, other: Self) {
        self.operations += other.operations;
        self.hits += other.hits;
        self.misses += other.misses;
        self.sets += other.sets;
        self.deletes += other.deletes;
        self.evictions += other.evictions;
        self.expired += other.expired;
    }
}

/// The usage histories of all spaces. Only one thread at a time takes samples.
#[derive(Debug, Default)]
pub(crate) struct Timelines {
    /// The slot of the last sample, or `None` before the first.
    slot: Option<u64>,
    spaces: BTreeMap<Key, Timeline>,
}

#[derive(Debug, Default)]
struct Timeline {
    seen: Totals,
    /// A ring buffer of minutes, indexed by the minute modulo [`MINUTES_KEPT`].
    minutes: Vec<Minute>,
    /// A ring buffer of slot numbers with their operation counts, indexed by the slot modulo [`SLOTS_KEPT`].
    slots: Vec<(u64, u64)>,
}

impl Timelines {
    /// Returns whether a new slot has started since the last sample.
    pub(crate) fn is_over(&self, now: Now) -> bool {
        self.slot != Some(now.wall_ms / SLOT_MS)
    }

    /// Takes a sample of the counters. Their growth is attributed to the previous sample's slot, because samples are
    /// taken soon after a slot starts. Spaces that are missing from `totals` are forgotten.
    pub(crate) fn sample(&mut self, now: Now, totals: impl IntoIterator<Item = (Key, Totals)>) {
        let present = now.wall_ms / SLOT_MS;
        let slot = self.slot.replace(present).unwrap_or(present);
        let mut before = std::mem::take(&mut self.spaces);
        for (key, totals) in totals {
            let mut timeline = before.remove(&key).unwrap_or_default();
            timeline.note(slot, totals);
            if timeline.seen != Totals::default() {
                self.spaces.insert(key, timeline);
            }
        }
    }

    /// Returns a space's usage in the last hour by minute, oldest first.
    pub(crate) fn minutes(&self, key: Key, now: Now) -> Vec<Minute> {
        let present = now.wall_ms / 60_000;
        let is_shown = |minute: &&Minute| minute.minute <= present && minute.minute + MINUTES_KEPT > present;
        let kept = self.spaces.get(&key).map_or(&[][..], |timeline| &timeline.minutes);
        let mut minutes: Vec<Minute> = kept.iter().filter(is_shown).copied().collect();
        minutes.sort_unstable_by_key(|minute| minute.minute);
        minutes
    }

    /// Returns a space's operations in the last 1, 5 and 15 minutes, counting only complete slots.
    pub(crate) fn recent(&self, key: Key, now: Now) -> Recent {
        let present = now.wall_ms / SLOT_MS;
        let slots = self.spaces.get(&key).map_or(&[][..], |timeline| &timeline.slots);
        let within = |minutes: u64| {
            let first = present.saturating_sub(minutes * SLOTS_PER_MINUTE);
            slots.iter().filter(|(slot, _)| (first..present).contains(slot)).map(|(_, operations)| operations).sum()
        };
        Recent { minute: within(1), minutes_5: within(5), minutes_15: within(15) }
    }
}

impl Timeline {
    fn note(&mut self, slot: u64, totals: Totals) {
        let seen = std::mem::replace(&mut self.seen, totals);
        // The counters restart at zero if a space was removed and created again.
        let grown = |read: fn(&Totals) -> u64| read(&totals).checked_sub(read(&seen)).unwrap_or(read(&totals));
        let minute = Minute {
            minute: slot / SLOTS_PER_MINUTE,
            operations: grown(|totals| totals.operations),
            hits: grown(|totals| totals.hits),
            misses: grown(|totals| totals.misses),
            sets: grown(|totals| totals.sets),
            deletes: grown(|totals| totals.deletes),
            evictions: grown(|totals| totals.evictions),
            expired: grown(|totals| totals.expired),
        };
        if totals == seen {
            return;
        }
        let kept = place(&mut self.minutes, minute.minute % MINUTES_KEPT);
        if kept.minute != minute.minute {
            *kept = Minute { minute: minute.minute, ..Minute::default() };
        }
        kept.add(&minute);
        let kept = place(&mut self.slots, slot % SLOTS_KEPT);
        if kept.0 != slot {
            *kept = (slot, 0);
        }
        kept.1 += minute.operations;
    }
}

fn place<T: Default>(ring: &mut Vec<T>, at: u64) -> &mut T {
    let at = at as usize;
    if ring.len() <= at {
        ring.resize_with(at + 1, T::default);
    }
    &mut ring[at]
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Key = (NamespaceId(1), Backend::Memory);

    fn at(seconds: u64) -> Now {
        Now { mono_ms: 5, wall_ms: seconds * 1_000 }
    }

    fn operations(count: u64) -> [(Key, Totals); 1] {
        [(KEY, Totals { operations: count, ..Totals::default() })]
    }

    fn by_minute(lines: &Timelines, now: Now) -> Vec<(u64, u64)> {
        lines.minutes(KEY, now).iter().map(|minute| (minute.minute, minute.operations)).collect()
    }

    #[test]
    fn growth_is_attributed_to_the_slot_of_the_previous_sample() {
        let mut lines = Timelines::default();
        assert!(lines.is_over(at(6_000)));
        lines.sample(at(6_000), operations(0));
        lines.sample(at(6_005), operations(3));
        assert!(!lines.is_over(at(6_009)) && lines.is_over(at(6_010)));
        lines.sample(at(6_060), operations(10));
        lines.sample(at(6_061), operations(12));
        assert_eq!(by_minute(&lines, at(6_061)), [(100, 10), (101, 2)]);
        assert_eq!(lines.recent(KEY, at(6_061)), Recent { minute: 10, minutes_5: 10, minutes_15: 10 });
        assert_eq!(lines.recent(KEY, at(6_070)), Recent { minute: 2, minutes_5: 12, minutes_15: 12 });
    }

    #[test]
    fn an_hour_is_kept_and_clock_steps_show_no_time_twice() {
        let mut lines = Timelines::default();
        for minute in 0..200 {
            lines.sample(at(minute * 60), operations(minute * (minute + 1) / 2));
        }
        let shown = by_minute(&lines, at(199 * 60));
        assert_eq!((shown.len(), shown[0], shown[58]), (59, (140, 141), (198, 199)), "none in the present minute yet");
        lines.sample(at(150 * 60), operations(20_000));
        lines.sample(at(151 * 60), operations(20_007));
        let shown = by_minute(&lines, at(151 * 60));
        assert!(shown.is_sorted() && shown.iter().all(|(minute, _)| *minute <= 151), "{shown:?}");
        assert_eq!(shown.iter().find(|(minute, _)| *minute == 150), Some(&(150, 151 + 7)));
    }

    #[test]
    fn a_removed_space_is_forgotten_and_its_successor_counts_from_zero() {
        let mut lines = Timelines::default();
        lines.sample(at(0), operations(7));
        lines.sample(at(10), operations(2));
        assert_eq!(by_minute(&lines, at(10)), [(0, 9)]);
        lines.sample(at(20), []);
        assert!(lines.spaces.is_empty());
    }
}

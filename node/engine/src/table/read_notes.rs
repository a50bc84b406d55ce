//! The reads that a shard's replicas have to hear about.
//!
//! Only a primary evicts, so it must learn of the reads that other replicas serve. And any replica may become the
//! primary, so it must know which items are hot. The notes are bounded, and those that do not fit are dropped.

use ringhold_model::wire::{NotedRead, ReadNote};

use super::space::SpaceInfo;

/// The most notes that a shard collects between two calls of `Engine::take_read_notes`.
const NOTES_MAX: usize = 256;

/// A primary earns one credit for each read, and a note costs this many. Sending a note and applying it takes about a
/// quarter of the time of a read in a batch, so this limits the overhead to less than 3 %.
const NOTE_CREDITS: u32 = 10;
/// The fewest credits that a shard earns in an interval, so that a lightly loaded node can report every read that is news.
const INTERVAL_CREDITS: u32 = 4 * NOTE_CREDITS;
/// The most credits that a shard saves up. Half of them are reserved for hot items.
const CREDITS_MAX: u32 = 512 * NOTE_CREDITS;

/// A shard's unsent notes.
#[derive(Debug)]
pub(crate) struct ReadNotes {
    notes: Vec<ReadNote>,
    credits: u32,
    /// The credits that reads have earned in the current interval.
    earned: u32,
}

impl ReadNotes {
    pub(super) const fn new() -> Self {
        Self { notes: Vec::new(), credits: CREDITS_MAX, earned: 0 }
    }

    /// Removes all notes, and starts the next interval.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = ReadNote> {
        self.earn(INTERVAL_CREDITS.saturating_sub(self.earned));
        self.earned = 0;
        self.notes.drain(..)
    }

    pub(super) fn earn(&mut self, credits: u32) {
        self.credits = CREDITS_MAX.min(self.credits + credits);
        self.earned = self.earned.saturating_add(credits);
    }

    /// Pays for a note, or returns false if too few credits are left.
    pub(super) const fn pay(&mut self, is_hot: bool) -> bool {
        let reserved = if is_hot { 0 } else { CREDITS_MAX / 2 };
        let can_pay = self.credits >= reserved + NOTE_CREDITS;
        if can_pay {
            self.credits -= NOTE_CREDITS;
        }
        can_pay
    }

    pub(super) fn push(&mut self, info: &SpaceInfo, hash: u64, read: NotedRead) {
        if self.notes.len() < NOTES_MAX {
            self.notes.push(ReadNote { namespace: info.namespace, backend: info.backend, hash, read });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lightly_loaded_shard_gets_more_notes_than_its_reads_have_earned() {
        let notes_per_interval = |reads| {
            let (mut notes, mut paid) = (ReadNotes { credits: 0, ..ReadNotes::new() }, 0);
            for _ in 0..100 {
                notes.earn(reads);
                notes.drain().for_each(drop);
                paid += (0..reads).filter(|_| notes.pay(true)).count();
            }
            paid / 100
        };
        assert_eq!([3, 20, 200].map(notes_per_interval), [3, 4, 20]);
    }

    #[test]
    fn cold_reads_get_few_notes_and_leave_credits_for_hot_ones() {
        let mut notes = ReadNotes::new();
        let mut read = |is_hot| {
            notes.earn(1);
            notes.pay(is_hot)
        };
        let paid = (0..100_000).filter(|_| read(false)).count();
        assert!((10_000..=10_256).contains(&paid), "{paid}");
        assert!((0..256).all(|_| read(true)));
    }
}

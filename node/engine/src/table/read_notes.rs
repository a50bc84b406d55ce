//! The reads that a shard's replicas have to hear about.
//!
//! Only a primary evicts, so it must learn of the reads that other replicas serve. And any replica may become the
//! primary, so it must know which items are hot. The notes are bounded, and those that do not fit are dropped.

use ringhold_model::wire::{NotedRead, ReadNote};

use super::space::SpaceInfo;

/// The most notes that a shard collects between two calls of `Engine::take_read_notes`.
const NOTES_MAX: usize = 256;

/// A primary earns one credit for each read, and a note costs this many. Applying a note to an item that is not in the
/// CPU's cache takes a seventh of the time of a pipelined read, so this limits the overhead to less than 2 %.
const NOTE_CREDITS: u32 = 10;
/// The credits that a shard earns in each interval, so that a lightly loaded node can report every read that is news.
const INTERVAL_CREDITS: u32 = 4 * NOTE_CREDITS;
/// The most credits that a shard saves up. Half of them are reserved for hot items.
const CREDITS_MAX: u32 = 512 * NOTE_CREDITS;

/// A shard's unsent notes.
#[derive(Debug)]
pub(crate) struct ReadNotes {
    notes: Vec<ReadNote>,
    credits: u32,
}

impl ReadNotes {
    pub(super) const fn new() -> Self {
        Self { notes: Vec::new(), credits: CREDITS_MAX }
    }

    /// Removes all notes, and starts the next interval.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = ReadNote> {
        self.earn(INTERVAL_CREDITS);
        self.notes.drain(..)
    }

    pub(super) fn earn(&mut self, credits: u32) {
        self.credits = CREDITS_MAX.min(self.credits + credits);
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

//! The log of changes of one namespace, and its readers.

use std::{
    collections::{BTreeMap, VecDeque},
    task::Waker,
};

use ringhold_model::wire::{ChangeEvent, Fault};

/// The most readers of one log. Each router worker is one, and so is each listener while it catches up.
const READERS_MAX: usize = 4_096;
/// A reader that has not polled for this long is forgotten.
const READER_SILENCE_MS: u64 = 3_000;
/// The most bytes of entries in one page.
const PAGE_BYTES: usize = 256 * 1024;

/// An event with its feed index.
pub(super) type Entry = (u64, ChangeEvent);

/// Returns the approximate memory use of an entry.
pub(super) fn entry_bytes(event: &ChangeEvent) -> usize {
    size_of::<Entry>() + event.key.len() + 16
}

#[derive(Debug)]
pub(super) struct Log {
    entries: VecDeque<Entry>,
    /// The offset of the first entry.
    first: u64,
    /// The feed index from which the log has all of this node's changes.
    complete_from: u64,
    pub(super) bytes: usize,
    /// The time at which the log is dropped unless it is read again.
    pub(super) kept_until_ms: u64,
    readers: BTreeMap<u64, Reader>,
    /// Whether any reader has a waker.
    has_waiting: bool,
}

#[derive(Debug)]
struct Reader {
    polled_at_ms: u64,
    feed_index: u64,
    waker: Option<Waker>,
}

impl Log {
    pub(super) fn starting_at(first: u64, complete_from: u64, kept_until_ms: u64) -> Self {
        let (entries, readers) = Default::default();
        Self { entries, first, complete_from, bytes: 0, kept_until_ms, readers, has_waiting: false }
    }

    /// Returns the offset that the next entry will get.
    pub(super) fn next_offset(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    pub(super) fn add_entry(&mut self, entry: Entry) {
        self.bytes += entry_bytes(&entry.1);
        self.entries.push_back(entry);
        self.wake_readers();
    }

    /// Drops the oldest entries until at most `bytes_max` are left.
    pub(super) fn trim_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some((feed_index, event)) = self.entries.pop_front()
        {
            self.bytes -= entry_bytes(&event);
            self.first += 1;
            self.complete_from = self.complete_from.max(feed_index + 1);
        }
        if self.entries.capacity() > 4 * self.entries.len().max(16) {
            self.entries.shrink_to(2 * self.entries.len());
        }
    }

    /// Returns the offset at which a reader continues. That is `offset` if it is still in the log, and otherwise the
    /// offset of the first entry at or after `feed_index`. Returns `None` if entries are missing.
    pub(super) fn resume_offset(&self, offset: Option<u64>, feed_index: u64) -> Option<u64> {
        let by_feed_index = || self.first + self.entries.partition_point(|(own, _)| *own < feed_index) as u64;
        let kept = offset.filter(|offset| (self.first..=self.next_offset()).contains(offset));
        kept.or_else(|| (self.complete_from <= feed_index).then(by_feed_index))
    }

    /// Returns one page of entries, starting at `offset`.
    pub(super) fn page_from(&self, offset: u64) -> Vec<Entry> {
        let mut bytes = 0;
        let fits = |(_, event): &&Entry| {
            bytes += entry_bytes(event);
            bytes <= PAGE_BYTES
        };
        self.entries.range((offset - self.first) as usize..).take_while(fits).cloned().collect()
    }

    /// Records a reader's position, and registers `waker` to be woken by the next entry or feed index.
    pub(super) fn note_reader(
        &mut self,
        id: u64,
        feed_index: u64,
        waker: Option<&Waker>,
        now_ms: u64,
    ) -> Result<(), Fault> {
        if self.readers.len() >= READERS_MAX && !self.readers.contains_key(&id) {
            return Err(Fault::Overloaded);
        }
        self.has_waiting |= waker.is_some();
        self.readers.insert(id, Reader { polled_at_ms: now_ms, feed_index, waker: waker.cloned() });
        Ok(())
    }

    pub(super) fn forget_silent_readers(&mut self, now_ms: u64) {
        self.readers.retain(|_, reader| now_ms < reader.polled_at_ms + READER_SILENCE_MS);
    }

    /// Returns whether every reader has received all entries below this feed index.
    pub(super) fn is_read_until(&self, feed_index: u64) -> bool {
        self.readers.values().all(|reader| reader.feed_index >= feed_index)
    }

    pub(super) fn wake_readers(&mut self) {
        if std::mem::take(&mut self.has_waiting) {
            self.readers.values_mut().filter_map(|reader| reader.waker.take()).for_each(Waker::wake);
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.wake_readers();
    }
}

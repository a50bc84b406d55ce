//! Finds the allocator's sparse pages from the addresses and sizes of the records' allocations.
//!
//! The page sizes are those of mimalloc. With other ones, a compaction frees less memory but is still correct.

use std::collections::BTreeMap;

use hashbrown::HashTable;
use ringhold_model::structure::{Relocator, size_class};

/// The largest size class for each page size, with that page size. Larger allocations have pages of their own.
const PAGE_BYTES: [(u32, u32); 2] = [(10 << 10, 64 << 10), (80 << 10, 512 << 10)];
/// A page is sparse if less than this many eighths of it are used. The allocator refills only such pages.
const SPARSE_EIGHTHS: u32 = 7;
/// The partly used pages that each size class is expected to have, because threads are filling them.
const OPEN_PAGES: u64 = 2;
/// The most work per acquisition of a shard's lock. Examining an allocation costs one unit.
const UNITS_PER_LOCK: usize = 512;
/// Copying this many bytes costs one unit.
const BYTES_PER_UNIT: usize = 512;

/// The pages that hold records. It counts the allocations that it is offered until [`Pages::select_sparse`] is called,
/// and then moves those on sparse pages.
#[derive(Debug)]
pub(super) struct Pages {
    /// Each page with the number of its allocations. After the selection, only the pages to be emptied are left.
    counts: HashTable<(Page, u32)>,
    is_selected: bool,
    units: usize,
    pub(super) moved_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Page {
    number: usize,
    class: u32,
    bytes: u32,
}

impl Pages {
    /// Allocates room for all resident pages, so that the table does not grow under a shard's lock.
    pub(super) fn new(resident_bytes: u64) -> Self {
        let counts = HashTable::with_capacity((resident_bytes / u64::from(PAGE_BYTES[0].1)) as usize);
        Self { counts, is_selected: false, units: 0, moved_bytes: 0 }
    }

    pub(super) const fn begin_slice(&mut self) {
        self.units = 0;
    }

    /// Ends the counting, and returns the bytes that emptying the sparse pages would free.
    pub(super) fn select_sparse(&mut self) -> u64 {
        self.is_selected = true;
        self.counts.retain(|(page, count)| *count * 8 < page.capacity() * SPARSE_EIGHTHS);
        let mut gaps = BTreeMap::<Page, u64>::new();
        for (page, count) in &self.counts {
            *gaps.entry(page.first_of_class()).or_default() += u64::from(page.capacity() - count);
        }
        let gain = |page: &Page| {
            let freed = gaps[&page.first_of_class()] / u64::from(page.capacity());
            freed.saturating_sub(OPEN_PAGES) * u64::from(page.bytes)
        };
        self.counts.retain(|(page, _)| gain(page) > 0);
        gaps.keys().map(gain).sum()
    }
}

impl Relocator for Pages {
    fn should_move(&mut self, address: usize, bytes: usize) -> bool {
        self.units += 1;
        let Some(page) = Page::of(address, bytes) else { return false };
        match self.counts.find_mut(page.hash(), |(known, _)| *known == page) {
            found if self.is_selected => return found.is_some(),
            Some((_, count)) => *count += 1,
            None => _ = self.counts.insert_unique(page.hash(), (page, 1), |(page, _)| page.hash()),
        }
        false
    }

    fn note_moved(&mut self, address: usize, bytes: usize) {
        self.units += bytes.div_ceil(BYTES_PER_UNIT);
        self.moved_bytes += bytes as u64;
        // The allocator fills this page before it takes another one, so the records that are on it stay.
        if let Some(page) = Page::of(address, bytes)
            && let Ok(entry) = self.counts.find_entry(page.hash(), |(known, _)| *known == page)
        {
            entry.remove();
        }
    }

    fn is_spent(&self) -> bool {
        self.units >= UNITS_PER_LOCK
    }
}

impl Page {
    #[inline]
    fn of(address: usize, bytes: usize) -> Option<Self> {
        let class = u32::try_from(size_class(bytes as u64)).ok()?;
        let &(_, bytes) = PAGE_BYTES.iter().find(|(class_max, _)| class <= *class_max)?;
        Some(Self { number: address >> bytes.trailing_zeros(), class, bytes })
    }

    const fn first_of_class(self) -> Self {
        Self { number: 0, ..self }
    }

    /// Returns the number of allocations that fit beside the page's header.
    const fn capacity(self) -> u32 {
        (self.bytes - 1) / self.class
    }

    const fn hash(self) -> u64 {
        (self.number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sparse_pages_that_receive_no_copy_are_emptied() {
        let mut pages = Pages::new(0);
        for page in 0..20 {
            (0..if page < 10 { 60 } else { 6 })
                .for_each(|n| assert!(!pages.should_move((page << 16) + n * 1_024, 1_000)));
        }
        assert_eq!(pages.select_sparse(), (9 - OPEN_PAGES) << 16);
        pages.note_moved(10 << 16, 1_000);
        assert_eq!([9, 10, 11, 20].map(|page| pages.should_move(page << 16, 1_000)), [false, false, true, false]);
    }
}

//! S3-FIFO's ghost queue, which remembers the hashes of recently evicted items.

use std::collections::VecDeque;

use hashbrown::HashTable;

use super::column::Column;
use crate::records::table_of;

/// The average number of ghosts per hash table above which a table is split, so that no resize copies many of them.
const LOAD_MAX: usize = 256;
/// The most hashes that one addition drops. After a pool has lost many items, its ghosts shrink at this pace.
const DROPPED_MAX: usize = 32;
/// The maximum number of hashes that [`Ghosts::expect`] keeps outside the queue at one time.
const EXPECTED_MAX: usize = 64;
/// The unused entries that stay allocated, so that a queue of steady length does not allocate.
const SPARE_ENTRIES: usize = 64;

/// A bounded FIFO of hashes, with lookup and removal in constant time.
#[derive(Debug, Default)]
pub(crate) struct Ghosts {
    /// Maps each hash to its entry's index in `by_number`, starting at 1. To save memory, the tables store only that
    /// index, not the hash. They are allocated on first use.
    numbers: Vec<HashTable<u32>>,
    by_number: Column<Ghost>,
    /// The entry numbers of the two ends of the list, or 0 if it is empty.
    oldest: u32,
    newest: u32,
    /// The number of entries, which is also the highest entry number. Without gaps, a shorter queue takes less memory.
    len: usize,
    /// Hashes whose keys are about to be written again. They are kept outside the queue, so that the evictions that
    /// make room for those writes cannot push them out.
    expected: VecDeque<u64>,
}

/// An entry of the doubly linked list. A link of 0 means that there is no neighbour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Ghost {
    hash: u64,
    older: u32,
    newer: u32,
}

impl Ghosts {
    /// Adds a hash, and drops the oldest ones to keep at most `max`, or to get closer to that.
    pub(super) fn add(&mut self, hash: u64, max: usize) {
        if max == 0 {
            return;
        }
        for _ in 0..(self.len + 1).saturating_sub(max).min(DROPPED_MAX) {
            self.remove(self.by_number.get(self.oldest).hash);
        }
        self.remove(hash);
        let number = self.len as u32 + 1;
        self.by_number.set(number, Ghost { hash, older: self.newest, newer: 0 });
        self.link(self.newest, number);
        self.newest = number;
        if self.len >= self.numbers.len() * LOAD_MAX {
            self.split();
        }
        self.place(number);
        self.len += 1;
    }

    /// If the hash is in the queue, keeps it aside until [`Ghosts::take`] is called for it, so that hashes that are
    /// added meanwhile cannot push it out.
    pub(super) fn expect(&mut self, hash: u64) {
        if self.remove(hash) {
            self.expected.truncate(EXPECTED_MAX - 1);
            self.expected.push_front(hash);
        }
    }

    /// Removes a hash and returns whether it was a ghost.
    pub(super) fn take(&mut self, hash: u64) -> bool {
        match self.expected.iter().position(|expected| *expected == hash) {
            Some(at) => self.expected.remove(at).is_some(),
            None => self.remove(hash),
        }
    }

    fn place(&mut self, number: u32) {
        let hash_of = |number: &u32| hash_of(&self.by_number, *number);
        let (hash, tables) = (hash_of(&number), self.numbers.len());
        self.numbers[table_of(hash, tables)].insert_unique(hash, number, hash_of);
    }

    /// Adds a table, which takes half of the entries of an older one (linear hashing).
    fn split(&mut self) {
        let new = self.numbers.len();
        self.numbers.push(HashTable::new());
        let old = new - self.numbers.len().next_power_of_two() / 2;
        std::mem::take(&mut self.numbers[old]).into_iter().for_each(|number| self.place(number));
    }

    fn remove(&mut self, hash: u64) -> bool {
        let table = table_of(hash, self.numbers.len());
        let is_it = |number: &u32| hash_of(&self.by_number, *number) == hash;
        let found = self.numbers.get_mut(table).and_then(|table| table.find_entry(hash, is_it).ok());
        let Some((number, _)) = found.map(|entry| entry.remove()) else { return false };
        let Ghost { older, newer, .. } = self.by_number.get(number);
        self.link(older, newer);
        if newer == 0 {
            self.newest = older;
        }
        self.fill_gap(number);
        self.len -= 1;
        self.by_number.truncate(self.len + SPARE_ENTRIES);
        let table = &mut self.numbers[table];
        if table.capacity() > 4 * table.len() + SPARE_ENTRIES {
            table.shrink_to_fit(|number| self.by_number.get(*number).hash);
        }
        true
    }

    /// Gives the number of a removed entry to the entry with the highest number.
    fn fill_gap(&mut self, gap: u32) {
        let last = self.len as u32;
        let ghost = self.by_number.get(last);
        let table = table_of(ghost.hash, self.numbers.len());
        let Some(number) = self.numbers[table].find_mut(ghost.hash, |number| *number == last) else {
            return;
        };
        *number = gap;
        self.by_number.set(gap, ghost);
        self.link(ghost.older, gap);
        self.link(gap, ghost.newer);
        if self.newest == last {
            self.newest = gap;
        }
    }

    /// Links two entries as neighbours. The number 0 stands for the end of the list.
    fn link(&mut self, older: u32, newer: u32) {
        if older == 0 {
            self.oldest = newer;
        } else {
            self.by_number.set(older, Ghost { newer, ..self.by_number.get(older) });
        }
        if newer != 0 {
            self.by_number.set(newer, Ghost { older, ..self.by_number.get(newer) });
        }
    }
}

fn hash_of(by_number: &Column<Ghost>, number: u32) -> u64 {
    #[cfg(test)]
    crate::records::visits::note();
    by_number.get(number).hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_ghosts_go_first_and_a_ghost_comes_back_once() {
        let mut ghosts = Ghosts::default();
        (1..=5).for_each(|hash| ghosts.add(hash, 3));
        assert_eq!([1, 2, 3, 4, 5].map(|hash| ghosts.take(hash)), [false, false, true, true, true]);
        assert!(!ghosts.take(5));
    }

    #[test]
    fn an_expected_ghost_is_not_pushed_out() {
        let mut ghosts = Ghosts::default();
        (1..=3).for_each(|hash| ghosts.add(hash, 3));
        ghosts.expect(1);
        (4..=9).for_each(|hash| ghosts.add(hash, 3));
        assert_eq!([1, 1, 2, 6, 7].map(|hash| ghosts.take(hash)), [true, false, false, false, true]);
    }

    #[test]
    fn ghosts_grow_and_shrink_in_small_steps() {
        let (mut ghosts, hash) = (Ghosts::default(), |n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        for n in 0..21_000 {
            let max = if n < 20_000 { usize::MAX } else { 5_000 };
            assert!(crate::records::visits::count(|| ghosts.add(hash(n), max)) < 10 * LOAD_MAX as u64);
        }
        assert!((0..21_000).all(|n| ghosts.take(hash(n)) == (n >= 16_000)));
    }

    #[test]
    fn it_does_what_a_plain_list_does() {
        let (mut ghosts, mut plain) = (Ghosts::default(), VecDeque::<u64>::new());
        let mut random = 7u64;
        for step in 0..20_000 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let (hash, max) = (random >> 55, 40 + step / 200);
            let there = plain.iter().position(|known| *known == hash);
            if random >> 50 & 3 == 0 {
                assert_eq!(ghosts.take(hash), there.and_then(|at| plain.remove(at)).is_some());
            } else {
                while plain.len() >= max {
                    plain.pop_front();
                }
                plain.retain(|known| *known != hash);
                plain.push_back(hash);
                ghosts.add(hash, max);
            }
            assert_eq!(ghosts.len, plain.len());
        }
        assert!(ghosts.numbers.iter().flatten().all(|number| *number as usize <= plain.len()), "numbers have no gaps");
    }
}

//! Hashes of items that went lately.

use std::collections::VecDeque;

use hashbrown::HashTable;

use super::column::Column;

/// Tables that hashes are divided into: when one grows, it alone is copied.
const TABLES: usize = 256;
/// Writes that wait for room at once, of which it is known that their keys are ghosts.
const EXPECTED_MAX: usize = 64;

/// A FIFO of hashes of bounded length. No call takes longer because there are many.
#[derive(Debug, Default)]
pub(crate) struct Ghosts {
    /// Numbers of the hashes, from 1 on; the hashes themselves are in `by_number` alone. Made at the first use.
    numbers: Vec<HashTable<u32>>,
    by_number: Column<Ghost>,
    /// The ends of the list, 0 if it is empty.
    oldest: u32,
    newest: u32,
    len: usize,
    /// Highest number that was ever given, and the first of those that are free again.
    highest: u32,
    free: u32,
    /// Taken out already for writes that wait for room.
    expected: VecDeque<u64>,
}

/// 0 where there is no neighbour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Ghost {
    hash: u64,
    older: u32,
    /// Of a free number the next free one.
    newer: u32,
}

impl Ghosts {
    /// Adds a hash; the oldest go while there are more than `max`.
    pub(super) fn add(&mut self, hash: u64, max: usize) {
        if max == 0 {
            return;
        }
        while self.len >= max {
            self.remove(self.by_number.get(self.oldest).hash);
        }
        self.remove(hash);
        let number = if self.free == 0 { self.highest + 1 } else { self.free };
        self.highest = self.highest.max(number);
        self.free = self.by_number.get(number).newer;
        self.by_number.set(number, Ghost { hash, older: self.newest, newer: 0 });
        self.link(self.newest, number);
        self.newest = number;
        self.numbers.resize_with(TABLES, HashTable::new);
        self.numbers[table(hash)].insert_unique(hash, number, |number| self.by_number.get(*number).hash);
        self.len += 1;
    }

    /// A hash will be taken soon; what is evicted meanwhile does not push it out.
    pub(super) fn expect(&mut self, hash: u64) {
        if self.remove(hash) {
            self.expected.truncate(EXPECTED_MAX - 1);
            self.expected.push_front(hash);
        }
    }

    /// Takes a hash out; true: it was there.
    pub(super) fn take(&mut self, hash: u64) -> bool {
        match self.expected.iter().position(|expected| *expected == hash) {
            Some(at) => self.expected.remove(at).is_some(),
            None => self.remove(hash),
        }
    }

    fn remove(&mut self, hash: u64) -> bool {
        let is_it = |number: &u32| self.by_number.get(*number).hash == hash;
        let found = self.numbers.get_mut(table(hash)).and_then(|table| table.find_entry(hash, is_it).ok());
        let Some((number, _)) = found.map(|entry| entry.remove()) else { return false };
        let Ghost { older, newer, .. } = self.by_number.get(number);
        self.link(older, newer);
        if newer == 0 {
            self.newest = older;
        }
        self.by_number.set(number, Ghost { hash: 0, older: 0, newer: self.free });
        self.free = number;
        self.len -= 1;
        true
    }

    /// Makes two numbers neighbours; 0 stands for the end of the list.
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

/// By bits of the hash that the tables themselves do not look at.
fn table(hash: u64) -> usize {
    (hash >> 40) as usize % TABLES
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
        assert!(ghosts.highest <= 140, "numbers are used again: {}", ghosts.highest);
    }
}

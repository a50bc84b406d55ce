//! A set of ranges as a bitmap.

use std::ops::Range;

use ringhold_model::RangeId;

/// The ranges that a fan-out has yet to cover.
#[derive(Debug)]
pub(super) struct RangeSet(Vec<u64>);

impl RangeSet {
    /// Creates the set of the ranges with these numbers.
    pub(super) fn of(numbers: Range<usize>) -> Self {
        let below = |end: usize, word: usize| !u64::MAX.unbounded_shl(end.saturating_sub(word * 64).min(64) as u32);
        Self((0..numbers.end.div_ceil(64)).map(|word| below(numbers.end, word) & !below(numbers.start, word)).collect())
    }

    pub(super) fn contains(&self, range: RangeId) -> bool {
        self.0.get(usize::from(range.0 / 64)).is_some_and(|word| word >> (range.0 % 64) & 1 == 1)
    }

    /// Removes a range, and returns whether it was in the set.
    pub(super) fn remove(&mut self, range: RangeId) -> bool {
        let was_present = self.contains(range);
        if was_present {
            self.0[usize::from(range.0 / 64)] ^= 1 << (range.0 % 64);
        }
        was_present
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = RangeId> {
        let words = self.0.iter().enumerate().filter(|(_, word)| **word != 0);
        let ranges = words.flat_map(|(at, _)| at * 64..(at + 1) * 64).map(|number| RangeId(number as u16));
        ranges.filter(|range| self.contains(*range))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_has_exactly_its_ranges_across_words() {
        for numbers in [0..0, 0..1, 3..64, 63..65, 64..200, 0..65_536] {
            let mut set = RangeSet::of(numbers.clone());
            assert!(set.iter().map(|range| usize::from(range.0)).eq(numbers.clone()), "{numbers:?}");
            assert_eq!(set.len(), numbers.len());
            assert_eq!((0..=u16::MAX).filter(|number| set.remove(RangeId(*number))).count(), numbers.len());
            assert!(set.is_empty());
        }
    }
}

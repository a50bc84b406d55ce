//! Estimates how often each hash was seen recently, with a count-min sketch of 4-bit counters that are halved
//! periodically.

const ROWS: u64 = 4;
const COUNT_MAX: u64 = 15;
const WORDS_MIN: usize = 16;
/// All counters are halved after this many recorded accesses per word of the table.
const AGE: usize = 10;
const HALF: u64 = 0x7777_7777_7777_7777;

/// A count-min sketch of recent access frequencies, with one word of sixteen counters for each expected item.
#[derive(Debug)]
pub(super) struct Sketch {
    words: Vec<u64>,
    counted: usize,
}

impl Default for Sketch {
    fn default() -> Self {
        Self { words: vec![0; WORDS_MIN], counted: 0 }
    }
}

impl Sketch {
    /// Grows the table to at least `items` words, keeping all counts.
    pub(super) fn fit(&mut self, items: usize) {
        while self.words.len() < items {
            // Doubling the table adds one bit to each word index, so a hash now maps either to its old word or to the
            // same word in the new half. Copying the table into that half therefore keeps every count.
            self.words.extend_from_within(..);
        }
    }

    /// Halves the table if it then still has `items` words. Each counter keeps the higher of the two counts that it
    /// replaces.
    pub(super) fn shrink(&mut self, items: usize) {
        let half = self.words.len() / 2;
        if half >= items.max(WORDS_MIN) {
            let masks = || (0..u64::BITS).step_by(4).map(|shift| COUNT_MAX << shift);
            let higher = |(low, high): (&u64, &u64)| masks().map(|mask| (low & mask).max(high & mask)).sum::<u64>();
            self.words = self.words.iter().zip(&self.words[half..]).map(higher).collect();
        }
    }

    /// Returns the number of items for which the table is sized, which is a power of two.
    pub(super) fn capacity(&self) -> usize {
        self.words.len()
    }

    /// Records one access.
    pub(super) fn count(&mut self, hash: u64) {
        for (word, shift) in places(hash, self.words.len()) {
            if (self.words[word] >> shift) & COUNT_MAX < COUNT_MAX {
                self.words[word] += 1 << shift;
            }
        }
        self.counted += 1;
        if self.counted >= AGE * self.words.len() {
            self.counted /= 2;
            self.words.iter_mut().for_each(|word| *word = (*word >> 1) & HALF);
        }
    }

    /// Returns the estimated number of recent accesses, at most 15. Hash collisions can make it too high.
    pub(super) fn uses(&self, hash: u64) -> u64 {
        let counts = places(hash, self.words.len()).map(|(word, shift)| (self.words[word] >> shift) & COUNT_MAX);
        counts.min().unwrap_or(0)
    }
}

/// Returns the word index and bit shift of a hash's counter in each row. `words` must be a power of two.
fn places(hash: u64, words: usize) -> impl Iterator<Item = (usize, u64)> {
    (0..ROWS).map(move |row| {
        let mixed = (hash ^ (row + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 32)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed >> 24) as usize & (words - 1), 4 * (row * 4 + (mixed >> 62)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_are_counted_to_fifteen_survive_growth_and_are_halved() {
        let mut sketch = Sketch::default();
        sketch.fit(1_000);
        (0..20).for_each(|_| sketch.count(7));
        (0..3).for_each(|_| sketch.count(8));
        assert_eq!([7, 8, 9].map(|hash| sketch.uses(hash)), [15, 3, 0]);
        sketch.fit(5_000);
        assert_eq!([7, 8, 9].map(|hash| sketch.uses(hash)), [15, 3, 0]);
        sketch.counted = AGE * sketch.words.len() - 1;
        sketch.count(8);
        assert_eq!([7, 8, 9].map(|hash| sketch.uses(hash)), [7, 2, 0]);
    }
}

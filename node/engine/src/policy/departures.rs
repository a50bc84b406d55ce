//! Remembers which hashes a part of W-TinyLFU has evicted recently, in two bytes each.
//!
//! A newer hash overwrites an older one with the same table position, so the table forgets gradually. It may err in both
//! directions, which only adds noise to the size of the window.

/// A table of the fingerprints of recently evicted hashes. Zero marks a free position.
#[derive(Debug, Default)]
pub(super) struct Departures(Vec<u16>);

impl Departures {
    /// Remembers a hash in a table of `size` positions, which must be a power of two. A new size empties the table.
    pub(super) fn add(&mut self, hash: u64, size: usize) {
        if self.0.len() != size {
            self.0 = vec![0; size];
        }
        let (at, fingerprint) = self.locate(hash);
        self.0[at] = fingerprint;
    }

    /// Forgets a hash, and returns whether it was remembered.
    pub(super) fn take(&mut self, hash: u64) -> bool {
        let (at, fingerprint) = self.locate(hash);
        self.0.get_mut(at).filter(|known| **known == fingerprint).map(std::mem::take).is_some()
    }

    fn locate(&self, hash: u64) -> (usize, u16) {
        let mixed = hash.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((mixed >> 20) as usize & self.0.len().saturating_sub(1), (mixed >> 48) as u16 | 1)
    }
}

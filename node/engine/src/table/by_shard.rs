//! Groups keys by shard. Large requests are processed in *rounds* of keys, and each round takes every shard's lock only
//! once.

use std::iter;

use smallvec::SmallVec;

use super::engine::SHARDS_MAX;

/// The most keys in one round.
pub(crate) const ROUND: usize = 128;
/// Marks the end of a shard's list of keys.
const END: u8 = u8::MAX;
const _: () = assert!(ROUND <= END as usize && SHARDS_MAX <= u64::BITS as usize);

/// The keys of a round, as one linked list of indexes per shard.
pub(crate) struct ByShard {
    /// The shards that have keys, in ascending order, each with the index of its first key.
    firsts: SmallVec<(u8, u8), SHARDS_MAX>,
    /// For each key, the index of the next key in the same shard.
    nexts: [u8; ROUND],
}

/// An iterator over the indexes of one shard's keys, in ascending order.
#[derive(Clone, Copy)]
pub(crate) struct KeyIndexes<'r> {
    nexts: &'r [u8; ROUND],
    next: u8,
}

impl Iterator for KeyIndexes<'_> {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        let at = usize::from(self.next);
        self.next = *self.nexts.get(at)?;
        Some(at)
    }
}

impl ByShard {
    /// Groups at most [`ROUND`] keys, given the shard number of each.
    pub(super) fn new(shards: impl DoubleEndedIterator<Item = usize> + ExactSizeIterator) -> Self {
        let (mut firsts, mut nexts, mut used) = ([END; SHARDS_MAX], [END; ROUND], 0_u64);
        for (at, shard) in shards.enumerate().rev() {
            nexts[at] = std::mem::replace(&mut firsts[shard], at as u8);
            used |= 1 << shard;
        }
        let rests =
            iter::successors(Some(used), |rest| Some(rest & rest.wrapping_sub(1))).take_while(|rest| *rest != 0);
        let firsts = rests.map(u64::trailing_zeros).map(|shard| (shard as u8, firsts[shard as usize])).collect();
        Self { firsts, nexts }
    }

    /// Returns each shard that has keys, with the indexes of those keys.
    pub(crate) fn each(&self) -> impl Iterator<Item = (usize, KeyIndexes<'_>)> {
        self.firsts.iter().map(|&(shard, next)| (usize::from(shard), KeyIndexes { nexts: &self.nexts, next }))
    }
}

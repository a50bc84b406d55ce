//! Keys are done in rounds, and those of a round shard by shard: with one hold of each lock.

use std::iter;

use smallvec::SmallVec;

use super::engine::SHARDS_MAX;

/// Keys of one round.
pub(crate) const ROUND: usize = 128;
/// No further key of a shard.
const END: u8 = u8::MAX;
const _: () = assert!(ROUND <= END as usize && SHARDS_MAX <= u64::BITS as usize);

/// The keys of a round, by shard.
pub(crate) struct ByShard {
    /// The shards that have any, ascending, each with its first.
    firsts: SmallVec<[(u8, u8); SHARDS_MAX]>,
    /// Of each key the next one of its shard.
    nexts: [u8; ROUND],
}

/// The places of a shard's keys in their round, ascending.
#[derive(Clone, Copy)]
pub(crate) struct Places<'r> {
    nexts: &'r [u8; ROUND],
    next: u8,
}

impl Iterator for Places<'_> {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        let at = usize::from(self.next);
        self.next = *self.nexts.get(at)?;
        Some(at)
    }
}

impl ByShard {
    /// Of each key the number of its shard; at most [`ROUND`].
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

    /// The shards that have any, with their keys.
    pub(crate) fn each(&self) -> impl Iterator<Item = (usize, Places<'_>)> {
        self.firsts.iter().map(|&(shard, next)| (usize::from(shard), Places { nexts: &self.nexts, next }))
    }
}

//! Frames of many operations, and messages of many effects: a record lies in three places that know of each other one after the other
//! (bucket, slot, block), each of them far from the processor in a large cache, and so does what is known of its range. So they are done
//! in rounds, and each begins by sending for all that its keys lead to: first for all buckets, then for all slots, then for all blocks, so
//! that nothing is looked at before it had time to come. Not spread over the work: a processor waits for a prefetch until it has found its
//! page, and only those that follow each other closely wait together. Only hints: nothing is decided by what is seen here.

use std::iter;

use ringhold_model::{RangeId, wire::Glimpse};
use smallvec::SmallVec;

use super::{
    engine::{Engine, SHARDS_MAX},
    range::part::Part,
    shard::Shard,
    space::Space,
};
use crate::engine::records::{fetch, fetch_end, fetch_lines};

/// Keys of one round.
pub(crate) const ROUND: usize = 128;
/// Fewer keys are not prefetched.
const KEYS_MIN: usize = 4;
/// Steps in which all of a key is prefetched.
const STEPS: usize = 4;
/// Cache lines of a block that are read at least: counts, key, and a value of up to 200 bytes.
const READ_LINES: usize = 4;
/// Those of its head and key: a block may begin anywhere in a line.
const HEAD_LINES: usize = 2;
/// Effects of a range that are sent or committed together under load.
const EFFECTS: usize = 3;
/// No further key of a shard.
const END: u8 = u8::MAX;
const _: () = assert!(ROUND <= END as usize && SHARDS_MAX <= u64::BITS as usize);

/// Prefetches what a hash leads to.
pub(crate) type KeySteps = [fn(&Shard, &Space, &Part, u64); STEPS];

/// The same of a range.
pub(crate) type PartSteps = [fn(&Part); STEPS - 1];

/// What will be looked at.
pub(crate) enum Wanted {
    /// A key, by the number of its space and its hash.
    Key(&'static KeySteps, u16, u64),
    /// What is known of a range.
    Part(&'static PartSteps, RangeId),
    /// Nothing far away.
    Nothing,
}

/// What reads look at.
pub(crate) const FOR_READS: KeySteps = [
    |_, space, part, hash| {
        space.index.fetch(hash);
        fetch_lines(std::ptr::from_ref(part).cast(), 2);
    },
    |shard, space, _, hash| space.index.fetch_first(&shard.slots, hash),
    |shard, space, _, hash| shard.slots.fetch(space.index.first(&shard.slots, hash)),
    |shard, space, _, hash| {
        fetch_record(shard, space, hash, READ_LINES);
    },
];
/// What writes look at.
pub(crate) const FOR_WRITES: KeySteps = [
    |_, space, part, hash| {
        space.index.fetch(hash);
        part.fetch();
    },
    |shard, space, part, hash| {
        space.index.fetch_first(&shard.slots, hash);
        part.fetch_ends();
    },
    FOR_READS[2],
    |shard, space, _, hash| {
        // Only its head and key: another takes its place. The wheel's neighbours are linked to each other.
        if let Some(at) = fetch_record(shard, space, hash, HEAD_LINES) {
            shard.slots.fetch_wheel_neighbours(at);
        }
    },
];
/// What a copy looks at that takes an effect: the same, and the effect before it, which is committed by now.
pub(crate) const FOR_COPIES: KeySteps = [
    FOR_WRITES[0],
    |shard, space, part, hash| {
        FOR_WRITES[1](shard, space, part, hash);
        part.range.kept().iter().take(EFFECTS).for_each(fetch);
    },
    |shard, space, part, hash| {
        FOR_WRITES[2](shard, space, part, hash);
        part.fetch_oldest();
    },
    |shard, space, _, hash| {
        if let Some(at) = space.index.find_hash(&shard.slots, hash) {
            fetch_lines(shard.slots.get(at).bytes().address(), HEAD_LINES);
        }
    },
];
/// What a primary looks at that sends effects: the last ones.
pub(crate) const FOR_MESSAGES: PartSteps = [
    Part::fetch,
    |part| {
        part.fetch_members();
        part.range.kept().iter().rev().take(EFFECTS).for_each(fetch);
    },
    |part| {
        let blocks = part.range.kept().iter().rev().take(EFFECTS).flat_map(|entry| entry.effect.blocks().take(1));
        blocks.for_each(|block| fetch_lines(block.address(), READ_LINES));
    },
];
/// What it looks at when a copy has taken one; and a copy, when one is committed.
pub(crate) const FOR_ANSWERS: PartSteps = [
    Part::fetch,
    |part| {
        part.fetch_members();
        part.range.kept().iter().take(EFFECTS).for_each(fetch);
    },
    Part::fetch_oldest,
];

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
    fn new(shards: impl DoubleEndedIterator<Item = usize> + ExactSizeIterator) -> Self {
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

impl Engine {
    /// Prefetches what frames of one operation each will look at, as if they were one frame.
    pub(crate) fn prefetch(&self, frames: impl Iterator<Item = Glimpse>) {
        let view = self.view.load();
        let key = |Glimpse { space, hash, is_get }| {
            Some((if is_get { &FOR_READS } else { &FOR_WRITES }, view.space(space.0, space.1)?.number, hash))
        };
        let keys: SmallVec<[_; ROUND]> = frames.take(ROUND).filter_map(key).collect();
        let wanted = |at: usize| Wanted::Key(keys[at].0, keys[at].1, keys[at].2);
        self.look_ahead(keys.len(), |at| keys[at].2, wanted);
    }

    /// Prefetches for the keys of a round, with one hold of each lock a step, and tells them by shard. Of the key at a place `hash` tells
    /// the hash, or any of its range, and `wanted` what will be looked at.
    pub(crate) fn look_ahead(
        &self,
        count: usize,
        hash: impl Fn(usize) -> u64,
        wanted: impl Fn(usize) -> Wanted,
    ) -> ByShard {
        let by_shard = ByShard::new((0..count).map(|at| self.shard_number(hash(at))));
        if count >= KEYS_MIN {
            self.take_steps(&by_shard, &(0..count).map(wanted).collect::<SmallVec<[_; ROUND]>>());
        }
        by_shard
    }

    fn take_steps(&self, by_shard: &ByShard, wanted: &[Wanted]) {
        let steps = if wanted.iter().any(|wanted| matches!(wanted, Wanted::Key(..))) { STEPS } else { STEPS - 1 };
        for step in 0..steps {
            for (shard, places) in by_shard.each() {
                let shard = self.shards[shard].lock();
                places.for_each(|at| self.take_step(step, &shard, &wanted[at]));
            }
        }
    }

    fn take_step(&self, step: usize, shard: &Shard, wanted: &Wanted) {
        let part = |hash| shard.part_checked(&self.shared, hash).map(|part| &shard.parts[part]);
        match *wanted {
            Wanted::Key(steps, number, hash) => {
                if let (Some(Some(space)), Some(part)) = (shard.spaces.get(usize::from(number)), part(hash)) {
                    steps[step](shard, space, part, hash);
                }
            }
            Wanted::Part(steps, range) => {
                if let (Some(step), Some(part)) = (steps.get(step), part(self.start_of(range))) {
                    step(part);
                }
            }
            Wanted::Nothing => {}
        }
    }
}

impl Part {
    fn fetch(&self) {
        fetch_lines(std::ptr::from_ref(self).cast(), size_of::<Self>().div_ceil(64));
    }

    /// What a write looks at and adds to: results, and where there are copies what is known of them, effects, and who waits.
    fn fetch_ends(&self) {
        if let Some(results) = self.range.operations.first_results() {
            results.iter().take(EFFECTS).for_each(fetch);
            fetch_end(results);
        }
        if self.range.copies() > 1 {
            self.range.first_peer().into_iter().for_each(fetch);
            fetch_end(self.range.kept());
            fetch_end(self.waiters.queue());
        }
    }

    /// What is known of the copies, and who waits for them.
    fn fetch_members(&self) {
        self.range.first_peer().into_iter().for_each(fetch);
        self.waiters.queue().front().into_iter().for_each(fetch);
    }

    /// The records that the oldest effects keep.
    fn fetch_oldest(&self) {
        for entry in self.range.kept().iter().take(EFFECTS) {
            entry.effect.blocks().for_each(|block| fetch_lines(block.address(), HEAD_LINES));
        }
    }
}

/// So much of a block, the count of its uses, and the neighbours in the list of eviction, which a use links to each other.
fn fetch_record(shard: &Shard, space: &Space, hash: u64, lines: usize) -> Option<u32> {
    space.insight.fetch(hash);
    let at = space.index.find_hash(&shard.slots, hash)?;
    fetch_lines(shard.slots.get(at).bytes().address(), lines);
    shard.slots.fetch_neighbours(at);
    Some(at)
}

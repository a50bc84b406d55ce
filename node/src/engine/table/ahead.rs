//! Frames of many operations, and messages of many effects: a record lies in three places that know of each other one after the other
//! (bucket, slot, block), each of them far from the processor in a large cache, and so does what is known of its range. So they are done
//! in rounds, and each begins by sending for all that its keys lead to: first for all buckets, then for all slots, then for all blocks, so
//! that nothing is looked at before it had time to come. Only hints: nothing is decided by what is seen here.

use std::iter;

use ringhold_model::{RangeId, key::range_start, wire::Glimpse};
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
/// Rounds with fewer do not look ahead.
const KEYS_MIN: usize = 4;
/// Cache lines of a block that are read at least: counts, key, and a value of up to 200 bytes.
const READ_LINES: usize = 4;
/// Those of its head and key: a block may begin anywhere in a line.
const HEAD_LINES: usize = 2;
/// Effects of a range that are sent or committed together under load.
const EFFECTS: usize = 3;
/// No further key of a shard.
const END: u8 = u8::MAX;

/// Lets something that a hash leads to begin to come into the processor's caches.
type Step = fn(&Shard, &Space, &Part, u64);

/// The same of a range.
type PartStep = fn(&Part);

/// What reads look at.
pub(crate) const FOR_READS: [Step; 4] = [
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
pub(crate) const FOR_WRITES: [Step; 4] = [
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
pub(crate) const FOR_COPIES: [Step; 4] = [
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
pub(crate) const FOR_MESSAGES: [PartStep; 3] = [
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
pub(crate) const FOR_ANSWERS: [PartStep; 3] = [
    Part::fetch,
    |part| {
        part.fetch_members();
        part.range.kept().iter().take(EFFECTS).for_each(fetch);
    },
    Part::fetch_oldest,
];

/// The keys of a round, by shard.
pub(crate) struct ByShard {
    /// Of each shard the first.
    firsts: [u8; SHARDS_MAX],
    /// Of each key the next one of its shard.
    nexts: [u8; ROUND],
    keys: usize,
}

impl ByShard {
    /// Of each key the number of its shard; at most [`ROUND`].
    pub(crate) fn new(shards: impl DoubleEndedIterator<Item = usize> + ExactSizeIterator) -> Self {
        let (mut firsts, mut nexts, keys) = ([END; SHARDS_MAX], [END; ROUND], shards.len());
        for (at, shard) in shards.enumerate().rev() {
            nexts[at] = std::mem::replace(&mut firsts[shard], at as u8);
        }
        Self { firsts, nexts, keys }
    }

    /// The shards that have any, with the places of theirs in the round, ascending.
    pub(crate) fn each(&self) -> impl Iterator<Item = (usize, impl Iterator<Item = usize> + Clone)> {
        let place = |at: u8| (at != END).then_some(usize::from(at));
        let next = move |at: &usize| place(self.nexts[*at]);
        let firsts = self.firsts.iter().enumerate();
        firsts.filter_map(move |(shard, first)| Some((shard, iter::successors(Some(place(*first)?), next))))
    }
}

impl Engine {
    /// Sends for what frames of one operation each will look at, as if they were one frame.
    pub(crate) fn prefetch(&self, frames: impl Iterator<Item = Glimpse>) {
        let (view, mut are_gets) = (self.view.load(), true);
        let mut keys = SmallVec::<[(u16, u64); ROUND]>::new();
        for Glimpse { space, hash, is_get } in frames.take(ROUND) {
            are_gets &= is_get;
            keys.extend(view.space(space.0, space.1).map(|info| (info.number, hash)));
        }
        let by_shard = ByShard::new(keys.iter().map(|(_, hash)| self.shard_number(*hash)));
        self.fetch_all(&by_shard, if are_gets { FOR_READS } else { FOR_WRITES }, |at| Some(keys[at]));
    }

    /// Sends for what the keys of a round lead to. `key` tells the number of its space, and the hash.
    pub(crate) fn fetch_all(&self, by_shard: &ByShard, steps: [Step; 4], key: impl Fn(usize) -> Option<(u16, u64)>) {
        self.in_steps(by_shard, steps, |step, shard, at| {
            let Some((number, hash)) = key(at) else { return };
            let part = shard.part_checked(&self.shared, hash);
            if let (Some(Some(space)), Some(part)) = (shard.spaces.get(usize::from(number)), part) {
                step(shard, space, &shard.parts[part], hash);
            }
        });
    }

    /// The same for what is said about ranges.
    pub(crate) fn fetch_parts(&self, by_shard: &ByShard, steps: [PartStep; 3], range: impl Fn(usize) -> RangeId) {
        self.in_steps(by_shard, steps, |step, shard, at| {
            if let Some(part) = shard.part_checked(&self.shared, range_start(range(at), self.shared.range_bits as u8)) {
                step(&shard.parts[part]);
            }
        });
    }

    /// Takes each step for all keys, with one hold of each lock.
    fn in_steps<S, const N: usize>(&self, by_shard: &ByShard, steps: [S; N], take: impl Fn(&S, &Shard, usize)) {
        if by_shard.keys < KEYS_MIN {
            return;
        }
        for step in steps {
            for (shard, own) in by_shard.each() {
                let shard = self.shards[shard].lock();
                own.for_each(|at| take(&step, &shard, at));
            }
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

//! Frames of many operations, and messages of many effects: a record lies in three places that know of each other one after the other
//! (bucket, slot, block), each of them far from the processor in a large cache, and so does what is known of its range. So they are done
//! in rounds, and each begins by sending for all that its keys lead to: first for all buckets, then for all slots, then for all blocks, so
//! that nothing is looked at before it had time to come. Not spread over the work: a processor waits for a prefetch until it has found its
//! page, and only those that follow each other closely wait together. Only hints: nothing is decided by what is seen here.

use ringhold_model::{NodeId, wire::Glimpse};
use smallvec::SmallVec;

use super::{
    by_shard::{ByShard, ROUND},
    engine::Engine,
    range::{effect::Effect, state::RangeState},
    shard::Shard,
};
use crate::{
    records::{Probe, fetch, fetch_end, fetch_lines},
    replica::Entry,
};

/// Fewer keys are not prefetched.
const KEYS_MIN: usize = 4;
/// Slots of a bucket that are looked at for a key. Few are further behind.
const PROBES_MAX: usize = 3;
/// Cache lines of a block that are read at least: counts, key, and a value of up to 200 bytes.
const READ_LINES: usize = 4;
/// Those of its head and key: a block may begin anywhere in a line.
const HEAD_LINES: usize = 2;
/// Most effects of one range that are prefetched.
const EFFECTS_MAX: usize = 16;

/// What will be looked at in a range.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    /// Of the key, or any of the range.
    pub hash: u64,
    /// What is done with the key, and the number of its space.
    pub key: Option<(Access, u16)>,
    pub effects: Effects,
}

/// What is done with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// At its primary.
    Write,
    /// A copy takes an effect on it.
    Copy,
}

/// Which of the effects that a range keeps.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Effects {
    None,
    /// Those that are to be sent to a member.
    Unsent(NodeId),
    /// Those up to a number, which are committed and go.
    Until(u64),
}

impl Wanted {
    /// A key, and no effects.
    pub(crate) const fn key(access: Access, space: u16, hash: u64) -> Self {
        Self { hash, key: Some((access, space)), effects: Effects::None }
    }

    /// Effects of the range that has this hash, and no key.
    pub(crate) const fn effects(hash: u64, effects: Effects) -> Self {
        Self { hash, key: None, effects }
    }
}

impl Engine {
    /// Prefetches what frames of one operation each will look at, as if they were one frame.
    pub fn prefetch(&self, frames: impl Iterator<Item = Glimpse>) {
        let view = self.view.load();
        let key = |Glimpse { space, hash, is_get }| {
            let access = if is_get { Access::Read } else { Access::Write };
            Some(Wanted::key(access, view.space(space.0, space.1)?.number, hash))
        };
        let keys: SmallVec<[_; ROUND]> = frames.take(ROUND).filter_map(key).collect();
        self.look_ahead(keys.len(), |at| keys[at]);
    }

    /// Prefetches what is wanted at so many places of a round, and tells them by shard.
    pub(crate) fn look_ahead(&self, count: usize, wanted: impl Fn(usize) -> Wanted) -> ByShard {
        let by_shard = ByShard::new((0..count).map(|at| self.shard_number(wanted(at).hash)));
        if count < KEYS_MIN {
            return by_shard;
        }
        let mut probes = [Probe::Over; ROUND];
        self.take_step(&by_shard, &wanted, |shard, part, wanted, _| fetch_first(shard, part, wanted));
        self.take_step(&by_shard, &wanted, |shard, part, wanted, at| probes[at] = fetch_second(shard, part, wanted));
        self.take_step(&by_shard, &wanted, |shard, part, wanted, at| {
            part.fetch_blocks(wanted.effects);
            probes[at] = fetch_record(shard, wanted, probes[at]);
        });
        // Too few are left to share a lock.
        for _ in 1..PROBES_MAX {
            for (at, probe) in probes[..count].iter_mut().enumerate().filter(|(_, probe)| **probe != Probe::Over) {
                let wanted = wanted(at);
                *probe = fetch_record(&self.shard_of(wanted.hash).lock(), wanted, *probe);
            }
        }
        by_shard
    }

    /// With one hold of each lock.
    fn take_step(
        &self,
        by_shard: &ByShard,
        wanted: impl Fn(usize) -> Wanted,
        mut step: impl FnMut(&Shard, &RangeState, Wanted, usize),
    ) {
        for (shard, places) in by_shard.each() {
            let shard = self.shards[shard].lock();
            for at in places {
                let wanted = wanted(at);
                step(&shard, &shard.parts[shard.part_index(&self.shared, wanted.hash)], wanted, at);
            }
        }
    }
}

/// What the hash leads to: the range, and the key's bucket.
#[inline(always)]
fn fetch_first(shard: &Shard, part: &RangeState, Wanted { hash, key, .. }: Wanted) {
    match key {
        Some((Access::Read, _)) => fetch_lines(std::ptr::from_ref(part).cast(), 2),
        _ => fetch_lines(std::ptr::from_ref(part).cast(), size_of::<RangeState>() / 64),
    }
    if let Some(space) = key.and_then(|(_, space)| shard.space_at(space)) {
        space.index.fetch(hash);
    }
}

/// What these lead to: the range's lists, the key's slot and the count of its uses.
#[inline(always)]
fn fetch_second(shard: &Shard, part: &RangeState, Wanted { hash, key, effects }: Wanted) -> Probe {
    part.fetch_effects(effects);
    let Some((access, Some(space))) = key.map(|(access, space)| (access, shard.space_at(space))) else {
        return Probe::Over;
    };
    if access != Access::Read {
        part.fetch_ends();
    }
    if access != Access::Copy {
        space.key_stats.fetch(hash);
    }
    space.index.probe(&shard.slots, hash)
}

/// If the slot is the key's: its block, and its neighbours in the lists that it leaves, which are linked to each other. Else the next slot.
#[inline(always)]
fn fetch_record(shard: &Shard, Wanted { hash, key, .. }: Wanted, probe: Probe) -> Probe {
    let Some((access, _)) = key else { return Probe::Over };
    let Some((at, slot)) = probe.found(&shard.slots, hash) else { return probe.next(&shard.slots) };
    // Of a record that another takes the place of, only head and key are read.
    fetch_lines(slot.bytes().address(), if access == Access::Read { READ_LINES } else { HEAD_LINES });
    if access != Access::Copy {
        shard.slots.fetch_neighbours(at);
    }
    if access == Access::Write {
        shard.slots.fetch_wheel_neighbours(at);
    }
    Probe::Over
}

impl RangeState {
    /// What a write looks at and adds to: results, and where there are copies what is known of them, effects, and who waits.
    fn fetch_ends(&self) {
        if let Some(results) = self.range.operations.first_results() {
            results.front().into_iter().chain(results.back()).for_each(fetch);
            fetch_end(results);
        }
        if self.range.copies() > 1 {
            self.range.first_peer().into_iter().for_each(fetch);
            fetch_end(self.range.kept());
            fetch_end(self.waiters.queue());
        }
    }

    /// Effects, what is known of the copies, and who waits for them.
    #[inline(always)]
    fn fetch_effects(&self, effects: Effects) {
        match effects {
            Effects::None => return,
            // They are the last ones; how many, the member's entry will tell.
            Effects::Unsent(_) => self.range.kept().iter().rev().take(EFFECTS_MAX).for_each(fetch),
            Effects::Until(seq) => {
                self.range.kept_until(seq).take(EFFECTS_MAX).for_each(fetch);
                self.waiters.queue().front().into_iter().for_each(fetch);
            }
        }
        self.range.first_peer().into_iter().for_each(fetch);
    }

    /// The records that effects keep: what is sent of them, or their counts of owners.
    #[inline(always)]
    fn fetch_blocks(&self, effects: Effects) {
        match effects {
            Effects::None => {}
            Effects::Unsent(to) => {
                let sent = self.range.unsent(to).take(EFFECTS_MAX).filter_map(|entry| entry.effect.stored());
                sent.for_each(|block| fetch_lines(block.address(), READ_LINES));
            }
            Effects::Until(seq) => self.range.kept_until(seq).take(EFFECTS_MAX).for_each(fetch_heads),
        }
    }
}

fn fetch_heads(Entry { effect, .. }: &Entry<Effect>) {
    let before = effect.before.as_ref().map(|record| &record.block);
    effect.stored().into_iter().chain(before).for_each(|block| fetch_lines(block.address(), HEAD_LINES));
}

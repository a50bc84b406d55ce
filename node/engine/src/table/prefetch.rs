//! Prefetches the memory that a round of operations or effects will touch.
//!
//! A lookup follows three dependent pointers (bucket, slot, block). With many records, each of them is a CPU cache
//! miss, and so is the access to the range's state. So a round first prefetches all its buckets, then all its slots,
//! then all its blocks, which lets the misses overlap. The prefetches are issued in bursts rather than spread over the
//! work, because the CPU stalls on a prefetch's TLB miss, and only the stalls of adjacent prefetches overlap.
//!
//! All of this is only a hint: no decision depends on what is read here.

use ringhold_model::{NodeId, wire::Glimpse};
use smallvec::SmallVec;

use super::{
    by_shard::{ByShard, ROUND},
    engine::Engine,
    range::{effect::Effect, state::RangeState},
    shard::Shard,
};
use crate::{
    records::{Probe, prefetch, prefetch_end, prefetch_lines},
    replica::Entry,
};

/// The fewest keys for which prefetching is worthwhile.
const KEYS_MIN: usize = 4;
/// The most slots of a bucket's chain that are prefetched for one key. Longer chains are rare.
const PROBES_MAX: usize = 3;
/// The cache lines to prefetch for reading a block: its header, its key and a value of up to 200 bytes.
const READ_LINES: usize = 4;
/// The cache lines to prefetch for a block's header and key, which may straddle two lines.
const HEAD_LINES: usize = 2;
/// The most effects of one range that are prefetched.
const EFFECTS_MAX: usize = 16;

/// The data that one operation or message will touch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PrefetchTarget {
    /// The key's hash or, if there is no key, any hash in the range.
    pub hash: u64,
    /// The kind of access to the key, and the number of its space.
    pub key: Option<(Access, u16)>,
    pub effects: Effects,
}

/// The kind of access to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// A write at the primary.
    Write,
    /// A replicated write at a replica.
    Replicate,
}

/// The effects in a range's tail that should be prefetched.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Effects {
    None,
    /// The effects that have not been sent to this member yet.
    Unsent(NodeId),
    /// The effects up to this sequence number, which are about to be committed and trimmed.
    Until(u64),
}

impl PrefetchTarget {
    /// Describes an access to a key that touches no effects.
    pub(crate) const fn key(access: Access, space: u16, hash: u64) -> Self {
        Self { hash, key: Some((access, space)), effects: Effects::None }
    }

    /// Describes an access to the effects of the range that contains `hash`.
    pub(crate) const fn effects(hash: u64, effects: Effects) -> Self {
        Self { hash, key: None, effects }
    }
}

impl Engine {
    /// Prefetches the keys of several single-operation requests as one round.
    pub fn prefetch(&self, frames: impl Iterator<Item = Glimpse>) {
        let view = self.view.load();
        let key = |Glimpse { space, hash, is_get }| {
            let access = if is_get { Access::Read } else { Access::Write };
            Some(PrefetchTarget::key(access, view.space(space.0, space.1)?.number, hash))
        };
        let keys: SmallVec<_, ROUND> = frames.take(ROUND).filter_map(key).collect();
        self.prefetch_round(keys.len(), |at| keys[at]);
    }

    /// Prefetches the data for the `count` entries of a round, and returns their indexes grouped by shard.
    pub(crate) fn prefetch_round(&self, count: usize, target: impl Fn(usize) -> PrefetchTarget) -> ByShard {
        let by_shard = ByShard::new((0..count).map(|at| self.shard_number(target(at).hash)));
        if count < KEYS_MIN {
            return by_shard;
        }
        let mut probes = [Probe::Over; ROUND];
        self.run_stage(&by_shard, &target, |shard, part, target, _| prefetch_bucket(shard, part, target));
        self.run_stage(&by_shard, &target, |shard, part, target, at| probes[at] = prefetch_slot(shard, part, target));
        self.run_stage(&by_shard, &target, |shard, part, target, at| {
            part.prefetch_blocks(target.effects);
            probes[at] = prefetch_record(shard, target, probes[at]);
        });
        // Follow the bucket chains of the keys that were not in their first slot. Those keys are few, so each locks its
        // shard separately.
        for _ in 1..PROBES_MAX {
            for (at, probe) in probes[..count].iter_mut().enumerate().filter(|(_, probe)| **probe != Probe::Over) {
                let target = target(at);
                *probe = prefetch_record(&self.shard_of(target.hash).lock(), target, *probe);
            }
        }
        by_shard
    }

    /// Runs one prefetch stage for all entries, taking each shard's lock once.
    fn run_stage(
        &self,
        by_shard: &ByShard,
        target: impl Fn(usize) -> PrefetchTarget,
        mut step: impl FnMut(&Shard, &RangeState, PrefetchTarget, usize),
    ) {
        for (shard, places) in by_shard.each() {
            let shard = self.shards[shard].lock();
            for at in places {
                let target = target(at);
                step(&shard, &shard.parts[shard.part_index(&self.shared, target.hash)], target, at);
            }
        }
    }
}

/// Stage 1: prefetches the range's state and the key's bucket.
#[inline(always)]
fn prefetch_bucket(shard: &Shard, part: &RangeState, PrefetchTarget { hash, key, .. }: PrefetchTarget) {
    match key {
        Some((Access::Read, _)) => prefetch_lines(std::ptr::from_ref(part).cast(), 2),
        _ => prefetch_lines(std::ptr::from_ref(part).cast(), size_of::<RangeState>() / 64),
    }
    if let Some(space) = key.and_then(|(_, space)| shard.space_at(space)) {
        space.index.prefetch(hash);
    }
}

/// Stage 2: prefetches the range's queues, the key's first slot and its hot-key counter.
#[inline(always)]
fn prefetch_slot(shard: &Shard, part: &RangeState, PrefetchTarget { hash, key, effects }: PrefetchTarget) -> Probe {
    part.prefetch_effects(effects);
    let Some((access, Some(space))) = key.map(|(access, space)| (access, shard.space_at(space))) else {
        return Probe::Over;
    };
    if access != Access::Read {
        part.prefetch_queue_ends();
    }
    if access != Access::Replicate {
        space.key_stats.prefetch(hash);
    }
    space.index.probe(&shard.slots, hash)
}

/// Stage 3: if the slot holds the key, prefetches its block and the list neighbours that the access will relink.
/// Otherwise it prefetches the next slot in the chain.
#[inline(always)]
fn prefetch_record(shard: &Shard, PrefetchTarget { hash, key, .. }: PrefetchTarget, probe: Probe) -> Probe {
    let Some((access, _)) = key else { return Probe::Over };
    let Some((at, slot)) = probe.found(&shard.slots, hash) else { return probe.next(&shard.slots) };
    // A write reads only the header and key of the record that it replaces.
    prefetch_lines(slot.block().address(), if access == Access::Read { READ_LINES } else { HEAD_LINES });
    if access != Access::Replicate {
        shard.slots.prefetch_neighbours(at);
    }
    if access == Access::Write {
        shard.slots.prefetch_wheel_neighbours(at);
    }
    Probe::Over
}

impl RangeState {
    /// Prefetches the ends of the queues that a write appends to: the stored results and, with replicas, the tail and
    /// the waiters.
    fn prefetch_queue_ends(&self) {
        if let Some(results) = self.range.operations.first_results() {
            results.front().into_iter().chain(results.back()).for_each(prefetch);
            prefetch_end(results);
        }
        if self.range.copies() > 1 {
            self.range.first_peer().into_iter().for_each(prefetch);
            prefetch_end(self.range.tail());
            prefetch_end(self.waiters.queue());
        }
    }

    /// Prefetches the selected tail entries, the first peer, and the first waiter if a commit will wake it.
    #[inline(always)]
    fn prefetch_effects(&self, effects: Effects) {
        match effects {
            Effects::None => return,
            // Prefetch the newest effects, among which are the unsent ones. Looking up how many are unsent would itself
            // cause a CPU cache miss.
            Effects::Unsent(_) => self.range.tail().iter().rev().take(EFFECTS_MAX).for_each(prefetch),
            Effects::Until(seq) => {
                self.range.tail_until(seq).take(EFFECTS_MAX).for_each(prefetch);
                self.waiters.queue().front().into_iter().for_each(prefetch);
            }
        }
        self.range.first_peer().into_iter().for_each(prefetch);
    }

    /// Prefetches the blocks of the selected effects: the bytes to send, or the reference counts to decrement.
    #[inline(always)]
    fn prefetch_blocks(&self, effects: Effects) {
        match effects {
            Effects::None => {}
            Effects::Unsent(to) => {
                let sent = self.range.unsent(to).take(EFFECTS_MAX).filter_map(|entry| entry.effect.stored());
                sent.for_each(|block| prefetch_lines(block.address(), READ_LINES));
            }
            Effects::Until(seq) => self.range.tail_until(seq).take(EFFECTS_MAX).for_each(prefetch_heads),
        }
    }
}

fn prefetch_heads(Entry { effect, .. }: &Entry<Effect>) {
    let before = effect.before.as_ref().map(|record| &record.block);
    effect.stored().into_iter().chain(before).for_each(|block| prefetch_lines(block.address(), HEAD_LINES));
}

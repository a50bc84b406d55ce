//! Frees the memory that is left over when the sizes of the records change (decision 34).
//!
//! An allocator page holds allocations of one size class, and one surviving record keeps all of it resident. Likewise,
//! one record keeps a shard's slots. A *compaction* therefore has three phases:
//!
//! 1. It moves records from each shard's last slots to free ones, and frees those slots.
//! 2. It counts the records' allocations on each page (`pages`).
//! 3. If enough pages can be freed, it copies the allocations out of the sparse ones.
//!
//! Only addresses and slot numbers change. Versions, charges and the eviction order stay, so replicas compact on their
//! own. The node decides when to compact, because the engine cannot see its resident memory.

mod pages;

use std::collections::VecDeque;

use parking_lot::MutexGuard;
use ringhold_model::structure::Relocator;

use self::pages::Pages;
use crate::{
    records::prefetch_lines,
    table::{Engine, Shard},
};

/// The most slots that are examined per acquisition of a shard's lock.
const SLOTS_PER_LOCK: u32 = 256;
/// A record's block is prefetched this many slots before it is examined.
const PREFETCH_SLOTS: u32 = 8;

/// One compaction of all engines of a process, which share the allocator's pages.
#[derive(Debug)]
pub struct Compaction<'a> {
    engines: &'a [&'a Engine],
    phase: Phase,
    /// The shards that the phase has not finished. They take turns, so that no lock is taken twice in a row.
    cursors: VecDeque<Cursor<'a>>,
    pages: Pages,
    gain_min: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Shrinking,
    Counting,
    Moving,
}

/// The position at which a phase continues in one shard.
#[derive(Debug)]
struct Cursor<'a> {
    engine: &'a Engine,
    shard: usize,
    slot: u32,
    /// The position within the slot's structure.
    member: u64,
}

impl<'a> Compaction<'a> {
    /// Prepares a compaction in a process with this much resident memory. It copies records only if that frees at least
    /// `gain_min` bytes.
    pub fn new(engines: &'a [&'a Engine], resident_bytes: u64, gain_min: u64) -> Self {
        let (phase, pages) = (Phase::Shrinking, Pages::new(resident_bytes));
        Self { engines, phase, cursors: cursors(engines), pages, gain_min }
    }

    /// Does a bounded amount of work under one shard's lock. Returns `false` when the compaction is finished.
    pub fn step(&mut self) -> bool {
        let Some(mut cursor) = self.cursors.pop_front() else { return self.begin_next_phase() };
        let mut shard = cursor.engine.shards[cursor.shard].lock();
        let has_more = match self.phase {
            // A change of policy holds slot numbers of all shards.
            Phase::Shrinking => {
                !cursor.engine.jobs.switches.is_draining() && !shard.is_pinning_slots() && shrink(&mut shard)
            }
            Phase::Counting | Phase::Moving => cursor.relocate(&mut shard, &mut self.pages),
        };
        MutexGuard::unlock_fair(shard);
        self.cursors.extend(has_more.then_some(cursor));
        true
    }

    /// Returns the bytes that have been copied out of sparse pages.
    pub const fn moved_bytes(&self) -> u64 {
        self.pages.moved_bytes
    }

    fn begin_next_phase(&mut self) -> bool {
        self.phase = match self.phase {
            Phase::Shrinking => Phase::Counting,
            Phase::Counting if self.pages.select_sparse() >= self.gain_min => Phase::Moving,
            Phase::Counting | Phase::Moving => return false,
        };
        self.cursors = cursors(self.engines);
        true
    }
}

fn cursors<'a>(engines: &[&'a Engine]) -> VecDeque<Cursor<'a>> {
    let of =
        |engine: &'a Engine| (0..engine.shards.len()).map(move |shard| Cursor { engine, shard, slot: 0, member: 0 });
    engines.iter().copied().flat_map(of).collect()
}

/// Frees one chunk of slots. Returns `false` if the records need them all.
fn shrink(shard: &mut Shard) -> bool {
    let freed = shard.slots.shrink(|slots, from, to| {
        let space = shard.spaces[usize::from(slots.get(to).space)].as_mut().expect("a used slot's space is there");
        space.index.remove(slots, from);
        space.index.insert(slots, to);
        space.tags.remove(from, slots.get(to).block());
        space.tags.insert(to, slots.get(to).block());
        if let Some(prefixes) = &mut space.prefixes {
            prefixes.remove(slots.get(to), from);
            prefixes.insert(slots, to);
        }
        shard.wheel.renumber(slots, to);
        shard.field_schedule.renumber(from, to);
        if slots.get(to).is_listed() {
            let pool = space.pool_of(slots.get(to));
            shard.lists.renumber(slots, pool, from, to);
        }
    });
    shard.lists.shrink(shard.slots.capacity());
    freed.is_some()
}

impl Cursor<'_> {
    /// Offers the next records to `pages`. Returns `false` after the last one.
    fn relocate(&mut self, shard: &mut Shard, pages: &mut Pages) -> bool {
        pages.begin_slice();
        let end = (self.slot + SLOTS_PER_LOCK).min(shard.slots.capacity() as u32);
        while self.slot < end && !pages.is_spent() {
            if let Some(ahead) = shard.slots.live(self.slot + PREFETCH_SLOTS) {
                prefetch_lines(ahead.block().address(), 1);
            }
            match shard.slots.relocate(self.slot, self.member, pages) {
                Some(member) => self.member = member,
                None => (self.slot, self.member) = (self.slot + 1, 0),
            }
        }
        shard.slots.has(self.slot)
    }
}

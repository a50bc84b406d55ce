//! A config's new strategy, new aging, or a namespace's first config of its own, with which comes a pool: records move to other
//! lists while reads and writes go on.
//!
//! From the first moment new records enter the list that the new config names, in the new pool. Those that are there are noted,
//! sorted by what their slots tell of them, and moved in that order; each hold of a shard's lock looks at or moves a bounded
//! number. Until a record is moved it stands in its old list, in its place there, counts towards the old limit, and can be read,
//! changed and evicted as before.
//!
//! With more than a few records that is left to whoever calls [`Engine::finish_switches`]: a state must be applied long before a lease
//! ends.
//!
//! Their places in the node's order of accesses are dealt out anew among them, in the order of the new list. All shards are
//! dealt out together where that takes a bounded amount of memory, so that the order is exact for the node; with more records
//! each shard deals out its own. Those that enter the same list of another pool keep theirs.

use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use ringhold_model::config::Strategy;

use crate::{
    policy::{LISTS, entry_order, list_for, list_of},
    records::{Slot, charge},
    table::{Engine, Shard, Shared, Space, SpaceInfo, Switch},
};

/// Moves in one hold of a shard's lock.
const MOVES_PER_HOLD: usize = 256;
/// Looks at slots in one, after which no other bucket of the index is begun.
const LOOKS_PER_HOLD: usize = 240;
/// Records that are sorted together: 20 MiB of notes.
const TOGETHER_MAX: u64 = 500_000;
/// Place of a record that was in no list when it was noted.
const LAST: (u64, u64) = (u64::MAX, u64::MAX);

/// A record that is to move.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Move {
    shard: usize,
    at: u32,
    hash: u64,
    /// The list that it enters.
    list: usize,
    /// Its place among those that enter it.
    order: (u64, u64),
    /// Its place among all accesses of the node; what it had when it was noted.
    rank: u64,
    is_in_other: bool,
}

/// What a space's records are to be under.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target<'a> {
    pub info: &'a SpaceInfo,
    /// Priorities of LFU are made anew.
    pub ages: bool,
}

impl Engine {
    /// From now on a space has its new config's lists. Its records move at once if they are no more than `may_move`, which falls by as
    /// many.
    pub(crate) fn switch(&self, known: &SpaceInfo, info: &Arc<SpaceInfo>, may_move: &mut u64) {
        for shard in &self.shards {
            shard.lock().space(&self.shared, info).strategy = info.config.strategy;
        }
        let mut switches = self.switches.lock();
        let is_alone = switches.is_empty();
        switches.push_back(Switch { info: info.clone(), ages: known.config.lfu_aging != info.config.lfu_aging });
        drop(switches);
        let records = self.records_of(info);
        if is_alone
            && records <= *may_move
            && let Some(_alone) = self.moving.try_lock()
        {
            *may_move -= records;
            self.move_pending();
        }
    }

    /// Whether records are to move to the lists of a new config.
    pub fn is_switching(&self) -> bool {
        !self.switches.lock().is_empty()
    }

    /// Moves them, for some seconds if they are millions.
    pub fn finish_switches(&self) {
        let _alone = self.moving.lock();
        self.move_pending();
    }

    /// In the order in which the configs came, so that the last one counts.
    fn move_pending(&self) {
        loop {
            let next = self.switches.lock().pop_front();
            let Some(switch) = next else { return };
            // The number of a space that went may be another one's by now.
            if !switch.info.is_removed() {
                self.move_records(&switch);
            }
        }
    }

    fn records_of(&self, info: &SpaceInfo) -> u64 {
        let of = |shard: &Shard| shard.space_at(info.number).map(|space| space.index.len() as u64);
        self.shards.iter().filter_map(|shard| of(&shard.lock())).sum()
    }

    /// Moves all records of a space. No lock is held by the caller.
    fn move_records(&self, switch: &Switch) {
        let target = Target { info: &switch.info, ages: switch.ages };
        let records = self.records_of(target.info);
        let together = if records <= TOGETHER_MAX { self.shards.len() } else { 1 };
        for first in (0..self.shards.len()).step_by(together) {
            let shards = first..first + together;
            let moves = self.note_all(shards.clone(), target);
            self.move_noted(shards, &moves, target);
        }
        if let Some(former) = &switch.info.former {
            former.is_left.store(true, Relaxed);
        }
    }

    /// Notes the records of some shards that are to move, in the order in which they do.
    pub(crate) fn note_all(&self, shards: Range<usize>, target: Target<'_>) -> Vec<Move> {
        let mut moves: Vec<Move> = shards.flat_map(|shard| self.note(shard, target)).collect();
        deal(&mut moves);
        moves
    }

    /// Moves what was noted of some shards.
    pub(crate) fn move_noted(&self, shards: Range<usize>, moves: &[Move], target: Target<'_>) {
        for shard in shards {
            let mine = moves.iter().filter(|record| record.shard == shard);
            self.move_all(shard, mine.copied().collect(), target);
        }
    }

    /// Notes the records of a shard that are to move.
    fn note(&self, number: usize, target: Target<'_>) -> Vec<Move> {
        let (mut moves, mut from) = (Vec::new(), None);
        loop {
            let mut shard = self.shards[number].lock();
            let start = from.unwrap_or_else(|| shard.first_hash(&self.shared));
            match shard.note(&self.shared, (number, start), target, &mut moves) {
                Some(next) => from = Some(next),
                None => return moves,
            }
        }
    }

    /// Moves them in ascending order of their places. Those that were used meanwhile come last: they are behind all others.
    fn move_all(&self, number: usize, moves: Vec<Move>, target: Target<'_>) {
        let mut late: Vec<Move> = Vec::new();
        for chunk in moves.chunks(MOVES_PER_HOLD) {
            let mut shard = self.shards[number].lock();
            for record in chunk {
                if !shard.move_one(&self.shared, record, target) {
                    late.push(Move { rank: shard.slots.rank(record.at), ..*record });
                }
            }
            #[cfg(test)]
            shard.note_looks(chunk.len() as u32);
        }
        late.sort_unstable_by_key(|record| record.rank);
        for chunk in late.chunks(MOVES_PER_HOLD) {
            let mut shard = self.shards[number].lock();
            for record in chunk {
                if let Some(list) = shard.target_of(&self.shared, record, target) {
                    shard.move_to(&self.shared, record.at, (list, self.shared.tick()));
                }
            }
            #[cfg(test)]
            shard.note_looks(chunk.len() as u32);
        }
    }
}

/// Sorts records by their places. Those that change lists get theirs anew, in the order of the new list.
fn deal(moves: &mut [Move]) {
    moves.sort_unstable_by_key(|record| (!record.is_in_other, record.list, record.order));
    let changed = moves.partition_point(|record| record.is_in_other);
    let mut ranks: Vec<u64> = moves[..changed].iter().map(|record| record.rank).collect();
    ranks.sort_unstable();
    for (record, rank) in moves.iter_mut().zip(ranks) {
        record.rank = rank;
    }
    moves.sort_unstable_by_key(|record| record.rank);
}

impl Target<'_> {
    /// The list that a listed record belongs to.
    fn list(self, slot: &Slot) -> usize {
        list_for(slot.bytes(), slot.deadline_ms() != 0, self.info.strategy(slot.bytes().strategy()))
    }

    /// Whether a listed record stands where it should not.
    fn is_wanted_by(self, space: &Space, slot: &Slot) -> bool {
        let list = self.list(slot);
        let is_lfu = list == list_of(Strategy::Lfu);
        list != slot.list() || space.is_in_former_pool(slot) || (self.ages && is_lfu)
    }
}

impl Shard {
    /// Gives a space another pool. Its records follow; where they are until then they count, and are evicted, as before. This happens
    /// once, when a namespace gets a config of its own or a reservation: the pool is never taken back.
    pub(crate) fn change_pool(&mut self, shared: &Shared, info: &SpaceInfo) {
        // Made if need be: a write that planned with the old state would make it in the old pool.
        let space = self.space(shared, info);
        debug_assert!(space.former_pool.is_none());
        let former = std::mem::replace(&mut space.pool, info.pool.clone());
        space.former_pool = (space.index.len() > 0).then_some(former);
    }

    /// A record that is in no list counts for its space's new pool from now on.
    fn follow_space(&mut self, shared: &Shared, at: u32) {
        let slot = self.slots.get_mut(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        if !space.is_in_former_pool(slot) {
            return;
        }
        let (items, bytes) = (charge::items(slot.bytes()), (shared.charge)(slot.bytes()));
        if let Some(own) = &space.pool_of(slot).budget {
            own.release(items, bytes);
        }
        slot.set_changed_pool();
        if let Some(own) = &space.pool_of(slot).budget {
            own.admit(items, bytes);
        }
    }

    /// Notes records from a hash on. Returns where to go on.
    fn note(
        &mut self,
        shared: &Shared,
        (number, from): (usize, u64),
        target: Target<'_>,
        moves: &mut Vec<Move>,
    ) -> Option<u64> {
        // Its number may be another one's by now.
        if target.info.is_removed() {
            return None;
        }
        let space = self.spaces[usize::from(target.info.number)].as_ref()?;
        let (mut next, mut looks) = (Some(from), 0);
        while let Some(hash) = next.filter(|_| looks < LOOKS_PER_HOLD) {
            let bucket = space.index.bucket_of(hash);
            looks += 1;
            for at in space.index.chain(&self.slots, bucket) {
                let slot = self.slots.get(at);
                looks += 1;
                let (list, hash) = (target.list(slot), slot.hash);
                let of_copy = Move { shard: number, at, hash, list, order: LAST, rank: u64::MAX, is_in_other: false };
                if !self.parts[self.part_index(shared, slot.hash)].is_listed {
                    // Copies follow their space last: the new limit is not to be filled by what cannot go.
                    moves.extend(space.is_in_former_pool(slot).then_some(of_copy));
                } else if target.is_wanted_by(space, slot) {
                    let (order, rank) = (entry_order(list, &self.slots, at), self.slots.rank(at));
                    moves.push(Move { order, rank, is_in_other: list != slot.list(), ..of_copy });
                }
            }
            next = space.index.bucket_end(hash, bucket);
        }
        #[cfg(test)]
        self.note_looks(looks as u32);
        next
    }

    /// Moves a record, unless it went or stands where it should by now. False: it was used or changed since it was noted.
    fn move_one(&mut self, shared: &Shared, record: &Move, target: Target<'_>) -> bool {
        let Some(list) = self.target_of(shared, record, target) else { return true };
        // Where it is in that list already, in another pool, its place there counts.
        let is_ordered = LISTS[list].enters_by_use || list == self.slots.get(record.at).list();
        let is_noted = list == record.list && record.order != LAST;
        if !is_noted || (is_ordered && entry_order(list, &self.slots, record.at) != record.order) {
            return false;
        }
        self.move_to(shared, record.at, (list, record.rank));
        true
    }

    /// The list that a record is to enter; `None`: it went, or stands where it should by now. One that is in no list has nothing to do
    /// but to follow its space.
    fn target_of(&mut self, shared: &Shared, record: &Move, target: Target<'_>) -> Option<usize> {
        let slot = self.slots.live(record.at)?;
        if slot.hash != record.hash || slot.space != target.info.number || target.info.is_removed() {
            return None;
        }
        if !self.parts[self.part_index(shared, slot.hash)].is_listed {
            self.follow_space(shared, record.at);
            return None;
        }
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        target.is_wanted_by(space, slot).then(|| target.list(slot))
    }

    /// With another config on its way that may be a list that the record leaves again: then in the right order.
    fn move_to(&mut self, shared: &Shared, at: u32, (list, rank): (usize, u64)) {
        let charge = self.delist(shared, at);
        self.follow_space(shared, at);
        self.enlist_in(list, at, rank, charge);
    }
}

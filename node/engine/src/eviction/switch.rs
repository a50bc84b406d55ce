//! Moves a space's records to other eviction lists after a config change, while reads and writes continue. The change
//! may be a new strategy, a new LFU aging mode, or a namespace's first own config, which gives it a pool.
//!
//! New records enter the new list and pool at once. Existing records are collected, sorted by their creation or access
//! time, and moved in that order, with a bounded amount of work per lock acquisition. Until a record moves, it keeps
//! its place in its old list, counts towards the old limit, and can be read, written and evicted as before.
//!
//! A few records move immediately. Larger moves are left to [`Engine::finish_switches`], because a cluster state must
//! be applied well within one lease.
//!
//! Records that change lists have their ranks redistributed among them, in the order of the new list. All shards are
//! sorted together if that fits a memory bound, which makes the order exact for the node; otherwise each shard is
//! sorted alone. Records that only change pools keep their ranks.

use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use ringhold_model::config::Strategy;

use crate::{
    policy::{LISTS, entry_order, list_of},
    records::{Slot, charge},
    table::{Drain, Engine, Shard, Shared, Space, SpaceInfo, Switch},
};

/// The maximum number of records that are moved or passed per acquisition of a shard's lock.
const MOVES_PER_LOCK: usize = 256;
/// The number of slots that are examined per lock acquisition. It may be exceeded to finish an index bucket.
const SLOTS_PER_LOCK: usize = 240;
/// The maximum number of records that are sorted across all shards at once. Their `Move` entries take 20 MiB.
const TOGETHER_MAX: u64 = 500_000;
/// The sort key for a record that is in no eviction list, because this node only replicates it. It sorts last.
const LAST: (u64, u64) = (u64::MAX, u64::MAX);

/// A record that has to move to another list or pool.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Move {
    shard: usize,
    at: u32,
    hash: u64,
    /// The target list.
    list: usize,
    /// The sort key within the target list.
    order: (u64, u64),
    /// The record's rank in its eviction list: at first its current one, and after `assign_ranks` its new one.
    rank: u64,
    changes_list: bool,
}

/// Moves the records of one space to the lists and the pool of its new config.
pub(crate) struct Switcher<'a> {
    pub engine: &'a Engine,
    pub info: &'a Arc<SpaceInfo>,
    /// Whether the LFU aging mode has changed, so that LFU priorities must be recomputed.
    pub aging_changed: bool,
}

impl Engine {
    /// Whether any records are waiting to be moved to the lists of a new config.
    pub fn is_switching(&self) -> bool {
        !self.jobs.switches.is_empty()
    }

    /// Moves all records that are waiting after config changes. With millions of records this takes seconds.
    pub fn finish_switches(&self) {
        move_pending(self, self.jobs.switches.drain());
    }
}

fn move_pending(engine: &Engine, pending: Drain<'_>) {
    for Switch { info, aging_changed } in pending {
        // Skip a space that has been removed, because its number may now belong to another space.
        if !info.is_removed() {
            Switcher { engine, info: &info, aging_changed }.move_records();
        }
    }
}

impl Switcher<'_> {
    /// Switches the space to its new config. If the space and its new eviction list have at most `may_move` records, the
    /// space's can move at once, and that number is deducted from `may_move`. Otherwise they are left to
    /// [`Engine::finish_switches`].
    pub(crate) fn start(&self, may_move: &mut u64) {
        let Self { engine, info, aging_changed } = *self;
        let policy = engine.shared.auto_policy.resolve(info.config.strategy);
        for shard in &engine.shards {
            if let Some(space) = shard.lock().space_to_change(info) {
                space.strategy = policy;
            }
        }
        let is_alone = engine.jobs.switches.push(Switch { info: info.clone(), aging_changed });
        let records = match self.count_records() {
            0 => 0,
            _ if engine.is_relisting() => return,
            own => own + info.pool.items_of(list_of(policy)),
        };
        if is_alone
            && records <= *may_move
            && let Some(pending) = engine.jobs.switches.try_drain()
        {
            *may_move -= records;
            move_pending(engine, pending);
        }
    }

    fn count_records(&self) -> u64 {
        let of = |shard: &Shard| shard.space_at(self.info.number).map(|space| space.index.len() as u64);
        self.engine.shards.iter().filter_map(|shard| of(&shard.lock())).sum()
    }

    /// Moves all records of the space. The caller must hold no shard's lock.
    fn move_records(&self) {
        let count = self.engine.shards.len();
        let together = if self.count_records() <= TOGETHER_MAX { count } else { 1 };
        for first in (0..count).step_by(together) {
            let shards = first..first + together;
            let moves = self.collect_all(shards.clone());
            self.move_collected(shards, &moves);
        }
        if let Some(former) = &self.info.former {
            former.is_left.store(true, Relaxed);
        }
    }

    /// Collects the records in `shards` that have to change their eviction list or pool, in the order in which they
    /// will move.
    pub(crate) fn collect_all(&self, shards: Range<usize>) -> Vec<Move> {
        let mut moves: Vec<Move> = shards.flat_map(|shard| self.collect_moves(shard)).collect();
        assign_ranks(&mut moves);
        moves
    }

    /// Moves the records that were collected from `shards`.
    pub(crate) fn move_collected(&self, shards: Range<usize>, moves: &[Move]) {
        for shard in shards {
            let mine = moves.iter().filter(|record| record.shard == shard);
            self.move_all(shard, mine.copied().collect());
        }
    }

    /// Collects the records of one shard that have to move.
    fn collect_moves(&self, number: usize) -> Vec<Move> {
        let (mut moves, mut from) = (Vec::new(), None);
        loop {
            // Growing copies all entries, so do it before locking.
            moves.reserve(2 * SLOTS_PER_LOCK);
            let mut shard = self.engine.shards[number].lock();
            let start = from.unwrap_or_else(|| shard.first_hash(&self.engine.shared));
            match self.collect_some(&mut shard, (number, start), &mut moves) {
                Some(next) => from = Some(next),
                None => return moves,
            }
        }
    }

    /// Moves one shard's records in rank order. Records that were accessed since they were collected move last, as the
    /// most recently used.
    fn move_all(&self, number: usize, moves: Vec<Move>) {
        let (mut rest, mut late) = (&moves[..], Vec::new());
        while !rest.is_empty() {
            late.reserve(MOVES_PER_LOCK);
            self.move_some(&mut self.engine.shards[number].lock(), &mut rest, &mut late);
        }
        late.sort_unstable_by_key(|record| record.rank);
        for chunk in late.chunks(MOVES_PER_LOCK) {
            let mut shard = self.engine.shards[number].lock();
            for record in chunk {
                if let Some(list) = self.target_of(&mut shard, record) {
                    shard.move_to(&self.engine.shared, record.at, (list, self.engine.shared.tick()));
                }
            }
            #[cfg(test)]
            shard.note_examined(chunk.len() as u32);
        }
    }

    /// Collects a bounded number of records, starting at the hash `from`. Returns the hash at which to continue.
    fn collect_some(&self, shard: &mut Shard, (number, from): (usize, u64), moves: &mut Vec<Move>) -> Option<u64> {
        // Stop if the space has been removed, because its number may now belong to another space.
        if self.info.is_removed() {
            return None;
        }
        let space = shard.space_at(self.info.number)?;
        let (mut next, mut examined) = (Some(from), 0);
        while let Some(hash) = next.filter(|_| examined < SLOTS_PER_LOCK) {
            let bucket = space.index.bucket_of(hash);
            examined += 1;
            for at in space.index.chain(&shard.slots, bucket) {
                let slot = shard.slots.get(at);
                examined += 1;
                let (list, hash) = (space.list_of(slot), slot.hash);
                let pool_change =
                    Move { shard: number, at, hash, list, order: LAST, rank: u64::MAX, changes_list: false };
                if !slot.is_listed() {
                    // This node only replicates the record and cannot evict it. Move it to the new pool last, so that
                    // such records do not fill that pool's limit before the evictable ones arrive.
                    moves.extend(space.is_in_former_pool(slot).then_some(pool_change));
                } else if self.must_move(space, slot) {
                    let (order, rank) = (entry_order(list, &shard.slots, at), shard.slots.rank(at));
                    moves.push(Move { order, rank, changes_list: list != slot.list(), ..pool_change });
                }
            }
            next = space.index.bucket_end(hash, bucket);
        }
        #[cfg(test)]
        shard.note_examined(examined as u32);
        next
    }

    /// Takes a bounded number of records from the front of `rest`, and moves those that still have to move. Records that
    /// were accessed or changed since they were collected are added to `late` instead.
    pub(crate) fn move_some(&self, shard: &mut Shard, rest: &mut &[Move], late: &mut Vec<Move>) {
        let mut budget = MOVES_PER_LOCK as u32;
        // A list remembers only one search, so a switch and a pass would undo each other's progress.
        if shard.relisting_pass.is_some() {
            return shard.continue_pass(&self.engine.shared, budget);
        }
        while budget > 0
            && let Some((record, others)) = rest.split_first()
        {
            budget -= 1;
            match self.target_of(shard, record) {
                Some(list) if record.is_as_collected(shard, list) => {
                    let space = shard.spaces[usize::from(self.info.number)].as_ref();
                    let pool = &space.expect("a used slot's space is there").pool;
                    if !shard.lists.seek(&shard.slots, pool, record.at, (list, record.rank), &mut budget) {
                        break;
                    }
                    shard.move_to(&self.engine.shared, record.at, (list, record.rank));
                }
                Some(_) => late.push(Move { rank: shard.slots.rank(record.at), ..*record }),
                None => {}
            }
            *rest = others;
        }
        #[cfg(test)]
        shard.note_examined(MOVES_PER_LOCK as u32 - budget);
    }

    /// Returns a record's target list, or `None` if it has been removed or is already in place. For a record that is in
    /// no eviction list, it transfers the charge to the new pool and returns `None`.
    fn target_of(&self, shard: &mut Shard, record: &Move) -> Option<usize> {
        let slot = shard.slots.live(record.at)?;
        if slot.hash != record.hash || slot.space != self.info.number || self.info.is_removed() {
            return None;
        }
        if !slot.is_listed() {
            shard.follow_space(&self.engine.shared, record.at);
            return None;
        }
        let space = shard.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        self.must_move(space, slot).then(|| space.list_of(slot))
    }

    /// Whether a record in an eviction list has to be reinserted, because its list, pool or LFU aging mode changes.
    fn must_move(&self, space: &Space, slot: &Slot) -> bool {
        let list = space.list_of(slot);
        let is_lfu = list == list_of(Strategy::Lfu);
        list != slot.list() || space.is_in_former_pool(slot) || (self.aging_changed && is_lfu)
    }
}

impl Move {
    /// Whether the record's planned position still holds, now that its target is `list`.
    fn is_as_collected(&self, shard: &Shard, list: usize) -> bool {
        // Decide whether an access since the record was collected makes its planned position obsolete. It does if the
        // target list is sorted by last access, or if the record only changes pools and so keeps its place in the list.
        let is_ordered = LISTS[list].enters_by_use || list == shard.slots.get(self.at).list();
        let is_collected = list == self.list && self.order != LAST;
        is_collected && (!is_ordered || entry_order(list, &shard.slots, self.at) == self.order)
    }
}

/// Gives the records that change lists their new ranks, and then sorts all moves by rank. Those records reuse the ranks
/// that they already have, redistributed among them in the order of the new list.
fn assign_ranks(moves: &mut [Move]) {
    moves.sort_unstable_by_key(|record| (!record.changes_list, record.list, record.order));
    let changed = moves.partition_point(|record| record.changes_list);
    let mut ranks: Vec<u64> = moves[..changed].iter().map(|record| record.rank).collect();
    ranks.sort_unstable();
    for (record, rank) in moves.iter_mut().zip(ranks) {
        record.rank = rank;
    }
    moves.sort_unstable_by_key(|record| record.rank);
}

impl Shard {
    /// Assigns a new pool to a space. Its records count towards the old pool, and are evicted from it, until they are
    /// moved. This happens at most once, when a namespace gets its own config or a reservation.
    pub(crate) fn change_pool(&mut self, info: &Arc<SpaceInfo>) {
        let Some(space) = self.space_to_change(info) else { return };
        debug_assert!(space.former_pool.is_none());
        let former = std::mem::replace(&mut space.pool, info.pool.clone());
        space.former_pool = (space.index.len() > 0).then_some(former);
    }

    /// Transfers a record's charge to its space's new pool. The record must not be in an eviction list.
    fn follow_space(&mut self, shared: &Shared, at: u32) {
        let slot = self.slots.get_mut(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        if !space.is_in_former_pool(slot) {
            return;
        }
        let (items, bytes) = (charge::items(slot.block()), (shared.charge)(slot.block()));
        if let Some(own) = &space.pool_of(slot).budget {
            own.release(items, bytes);
        }
        slot.set_changed_pool();
        if let Some(own) = &space.pool_of(slot).budget {
            own.admit(items, bytes);
        }
    }

    /// Moves a record into `list`, and into its space's new pool if it has one. If another config change is already
    /// pending, the record may be moved again when that change is processed.
    fn move_to(&mut self, shared: &Shared, at: u32, (list, rank): (usize, u64)) {
        let charge = self.delist(shared, at);
        self.follow_space(shared, at);
        self.enlist_in(list, at, rank, charge);
    }
}

//! A pending member's side of a fill: makes room for each chunk, applies it, and compares the digests (rule C1).

use std::sync::{Arc, atomic::Ordering::Relaxed};

use ringhold_model::{fail_point::FailPoint, key::range_of};

use super::scope::{OwnedResponse, RequestScope, Scratch, no_room};
use crate::{
    policy::Pool,
    records::Budget,
    replica::{
        Range, Refusal,
        message::{ChunkRecord, ChunkRef, Digest, Message, MessageResponse, Preparation, Reuse},
    },
    table::{Effect, Engine, Now, Record, range::fills::ChunkRoom},
};

/// The room for a chunk stays reserved for this long.
const RESERVED_MS: u64 = 1_000;
/// The room that is reserved for a chunk, as a multiple of its size. Charges exceed sizes, and spaces vary between chunks.
const ROOM_FACTOR: f64 = 1.5;
/// The most room that a fill leaves free for writes.
const SPARE_ITEMS_MAX: u64 = 1_024;
const SPARE_BYTES_MAX: u64 = 256 << 10;
/// Fills leave that room for this long after a message did not fit. Otherwise they use it, so that replicas that just fit
/// cost no eviction.
const SPARE_MS: u64 = 5_000;
/// Evictions for chunks slow down while more effects than this are uncommitted, because clients' writes queue behind them.
const BACKLOG_MAX: u64 = 512;
/// Room is then made for one chunk per interval. Fills must not stop, because the backlog may be that of other work.
const SLOW_INTERVAL_MS: u64 = 50;

impl Engine {
    /// Releases the room for chunks that have not arrived, and notes whether retained records can be freed.
    pub(crate) fn maintain_fills(&self, now: Now) {
        let mut has_retained = false;
        for shard in &self.shards {
            for part in &mut shard.lock().parts {
                has_retained |= part.range.has_only_retained();
                let room = &mut part.chunk_room;
                if !room.pools.is_empty() && (room.until_ms <= now.mono_ms || part.range.fill_cursor().is_none()) {
                    room.release(&self.shared.total);
                }
            }
        }
        self.shared.ranges.has_retained.store(has_retained, Relaxed);
    }

    /// Reserves room for the next chunk, and lists the retained records that it may reuse. No more is reserved than the
    /// range still lacks.
    pub(super) fn prepare_for_chunk(
        &self,
        scope: &RequestScope<'_>,
        (message, preparation): (&Message<'_>, &Preparation),
        Scratch { plan, .. }: &mut Scratch<'_>,
    ) -> Result<OwnedResponse, Refusal> {
        let mut shard = self.shard_of(self.start_of(message.range)).lock();
        let part = shard.part_of(message.range);
        let range = &shard.parts[part].range;
        range.check_sender(message.epoch, message.membership)?;
        let applied = range.applied();
        if !range.expects_chunk(preparation.from, applied)? {
            return Ok(OwnedResponse::Plain(MessageResponse::ChunkTaken { cursor: range.fill_cursor() }));
        }
        shard.parts[part].chunk_room.release(&self.shared.total);
        let chunk_bytes = preparation.chunk_bytes.min(self.shared.chunk_bytes).max(1);
        let range_bytes: f64 = preparation.spaces.iter().map(|(_, _, bytes)| *bytes as f64).sum();
        let share = ROOM_FACTOR * chunk_bytes as f64 / range_bytes;
        // Retained records of one space make room for those of another, so the whole range's lack is a limit too.
        let sums = &shard.parts[part].sums;
        let range_items = preparation.spaces.iter().map(|(_, items, _)| *items).fold(0, u64::saturating_add);
        let mut lacking =
            (range_items.saturating_sub(sums.digest().items), (range_bytes as u64).saturating_sub(sums.bytes()));
        let (view, mut pools) = (self.view.load(), Vec::new());
        for &((namespace, backend), items, bytes) in &preparation.spaces {
            let Some(info) = view.space(namespace, backend) else { continue };
            let held = sums.of(info.number);
            // The casts saturate, so that the numbers of a damaged message cannot overflow a budget.
            let in_chunk = (items as f64 * share).ceil();
            let expected = (in_chunk as u32, (in_chunk * bytes as f64 / items as f64).ceil() as u32);
            // A record whose value is only in a backend does not count as an item, so the totals may be too high.
            let items = if self.shared.has_tiers.load(Relaxed) { 0 } else { items.saturating_sub(held.items) };
            let items = items.min(expected.0.into()).min(lacking.0);
            let bytes = bytes.saturating_sub(held.bytes).min(expected.1.into()).min(lacking.1);
            lacking = (lacking.0 - items, lacking.1 - bytes);
            pools.push((info.pool.clone(), items, bytes));
        }
        let largest = pools.iter().max_by_key(|(_, _, bytes)| *bytes);
        let was_short = scope.now.mono_ms < self.shared.ranges.spare_room_until_ms.load(Relaxed);
        let spare = largest.filter(|(_, _, bytes)| *bytes > 0 && preparation.may_evict && was_short);
        let (spare, count) = (spare.map(|(pool, ..)| self.spare_room(pool)), pools.len());
        pools.extend(spare);
        let mut room = ChunkRoom { pools, until_ms: scope.now.mono_ms + RESERVED_MS };
        plan.reserve_for_chunk(&shard, &room).map_err(|shortage| no_room(applied, shortage))?;
        room.pools.drain(count..).for_each(|(pool, items, bytes)| pool.release(&self.shared.total, items, bytes));
        shard.parts[part].chunk_room = room;
        let inventory = shard.inventory(&self.shared, part, preparation.from, chunk_bytes);
        Ok(OwnedResponse::Plain(MessageResponse::Prepared(Box::new(inventory))))
    }

    /// Returns whether this node may evict for another chunk now. Its evictions go to other nodes than the chunk's sender,
    /// so the sender's window does not limit them.
    pub(super) fn may_evict_for_chunk(&self, now: Now) -> bool {
        let (next_ms, mut backlog) = (&self.shared.ranges.next_chunk_eviction_ms, 0);
        if now.mono_ms < next_ms.load(Relaxed) {
            for shard in &self.shards {
                for part in shard.lock().parts.iter().filter(|part| part.range.is_primary()) {
                    backlog += part.range.applied().saturating_sub(part.range.committed());
                }
            }
        }
        if backlog <= BACKLOG_MAX {
            next_ms.store(now.mono_ms + SLOW_INTERVAL_MS, Relaxed);
        }
        backlog <= BACKLOG_MAX
    }

    /// Makes fills leave room for writes, because a message did not fit. Returns whether they left none until now.
    pub(super) fn start_sparing_room(&self, now: Now) -> bool {
        self.shared.ranges.spare_room_until_ms.fetch_max(now.mono_ms + SPARE_MS, Relaxed) <= now.mono_ms
    }

    /// Returns the items and bytes that a fill leaves free: a thousandth of the limits at most. If it took all the room,
    /// each replicated write would be refused first, and would wait behind more chunks for its retry.
    fn spare_room(&self, pool: &Arc<Pool>) -> (Arc<Pool>, u64, u64) {
        let share = |limit: fn(&Budget) -> u64| {
            let budgets = pool.budget.iter().chain(pool.is_in_total.then_some(&self.shared.total));
            budgets.map(limit).filter(|max| *max > 0).min().unwrap_or(0) / 1_000
        };
        (pool.clone(), share(Budget::max_items).min(SPARE_ITEMS_MAX), share(Budget::max_bytes).min(SPARE_BYTES_MAX))
    }

    /// Applies a chunk, and removes the retained records in its interval that `reuse` does not confirm.
    pub(super) fn handle_chunk(
        &self,
        scope: &RequestScope<'_>,
        (message, chunk, reuse): (&Message<'_>, &ChunkRef<'_>, &Reuse),
        Scratch { plan, to_drop, .. }: &mut Scratch<'_>,
    ) -> Result<OwnedResponse, Refusal> {
        let records = self.check_chunk(message, chunk, scope.now).ok_or(Refusal::Damaged)?;
        let mut shard = self.shard_of(self.start_of(message.range)).lock();
        let part = shard.part_of(message.range);
        let range = &mut shard.parts[part].range;
        range.check_sender(message.epoch, message.membership)?;
        if !range.expects_chunk(chunk.from, chunk.at)? {
            return Ok(OwnedResponse::Plain(MessageResponse::ChunkTaken { cursor: range.fill_cursor() }));
        }
        let applied = range.applied();
        let Some(outdated) = shard.outdated_by(&self.shared, part, chunk, reuse) else {
            shard.parts[part].range.doubt_retained();
            return Err(Refusal::Misplaced);
        };
        plan.clear();
        outdated.into_iter().for_each(|slot| plan.remove_record(&shard, slot));
        for (from, record) in chunk.records.iter().zip(records) {
            plan.add_record(&shard, (from.namespace, from.backend), from.generation, from.hash, record);
        }
        shard.parts[part].chunk_room.release(&self.shared.total);
        plan.reserve(&shard).map_err(|shortage| no_room(applied, shortage))?;
        plan.execute(&mut shard, to_drop);
        let range = &mut shard.parts[part].range;
        for operation in &chunk.operations {
            range.operations.absorb(*operation, scope.now.mono_ms);
        }
        range.chunk_applied(chunk.next);
        let cursor = range.fill_cursor();
        drop(shard);
        to_drop.clear();
        Ok(OwnedResponse::Plain(MessageResponse::ChunkTaken { cursor }))
    }

    /// Validates a chunk and copies its records. Returns `None` if its checksum or its hashes are wrong.
    fn check_chunk(&self, message: &Message<'_>, chunk: &ChunkRef<'_>, now: Now) -> Option<Vec<Record>> {
        let range_bits = self.shared.range_bits as u8;
        let is_inside = |hash: u64| {
            range_of(hash, range_bits) == message.range
                && hash >= chunk.from
                && chunk.next.is_none_or(|next| hash < next)
        };
        let is_next_valid =
            chunk.next.is_none_or(|next| next > chunk.from && range_of(next, range_bits) == message.range);
        if chunk.sum() != chunk.checksum || !is_next_valid {
            return None;
        }
        let record = |from: &ChunkRecord<'_>| {
            is_inside(from.hash)
                .then(|| Record::from_ref(&from.record, from.namespace, &self.shared.dictionaries, now.mono_ms))
                .flatten()
        };
        chunk.records.iter().map(record).collect()
    }
}

/// Returns whether this replica's digest equals the primary's. Both must be at sequence number `at`, with all chunks
/// applied.
pub(super) fn compare(own: Digest, range: &mut Range<Effect>, at: u64, digest: Digest) -> Result<bool, Refusal> {
    if range.applied() < at {
        return Err(Refusal::Gap { applied: range.applied() });
    }
    if range.applied() > at || range.fill_cursor().is_some() {
        return Err(Refusal::Misplaced);
    }
    let is_equal = own == digest || FailPoint::SkipDigests.is_set();
    range.note_comparison(is_equal);
    Ok(is_equal)
}

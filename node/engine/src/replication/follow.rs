//! Validates each replication message at a replica, and applies it to the table.

use std::{cell::Cell, sync::atomic::Ordering::Relaxed};

use ringhold_model::{
    RangeId,
    fail_point::FailPoint,
    key::{TRANSACTIONS_NAMESPACE, range_of},
};

use super::{
    fill::compare,
    plan::Plan,
    scope::{OwnedResponse, ReceivedEffect, RequestScope, Scratch, no_room},
};
use crate::{
    eviction::LargeInUse,
    replica::{
        Disposition, Entry, Refusal,
        message::{Body, Message, MessageResponse, Reuse},
    },
    table::{Change, Effect, Engine, KeptResult, Now, Shard, Shared, Shortage, range::effect::ForRetries},
};

/// The approximate limit on the effects in one promise, in bytes. A single effect may be larger.
const PROMISE_BYTES: usize = 1 << 20;
/// A dirty record that has found no room for this long is accepted beyond the limits. Until then, both nodes try to evict.
const DIRTY_WAIT_MS: u64 = 250;

impl Engine {
    /// Handles the message at index `at` of the request.
    pub(super) fn handle_message(
        &self,
        scope: &RequestScope<'_>,
        at: usize,
        scratch: &mut Scratch<'_>,
    ) -> Result<OwnedResponse, Refusal> {
        let message = &scope.messages[at];
        if u32::from(message.range.0) >> self.shared.range_bits != 0 {
            return Err(Refusal::NotMine);
        }
        let first = self.start_of(message.range);
        match &message.body {
            Body::Append { .. } => return self.handle_effect(scope, at, scratch),
            Body::Chunk(chunk) | Body::ChunkIfRoom(chunk) => {
                return self.handle_chunk(scope, (message, chunk, &Reuse::default()), scratch);
            }
            Body::Difference { chunk, reuse, .. } => return self.handle_chunk(scope, (message, chunk, reuse), scratch),
            Body::Prepare(preparation) => return self.prepare_for_chunk(scope, (message, preparation), scratch),
            &Body::Evict { space, items, bytes } => {
                return self.evict_for_member(scope, message, Shortage { space, items, bytes });
            }
            Body::DictionaryOffer(labels) => return Ok(OwnedResponse::Plain(self.handle_offer(labels))),
            Body::Dictionary(sent) => return self.handle_dictionary(sent, scope.now).map(OwnedResponse::Plain),
            _ => {}
        }
        let mut shard = self.shard_of(first).lock();
        let part = shard.part_of(message.range);
        let part = &mut shard.parts[part];
        part.range.check_sender(message.epoch, message.membership)?;
        let range = &mut part.range;
        Ok(OwnedResponse::Plain(match &message.body {
            &Body::Take { applied } => return promise(range, applied, &scope.promises),
            &Body::Begin { start } => MessageResponse::Begun { start: range.begin(start, first)? },
            // The commit notice overtook its effect. It is refused so that the primary resends it; otherwise this
            // replica would miss the commit until the next write.
            &Body::Committed { seq } if seq > range.applied() => return Err(Refusal::Gap { applied: range.applied() }),
            &Body::Committed { seq } => {
                range.learn_committed(seq, &mut scratch.outputs);
                let applied = range.applied();
                part.apply_outputs(&self.shared.ranges, &mut scratch.outputs, &mut scratch.wakeups);
                drop(shard);
                scratch.wakeups.wake();
                MessageResponse::Acked { applied }
            }
            Body::Compare { at, digest } => {
                MessageResponse::Compared { is_equal: compare(part.sums.digest(), range, *at, *digest)? }
            }
            Body::Retire => {
                range.retire();
                MessageResponse::Retired
            }
            Body::Append { .. }
            | Body::Chunk(_)
            | Body::ChunkIfRoom(_)
            | Body::Difference { .. }
            | Body::Prepare(_)
            | Body::DictionaryOffer(_)
            | Body::Dictionary(_)
            | Body::Evict { .. } => {
                return Err(Refusal::Damaged);
            }
        }))
    }

    /// Applies an effect. If it does not fit, it is retried together with the range's later effects in the request,
    /// which may make room for it.
    fn handle_effect(
        &self,
        scope: &RequestScope<'_>,
        at: usize,
        scratch: &mut Scratch<'_>,
    ) -> Result<OwnedResponse, Refusal> {
        let message = &scope.messages[at];
        scratch.run.clear();
        scratch.run.push(self.decode_append(scope, message)?);
        let refusal = match self.apply_run(scope, message, scratch, false) {
            Err(refusal @ Refusal::NoRoom { .. }) => refusal,
            taken => return taken,
        };
        let of_range = |other: &&Message<'_>| {
            other.range == message.range && other.epoch == message.epoch && other.membership == message.membership
        };
        let later = scope.messages[at + 1..].iter().filter(of_range);
        scratch.run.extend(later.map_while(|message| self.decode_append(scope, message).ok()));
        let overdraws = self.is_blocked_by_dirty_record(message.range, &scratch.run, scope.now);
        if overdraws || scratch.run.len() > 1 {
            self.apply_run(scope, message, scratch, overdraws)
        } else {
            Err(refusal)
        }
    }

    /// Notes that `run` lacks room, and returns whether it has a dirty record and has waited too long.
    ///
    /// The primary can evict any other record for which a replica has no room. A dirty one stays until it is flushed, which
    /// takes its commit and a working backend. Meanwhile it would block the range's writes in all namespaces.
    fn is_blocked_by_dirty_record(&self, range: RangeId, run: &[ReceivedEffect], now: Now) -> bool {
        let mut changes = run.iter().map(|received| &received.entry.effect.change);
        if !changes.any(|change| matches!(change, Change::Store(record) if record.block.is_dirty())) {
            return false;
        }
        let mut shard = self.shard_of(self.start_of(range)).lock();
        let (part, version) = (shard.part_of(range), run[0].entry.version);
        let blocked = &mut shard.parts[part].blocked_since;
        blocked.take_if(|(first, _)| *first != version);
        now.mono_ms >= blocked.get_or_insert((version, now.mono_ms)).1 + DIRTY_WAIT_MS
    }

    /// Validates an `Append` message and copies its effect, without holding the lock.
    fn decode_append(&self, scope: &RequestScope<'_>, message: &Message<'_>) -> Result<ReceivedEffect, Refusal> {
        let Body::Append { effect, committed } = &message.body else { return Err(Refusal::Damaged) };
        let hash = effect.key_hash(scope.hash_seed);
        if range_of(hash, self.shared.range_bits as u8) != message.range {
            return Err(Refusal::Damaged);
        }
        let mut version = effect.version;
        let decoded = Effect::from_ref(effect, &self.shared.dictionaries, scope.now.mono_ms).ok_or(Refusal::Damaged)?;
        let mut effect = Effect { hash, ..decoded };
        if FailPoint::RestampVersions.is_set() {
            version.epoch = message.epoch;
            effect.set_version(version);
        }
        Ok(ReceivedEffect { entry: Entry { version, effect }, committed: *committed })
    }

    /// Applies the first of the consecutive effects in `scratch.run`. If it does not fit into memory alone, the
    /// following effects are applied with it, up to the point where their removals have made enough room. If the
    /// effects still do not fit, `scratch.run` is left unchanged, unless the node `overdraws` its limits.
    fn apply_run(
        &self,
        scope: &RequestScope<'_>,
        message: &Message<'_>,
        scratch: &mut Scratch<'_>,
        overdraws: bool,
    ) -> Result<OwnedResponse, Refusal> {
        let Scratch { plan, run, to_drop, outputs, wakeups } = scratch;
        let mut shard = self.shard_of(self.start_of(message.range)).lock();
        let part = shard.part_of(message.range);
        shard.parts[part].range.check_sender(message.epoch, message.membership)?;
        let count = fit_run(plan, &shard, part, run, overdraws)?;
        if overdraws {
            self.shared.dirty.is_overdrawn.store(true, Relaxed);
        }
        plan.execute(&mut shard, to_drop);
        let mut learned = run[0].committed;
        for received in run.drain(..).take(count) {
            learned = learned.max(received.committed);
            append_to_history(&self.shared, &mut shard, part, received.entry, scope.now);
        }
        let part = &mut shard.parts[part];
        part.range.learn_committed(learned, outputs);
        part.apply_outputs(&self.shared.ranges, outputs, wakeups);
        let applied = part.range.applied();
        drop(shard);
        to_drop.clear();
        wakeups.wake();
        Ok(OwnedResponse::Plain(MessageResponse::Acked { applied }))
    }

    /// Evicts records at the request of a full member, which may not evict them itself (rule E2).
    fn evict_for_member(
        &self,
        scope: &RequestScope<'_>,
        message: &Message<'_>,
        shortage: Shortage,
    ) -> Result<OwnedResponse, Refusal> {
        let first = self.start_of(message.range);
        let member = {
            let shard = self.shard_of(first).lock();
            let part = shard.part_of(message.range);
            shard.parts[part].range.check_member(message.epoch, message.membership)?
        };
        // Remove expired records first. The member frees their room too when it applies those removals, so fewer live
        // records have to be evicted.
        self.free_expired(scope.now.mono_ms);
        let evict_in_range = |large| self.evict_in_range(message.range, shortage, (u64::MAX, large), scope.now);
        let has_made_room = self.make_room_at(member, None, shortage, scope.now)
            || evict_in_range(self.large_in_use(shortage, scope.now));
        if !has_made_room && self.freed_in_flight(member, None, shortage.space) == (0, 0) {
            // Nothing could be evicted, and no removal is in flight. The member asked this primary because it leads
            // most of the member's evictable records, so no other primary would do better. As a last resort, also evict
            // the large, recently used records that are normally spared.
            evict_in_range(LargeInUse::NONE);
        }
        Ok(OwnedResponse::Plain(MessageResponse::Evicted))
    }
}

/// Adds effects from the start of `run` to `plan` until they fit into memory together, and reserves their room. Returns
/// the number of those effects, or 0 if the first effect is a duplicate.
fn fit_run(
    plan: &mut Plan<'_>,
    shard: &Shard,
    part: usize,
    run: &mut [ReceivedEffect],
    overdraws: bool,
) -> Result<usize, Refusal> {
    plan.clear();
    let range = &shard.parts[part].range;
    let applied = range.applied();
    let (mut count, all) = (0, run.len());
    for (at, received) in run.iter_mut().enumerate() {
        let Entry { version, effect } = &mut received.entry;
        if at > 0 && version.seq != applied + 1 + at as u64 {
            break;
        }
        // The earlier effects of `run` are only planned, not applied, so `disposition` would report a gap for a later
        // effect. Pass it the next expected sequence number instead; the real one was checked above.
        let seq = if at == 0 { version.seq } else { applied + 1 };
        let makes_room = match range.disposition(seq, effect.hash)? {
            Disposition::Known => return Ok(0),
            Disposition::Keep => false,
            Disposition::Apply if plan.resolve_edit(shard, *version, effect) => plan.add(shard, effect),
            Disposition::Apply if at == 0 => return Err(Refusal::Unfounded { applied }),
            Disposition::Apply => break,
        };
        count = at + 1;
        if (at == 0 || makes_room) && count < all && plan.reserve(shard).is_ok() {
            return Ok(count);
        }
    }
    // If the effects still do not fit, report the room that all of them lack together, so that the primary frees enough
    // in one step.
    match plan.reserve(shard) {
        Ok(()) => {}
        Err(_) if overdraws && !shard.slots.is_full() => plan.overdraw(),
        Err(shortage) => return Err(no_room(applied, shortage)),
    }
    Ok(count)
}

/// Appends an effect that has been applied to the range's tail, and stores its operation's result and reply for retries
/// (rule S4).
pub(crate) fn append_to_history(shared: &Shared, shard: &mut Shard, part: usize, entry: Entry<Effect>, now: Now) {
    if entry.effect.namespace == TRANSACTIONS_NAMESPACE {
        if entry.effect.is_of_intent() && matches!(entry.effect.change, Change::Remove { .. }) {
            shared.recent_commits.note(entry.effect.hash, now.mono_ms);
        }
    } else if let Change::Remove { reason, .. } = entry.effect.change {
        shard.remember_replicated_removal((entry.effect.backend, entry.effect.hash), reason, now.mono_ms);
    }
    let (part, namespace) = (&mut shard.parts[part], entry.effect.namespace);
    if let Some(op) = entry.effect.op.filter(|_| !FailPoint::KeepOperationsLocal.is_set()) {
        match entry.effect.reply.as_deref() {
            None => {}
            Some(ForRetries::Reply(reply)) => {
                shared.stored_replies.keep_reply(op.id, op.lowest_open, namespace, reply.clone(), now.mono_ms);
            }
            Some(ForRetries::Results(results)) => {
                KeptResult::decode(results).iter().for_each(|kept| kept.remember(shared, part, namespace, now.mono_ms));
            }
        }
        part.range.operations.absorb(op, now.mono_ms);
    }
    part.range.push(entry);
}

/// Builds a member's promise to a new primary, with the effects after the sequence number `asked`. `left` is the number
/// of bytes that the response can still take. A response cannot be refused, so its records need no dictionary (rule D1).
fn promise(range: &crate::replica::Range<Effect>, asked: u64, left: &Cell<usize>) -> Result<OwnedResponse, Refusal> {
    let mut room = left.get().min(PROMISE_BYTES);
    let detached = |entry: &Entry<Effect>| {
        let mut entry = entry.clone();
        entry.effect.detach_dictionary();
        entry
    };
    let is_in_bounds = |entry: &Entry<Effect>| {
        let (bytes, fits) = (crate::replica::Keyed::bytes(&entry.effect), room > 0);
        if fits {
            room = room.saturating_sub(bytes);
            left.set(left.get().saturating_sub(bytes));
        }
        fits
    };
    let entries = range.promise(asked)?.map(detached).take_while(is_in_bounds).collect();
    Ok(OwnedResponse::Promise { applied: range.applied(), committed: range.committed(), entries })
}

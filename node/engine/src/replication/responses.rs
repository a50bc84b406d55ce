//! Handles a peer's responses to a batch of replication messages, and the primary's periodic tasks.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use ringhold_model::{NodeId, RangeId, key::range_of};
use smallvec::SmallVec;

use super::{
    batch::{Batch, Sent},
    follow::append_to_history,
    plan::Plan,
    replica_eviction::cross_range,
};
use crate::{
    eviction::LargeInUse,
    replica::{
        Entry, MembershipProposal, Output, Refusal,
        message::{EffectRef, MessageResponse, Reply},
    },
    table::{Effect, Effects, Engine, Now, PrefetchTarget, ROUND, RangeState, Shard, Shortage, View, Wakeups},
};

/// The most evictions that are made to get back under the limits after the effects of one promise have been applied.
/// The background work evicts the rest.
const EVICTIONS_MAX: u32 = 32;
/// After this many consecutive `NoRoom` refusals, about two seconds, even a large record that is in use may be evicted
/// for a member.
const LARGE_REFUSALS_MAX: u8 = 40;

/// The outputs and wake-ups that are collected while a response is handled, so that each waiter is woken only once.
#[derive(Default)]
struct Followups {
    outputs: Vec<Output>,
    wakeups: Wakeups,
}

impl Engine {
    /// Handles a peer's response to a batch. Responses must be passed in the order in which their batches were sent.
    pub fn handle_responses(&self, to: NodeId, batch: &Batch, reply: &Reply<'_>, now: Now) {
        if batch.sent.len() != reply.answers.len() {
            // The response does not match the batch, so the batch is treated as lost.
            return self.lost(to);
        }
        let mut followups = Followups::default();
        for (sent, responses) in batch.sent.chunks(ROUND).zip(reply.answers.chunks(ROUND)) {
            self.handle_response_round(sent, responses, &mut followups);
        }
        followups.wakeups.wake();
        for (sent, response) in batch.sent.iter().zip(&reply.answers) {
            match *response {
                MessageResponse::Promise { applied, committed, ref effects } => {
                    self.handle_promise(sent, (applied, committed), effects, now);
                }
                MessageResponse::Refused(Refusal::NoRoom { .. })
                    if sent.chunk.is_some() && self.shared.ranges.fills_without_evicting.load(Relaxed) => {}
                // The member is full, so evict records for it. The response's acknowledgements have been handled first,
                // because only records that the member is known to have are useful as victims.
                MessageResponse::Refused(Refusal::NoRoom { space, items, bytes, .. }) => {
                    self.make_room_for(sent, Shortage { space, items, bytes }, now);
                }
                MessageResponse::LacksDictionaries(ref ids) if !ids.is_empty() => {
                    self.shared.ranges.outbox.push_dictionaries(to, ids);
                    self.with_part(sent.range, |shard, part, outputs| shard.parts[part].range.retry_full(to, outputs));
                }
                MessageResponse::Evicted => self.shared.ranges.outbox.note_room_response(to, now.mono_ms),
                _ => {}
            }
        }
    }

    /// Handles one round of responses, grouped by shard. The responses of each range stay in order.
    fn handle_response_round(&self, sent: &[Sent], responses: &[MessageResponse<'_>], followups: &mut Followups) {
        let acked = |at: usize| {
            if let Some(&MessageResponse::Acked { applied }) = responses.get(at) { Some(applied) } else { None }
        };
        // Acknowledgements are cumulative, so one that is directly followed by another for the same range can be
        // skipped.
        let is_followed = |at: usize| {
            acked(at + 1).is_some()
                && matches!(&sent[at..], [one, next, ..] if (one.range, one.to) == (next.range, next.to) && !next.is_commit_notice)
        };
        // Also skip the acknowledgements of commit notices. They carry no news, because each effect gets its own
        // acknowledgement.
        let is_relevant = |at: &usize| acked(*at).is_none() || !(sent[*at].is_commit_notice || is_followed(*at));
        let relevant: SmallVec<usize, ROUND> = (0..sent.len()).filter(is_relevant).collect();
        let target = |at: usize| {
            PrefetchTarget::effects(
                self.start_of(sent[relevant[at]].range),
                acked(relevant[at]).map_or(Effects::None, Effects::Until),
            )
        };
        for (shard, indexes) in self.prefetch_round(relevant.len(), target).each() {
            let mut shard = self.shards[shard].lock();
            for at in indexes.map(|at| relevant[at]) {
                let part = shard.part_of(sent[at].range);
                self.handle_response(&mut shard.parts[part], &sent[at], &responses[at], &mut followups.outputs);
                shard.parts[part].apply_outputs(&self.shared.ranges, &mut followups.outputs, &mut followups.wakeups);
                shard.relist(&self.shared, part);
            }
        }
    }

    /// Passes a response to its range's state machine. Promises and eviction responses are handled by the caller.
    fn handle_response(
        &self,
        part: &mut RangeState,
        sent: &Sent,
        response: &MessageResponse<'_>,
        outputs: &mut Vec<Output>,
    ) {
        let (range, from, range_bits) = (&mut part.range, sent.to, self.shared.range_bits as u8);
        match *response {
            MessageResponse::Acked { applied } => range.on_ack(from, applied, outputs),
            MessageResponse::Begun { start } => range.on_begun(from, start, range_bits, outputs),
            MessageResponse::ChunkTaken { cursor: Some(cursor) } if range_of(cursor, range_bits) != sent.range => {
                range.on_refusal(from, Refusal::Damaged, outputs);
            }
            MessageResponse::ChunkTaken { cursor } => {
                range.on_chunk(from, cursor, outputs);
                let (records, bytes) = sent.chunk.unwrap_or_default();
                part.fills.taken(from.member.node, records, bytes);
            }
            MessageResponse::Prepared(ref inventory) => {
                range.on_prepared(from, outputs);
                part.fills.set_prepared(from.member.node, inventory);
            }
            MessageResponse::Compared { is_equal } => {
                if range.on_compared(from, is_equal, outputs) {
                    part.fills.complete(from.member.node, &self.shared.ranges.filled);
                }
            }
            MessageResponse::Retired => range.on_retired(from),
            MessageResponse::Refused(refusal) => range.on_refusal(from, refusal, outputs),
            MessageResponse::LacksDictionaries(_) => range.on_refusal(from, Refusal::Busy, outputs),
            MessageResponse::Promise { .. } | MessageResponse::Evicted => {}
        }
    }

    /// Makes room at a member that refused a message with `NoRoom`.
    ///
    /// At first, the victims may come from other ranges. If other writes keep using up the freed room, the victims come
    /// from the refused effect's own range instead, because the member applies those evictions atomically with that
    /// effect.
    fn make_room_for(&self, sent: &Sent, shortage: Shortage, now: Now) {
        let node = sent.to.member.node;
        let view = self.view.load_full();
        let only = shortage.space.and_then(|(namespace, backend)| Some(view.space(namespace, backend)?.number));
        let protection = view.protection(&self.shared);
        let ((items, bytes), taken, refusals) = self.with_part(sent.range, |shard, part, _| {
            let part = &shard.parts[part];
            let evictable = (protection.evictable_items(part, only), protection.evictable_bytes(part, only));
            (evictable, part.range.taken(node), part.range.refusals(node))
        });
        let is_sparse = cross_range::is_sparse((items, bytes), shortage) && refusals <= cross_range::REFUSALS_MAX;
        let large = if refusals <= LARGE_REFUSALS_MAX { self.large_in_use(shortage, now) } else { LargeInUse::NONE };
        // If the range has few records, spare those that the member has not acknowledged yet. Otherwise the victim
        // could be the very record that the member had no room for.
        let newest = if is_sparse { taken } else { u64::MAX };
        // The victims for a chunk should be records that the member has, and it has few of the chunk's range.
        let is_spread = is_sparse || (sent.chunk.is_some() && refusals <= cross_range::REFUSALS_MAX);
        // Make room while sending to the member is still paused, so that the evictions go out with the retried effect.
        // Removing expired records is tried first, but only for the first few refusals: the member may hold none of
        // those records, and then gains nothing.
        let has_made_room = (refusals <= cross_range::REFUSALS_MAX && self.free_expired(now.mono_ms))
            || (is_spread && self.make_room_at(node, Some(sent.range), shortage, now))
            || self.evict_in_range(sent.range, shortage, (newest, large), now);
        // After the first refusal, resend at once even if nothing was freed: a member that lacks room for the same
        // effect twice evicts from the ranges that it leads. After later refusals, a resend without new room waits for
        // the next timer tick (`Engine::nudge`).
        if has_made_room || refusals == 1 {
            self.with_part(sent.range, |shard, part, outputs| shard.parts[part].range.retry_full(node, outputs));
        }
    }

    /// Handles a member's promise during a takeover, and applies the effects that this node lacks (rule C2).
    fn handle_promise(&self, sent: &Sent, (applied, committed): (u64, u64), effects: &[EffectRef<'_>], now: Now) {
        let view = self.view.load_full();
        if self.applying_index.load(SeqCst) > view.index {
            // This node is still applying a new cluster state, so it cannot adopt the promise's effects yet. A clear in
            // that state could remove their records, or they could belong to a namespace that is not known yet. Request
            // the promise again once the state has been applied.
            self.with_part(sent.range, |shard, part, outputs| {
                shard.parts[part].range.ask_again(sent.to, false, outputs);
            });
            return self.has_early_promise.store(true, Relaxed);
        }
        let adopt_effects = |overdraw: bool| {
            self.with_part(sent.range, |shard, part, _| match shard.parts[part].range.awaits_promise(sent.to) {
                true => self.adopt_effects(&view, (shard, part), effects, overdraw, now),
                false => Ok(()),
            })
        };
        let before = self.with_part(sent.range, |shard, part, _| shard.parts[part].range.applied());
        if let Err(shortage) = adopt_effects(false) {
            self.evict_for(&view, shortage, now);
            let _ = adopt_effects(true);
        }
        self.with_part(sent.range, |shard, part, outputs| {
            let range = &mut shard.parts[part].range;
            match range.applied() >= applied {
                true => range.on_promise(sent.to, applied, committed, outputs),
                false => range.ask_again(sent.to, range.applied() > before, outputs),
            }
        });
        // The adopted effects may have taken this node over its limits. Evict the excess now: a new primary cannot
        // order evictions until it has collected the promises.
        let _ = (0..EVICTIONS_MAX).take_while(|_| self.trim(now)).count();
    }

    /// Applies the effects of a promise to the table and the tail, as far as the limits allow.
    ///
    /// With `overdraw`, all effects are applied even if that exceeds the limits. This last resort lets a takeover
    /// finish when the node has nothing that it may evict.
    fn adopt_effects(
        &self,
        view: &View,
        (shard, part): (&mut Shard, usize),
        effects: &[EffectRef<'_>],
        overdraw: bool,
        now: Now,
    ) -> Result<(), Shortage> {
        let (mut plan, mut to_drop) = (Plan::new(&self.shared, view), Vec::new());
        for effect in effects {
            let expected = shard.parts[part].range.applied() + 1;
            if effect.version.seq < expected {
                continue;
            }
            let is_inside = shard.part_checked(&self.shared, effect.hash) == Some(part);
            let new = Effect::from_ref(effect, &self.shared.dictionaries, now.mono_ms).filter(|_| is_inside);
            let (Some(mut new), true) = (new, effect.version.seq == expected) else { break };
            plan.clear();
            if !plan.resolve_edit(shard, effect.version, &mut new) {
                break;
            }
            plan.add(shard, &new);
            match plan.reserve(shard) {
                Ok(()) => {}
                Err(_) if overdraw => plan.overdraw(),
                Err(shortage) => return Err(shortage),
            }
            plan.execute(shard, &mut to_drop);
            to_drop.clear();
            append_to_history(&self.shared, shard, part, Entry { version: effect.version, effect: new }, now);
        }
        Ok(())
    }

    /// Treats all unacknowledged messages to a peer as lost, so that they are sent again. The caller must discard
    /// responses to them that arrive later.
    pub fn lost(&self, to: NodeId) {
        self.for_each_range(|range, outputs| range.on_lost(to, outputs));
        self.offer_dictionaries(to);
    }

    /// Retries refused messages, sends outstanding commit notices and detects late members. It is cheap, and must be
    /// called about every 50 ms.
    pub fn nudge(&self) {
        self.shared.loads.wake_waiting(|node| self.shared.ranges.outbox.wake(node));
        let mut is_any_late = false;
        self.for_each_range(|range, outputs| {
            range.nudge(outputs);
            is_any_late |= range.has_late_members();
        });
        if is_any_late {
            self.shared.ranges.has_late_members.store(true, Relaxed);
        }
    }

    /// Returns whether [`Engine::exclusions`] may report a member.
    pub fn has_late_members(&self) -> bool {
        self.shared.ranges.has_late_members.load(Relaxed)
    }

    /// Returns at most `max` membership proposals from the ranges that this node leads.
    pub fn proposals(&self, max: usize) -> Vec<MembershipProposal> {
        let mut proposals = Vec::new();
        if !self.shared.ranges.has_proposals.swap(false, Relaxed) {
            return proposals;
        }
        let mut may_have_more = false;
        for shard in &self.shards {
            for range in shard.lock().parts.iter().map(|part| &part.range).filter(|range| range.may_propose()) {
                may_have_more = true;
                proposals.extend(range.proposals().take(max - proposals.len()));
            }
        }
        if may_have_more {
            self.shared.ranges.has_proposals.store(true, Relaxed);
        }
        proposals
    }

    fn for_each_range(&self, mut f: impl FnMut(&mut crate::replica::Range<Effect>, &mut Vec<Output>)) {
        let mut outputs = Vec::new();
        for shard in &self.shards {
            let mut wakeups = Wakeups::default();
            let mut shard = shard.lock();
            for part in shard.parts.iter_mut().filter(|part| part.range.has_peers()) {
                f(&mut part.range, &mut outputs);
                part.apply_outputs(&self.shared.ranges, &mut outputs, &mut wakeups);
            }
            drop(shard);
            wakeups.wake();
        }
    }

    /// Runs `f` on a range under its shard's lock, carries out the resulting outputs, and wakes waiters after
    /// unlocking.
    fn with_part<T>(&self, range: RangeId, f: impl FnOnce(&mut Shard, usize, &mut Vec<Output>) -> T) -> T {
        let Followups { mut outputs, mut wakeups } = Followups::default();
        let mut shard = self.shard_of(self.start_of(range)).lock();
        let part = shard.part_of(range);
        let result = f(&mut shard, part, &mut outputs);
        shard.parts[part].apply_outputs(&self.shared.ranges, &mut outputs, &mut wakeups);
        shard.relist(&self.shared, part);
        drop(shard);
        wakeups.wake();
        result
    }
}

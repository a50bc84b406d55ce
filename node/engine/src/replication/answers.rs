//! Handles a peer's responses to a batch of replication messages, and the primary's periodic tasks.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use ringhold_model::{NodeId, RangeId, key::range_of};
use smallvec::SmallVec;

use super::{
    follow::keep,
    gather::{Batch, Sent},
    plan::Plan,
    replica_eviction::cross_range,
};
use crate::{
    eviction::LargeInUse,
    replica::{
        Entry, MembershipProposal, Output, Refusal,
        message::{Answer, EffectRef, Reply},
    },
    table::{Effect, Effects, Engine, Now, ROUND, RangeState, Shard, Shortage, View, Wanted, Woken},
};

/// The most records that are moved into or out of the eviction lists per lock acquisition while responses are handled.
const MOVED_AT_ONCE: u64 = if cfg!(test) { 1 } else { 1_000 };
/// The most evictions that are made to get back under the limits after the effects of one promise have been applied.
const EVICTIONS_MAX: u32 = 1_024;
/// After this many consecutive `NoRoom` refusals, about two seconds, even a large record that is in use may be evicted
/// for a member.
const LARGE_REFUSALS_MAX: u8 = 40;

/// The outputs and wake-ups that are collected while a response is handled, so that each waiter is woken only once.
#[derive(Default)]
struct Heard {
    outputs: Vec<Output>,
    woken: Woken,
}

impl Engine {
    /// Handles a peer's response to a batch. Responses must be passed in the order in which their batches were sent.
    pub fn take_answers(&self, to: NodeId, batch: &Batch, reply: &Reply<'_>, now: Now) {
        if batch.sent.len() != reply.answers.len() {
            // The response does not match the batch, so the batch is treated as lost.
            return self.lost(to);
        }
        let mut heard = Heard::default();
        for (sent, answers) in batch.sent.chunks(ROUND).zip(reply.answers.chunks(ROUND)) {
            self.take_round_of_answers(sent, answers, &mut heard);
        }
        heard.woken.tell();
        for (sent, answer) in batch.sent.iter().zip(&reply.answers) {
            match *answer {
                Answer::Promise { applied, committed, ref effects } => {
                    self.take_promise(sent, (applied, committed), effects, now);
                }
                // This runs after the acknowledgements above, because the choice of victims depends on what the member
                // already has.
                Answer::Refused(Refusal::NoRoom { space, items, bytes, .. }) => {
                    self.make_room_for(sent, Shortage { space, items, bytes }, now);
                }
                Answer::Evicted => self.shared.ranges.outbox.demand_answered(to, now.mono_ms),
                _ => {}
            }
        }
    }

    /// Handles one round of responses, grouped by shard. The responses of each range stay in order.
    fn take_round_of_answers(&self, sent: &[Sent], answers: &[Answer<'_>], heard: &mut Heard) {
        let acked =
            |at: usize| if let Some(&Answer::Acked { applied }) = answers.get(at) { Some(applied) } else { None };
        // Acknowledgements are cumulative, so one that is directly followed by another for the same range can be
        // skipped.
        let is_followed = |at: usize| {
            acked(at + 1).is_some()
                && matches!(&sent[at..], [one, next, ..] if (one.range, one.to) == (next.range, next.to) && !next.is_tell)
        };
        // The acknowledgement of a commit notice can be skipped too: nothing waits for it, and each effect is
        // acknowledged separately.
        let has_news = |at: &usize| acked(*at).is_none() || !(sent[*at].is_tell || is_followed(*at));
        let news: SmallVec<[usize; ROUND]> = (0..sent.len()).filter(has_news).collect();
        let wanted = |at: usize| {
            Wanted::effects(self.start_of(sent[news[at]].range), acked(news[at]).map_or(Effects::None, Effects::Until))
        };
        for (shard, own) in self.look_ahead(news.len(), wanted).each() {
            let (mut shard, mut may_move) = (self.shards[shard].lock(), MOVED_AT_ONCE);
            for at in own.map(|at| news[at]) {
                let part = shard.part_of(sent[at].range);
                self.take_answer(&mut shard.parts[part], &sent[at], &answers[at], &mut heard.outputs);
                shard.parts[part].act(&self.shared.ranges, &mut heard.outputs, &mut heard.woken);
                shard.relist_some(&self.shared, part, &mut may_move);
            }
        }
    }

    /// Passes a response to its range's state machine. Promises and eviction responses are handled by the caller.
    fn take_answer(&self, part: &mut RangeState, sent: &Sent, answer: &Answer<'_>, outputs: &mut Vec<Output>) {
        let (range, from, range_bits) = (&mut part.range, sent.to, self.shared.range_bits as u8);
        match *answer {
            Answer::Acked { applied } => range.on_ack(from, applied, outputs),
            Answer::Begun { start } => range.on_begun(from, start, range_bits, outputs),
            Answer::ChunkTaken { cursor: Some(cursor) } if range_of(cursor, range_bits) != sent.range => {
                range.on_refusal(from, Refusal::Damaged, outputs);
            }
            Answer::ChunkTaken { cursor } => {
                range.on_chunk(from, cursor, outputs);
                part.fills.taken(from.member.node, sent.chunk.0, sent.chunk.1);
            }
            Answer::Compared { is_equal } => {
                if range.on_compared(from, is_equal, outputs) {
                    part.fills.complete(from.member.node, &self.shared.ranges.filled);
                }
            }
            Answer::Retired => range.on_retired(from),
            Answer::Refused(refusal) => range.on_refusal(from, refusal, outputs),
            Answer::Promise { .. } | Answer::Evicted => {}
        }
    }

    /// Makes room at a member that refused a message with `NoRoom`.
    ///
    /// The victims may come from other ranges. If other writes keep using up that room, they come from the same range,
    /// because the member applies such evictions atomically with the refused effect.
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
        // In a sparse range, the record that the member had no room for must not itself be the victim.
        let newest = if is_sparse { taken } else { u64::MAX };
        // The range is paused until `retry_full`, so the evictions are queued before the retry. Expired records are
        // freed first, but only for the first few refusals, because the member may hold none of them.
        let is_made = (refusals <= cross_range::REFUSALS_MAX && self.free_some(now.mono_ms))
            || (is_sparse && self.make_room_at(node, Some(sent.range), shortage, now))
            || self.evict_in_range(sent.range, shortage, (newest, large), now);
        // Even if nothing was freed, the first refusal is retried at once, because a repeated shortage makes the member
        // evict from its own ranges. Later retries wait for the next nudge.
        if is_made || refusals == 1 {
            self.with_part(sent.range, |shard, part, outputs| shard.parts[part].range.retry_full(node, outputs));
        }
    }

    /// Handles a member's promise during a takeover, and applies the effects that this node lacks (rule C2).
    fn take_promise(&self, sent: &Sent, (applied, committed): (u64, u64), effects: &[EffectRef<'_>], now: Now) {
        let view = self.view.load_full();
        if self.acting.load(SeqCst) > view.index {
            // The cluster state that made this node the primary is still being applied. Its clears would remove the
            // effects that arrive now, and its namespaces are still unknown, so the promise is requested again
            // afterwards.
            self.with_part(sent.range, |shard, part, outputs| {
                shard.parts[part].range.ask_again(sent.to, false, outputs);
            });
            return self.has_early_promise.store(true, Relaxed);
        }
        let learn = |overdraw: bool| {
            self.with_part(sent.range, |shard, part, _| match shard.parts[part].range.awaits_promise(sent.to) {
                true => self.learn(&view, (shard, part), effects, overdraw, now),
                false => Ok(()),
            })
        };
        let before = self.with_part(sent.range, |shard, part, _| shard.parts[part].range.applied());
        if let Err(shortage) = learn(false) {
            self.evict_for(&view, shortage, now);
            let _ = learn(true);
        }
        self.with_part(sent.range, |shard, part, outputs| {
            let range = &mut shard.parts[part].range;
            match range.applied() >= applied {
                true => range.on_promise(sent.to, applied, committed, outputs),
                false => range.ask_again(sent.to, range.applied() > before, outputs),
            }
        });
        // If the effects exceeded a limit, evict the excess now that this node may order evictions.
        let _ = (0..EVICTIONS_MAX).take_while(|_| self.trim(now)).count();
    }

    /// Applies the effects of a promise to the table and the tail, as far as the limits allow.
    ///
    /// With `overdraw`, the limits are exceeded instead. This last resort lets a takeover finish even if the node has
    /// nothing that it may evict. The records are in memory anyway, as part of the history.
    fn learn(
        &self,
        view: &View,
        (shard, part): (&mut Shard, usize),
        effects: &[EffectRef<'_>],
        overdraw: bool,
        now: Now,
    ) -> Result<(), Shortage> {
        let (mut plan, mut gone) = (Plan::new(&self.shared, view), Vec::new());
        for effect in effects {
            let expected = shard.parts[part].range.applied() + 1;
            if effect.version.seq < expected {
                continue;
            }
            let is_inside = shard.part_checked(&self.shared, effect.hash) == Some(part);
            let new = Effect::from_ref(effect, now.mono_ms).filter(|_| is_inside);
            let (Some(mut new), true) = (new, effect.version.seq == expected) else { break };
            plan.clear();
            if !plan.complete(shard, effect.version, &mut new) {
                break;
            }
            plan.add(shard, &new);
            match plan.reserve(shard) {
                Ok(()) => {}
                Err(_) if overdraw => plan.overdraw(),
                Err(shortage) => return Err(shortage),
            }
            plan.execute(shard, &mut gone);
            gone.clear();
            keep(&self.shared, shard, part, Entry { version: effect.version, effect: new }, now);
        }
        Ok(())
    }

    /// Treats all unacknowledged messages to a peer as lost, so that they are sent again. The caller must discard
    /// responses to them that arrive later.
    pub fn lost(&self, to: NodeId) {
        self.with_all(|range, outputs| range.on_lost(to, outputs));
    }

    /// Retries refused messages, sends outstanding commit notices and detects late members. It is cheap, and must be
    /// called about every 50 ms.
    pub fn nudge(&self) {
        let mut is_any_late = false;
        self.with_all(|range, outputs| {
            range.nudge(outputs);
            is_any_late |= range.has_late_members();
        });
        if is_any_late {
            self.shared.ranges.has_silences.store(true, Relaxed);
        }
    }

    /// Returns at most `max` membership proposals from the ranges that this node leads.
    pub fn wishes(&self, max: usize) -> Vec<MembershipProposal> {
        let mut wishes = Vec::new();
        if !self.shared.ranges.has_wishes.swap(false, Relaxed) {
            return wishes;
        }
        let mut may_come = false;
        for shard in &self.shards {
            for range in shard.lock().parts.iter().map(|part| &part.range).filter(|range| range.may_wish()) {
                may_come = true;
                wishes.extend(range.wishes().take(max - wishes.len()));
            }
        }
        if may_come {
            self.shared.ranges.has_wishes.store(true, Relaxed);
        }
        wishes
    }

    fn with_all(&self, mut f: impl FnMut(&mut crate::replica::Range<Effect>, &mut Vec<Output>)) {
        let mut outputs = Vec::new();
        for shard in &self.shards {
            let mut woken = Woken::default();
            let mut shard = shard.lock();
            for part in shard.parts.iter_mut().filter(|part| part.range.has_peers()) {
                f(&mut part.range, &mut outputs);
                part.act(&self.shared.ranges, &mut outputs, &mut woken);
            }
            drop(shard);
            woken.tell();
        }
    }

    /// Runs `f` on a range under its shard's lock, carries out the resulting outputs, and wakes waiters after
    /// unlocking.
    fn with_part<T>(&self, range: RangeId, f: impl FnOnce(&mut Shard, usize, &mut Vec<Output>) -> T) -> T {
        let Heard { mut outputs, mut woken } = Heard::default();
        let mut shard = self.shard_of(self.start_of(range)).lock();
        let part = shard.part_of(range);
        let result = f(&mut shard, part, &mut outputs);
        shard.parts[part].act(&self.shared.ranges, &mut outputs, &mut woken);
        shard.relist_some(&self.shared, part, &mut MOVED_AT_ONCE.clone());
        drop(shard);
        woken.tell();
        result
    }
}

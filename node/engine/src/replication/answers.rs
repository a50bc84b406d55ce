//! What a primary makes of a peer's answers.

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

/// Records that change lists while answers are taken with one hold of the lock.
const MOVED_AT_ONCE: u64 = if cfg!(test) { 1 } else { 1_000 };
/// Evictions elsewhere on this node for the effects of one promise.
const EVICTIONS_MAX: u32 = 1_024;
/// After this many refusals in a row, about two seconds, a member gets room even at the expense of a large record that is in use.
const LARGE_REFUSALS_MAX: u8 = 40;

/// What becomes of answers until all are taken: those who wait are then woken once.
#[derive(Default)]
struct Heard {
    outputs: Vec<Output>,
    woken: Woken,
}

impl Engine {
    /// Takes a peer's answers to a batch. Replies are to be taken in the order of the batches.
    pub fn take_answers(&self, to: NodeId, batch: &Batch, reply: &Reply<'_>, now: Now) {
        if batch.sent.len() != reply.answers.len() {
            // Not the answer to this: what became of the batch is not known.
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
                // Once it is known what else the member has taken.
                Answer::Refused(Refusal::NoRoom { space, items, bytes, .. }) => {
                    self.make_room_for(sent, Shortage { space, items, bytes }, now);
                }
                Answer::Evicted => self.shared.ranges.outbox.demand_answered(to, now.mono_ms),
                _ => {}
            }
        }
    }

    /// Takes answers shard by shard. Those about one range stay in order.
    fn take_round_of_answers(&self, sent: &[Sent], answers: &[Answer<'_>], heard: &mut Heard) {
        let acked =
            |at: usize| if let Some(&Answer::Acked { applied }) = answers.get(at) { Some(applied) } else { None };
        // An acknowledgement says all that one before it does.
        let is_followed = |at: usize| {
            acked(at + 1).is_some()
                && matches!(&sent[at..], [one, next, ..] if (one.range, one.to) == (next.range, next.to) && !next.is_tell)
        };
        // Nothing waits until a member has heard of a commit, and each effect has an answer of its own.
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

    /// Takes an answer that concerns nothing but its range.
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

    /// A member had no room for what it was sent. Others of its records may go for it; but where somebody else takes their room every
    /// time, one of the same range goes, which a copy takes in one step with what comes.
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
        // What it has no room for does not go for itself.
        let newest = if is_sparse { taken } else { u64::MAX };
        // The range is silent until then, so its member hears of the room first.
        // Expired records go first, but the member may have none of them: so not at every refusal.
        let is_made = (refusals <= cross_range::REFUSALS_MAX && self.free_some(now.mono_ms))
            || (is_sparse && self.make_room_at(node, Some(sent.range), shortage, now))
            || self.evict_in_range(sent.range, shortage, (newest, large), now);
        // When nothing else is to be had, the member makes way as it is told again: at once, later by the next nudge.
        if is_made || refusals == 1 {
            self.with_part(sent.range, |shard, part, outputs| shard.parts[part].range.retry_full(node, outputs));
        }
    }

    /// A member follows no older epoch, and tells what this node lacks.
    fn take_promise(&self, sent: &Sent, (applied, committed): (u64, u64), effects: &[EffectRef<'_>], now: Now) {
        let view = self.view.load_full();
        if self.acting.load(SeqCst) > view.index {
            // The state that made this node primary is still being applied: its clears would take what comes now, and its namespaces
            // are not known yet. Asked again once it holds.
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
        // What was overdrawn goes as soon as this node may order it.
        let _ = (0..EVICTIONS_MAX).take_while(|_| self.trim(now)).count();
    }

    /// Adds effects that this node lacks to its table and history, as far as there is room. To overdraw is the last resort, so
    /// that a range does not stay closed because all that its new primary holds are copies: the records are in memory anyway,
    /// in the history.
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

    /// What was sent to a peer and not answered counts as not sent; replies that still come must not be taken.
    pub fn lost(&self, to: NodeId) {
        self.with_all(|range, outputs| range.on_lost(to, outputs));
    }

    /// Tries again what was refused, and tells what members were not told yet. To be called every 50 ms or so; cheap.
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

    /// What this node's ranges want proposed, at most `max`.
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

    /// Does something to a range under its shard's lock, and then what the range wants done.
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

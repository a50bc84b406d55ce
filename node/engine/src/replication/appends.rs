//! A replica's fast path for the common messages: a commit notice, or the next effect of a range if it stores a small
//! record that fits.
//!
//! These are applied shard by shard, with one lock acquisition for each. All other messages go one by one to `follow`,
//! which handles shortages and errors.

use std::ops::Range;

use ringhold_model::{fail_point::FailPoint, key::range_of};
use smallvec::SmallVec;

use super::{
    follow::append_to_history,
    scope::{OwnedResponse, RequestScope, Scratch},
};
use crate::{
    records::{Block, Margin},
    replica::{
        Disposition, Entry, Refusal,
        message::{Body, ChangeRef, EffectRef, Message, MessageResponse},
    },
    table::{Access, Change, Effect, Effects, Engine, Incoming, Now, PrefetchTarget, ROUND, Shard, View},
};

/// The largest record for the fast path, in bytes. The fast path copies records while it holds the shard's lock.
const RECORD_BYTES_MAX: usize = 16 << 10;

impl Engine {
    /// Handles one round of messages, grouped by shard. The messages of each range stay in order.
    pub(super) fn handle_round(
        &self,
        (scope, view): (&RequestScope<'_>, &View),
        round: Range<usize>,
        scratch: &mut Scratch<'_>,
        responses: &mut [Result<OwnedResponse, Refusal>],
    ) {
        let messages = &scope.messages[round.clone()];
        let target: SmallVec<[_; ROUND]> =
            (0..messages.len()).map(|at| self.prefetch_target(view, messages, at)).collect();
        for (shard, mut indexes) in self.prefetch_round(messages.len(), |at| target[at]).each() {
            let mut next = indexes.next();
            while next.is_some() {
                let mut shard = self.shards[shard].lock();
                while let Some(at) = next
                    && let Some(applied) =
                        self.apply_on_fast_path(&mut shard, (view, scope.now), &messages[at], scratch)
                {
                    responses[round.start + at] = Ok(OwnedResponse::Plain(MessageResponse::Acked { applied }));
                    next = indexes.next();
                }
                drop(shard);
                scratch.to_drop.drain(..).for_each(Block::recycle);
                scratch.wakeups.wake();
                if let Some(at) = next {
                    responses[round.start + at] = self.handle_message(scope, round.start + at, scratch);
                    next = indexes.next();
                }
            }
        }
    }

    /// Returns the data to prefetch for the message at index `at`. The target always lies in the message's range, even
    /// if a malformed effect carries a hash from another range.
    fn prefetch_target(&self, view: &View, messages: &[Message<'_>], at: usize) -> PrefetchTarget {
        let Message { range, ref body, .. } = messages[at];
        let (effect, committed) = match *body {
            Body::Append { ref effect, committed } => (Some(effect), committed),
            Body::Committed { seq } => (None, seq),
            _ => (None, 0),
        };
        // Prefetch the tail entries that are about to be committed only for a range's first message. Its other messages
        // follow directly, and usually commit the same entries.
        let is_first = at == 0 || messages[at - 1].range != range;
        let effects = if is_first { Effects::Until(committed) } else { Effects::None };
        let inside = effect
            .map(|effect| (effect, effect.key_hash(view.hash_seed)))
            .filter(|(_, hash)| range_of(*hash, self.shared.range_bits as u8) == range);
        match inside.and_then(|(effect, hash)| Some((view.space(effect.namespace, effect.backend)?, hash))) {
            Some((info, hash)) => {
                PrefetchTarget { effects, ..PrefetchTarget::key(Access::Replicate, info.number, hash) }
            }
            None => PrefetchTarget::effects(self.start_of(range), effects),
        }
    }

    /// Applies an effect or a commit notice on the fast path, and returns the range's last applied sequence number.
    /// Returns `None`, having changed nothing, if the message needs the general path.
    fn apply_on_fast_path(
        &self,
        shard: &mut Shard,
        (view, now): (&View, Now),
        message: &Message<'_>,
        scratch: &mut Scratch<'_>,
    ) -> Option<u64> {
        let part = shard.part_checked(&self.shared, self.start_of(message.range))?;
        let range = &shard.parts[part].range;
        if range.id() != message.range || range.check_sender(message.epoch, message.membership).is_err() {
            return None;
        }
        let committed = match &message.body {
            Body::Committed { seq } if *seq <= range.applied() => *seq,
            Body::Append { effect, committed } => {
                scratch.to_drop.extend(self.append(shard, part, (view, now), effect)?);
                *committed
            }
            _ => return None,
        };
        let part = &mut shard.parts[part];
        part.range.learn_committed(committed, &mut scratch.outputs);
        part.apply_outputs(&self.shared.ranges, &mut scratch.outputs, &mut scratch.wakeups);
        Some(part.range.applied())
    }

    /// Stores an effect's record in the table and appends the effect to the tail. Returns the replaced block, if any,
    /// to be dropped after unlocking. The outer `None` means that the effect needs the general path.
    fn append(
        &self,
        shard: &mut Shard,
        part: usize,
        (view, now): (&View, Now),
        effect: &EffectRef<'_>,
    ) -> Option<Option<Block>> {
        let (shared, hash) = (&self.shared, effect.hash);
        let info = view.space(effect.namespace, effect.backend)?;
        let is_next = shard.part_checked(shared, hash) == Some(part)
            && shard.parts[part].range.disposition(effect.version.seq, hash) == Ok(Disposition::Apply)
            && effect.generation >= shard.generation(info);
        let is_small = matches!(&effect.change, ChangeRef::Store(record) if record.bytes.len() <= RECORD_BYTES_MAX);
        let is_usual = !info.is_removed() && !shard.parts[part].is_listed && !FailPoint::RestampVersions.is_set();
        if !(is_next && is_small && is_usual) || shard.slots.is_full() {
            return None;
        }
        let received = Effect::from_ref(effect, &shared.dictionaries, now.mono_ms)?;
        let Change::Store(record) = &received.change else { return None };
        let existing = shard.find(info.number, hash, record.block.key_bytes());
        let current = existing.map(|at| shard.slots.get(at));
        let is_kept_elsewhere = current.is_some_and(|slot| shard.is_cleared(slot) || slot.block().is_in_tiers());
        let charges = [current.map_or(0, |slot| (shared.charge)(slot.block())), (shared.charge)(&record.block)];
        let space = shard.space(shared, info);
        if is_kept_elsewhere || record.block.is_in_tiers() || space.former_pool.is_some() {
            return None;
        }
        let more = charges[1].saturating_sub(charges[0]);
        self.reserve(&space.pool, u64::from(existing.is_none()), more, Margin::None).ok()?;
        let incoming = Incoming::replicated(record.clone(), (info, hash), shared.tick());
        let replaced = match existing {
            None => {
                shard.insert(shared, incoming);
                None
            }
            Some(at) => {
                let (replaced, freed) = shard.replace(shared, at, incoming);
                if freed > 0 {
                    shard.space(shared, info).pool.release(&shared.total, 0, freed);
                }
                replaced
            }
        };
        append_to_history(shared, shard, part, Entry { version: effect.version, effect: received }, now);
        Some(replaced)
    }
}

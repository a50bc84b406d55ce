//! Turns a staged write into an intent, and an intent that has outlived its hold back into a staged write (rule S8).

use ringhold_model::{
    Version,
    wire::{Anchor, Fault, PointOp},
};

use super::{
    context::{RequestContext, Waits},
    transaction_step::TransactionStep,
};
use crate::{
    records::Block,
    table::{
        Difference, Engine, IntendedWrite, Intent, IntentHead, Outcome, Record, Shard, Shared, Staged,
        range::delta::{Delta, Unapplied},
    },
};

/// The size of a request's intents from which it prepares no further one, so that it responds while the holds last.
const REQUEST_BYTES_MAX: usize = 4 << 20;

impl Engine {
    /// Stores the intent of a held key. The response waits until all replicas have it.
    pub(super) fn prepare_intent(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        step: TransactionStep<'_>,
        anchor: Anchor,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        if context.reply_bytes.get() >= REQUEST_BYTES_MAX {
            return Err(Fault::ReplyFull { max: REQUEST_BYTES_MAX as u64 });
        }
        let (shared, shard) = (&self.shared, &mut *self.shard_of(op.hash).lock());
        let part = context.check_serves(self, shard, op)?;
        let range = &mut shard.parts[part].range;
        context.check_replicas(range)?;
        if !range.has_room() {
            range.want();
            return Err(Fault::Busy);
        }
        shard.holds.live(&shared.total, op.hash, context.now.mono_ms);
        let hold = shard.holds.get(op.hash).filter(|hold| step.continues(hold, op) && !hold.is_invalidated);
        let staged = &hold.ok_or(Fault::HoldLost)?.staged;
        let head = IntentHead { transaction: step.transaction, n: step.id.n, names_tiers: staged.names_tiers() };
        let block = self.intent_for(context, shard, op, staged, (head, anchor)).ok_or(Fault::Malformed)?;
        context.reply_bytes.update(|bytes| bytes + block.value().len());
        shard.holds.get_mut(op.hash).into_iter().for_each(|hold| hold.last_n = step.id.n);
        let seq = shard.store_internal(shared, (context.transactions, op.hash), block, None);
        waits.on(&mut shard.parts[part], seq);
        Ok(Outcome::Miss)
    }

    fn intent_for(
        &self,
        context: &RequestContext<'_>,
        shard: &Shard,
        op: &PointOp<'_>,
        staged: &Staged,
        (head, anchor): (IntentHead, Anchor),
    ) -> Option<Block> {
        let (info, now) = (context.info, context.now);
        // Another primary may lack the record's dictionary, or the value of a stored item to which an edit would apply.
        let without_dictionary =
            |record: &Record| Some(Record { block: record.block.without_dictionary()?, ..*record });
        let plain = staged.record.as_ref().and_then(without_dictionary);
        let record = plain.as_ref().or(staged.record.as_ref());
        let edit =
            staged.edit(info.edits_ttls).filter(|_| !self.has_backend_for(info, shard, op.hash, op.key.as_bytes()));
        let delta = edit.and_then(|edit| {
            Delta::new(shard.slots.get(shard.held_record(context, op, staged)?).block(), &edit, &record?.block)
        });
        let write = match (record, &delta, &staged.difference) {
            _ if !staged.has_effect() => IntendedWrite::Nothing,
            (None, ..) => IntendedWrite::Remove,
            (Some(record), Some(delta), _) => IntendedWrite::Edit(delta.to_ref(record, now.mono_ms)),
            (Some(record), None, Difference::Whole) => IntendedWrite::Replace(record.to_ref(now.mono_ms)),
            (Some(record), None, _) => IntendedWrite::Update(record.to_ref(now.mono_ms)),
        };
        let intent = Intent {
            head,
            anchor,
            namespace: info.namespace,
            backend: info.backend,
            generation: shard.generation(info),
            key: op.key,
            tags: record.iter().flat_map(|record| record.block.tags()).collect(),
            base: staged.base,
            is_in_tiers: staged.is_in_tiers,
            names: staged.names,
            prepared_at_ms: now.wall_ms,
            write,
        };
        intent.to_block()
    }
}

impl Shard {
    /// Returns the slot of a held key's record. One that was staged counts even if it has expired since.
    pub(super) fn held_record(&self, context: &RequestContext<'_>, op: &PointOp<'_>, staged: &Staged) -> Option<u32> {
        let found = self.find_current(context.info.number, op.hash, op.key.as_bytes());
        found.filter(|at| staged.base.is_some() || self.is_live(self.slots.get(*at), context.now.mono_ms))
    }

    /// Rebuilds the staged write of a key from its intent. Also returns whether its space has been cleared since.
    pub(super) fn staged_by_intent(
        &self,
        shared: &Shared,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
    ) -> Option<(Staged, bool)> {
        let (block, now) = (self.intent_block(context.transactions, op.hash)?, context.now);
        let Intent { generation, base, is_in_tiers, names, prepared_at_ms, write, .. } = Intent::read(&block)?;
        let whole = |record| Record::from_ref(record, context.info.namespace, &shared.dictionaries, now.mono_ms);
        let (mut record, difference) = match &write {
            IntendedWrite::Nothing => (None, Difference::None),
            IntendedWrite::Remove => (None, Difference::Whole),
            IntendedWrite::Replace(record) => (Some(whole(record)?), Difference::Whole),
            IntendedWrite::Update(record) => (Some(whole(record)?), Difference::Value),
            IntendedWrite::Edit(delta) => {
                let current = self.find_current(context.info.number, op.hash, op.key.as_bytes());
                let edit =
                    |at| Unapplied::from_ref(delta, now.mono_ms).apply(self.slots.get(at).block(), Version::default());
                current.and_then(edit).map_or((None, Difference::None), |record| (Some(record), Difference::Value))
            }
        };
        record.iter_mut().for_each(|record| record.shorten_ttl(now.wall_ms.saturating_sub(prepared_at_ms)));
        let staged = Staged { base, record, difference, names, is_missed: false, is_in_tiers };
        Some((staged, generation < self.generation(context.info)))
    }
}

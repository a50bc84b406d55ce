//! Stores the decision of a transaction at its anchor, reports it, and forgets it (rule S9). The node uses the other functions to
//! finish the intents whose routers have not.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    Epoch, RangeId,
    fail_point::FailPoint,
    value::Kind,
    wire::{Anchor, Decision, DecisionRequest, Fault, IntentsReply, NewRecord, PointOp, decode, encode},
};

use super::{
    admission::WriteSource,
    context::{RequestContext, Waits},
    transaction_step::TransactionStep,
};
use crate::{
    records::{Block, RecordLocation},
    replica::OpResult,
    table::{Engine, Intent, IntentHead, Now, Outcome, Shard, SpaceInfo},
};

/// A key that has an intent, in a range that this node serves.
#[derive(Debug)]
pub struct PreparedKey {
    /// The key's space and hash.
    pub location: RecordLocation,
    /// The key's text.
    pub key: Box<str>,
    /// The epoch of its range.
    pub epoch: Epoch,
}

/// A decision in a range that this node serves.
#[derive(Debug)]
pub struct StoredDecision {
    /// The id of its transaction.
    pub transaction: u64,
    /// The ranges in which that transaction had intents.
    pub ranges: Vec<RangeId>,
    hash: u64,
}

impl Engine {
    /// Stores a decision under the hold that this primary has granted. The response waits until all replicas have it.
    pub(super) fn store_decision(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        step: TransactionStep<'_>,
        (resets, ranges): (u32, &[RangeId]),
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        let (shared, shard) = (&self.shared, &mut *self.shard_of(op.hash).lock());
        if let Some(known) = self.admit(context, shard, op, (step.id, WriteSource::Commit), Some(waits))? {
            return Ok(known);
        }
        let part = shard.part_index(shared, op.hash);
        // An earlier attempt may have been applied, and lost with the range.
        if shard.parts[part].range.resets() != resets {
            return Err(Fault::Unknown);
        }
        let hold = shard.holds.live(&shared.total, op.hash, context.now.mono_ms);
        if !hold.is_some_and(|hold| step.continues(hold, op)) && !FailPoint::DecideWithoutHold.is_set() {
            return Err(Fault::HoldLost);
        }
        context.check_replicas(&shard.parts[part].range)?;
        let value = encode(ranges).map_err(|_| Fault::Malformed)?;
        let block =
            Block::build(&step.transaction.to_string(), &NewRecord::new(&value, Kind::Bytes), context.now.wall_ms);
        let result = OpResult::Committed { version: None, has_written: true };
        let (place, op_record) = ((context.transactions, op.hash), context.op_record(step.id, result));
        let seq = shard.store_internal(shared, place, block.ok_or(Fault::Malformed)?, Some(op_record));
        shard.parts[part].range.operations.remember(step.id, result);
        waits.on(&mut shard.parts[part], seq);
        Ok(self.outcome(step.id, result, 0))
    }

    /// Returns what has become of a transaction, if this node serves its anchor's range.
    pub fn decision(&self, request: DecisionRequest, now: Now) -> Decision {
        let (DecisionRequest { transaction, anchor }, view) = (request, self.view.load());
        let (shared, shard) = (&self.shared, &mut *self.shard_of(anchor.hash).lock());
        let part = shard.part_index(shared, anchor.hash);
        let range = &mut shard.parts[part].range;
        if range.is_primary() && !range.is_open() {
            range.want();
        }
        let (resets, committed) = (range.resets(), range.committed());
        let is_serving = range.is_open() && shared.lease.holds_now() && resets >= anchor.resets;
        let Some(space) = view.transactions().filter(|_| is_serving) else { return Decision::Open };
        let stored = shard.find(space.number, anchor.hash, transaction.to_string().as_bytes());
        let stored = stored.map(|at| shard.slots.get(at).block().version());
        // An expired hold is discarded here, so that no decision can follow the answer.
        let is_held =
            shard.holds.live(&shared.total, anchor.hash, now.mono_ms).is_some_and(|hold| hold.owner.1 == transaction);
        match stored {
            _ if resets > anchor.resets => Decision::Lost,
            Some(version) if version.seq <= committed => Decision::Committed,
            Some(version) => {
                shard.parts[part].range.await_commit(version.seq);
                Decision::Open
            }
            None if is_held && !FailPoint::AbortBesideHold.is_set() => Decision::Open,
            None => Decision::Aborted,
        }
    }

    /// Returns the transactions that have an intent without a hold in a range that this node serves, each with its anchor.
    pub fn overdue_transactions(&self, now: Now) -> BTreeMap<u64, Anchor> {
        let mut found = BTreeMap::new();
        self.with_transactions(|shard, space| {
            for (hash, IntentHead { transaction, .. }) in shard.holds.intents() {
                let is_held = shard.holds.get(hash).is_some_and(|hold| !hold.is_over(now.mono_ms));
                if !is_held && !found.contains_key(&transaction) && self.served_epoch(shard, hash).is_some() {
                    let block = shard.intent_block(space, hash);
                    found.extend(block.as_ref().and_then(Intent::read).map(|intent| (transaction, intent.anchor)));
                }
            }
        });
        found
    }

    /// Returns the keys on which a transaction has intents.
    pub fn prepared_keys(&self, transaction: u64) -> Vec<PreparedKey> {
        let mut found = Vec::new();
        self.with_transactions(|shard, space| {
            let describe = |(hash, _)| {
                let block = shard.intent_block(space, hash)?;
                let Intent { namespace, backend, key, .. } = Intent::read(&block)?;
                let location = RecordLocation { namespace, backend, hash };
                Some(PreparedKey { location, key: key.into(), epoch: self.served_epoch(shard, hash)? })
            };
            found.extend(
                shard.holds.intents().filter(|(_, intent)| intent.transaction == transaction).filter_map(describe),
            );
        });
        found
    }

    /// Removes a transaction's intent from a key without applying it.
    pub fn drop_intent(&self, hash: u64, transaction: u64, now: Now) {
        let (view, shard) = (self.view.load(), &mut *self.shard_of(hash).lock());
        if let Some(space) = view.transactions().filter(|_| self.served_epoch(shard, hash).is_some()) {
            // A former primary may have applied the write, and lost only the removal of its intent.
            self.shared.recent_commits.note(hash, now.mono_ms);
            shard.remove_intent(&self.shared, space, (hash, transaction));
        }
    }

    /// Turns a transaction's intent into a removal of its key, because neither the old nor the new value may be served.
    pub fn void_intent(&self, hash: u64, transaction: u64) {
        if let Some(space) = self.view.load().transactions() {
            let is_own = |intent: &Intent<'_>| intent.head.transaction == transaction;
            self.shard_of(hash).lock().void_intent(&self.shared, (space, hash), is_own);
        }
    }

    /// Returns the transactions that have an intent at any replica of the ranges that this node serves.
    pub fn intents(&self) -> IntentsReply {
        let (mut ranges, mut transactions) = (Vec::new(), BTreeSet::new());
        for shard in &self.shards {
            let shard = shard.lock();
            transactions.extend(shard.holds.intents().map(|(_, intent)| intent.transaction));
            let has_lease = self.shared.lease.holds_now();
            for range in shard.parts.iter().map(|part| &part.range).filter(|range| has_lease && range.is_open()) {
                ranges.push(range.id());
                let removed = range.uncommitted_entries().filter(|entry| entry.effect.is_of_intent());
                transactions
                    .extend(removed.filter_map(|entry| Some(IntentHead::read(entry.effect.stored()?)?.transaction)));
            }
        }
        IntentsReply { ranges, transactions: transactions.into_iter().collect() }
    }

    /// Returns the decisions in the ranges that this node serves.
    pub fn decisions(&self) -> Vec<StoredDecision> {
        let mut found = Vec::new();
        self.with_transactions(|shard, space| {
            let slots = shard.space_at(space.number).into_iter().flat_map(|space| space.index.all(&shard.slots));
            found.extend(slots.map(|at| shard.slots.get(at)).filter_map(|slot| {
                let transaction = self.served_epoch(shard, slot.hash).and(slot.block().key().parse().ok())?;
                Some(StoredDecision { transaction, ranges: decode(slot.block().value()).ok()?, hash: slot.hash })
            }));
        });
        found
    }

    /// Removes a decision. No replica of any range may still have one of its intents.
    pub fn forget_decision(&self, decision: &StoredDecision) {
        let (view, shard) = (self.view.load(), &mut *self.shard_of(decision.hash).lock());
        if let Some(space) = view.transactions().filter(|_| self.served_epoch(shard, decision.hash).is_some())
            && let Some(at) = shard.find(space.number, decision.hash, decision.transaction.to_string().as_bytes())
        {
            shard.remove_internal(&self.shared, space, at);
        }
    }

    /// Returns whether this node has any intent or decision, in any role.
    pub fn has_transactions(&self) -> bool {
        self.view
            .load()
            .transactions()
            .and_then(|space| space.pool.budget.as_ref())
            .is_some_and(|budget| budget.items() > 0)
    }

    /// Visits each shard with the space of the intents and decisions, unless that is empty.
    fn with_transactions(&self, mut visit: impl FnMut(&Shard, &SpaceInfo)) {
        if let Some(space) = self.view.load().transactions().filter(|_| self.has_transactions()) {
            self.shards.iter().for_each(|shard| visit(&shard.lock(), space));
        }
    }

    fn served_epoch(&self, shard: &Shard, hash: u64) -> Option<Epoch> {
        let range = &shard.parts[shard.part_index(&self.shared, hash)].range;
        range.is_open().then(|| range.epoch())
    }
}

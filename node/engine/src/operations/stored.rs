//! The steps with which the node reads and changes stored items. It holds their keys' locks throughout a change:
//!
//! 1. It loads the values of the [stubs](Engine::stub_of), and has them made [ready](Engine::for_staging).
//! 2. [`Engine::stage_change`] evaluates the writes.
//! 3. [`Engine::keep_as`] builds the record that will refer to the new row, and the node writes that row.
//! 4. [`Engine::commit_change`] orders the effect.

use std::{
    ops::ControlFlow::{Break, Continue},
    sync::atomic::Ordering::Relaxed,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ringhold_model::{
    config::Strategy,
    value::{Form, Kind, as_in_row},
    wire::{Action, Fault, NewRecord, PointFrame, PointOp, PointRequest, Ttl},
};

use super::{
    change::StagedChange,
    context::{RequestContext, Spent, Waits},
    draft::Derived,
    overwrite::Overwrite,
    slices::Execution,
};
use crate::{
    records::{Block, RecordLocation},
    table::{Difference, Engine, Executed, Item, KeptResult, Now, Outcome, Record, SpaceInfo, Tickets},
};

/// The most writes that share one effect, and the bytes of their replies from which no further one is added.
const SHARING_WRITES_MAX: usize = 256;
const SHARED_REPLY_BYTES_MAX: usize = 64 << 10;
/// The longest reply that a row keeps. After an interrupted write, a retry learns only that a longer one was lost.
const ROW_REPLY_BYTES_MAX: usize = 4 << 10;

/// A write with the header of the request that it belongs to.
#[derive(Clone, Copy, Debug)]
pub struct KeyWrite<'a> {
    /// The request's header.
    pub frame: &'a PointFrame<()>,
    /// The write.
    pub op: &'a PointOp<'a>,
    /// The reply bytes and the script time that the request has used.
    pub spent: &'a Spent,
}

impl KeyWrite<'_> {
    /// Returns whether the write may share an effect with others. Its client then needs no version for it.
    pub fn may_share(&self) -> bool {
        match &self.op.action {
            Action::Edit { edit, .. } => edit.when.is_empty(),
            Action::Run { when, .. } => when.is_empty(),
            _ => false,
        }
    }
}

impl Engine {
    /// Returns a key's live record if only its row has the value. The record may be uncommitted.
    pub fn stub_of(&self, location: RecordLocation, key: &str, now: Now) -> Option<Item> {
        let view = self.view.load();
        let (info, (shard, at)) =
            view.space(location.namespace, location.backend).zip(self.find(location, key.as_bytes()))?;
        let slot = shard.slots.get(at);
        (slot.block().absent().is_some() && shard.is_live(slot, now.mono_ms)).then(|| Item::of(slot, info, now))
    }

    /// Returns the size of a key's value, of which a change makes several copies.
    pub fn value_size(&self, location: RecordLocation, key: &str, now: Now) -> u64 {
        let view = self.view.load();
        let found = view.space(location.namespace, location.backend).zip(self.find(location, key.as_bytes()));
        found.map_or(0, |(info, (shard, at))| Item::of(shard.slots.get(at), info, now).info().size)
    }

    /// Converts an item with the value from its row into the form in which it is staged.
    ///
    /// # Errors
    /// The namespace no longer exists, or the members cannot be read or encrypted.
    pub fn for_staging(&self, location: RecordLocation, item: Item) -> Result<Item, Fault> {
        let view = self.view.load();
        let info = view.space(location.namespace, location.backend).ok_or(Fault::UnknownNamespace)?;
        Ok(Item { block: self.with_members_apart(info, item.block)?, ..item })
    }

    /// Completes a read that had found only a stub, now that `outcome` has the value from the row.
    pub fn finish_read(
        &self,
        request: &PointRequest<'_>,
        op: &PointOp<'_>,
        outcome: &mut Outcome,
        spent: &Spent,
        now: Now,
    ) {
        if let Outcome::Hit(item) = outcome {
            *outcome = item.clone().without_due_fields(now).map_or(Outcome::Miss, Outcome::Hit);
        }
        let evaluated = self.with_context(request, now, |context| {
            if op.action.is_access() && matches!(outcome, Outcome::Hit(_)) {
                context.info.seen_rows.hits.fetch_add(1, Relaxed);
            }
            spent.within(&context, || self.evaluate_read(&context, op, outcome));
            Ok(())
        });
        if let Err(fault) = evaluated {
            *outcome = Outcome::Failed(fault);
        }
    }

    /// Executes steps of transactions other than commits. `loaded` has the values that those need which acquire a stub.
    pub fn execute_steps(
        &self,
        request: &PointRequest<'_>,
        mut execution: Execution,
        loaded: &[Item],
        now: Now,
    ) -> Executed {
        let (turn, waited_ms) = execution.wait();
        let executed = self.with_context(request, now, |context| {
            let context = RequestContext { loaded: Some(loaded), turn, waited_ms, ..context };
            Ok(self.continue_request(&context, request, &mut execution, &|| false).commit)
        });
        let commit = executed.inspect_err(|fault| execution.refuse_rest(request, fault)).ok().flatten();
        Executed { outcomes: execution.outcomes, commit }
    }

    /// Stages the first of some writes to one key, and as many of the next as can share its effect. Returns `None` if the first
    /// has been applied before, so that [`Engine::execute`] returns its outcome.
    ///
    /// # Errors
    /// The first write is refused.
    pub fn stage_change(
        &self,
        writes: &[KeyWrite<'_>],
        loaded: &[Item],
        now: Now,
    ) -> Result<Option<StagedChange>, Fault> {
        let (first, rest) = writes.split_first().ok_or(Fault::Malformed)?;
        self.with_context(first.frame, now, |context| {
            let context = RequestContext { loaded: Some(loaded), ..context };
            let mut change = match first.spent.within(&context, || self.begin_change(&context, first.op, None))? {
                Break(_) => return Ok(None),
                Continue(change) => change,
            };
            // Listeners expect an event for each command, and the replicas of the previous release an effect for each.
            let may_share =
                first.may_share() && context.info.stores_structures && !self.shared.ranges.feed.is_recording();
            for write in rest.iter().take_while(|write| may_share && write.may_share()) {
                let PointFrame { router, lowest_open, retry, .. } = *write.frame;
                let context = RequestContext { router, lowest_open, retry, ..context.clone() };
                if !change.has_room()
                    || !write.spent.within(&context, || self.extend_change(&context, write.op, &mut change))
                {
                    break;
                }
            }
            self.describe_row(context.info, &mut change)?;
            Ok(Some(change))
        })
    }

    /// Returns the change that a key's hold has staged, so that the node can check its row before it is prepared.
    ///
    /// # Errors
    /// The key is not held, or its value cannot be read.
    pub fn staged_under_hold(&self, write: KeyWrite<'_>, now: Now) -> Result<StagedChange, Fault> {
        self.with_context(write.frame, now, |context| {
            let staged = self.shard_of(write.op.hash).lock().holds.get(write.op.hash).map(|hold| hold.staged.clone());
            let staged = staged.ok_or(Fault::HoldLost)?;
            let mut change = StagedChange { staged, writes: Vec::new(), former_size: 0, plain: None };
            self.describe_row(context.info, &mut change).map(|()| change)
        })
    }

    /// Builds the plain record for a change's row, with the strategy that it will have.
    fn describe_row(&self, info: &SpaceInfo, change: &mut StagedChange) -> Result<(), Fault> {
        let Some(Record { block, .. }) = change.staged.record.as_ref().filter(|_| change.staged.has_effect()) else {
            return Ok(());
        };
        let is_new = matches!(change.staged.difference, Difference::Whole);
        let kept = (change.staged.is_in_tiers && !is_new).then_some(Strategy::WriteThrough);
        let configured =
            Some(info.config.strategy).filter(|strategy| strategy.is_in_tiers() && (is_new || info.stores_structures));
        let (plain, kind) = (self.opened(info.key(), block)?, block.data_type());
        let list = (kind == Kind::Sequence).then(|| as_in_row(kind, plain.value()));
        let (value, strategy) = (list.as_deref().unwrap_or(plain.value()), block.strategy().or(kept).or(configured));
        let record = NewRecord { value, strategy, ..plain.record() };
        change.plain =
            Some(Block::build_as(plain.key(), &record, plain.created_at_ms(), true).ok_or(Fault::Malformed)?);
        Ok(())
    }

    /// Gives the record of a change the `form` in which the table will hold it, with the `value` that stays in memory.
    ///
    /// # Errors
    /// The record is too large for a node, or the namespace's quota has no room for it.
    pub fn keep_as(
        &self,
        write: KeyWrite<'_>,
        change: &mut StagedChange,
        (form, value): (Form, &[u8]),
        now: Now,
    ) -> Result<(), Fault> {
        self.with_context(write.frame, now, |context| {
            let (Some(plain), Some(record)) = (&change.plain, &mut change.staged.record) else { return Ok(()) };
            let keeps_members = record.block.structure().is_some()
                && form.stub.is_some()
                && !value.is_empty()
                && plain.data_type() != Kind::Sequence
                && plain.strategy() == record.block.strategy();
            record.block = match keeps_members {
                true => record.block.clone().with_stub(form.stub),
                false => {
                    self.draft(&context, write.op, &NewRecord { form, value, ..plain.record() }, Derived::None)?.block
                }
            };
            self.checked_charge(&context, &record.block)?;
            // A replica may not have the value that an edit would build on.
            change.staged.note_value();
            self.keep_replaced(&context, change)?;
            let is_commit = context.commit_step(write.op).is_some();
            let Some(allowance) = context.info.allowance.as_ref().filter(|_| !is_commit) else { return Ok(()) };
            self.within_quota(&context, || {
                let shard = self.shard_of(write.op.hash).lock();
                let growth = self.change_growth(&shard, change, shard.held_record(&context, write.op, &change.staged));
                if growth.needs_quota { allowance.check_room(growth.keys, growth.bytes) } else { Ok(()) }
            })
        })
    }

    /// Like [`Engine::reserve_overwrite`], for a change that replaces a stored item with one in memory.
    ///
    /// # Errors
    /// As for [`Engine::reserve_overwrite`].
    pub fn reserve_for_change(
        &self,
        write: KeyWrite<'_>,
        change: &StagedChange,
        now: Now,
    ) -> Result<Overwrite<'_>, Fault> {
        self.with_context(write.frame, now, |context| {
            self.keep_replaced(&context, change)?;
            self.reserve_for(&context, write.op, &change.staged.record.as_ref().ok_or(Fault::Malformed)?.block)
        })
    }

    /// Commits a change, and returns the outcome of its `last` write. It fails with `NotCommitted`, and changes nothing, if
    /// the key's record has changed since the change was staged.
    pub fn commit_change(&self, last: KeyWrite<'_>, change: &mut StagedChange, now: Now) -> Executed {
        let tier = change.staged.record.as_ref().and_then(|record| Some(record.block.stub()?.tier));
        self.executed(last.frame, now, |context, waits| {
            self.apply_change(&RequestContext { tier, ..context }, last.op, change, waits)
        })
    }

    /// Runs one write, and returns its outcome with the commit that it waits for.
    pub(super) fn executed<O>(
        &self,
        frame: &PointFrame<O>,
        now: Now,
        write: impl FnOnce(RequestContext<'_>, &mut Waits<'_>) -> Result<Outcome, Fault>,
    ) -> Executed {
        self.shared.stored_replies.drop_received(frame.router, frame.lowest_open);
        let mut tickets = Tickets::default();
        let outcome =
            self.with_context(frame, now, |context| write(context, &mut Waits { tickets: &mut tickets, at: 0 }));
        Executed { outcomes: vec![outcome.unwrap_or_else(Outcome::Failed)], commit: tickets.commit() }
    }

    fn with_context<O, T>(
        &self,
        frame: &PointFrame<O>,
        now: Now,
        act: impl FnOnce(RequestContext<'_>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let view = self.view.load();
        let info = view.space(frame.namespace, frame.backend).ok_or(Fault::UnknownNamespace)?;
        act(RequestContext::of(frame, &view, info, now))
    }
}

impl StagedChange {
    /// Returns the number of writes that share the change.
    pub fn write_count(&self) -> usize {
        self.writes.len()
    }

    /// Returns whether the change stores or removes a record.
    pub fn has_effect(&self) -> bool {
        self.staged.has_effect()
    }

    /// Returns the record to store with its plain value, or `None` if the change stores none.
    pub fn plain(&self) -> Option<&Block> {
        self.plain.as_ref()
    }

    /// Returns the TTL that the new record has left, as [`Ttl::of`] returns it.
    pub fn ttl(&self, now: Now) -> Ttl {
        let Some(record) = self.staged.record.as_ref().filter(|record| record.deadline_ms != 0) else {
            return Ttl::Never;
        };
        let stale_ms = record.block.stale_ms();
        Ttl::ending_in(Some((record.deadline_ms + stale_ms).saturating_sub(now.mono_ms)), stale_ms)
    }

    /// Encodes the results for the change's row, from which [`Interrupted::Results`](super::interrupted::Interrupted) restores them.
    pub fn encoded_results(&self) -> String {
        let kept = |write: &super::change::StagedWrite| {
            let reply = write.kept.reply.clone().filter(|reply| reply.len() <= ROW_REPLY_BYTES_MAX);
            KeptResult { op: write.kept.op, reply }
        };
        STANDARD.encode(KeptResult::encode(&self.writes.iter().map(kept).collect::<Vec<_>>()))
    }

    /// Returns the outcomes of all writes, given the final one of the `last`. They fail together.
    pub fn into_outcomes(mut self, last: Outcome) -> Vec<Outcome> {
        self.writes.pop();
        let earlier = self.writes.into_iter().map(|write| match &last {
            Outcome::Failed(fault) => Outcome::Failed(fault.clone()),
            _ => write.outcome,
        });
        let mut outcomes: Vec<Outcome> = earlier.collect();
        outcomes.push(last);
        outcomes
    }

    fn has_room(&self) -> bool {
        let reply_bytes: usize = self.writes.iter().filter_map(|write| Some(write.kept.reply.as_ref()?.len())).sum();
        let is_declined = matches!(self.last().outcome, Outcome::Failed(_));
        self.writes.len() < SHARING_WRITES_MAX && reply_bytes < SHARED_REPLY_BYTES_MAX && !is_declined
    }
}

//! The direct writes that store a record: set, increment and edit.
//!
//! Under the shard's lock, a write is evaluated against the current record, reserves its room, and becomes an effect
//! with its own version. Its result is remembered under its operation id, even if a condition failed, so that a retry
//! gets the same response (rule S4).

use std::ops::ControlFlow::{Break, Continue};

use ringhold_commands::Sum;
use ringhold_model::{
    OpId,
    value::{self, Form},
    wire::{Conflict, Edit, Fault, NewRecord, PointOp},
};

use super::{
    check::check_write,
    context::{RequestContext, Waits},
    draft::{Decision, Derived, Draft},
    increment::incremented,
    room::Shortfall,
};
use crate::{
    records::{Block, Margin, Slot},
    replica::OpResult,
    table::{Engine, Incoming, Outcome, Shard},
};

/// The kind of write, which decides where the new value comes from and what the response contains.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WriteKind<'a> {
    /// Stores the value from the request.
    Set,
    /// Adds to an integer value.
    Increment {
        /// The amount to add.
        by: i64,
        /// The starting value if the key is missing.
        initial: i64,
    },
    /// Changes members of a structure.
    Edit(&'a Edit<'a>),
}

/// The state of a write across its attempts to find room.
struct Write<'a> {
    id: OpId,
    record: &'a NewRecord<'a>,
    kind: WriteKind<'a>,
    /// The record to store. If it depends on the existing record, it is rebuilt in every attempt.
    draft: Option<Draft>,
    /// Whether this attempt must leave part of the limits free for records that other primaries replicate to this node.
    margin: Margin,
    /// Whether the eviction policy has already counted this write as an access.
    is_counted: bool,
}

impl Engine {
    /// Executes a write that stores a record, evicting other records if necessary.
    pub(crate) fn store(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        n: u64,
        record: &NewRecord<'_>,
        kind: WriteKind<'_>,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        check_write(context, op, record)?;
        let id = OpId { router: context.router, n };
        let mut write = Write { id, record, kind, draft: None, margin: Margin::Replicas, is_counted: false };
        if matches!(kind, WriteKind::Set) && !record.ttl.is_kept() {
            write.draft = Some(self.draft(context, op, record, Derived::None)?);
        }
        self.with_room(context, op, |margin| {
            write.margin = margin;
            self.attempt(context, op, &mut write, waits)
        })
    }

    /// Makes one attempt under the shard's lock. The inner error names the limit that has no room.
    fn attempt(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        write: &mut Write<'_>,
        waits: &mut Waits<'_>,
    ) -> Result<Result<Outcome, Shortfall>, Fault> {
        let (shared, now, id) = (&self.shared, context.now, write.id);
        let mut shard = self.shard_of(op.hash).lock();
        let existing = match self.begin_write(context, &mut shard, op, (id, &write.record.when), waits)? {
            Break(outcome) => return Ok(Ok(outcome)),
            Continue(existing) => existing,
        };
        let tick = shared.tick();
        let current = existing.map(|at| shard.slots.get(at));
        match self.decide(context, op, write, current)? {
            None => {}
            Some(Decision::Store(draft)) => write.draft = Some(draft),
            Some(Decision::Unchanged(result)) => {
                // `Missed` means that an edit tried to remove members from a missing key. That counts as a deletion,
                // and a deletion ends any claim on the key.
                if matches!(result, OpResult::Missed) {
                    shard.claims.end((context.info.number, op.hash), &mut Default::default(), None);
                }
                return self.finish_without_effect(context, &mut shard, op, (id, result), waits).map(Ok);
            }
            Some(Decision::Delete(result)) => {
                let at = existing.expect("its last member went");
                let (outcome, removed) = self.apply_delete(context, &mut shard, op, at, (id, result), waits);
                drop(shard);
                drop(removed);
                return Ok(Ok(outcome));
            }
        }
        let draft = write.draft.as_ref().expect("a write that stores a record has a draft");
        let growth = self.growth(current, Some((&draft.block, draft.charge)));
        // A write counts as one access, however many attempts it takes.
        if let Some(at) = existing.filter(|_| !std::mem::replace(&mut write.is_counted, true)) {
            shard.touch(at, tick);
        }
        if let Err(shortfall) = self.reserve_room(context, &mut shard, op.hash, &growth, write.margin)? {
            let needs = shortfall.needs.filter(|_| matches!(write.kind, WriteKind::Edit(_)));
            return Ok(Err(Shortfall { needs, ..shortfall }));
        }
        if existing.is_none() {
            shard.free_hidden_record(shared, (context.info.number, op.hash), op.key.as_bytes(), now.mono_ms);
        }
        let draft = write.draft.take().expect("a write that has room is done once");
        let (outcome, replaced) = self.put(context, &mut shard, op, (write, draft), (existing, tick), waits);
        if context.is_warm_up
            && let Some(at) = shard.find(context.info.number, op.hash, op.key.as_bytes())
        {
            shard.warm(at, tick);
        }
        drop(shard);
        replaced.into_iter().for_each(Block::recycle);
        Ok(Ok(outcome))
    }

    /// Evaluates a write against the existing record. Returns `None` if the write's prebuilt draft is to be stored.
    fn decide(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        write: &Write<'_>,
        current: Option<&Slot>,
    ) -> Result<Option<Decision>, Fault> {
        match write.kind {
            WriteKind::Set if write.record.ttl.is_kept() => {
                let record = context.with_kept_ttl(op.key, write.record, current)?;
                Ok(Some(Decision::Store(self.draft(context, op, &record, Derived::None)?)))
            }
            WriteKind::Set => Ok(None),
            // The key has been stored since the node chose this path. The router's retry takes the other one.
            _ if current.is_some_and(|slot| slot.block().has_row()) => Err(Fault::Busy),
            WriteKind::Increment { by, initial } => {
                self.draft_increment(context, op, write.record, current, (by, initial)).map(Some)
            }
            WriteKind::Edit(edit) => self.decide_edit(context, op, edit, current).map(Some),
        }
    }

    /// Assigns the next version to a write whose room is reserved, and applies it.
    fn put(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (write, draft): (&Write<'_>, Draft),
        (existing, tick): (Option<u32>, u64),
        waits: &mut Waits<'_>,
    ) -> (Outcome, Option<Block>) {
        let (shared, id) = (&self.shared, write.id);
        let Draft { mut block, ttl_ms, accessed_at_ms, access_count, derived, .. } = draft;
        let part = shard.part_index(shared, op.hash);
        let strategy = context.info.strategy_of(&block);
        let version = shard.parts[part].range.next_version();
        block.set_version(version);
        let result = match derived {
            Derived::Sum(value) => OpResult::Counted { value, version, ttl_ms },
            Derived::Members(members) => OpResult::Edited { version, members },
            Derived::None => OpResult::Stored { version, ttl_ms, strategy },
        };
        let is_new = matches!(write.kind, WriteKind::Set);
        let edit = if let WriteKind::Edit(edit) = write.kind { Some(edit) } else { None };
        let (hash, info, deadline_ms) = (op.hash, &**context.info, context.deadline_ms(ttl_ms));
        let incoming =
            Incoming { hash, info, block, deadline_ms, accessed_at_ms, access_count, tick, is_new, has_row: true };
        let replaced = self.apply_put(context, shard, (incoming, edit), existing, (id, result), waits);
        let copies = shard.parts[part].range.copies();
        (self.outcome(id, result, copies), replaced)
    }

    /// Evaluates an increment against the existing record.
    fn draft_increment(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        record: &NewRecord<'_>,
        current: Option<&Slot>,
        (by, initial): (i64, i64),
    ) -> Result<Decision, Fault> {
        if let Some(block) = current.map(Slot::block).filter(|block| block.structure().is_some()) {
            let conflict = Conflict::OtherKind { version: block.version() };
            return Ok(Decision::Unchanged(OpResult::Conflict(conflict)));
        }
        let former = current.map(|slot| self.opened(context.info.key(), slot.block())).transpose()?;
        let Sum { value: sum, stored } = match incremented(former.as_ref(), by, initial, record) {
            Ok(sum) => sum,
            Err(conflict) => return Ok(Decision::Unchanged(OpResult::Conflict(conflict))),
        };
        let kept = (Form::default(), stored.as_bytes());
        Ok(Decision::Store(match current {
            None => {
                let ((form, value), data_type) = (kept, value::Kind::Number);
                let record = NewRecord { value, form, data_type, history: None, ..record.clone() };
                self.draft(context, op, &record, Derived::Sum(sum))?
            }
            Some(slot) => {
                let block = self.with_sealed_value(context.info, slot.block(), kept)?;
                Draft {
                    charge: self.checked_charge(context, &block)?,
                    block,
                    ttl_ms: slot.ttl_ms(context.now.mono_ms),
                    accessed_at_ms: context.now.wall_ms,
                    access_count: u64::from(slot.access_count),
                    derived: Derived::Sum(sum),
                }
            }
        }))
    }
}

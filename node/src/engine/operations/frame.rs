//! What operations of one frame have in common: whether a write may begin, what its answer waits for, and what is remembered of it.

use std::sync::Arc;

use ringhold_model::{
    FeatureLevel, OpId, RouterId, Version,
    fail_point::FailPoint,
    wire::{Action, Fault, PointOp, PointRequest},
};

use super::stub_write::StubWrite;
use crate::{
    engine::{
        records::{Reason, Slot},
        table::{Effect, Engine, Now, Outcome, Part, Shard, SpaceInfo, Tickets, View, order::Removed},
    },
    replica::{Admission, Members, OpResult, Range, message::OpRecord},
};

/// What the operations of one frame have in common.
pub(crate) struct Frame<'a> {
    pub(crate) info: &'a Arc<SpaceInfo>,
    pub(crate) view: u64,
    pub(crate) router: RouterId,
    pub(crate) lowest_open: u64,
    pub(crate) now: Now,
    /// What a write to a backend outside stores, where that depends on what is there.
    pub(crate) stub_write: Option<&'a StubWrite<'a>>,
    /// See [`Engine::restore`].
    pub(crate) is_restored: bool,
    pub(crate) retry: bool,
    pub(crate) any_copy: bool,
    /// In-sync members without which nothing is written.
    pub(crate) copies_min: u8,
    /// What all nodes can do.
    pub(crate) level: FeatureLevel,
}

/// What an operation of a frame waits for.
pub(crate) struct Waits<'a> {
    pub(crate) tickets: &'a mut Tickets,
    /// Its place in the frame.
    pub(crate) at: u32,
}

impl Waits<'_> {
    /// Waits for an effect, if copies still have to take it.
    pub(crate) fn on(&mut self, part: &mut Part, seq: Option<u64>) {
        if let Some(seq) = seq.filter(|_| !FailPoint::AnswerBeforeCommit.is_set()) {
            self.tickets.wait(&mut part.waiters, seq, self.at);
            part.range.await_commit(seq);
        }
    }

    /// Waits for all that the table shows of a key: what was decided by it holds only then.
    pub(crate) fn on_key(&mut self, part: &mut Part, hash: u64) {
        if part.range.is_uncommitted() {
            let seq = part.range.last_uncommitted(|effect| effect.hash == hash);
            self.on(part, seq);
        }
    }
}

impl<'a> Frame<'a> {
    pub(crate) fn of(request: &PointRequest<'_>, view: &View, info: &'a Arc<SpaceInfo>, now: Now) -> Self {
        Self {
            info,
            view: view.index,
            router: request.router,
            lowest_open: request.lowest_open,
            now,
            stub_write: None,
            is_restored: false,
            retry: request.retry,
            any_copy: request.any_copy,
            copies_min: view.min_in_sync,
            level: view.level,
        }
    }

    /// Whether a write may begin, under the lock under which it is done: lease, role, epoch, namespace, what became of it
    /// before, copies. `Some`: it was done before, with this outcome.
    #[inline(always)]
    pub(crate) fn admit(
        &self,
        engine: &Engine,
        shard: &mut Shard,
        op: &PointOp<'_>,
        id: OpId,
    ) -> Result<Option<Outcome>, Fault> {
        if !self.is_restored && !engine.shared.lease.holds_now() && !FailPoint::WriteWithoutLease.is_set() {
            return Err(Fault::NoLease);
        }
        if self.info.is_removed() {
            return Err(Fault::UnknownNamespace);
        }
        let at = shard.part_index(&engine.shared, op.hash);
        self.check_taken_over(&mut shard.parts[at].range, op)?;
        shard.relist(&engine.shared, at);
        let part = &mut shard.parts[at];
        let is_unsure = self.retry && self.now.mono_ms < part.unsure_until_ms;
        let range = &mut part.range;
        let (have, answering) = (range.copies(), range.answering());
        match range.operations.admit(id, self.lowest_open, self.now.mono_ms) {
            Admission::New if is_unsure => Err(Fault::Unknown),
            Admission::New if answering < self.copies_min && !self.is_restored => {
                Err(Fault::NotEnoughCopies { have: answering, need: self.copies_min })
            }
            Admission::New if !range.has_room() => {
                range.want();
                Err(Fault::Overloaded)
            }
            Admission::New => Ok(None),
            Admission::Known(result) => Ok(Some(engine.outcome(id, result, have))),
            Admission::Refused(fault) => Err(fault),
        }
    }

    /// A range that is not open yet may wait for members that do not answer: from now on somebody wants it to go on.
    #[inline(always)]
    fn check_taken_over(&self, range: &mut Range<Effect>, op: &PointOp<'_>) -> Result<(), Fault> {
        let checked = range.check(op.epoch, self.view);
        if checked == Err(Fault::Busy) {
            range.want();
            let have = range.answering();
            if have < self.copies_min {
                return Err(Fault::NotEnoughCopies { have, need: self.copies_min });
            }
        }
        checked
    }

    /// The token of who may load what the operation is about, and store it with its tags.
    pub(crate) fn token(&self, shard: &Shard, op: &PointOp<'_>) -> Option<Version> {
        let tags = match &op.action {
            Action::Set { record, .. } | Action::Swap { record, .. } | Action::Increment { record, .. } => {
                &record.tags[..]
            }
            _ => &[],
        };
        shard.claims.token((self.info.number, op.hash), tags, self.now.mono_ms)
    }

    /// How the result of a write is told to copies.
    pub(crate) fn op_record(&self, id: OpId, result: OpResult) -> OpRecord {
        OpRecord { id, lowest_open: self.lowest_open, result }
    }

    /// Whether what a placed write was made from is there still.
    pub(crate) fn check_former(&self, there: Option<&Slot>) -> Result<(), Fault> {
        let Some(stub_write) = self.stub_write else { return Ok(()) };
        let version = stub_write.former.map(|item| item.block.version());
        if there.map(|slot| slot.bytes().version()) == version { Ok(()) } else { Err(Fault::NotCommitted) }
    }
}

impl Engine {
    /// Remembers that a write changes nothing, by the record that is there or by its absence. Like a read, this is true only if
    /// the lease held until now; and only when what the table shows is committed.
    pub(crate) fn refuse(
        &self,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        if !self.shared.lease.holds_now() {
            return Err(Fault::NoLease);
        }
        let part = shard.part_index(&self.shared, op.hash);
        let part = &mut shard.parts[part];
        part.range.operations.remember(id, result);
        waits.on_key(part, op.hash);
        let copies = part.range.copies();
        Ok(self.outcome(id, result, copies))
    }

    /// Orders that the record of an operation goes, and remembers the result. What is returned with it is to be dropped after unlocking.
    pub(crate) fn take_away(
        &self,
        frame: &Frame<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        at: u32,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> (Outcome, Removed) {
        let (shared, now_ms) = (&self.shared, frame.now.mono_ms);
        let removed = shard.order_remove(shared, at, Reason::Deleted, Some(frame.op_record(id, result)), now_ms);
        let part = shard.part_index(shared, op.hash);
        let part = &mut shard.parts[part];
        part.range.operations.remember(id, result);
        shard.claims.end((frame.info.number, op.hash), &mut part.waiters, removed.waits_for);
        waits.on(part, removed.waits_for);
        let copies = part.range.copies();
        shard.space(shared, frame.info).count_delete(op.hash, op.key.as_bytes(), true, now_ms);
        (self.outcome(id, result, copies), removed)
    }

    /// The answer that a remembered result stands for.
    #[inline(always)]
    pub(crate) fn outcome(&self, id: OpId, result: OpResult, copies: u8) -> Outcome {
        match result {
            OpResult::Stored { version, ttl_ms, strategy } => Outcome::Stored { version, ttl_ms, strategy, copies },
            OpResult::Conflict(conflict) => Outcome::Conflict(conflict),
            OpResult::Deleted { found } => Outcome::Deleted { found },
            OpResult::Counted { value, version, ttl_ms } => Outcome::Counted { value, version, ttl_ms, copies },
            OpResult::Swapped { version, ttl_ms, strategy, found } => {
                let previous = if found { self.previous.replaced_by(id).map(Box::new) } else { None };
                // It was applied, but what its answer needs is no longer kept: nobody waits for it.
                if found && previous.is_none() {
                    return Outcome::Failed(Fault::Unknown);
                }
                Outcome::Swapped { version, ttl_ms, strategy, copies, previous }
            }
            OpResult::Touched { version, ttl_ms } => Outcome::Touched { version, ttl_ms },
            OpResult::Missed => Outcome::Miss,
            OpResult::Edited { version, members: Members { added, changed, removed, length } } => {
                Outcome::Edited { version, added, changed, removed, length, copies }
            }
        }
    }
}

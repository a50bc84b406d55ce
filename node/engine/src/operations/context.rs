//! The steps that all writes share: admission, waiting for the commit, and remembering results for retries.

use std::{cell::Cell, sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel, OpId, RouterId, Version,
    events::EventNames,
    fail_point::FailPoint,
    wire::{Action, Fault, PointOp, PointRequest},
};

use super::{naming::describe_delete, stub_write::StubWrite};
use crate::{
    records::{Reason, Slot},
    replica::{Admission, KeptReply, Members, OpResult, Range, message::OpRecord},
    table::{Effect, Engine, Now, Outcome, RangeState, Shard, SpaceInfo, Tickets, Turn, View, order::Removed},
};

/// The state that all operations of one request share.
pub(crate) struct RequestContext<'a> {
    pub(crate) info: &'a Arc<SpaceInfo>,
    pub(crate) view: u64,
    pub(crate) router: RouterId,
    pub(crate) lowest_open: u64,
    pub(crate) now: Now,
    /// Set for a read-modify-write of an item in an external backend: the stub to store, and the record that it was
    /// computed from.
    pub(crate) stub_write: Option<&'a StubWrite<'a>>,
    /// Whether the request comes from [`Engine::restore`], which needs no lease and no replicas.
    pub(crate) is_restored: bool,
    pub(crate) retry: bool,
    pub(crate) any_copy: bool,
    /// The minimum number of in-sync replicas that a write needs.
    pub(crate) copies_min: u8,
    /// The feature level that all nodes support.
    pub(crate) level: FeatureLevel,
    /// The request's place in the queue of a held key, if it has waited.
    pub(crate) turn: Option<Turn>,
    /// The part of the request's wait that is deducted from the time of the holds that it acquires, in milliseconds.
    pub(crate) waited_ms: u64,
    /// The total size of the replies that the request's programs have produced so far.
    pub(crate) reply_bytes: Cell<usize>,
    /// The CPU time that the request's scripts have taken so far.
    pub(crate) script_time: Cell<Duration>,
    /// The keyspace event names for the staged record that is being applied, as its program set them.
    pub(crate) event_names: Cell<EventNames>,
}

/// Registers the commits that one operation's response must wait for.
pub(crate) struct Waits<'a> {
    pub(crate) tickets: &'a mut Tickets,
    /// The operation's position in its request.
    pub(crate) at: u32,
}

impl Waits<'_> {
    /// Makes the response wait until the effect `seq` is committed. `None` means that it is committed already.
    pub(crate) fn on(&mut self, part: &mut RangeState, seq: Option<u64>) {
        if let Some(seq) = seq.filter(|_| !FailPoint::AnswerBeforeCommit.is_set()) {
            self.tickets.wait(&mut part.waiters, seq, self.at);
            part.range.await_commit(seq);
        }
    }

    /// Makes the response wait for all uncommitted effects on the key, because the result may depend on them (rule S5).
    pub(crate) fn on_key(&mut self, part: &mut RangeState, hash: u64) {
        if part.range.is_uncommitted() {
            let seq = part.range.last_uncommitted(|effect| effect.hash == hash);
            self.on(part, seq);
        }
    }
}

impl<'a> RequestContext<'a> {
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
            turn: None,
            waited_ms: 0,
            script_time: Cell::default(),
            event_names: Cell::default(),
            reply_bytes: Cell::new(0),
        }
    }

    /// Decides whether a write may start. It checks the lease, namespace, role, epoch, operation id, replica count,
    /// replication backlog and holds. The caller must keep the shard locked until the write is applied. Returns the
    /// earlier outcome if this is a retry of an applied write.
    #[inline(always)]
    pub(crate) fn admit(
        &self,
        engine: &Engine,
        shard: &mut Shard,
        op: &PointOp<'_>,
        id: OpId,
    ) -> Result<Option<Outcome>, Fault> {
        let at = self.check_serves(engine, shard, op)?;
        let part = &mut shard.parts[at];
        let is_unsure = self.retry && self.now.mono_ms < part.unsure_until_ms;
        let range = &mut part.range;
        match range.operations.admit(id, self.lowest_open, self.now.mono_ms) {
            Admission::New if is_unsure => return Err(Fault::Unknown),
            Admission::New => {}
            Admission::Known(result) => return Ok(Some(engine.outcome(id, result, range.copies()))),
            Admission::Refused(fault) => return Err(fault),
        }
        self.check_copies(range)?;
        if !range.has_room() {
            range.want();
            return Err(Fault::Overloaded);
        }
        if shard.holds.blocks(&engine.shared.total, self.info.number, op.hash, self.now.mono_ms) && !self.is_restored {
            return Err(Fault::Held);
        }
        Ok(None)
    }

    /// Admits a transaction's commit, or returns its earlier outcome if it was applied before. Full queues do not
    /// refuse a commit, because that would leave the transaction half applied; the limit on holds bounds the overshoot.
    pub(crate) fn admit_commit(
        &self,
        engine: &Engine,
        part: &mut RangeState,
        id: OpId,
    ) -> Result<Option<Outcome>, Fault> {
        match part.range.operations.admit(id, self.lowest_open, self.now.mono_ms) {
            Admission::New if self.retry && self.now.mono_ms < part.unsure_until_ms => Err(Fault::Unknown),
            Admission::New | Admission::Refused(Fault::Overloaded) => Ok(None),
            Admission::Known(result) => Ok(Some(engine.outcome(id, result, part.range.copies()))),
            Admission::Refused(fault) => Err(fault),
        }
    }

    /// Checks that this node may write the operation's key: lease, namespace, role and epoch. Returns the index of its range in the shard.
    #[inline(always)]
    pub(crate) fn check_serves(&self, engine: &Engine, shard: &mut Shard, op: &PointOp<'_>) -> Result<usize, Fault> {
        if !self.is_restored && !engine.shared.lease.holds_now() && !FailPoint::WriteWithoutLease.is_set() {
            return Err(Fault::NoLease);
        }
        if self.info.is_removed() {
            return Err(Fault::UnknownNamespace);
        }
        let at = shard.part_index(&engine.shared, op.hash);
        self.check_taken_over(&mut shard.parts[at].range, op)?;
        shard.relist(&engine.shared, at);
        Ok(at)
    }

    /// Checks that enough replicas are in sync for a write.
    #[inline(always)]
    pub(crate) fn check_copies(&self, range: &Range<Effect>) -> Result<(), Fault> {
        match range.answering() {
            have if have < self.copies_min && !self.is_restored => {
                Err(Fault::NotEnoughCopies { have, need: self.copies_min })
            }
            _ => Ok(()),
        }
    }

    /// Checks the role and epoch. A takeover may be blocked by an unreachable member, so this also records that a
    /// request is waiting, which allows the member to be excluded (rule L9).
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

    /// Returns the token of the key's claim, if that claim still allows storing a value with this write's tags.
    pub(crate) fn token(&self, shard: &Shard, op: &PointOp<'_>) -> Option<Version> {
        let tags = match &op.action {
            Action::Set { record, .. } | Action::Swap { record, .. } | Action::Increment { record, .. } => {
                &record.tags[..]
            }
            _ => &[],
        };
        shard.claims.token((self.info.number, op.hash), tags, self.now.mono_ms)
    }

    /// Builds the operation record that is replicated with the write's effect (rule S4).
    pub(crate) fn op_record(&self, id: OpId, result: OpResult) -> OpRecord {
        OpRecord { id, lowest_open: self.lowest_open, result }
    }

    /// Checks that the record from which a stub write was computed is still the current one.
    pub(crate) fn check_former(&self, there: Option<&Slot>) -> Result<(), Fault> {
        let Some(stub_write) = self.stub_write else { return Ok(()) };
        let version = stub_write.former.map(|item| item.block.version());
        if there.map(|slot| slot.bytes().version()) == version { Ok(()) } else { Err(Fault::NotCommitted) }
    }
}

impl Engine {
    /// Completes a write that has no effect, such as one whose condition failed, and remembers its result. Like a read,
    /// the result is valid only if the lease still holds, and only once the key's earlier effects are committed.
    pub(crate) fn refuse(
        &self,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        self.remember_no_effect(shard, op, (id, result), waits).map(|copies| self.outcome(id, result, copies))
    }

    /// Like [`Engine::refuse`], for a caller that builds the outcome itself. Returns the number of replicas.
    pub(crate) fn remember_no_effect(
        &self,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> Result<u8, Fault> {
        if !self.shared.lease.holds_now() {
            return Err(Fault::NoLease);
        }
        let part = shard.part_index(&self.shared, op.hash);
        let part = &mut shard.parts[part];
        part.range.operations.remember(id, result);
        waits.on_key(part, op.hash);
        Ok(part.range.copies())
    }

    /// Orders the deletion of the record in slot `at` and remembers the result. Drop the returned record after
    /// unlocking the shard.
    pub(crate) fn apply_delete(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        at: u32,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> (Outcome, Removed) {
        let (shared, now_ms) = (&self.shared, context.now.mono_ms);
        let removed = shard.order_remove(shared, at, Reason::Deleted, Some(context.op_record(id, result)), now_ms);
        if shared.ranges.feed.is_recording() && !context.is_restored {
            let change = describe_delete(context.event_names.get(), id, &op.action);
            shard.report_change(shared, (context.info.number, op.hash), op.key, change);
        }
        let part = shard.part_index(shared, op.hash);
        let part = &mut shard.parts[part];
        part.range.operations.remember(id, result);
        shard.claims.end((context.info.number, op.hash), &mut part.waiters, removed.waits_for);
        waits.on(part, removed.waits_for);
        let copies = part.range.copies();
        shard.space(shared, context.info).count_delete(op.hash, op.key.as_bytes(), true, now_ms);
        (self.outcome(id, result, copies), removed)
    }

    /// Converts a remembered result into the outcome that is sent to the router.
    #[inline(always)]
    pub(crate) fn outcome(&self, id: OpId, result: OpResult, copies: u8) -> Outcome {
        match result {
            OpResult::Stored { version, ttl_ms, strategy } => Outcome::Stored { version, ttl_ms, strategy, copies },
            OpResult::Conflict(conflict) => Outcome::Conflict(conflict),
            OpResult::Deleted { found } => Outcome::Deleted { found },
            OpResult::Counted { value, version, ttl_ms } => Outcome::Counted { value, version, ttl_ms, copies },
            OpResult::Swapped { version, ttl_ms, strategy, found } => {
                let previous = if found { self.shared.stored_replies.replaced_by(id).map(Box::new) } else { None };
                // The swap was applied, but the previous value has been discarded because its router had stopped
                // waiting for it.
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
            OpResult::Ran { reply, has_written } => self.ran(id, &reply, has_written),
            OpResult::Declined => Outcome::Failed(Fault::RunInRouter),
            OpResult::Committed { version, has_written } => Outcome::Committed { version, has_written },
        }
    }

    #[inline(never)]
    fn ran(&self, id: OpId, reply: &KeptReply, has_written: bool) -> Outcome {
        let stored = || {
            let (namespace, kept) = self.shared.stored_replies.reply_of(id)?;
            self.shared.sealer.open_reply(&kept, namespace, id)
        };
        let replies = reply.bytes().map(bytes::Bytes::copy_from_slice).or_else(stored);
        replies.map_or(Outcome::Failed(Fault::ReplyLost), |replies| Outcome::Ran { replies, has_written })
    }
}

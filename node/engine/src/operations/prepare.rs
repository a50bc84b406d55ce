//! The first half of a write to an external backend: checks that the write is allowed before anything is sent to the
//! backend.

use ringhold_model::{
    Generation, MembershipId, OpId,
    wire::{Action, Fault, PointOp, PointRequest, Ttl},
};

use super::{
    admission::WriteSource,
    check::{check_edit, check_write, unmet},
    context::RequestContext,
    draft::Derived,
    edit::kind_conflict,
};
use crate::{
    records::{RecordLocation, Slot},
    table::{Engine, Now, Outcome, Shard},
};

/// The maximum number of attempts at one operation, between which expired records are freed. After that, the router
/// retries it.
const ATTEMPTS_MAX: u32 = 16_384;

/// The verdict on a write, before it is sent to its backend.
#[derive(Debug)]
pub enum Prepared {
    /// The write may be sent to the backend. Holds the new record's TTL in milliseconds, or `None` if it does not
    /// expire.
    Go(Option<u64>),
    /// The write was applied before. [`Engine::execute`] returns its result and changes nothing.
    Known,
    /// The write ends with this outcome, and must not be sent to the backend.
    Told(Outcome),
}

impl Engine {
    /// Checks each operation of a request as [`Engine::execute`] would, without applying it. A verdict stays valid
    /// until another write to its key is executed, except that the record may expire or be evicted.
    pub fn prepare(&self, request: &PointRequest<'_>, now: Now) -> Vec<Prepared> {
        let view = self.view.load();
        let Some(info) = view.space(request.namespace, request.backend) else {
            return request.ops.iter().map(|_| Prepared::Told(Outcome::Failed(Fault::UnknownNamespace))).collect();
        };
        let context = RequestContext::of(request, &view, info, now);
        let prepared = request.ops.iter().map(|op| self.prepare_with_room(&context, op));
        prepared.map(|prepared| prepared.unwrap_or_else(|fault| Prepared::Told(Outcome::Failed(fault)))).collect()
    }

    /// Returns the generation that a record written at this location now would get, or `None` if the space does not
    /// exist.
    pub fn generation(&self, location: RecordLocation) -> Option<Generation> {
        self.home(location).map(|(generation, _)| generation)
    }

    /// Like [`Engine::generation`], but also returns this node's membership in the location's range.
    pub fn home(&self, location: RecordLocation) -> Option<(Generation, MembershipId)> {
        let view = self.view.load();
        let info = view.space(location.namespace, location.backend)?;
        let shard = self.shard_of(location.hash).lock();
        let member = shard.parts[shard.part_index(&self.shared, location.hash)].range.member();
        Some((shard.generation(info), member.map_or(MembershipId(0), |member| member.membership)))
    }

    /// Checks whether one write may be sent to its backend. If it would exceed the namespace's quota, this frees
    /// expired records and checks again.
    fn prepare_with_room(&self, context: &RequestContext<'_>, op: &PointOp<'_>) -> Result<Prepared, Fault> {
        let mut is_last = false;
        for _ in 0..ATTEMPTS_MAX {
            match self.prepare_one(context, op) {
                Err(Fault::OverQuota(_)) if self.free_for_quota(context.now.mono_ms, &mut is_last) => {}
                refused @ (Err(Fault::OverQuota(_)) | Ok(Prepared::Told(_))) => {
                    self.shard_of(op.hash).lock().count_use(&self.shared, (context.info, op));
                    return refused;
                }
                prepared => return prepared,
            }
        }
        Err(Fault::Overloaded)
    }

    /// Returns whether a read shows another record than `current`, because the key's last write is not committed yet (rule S5).
    fn is_read_outdated(
        &self,
        context: &RequestContext<'_>,
        shard: &Shard,
        op: &PointOp<'_>,
        current: Option<&Slot>,
    ) -> bool {
        let part = &shard.parts[shard.part_index(&self.shared, op.hash)];
        part.uncommitted(context.info.key(), op.hash, op.key.as_bytes()).is_some_and(|effect| {
            let is_cleared = effect.generation != shard.generation(context.info);
            let shown = effect.before.as_ref().filter(|record| !is_cleared && !record.is_due(context.now, false));
            shown.map(|record| record.block.version()) != current.map(|slot| slot.block().version())
        })
    }

    fn prepare_one(&self, context: &RequestContext<'_>, op: &PointOp<'_>) -> Result<Prepared, Fault> {
        let (n, when, ttl, record) = match &op.action {
            Action::Set { n, record } | Action::Swap { n, record } | Action::Increment { n, record, .. } => {
                (*n, &record.when, record.ttl, Some(record))
            }
            Action::Touch { n, ttl, when } => (*n, when, *ttl, None),
            Action::Delete { n, when } => (*n, when, Ttl::Never, None),
            Action::Edit { n, edit } => (*n, &edit.when, Ttl::Never, None),
            Action::Get
            | Action::Peek
            | Action::Pick(_)
            | Action::Latest
            | Action::PeekLatest
            | Action::Claim { .. }
            | Action::Query(_)
            | Action::Run { .. }
            | Action::Transact { .. } => {
                return Err(Fault::Malformed);
            }
        };
        if let Action::Edit { edit, .. } = &op.action {
            check_edit(context, op.key, edit)?;
        }
        let mut draft = None;
        if let Some(record) = record {
            check_write(context, op, record)?;
            // Build the record now, so that one that is too large even for an empty node is rejected before it reaches
            // the backend.
            draft = Some(self.draft(context, op, record, Derived::None)?);
        }
        let mut shard = self.shard_of(op.hash).lock();
        let id = OpId { router: context.router, n };
        if self.admit(context, &mut shard, op, (id, WriteSource::Standalone), None)?.is_some() {
            return Ok(Prepared::Known);
        }
        let current = shard.find_for_write(&self.shared, context.info, (op.hash, op.key.as_bytes()), context.now);
        let current = current.map(|at| shard.slots.get(at));
        // The caller computes the new row from a read. If that misses a write, the row would replace a newer one.
        if matches!(op.action, Action::Swap { .. } | Action::Increment { .. } | Action::Touch { .. })
            && self.is_read_outdated(context, &shard, op, current)
        {
            return Err(Fault::Busy);
        }
        let conflict = unmet(when, current, context.token(&self.shared, &shard, op));
        let conflict = conflict.or_else(|| match (&op.action, current.map(Slot::block)) {
            (Action::Edit { edit, .. }, Some(block)) => kind_conflict(edit, block),
            _ => None,
        });
        match conflict {
            // Like a read, a conflict is valid only if the lease still holds afterwards (rule L8).
            Some(_) if !self.shared.lease.holds_now() => Err(Fault::NoLease),
            Some(conflict) => Ok(Prepared::Told(Outcome::Conflict(conflict))),
            None => {
                if let (Some(allowance), Some(draft)) = (&context.info.allowance, &draft) {
                    let growth = self.growth(current, Some((&draft.block, draft.charge)));
                    allowance.check_room(growth.keys, growth.bytes)?;
                }
                let ttl = match record {
                    Some(record) if ttl.is_kept() => context.with_kept_ttl(op.key, record, current)?.ttl,
                    _ => ttl,
                };
                Ok(Prepared::Go(context.info.ttl_ms(ttl, context.now)))
            }
        }
    }
}

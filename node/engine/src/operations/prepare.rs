//! The first half of a write to a backend outside: whether it may be done, before the backend is told anything.

use ringhold_model::{
    Generation, MembershipId, OpId,
    wire::{Action, Fault, PointOp, PointRequest, Ttl},
};

use super::{
    check::{check_edit, check_write, unmet},
    context::RequestContext,
    draft::Made,
    edit::other_kind,
};
use crate::{
    records::{RecordLocation, Slot},
    table::{Engine, Now, Outcome},
};

/// Attempts of one operation between which expired records are freed. The router retries one that needs more.
const ATTEMPTS_MAX: u32 = 16_384;

/// What is to be done with a write.
#[derive(Debug)]
pub enum Prepared {
    /// The backend may be told. A new record lives for so many milliseconds; `None`: it does not expire.
    Go(Option<u64>),
    /// It was done before: [`Engine::execute`] tells its result and changes nothing.
    Known,
    /// This is its outcome.
    Told(Outcome),
}

impl Engine {
    /// Looks at each operation of a frame as [`Engine::execute`] would, and changes nothing. What it says of a key holds until
    /// another write to it is executed, except that the record may go.
    pub fn prepare(&self, request: &PointRequest<'_>, now: Now) -> Vec<Prepared> {
        let view = self.view.load();
        let Some(info) = view.space(request.namespace, request.backend) else {
            return request.ops.iter().map(|_| Prepared::Told(Outcome::Failed(Fault::UnknownNamespace))).collect();
        };
        let context = RequestContext::of(request, &view, info, now);
        let prepared = request.ops.iter().map(|op| self.prepare_with_room(&context, op));
        prepared.map(|prepared| prepared.unwrap_or_else(|fault| Prepared::Told(Outcome::Failed(fault)))).collect()
    }

    /// The generation that a record at this location has when it is written now. `None`: there is no such space.
    pub fn generation(&self, location: RecordLocation) -> Option<Generation> {
        self.home(location).map(|(generation, _)| generation)
    }

    /// The same with this node's membership in the range.
    pub fn home(&self, location: RecordLocation) -> Option<(Generation, MembershipId)> {
        let view = self.view.load();
        let info = view.space(location.namespace, location.backend)?;
        let shard = self.shard_of(location.hash).lock();
        let member = shard.parts[shard.part_index(&self.shared, location.hash)].range.member();
        Some((shard.generation(info), member.map_or(MembershipId(0), |member| member.membership)))
    }

    /// Prepares one operation. Expired records are freed before a quota refuses it.
    fn prepare_with_room(&self, context: &RequestContext<'_>, op: &PointOp<'_>) -> Result<Prepared, Fault> {
        let mut is_last = false;
        for _ in 0..ATTEMPTS_MAX {
            match self.prepare_one(context, op) {
                Err(Fault::OverQuota(_)) if self.free_for_quota(context.now.mono_ms, &mut is_last) => {}
                prepared => return prepared,
            }
        }
        Err(Fault::Overloaded)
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
        let mut charge = 0;
        if let Some(record) = record {
            check_write(context, op, record)?;
            // It has to fit.
            charge = self.draft(context, op, record, Made::Nothing)?.charge;
        }
        let mut shard = self.shard_of(op.hash).lock();
        if context.admit(self, &mut shard, op, OpId { router: context.router, n })?.is_some() {
            return Ok(Prepared::Known);
        }
        let number = context.info.number;
        let there = shard.find_live(&self.shared, number, op.hash, op.key.as_bytes(), context.now.mono_ms);
        let there = there.map(|at| shard.slots.get(at));
        let conflict = unmet(when, there, context.token(&shard, op));
        let conflict = conflict.or_else(|| match (&op.action, there.map(Slot::bytes)) {
            (Action::Edit { edit, .. }, Some(block)) => other_kind(edit, block),
            _ => None,
        });
        match conflict {
            // Like a read, true only under a lease that holds after it.
            Some(_) if !self.shared.lease.holds_now() => Err(Fault::NoLease),
            Some(conflict) => Ok(Prepared::Told(Outcome::Conflict(conflict))),
            None => {
                if let Some(allowance) = context.info.allowance.as_ref().filter(|_| charge > 0) {
                    let held = there.map_or(0, |slot| (self.shared.charge)(slot.bytes()));
                    allowance.check_room(u64::from(there.is_none()), charge.saturating_sub(held))?;
                }
                let ttl = match record {
                    Some(record) if ttl.is_kept() => context.with_kept_ttl(op.key, record, there)?.ttl,
                    _ => ttl,
                };
                Ok(Prepared::Go(context.info.ttl_ms(ttl, context.now)))
            }
        }
    }
}

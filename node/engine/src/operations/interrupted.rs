//! Completes writes whose row was stored, but whose effect was lost with their primary. They are applied under their own
//! operation ids, so that a retry gets its result instead of being applied twice (rule S4).

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ringhold_model::{
    OpId, Version,
    value::Kind,
    wire::{Action, Fault, NewRecord, PointRequest},
};

use super::{
    change::{StagedChange, StagedWrite},
    context::RequestContext,
    increment::incremented,
    lookups::Lookups,
    stage::Stage,
};
use crate::{
    replica::Admission,
    table::{Engine, Executed, KeptResult, Now, Outcome, Staged},
};

/// The writes that a row names as its makers.
#[derive(Clone, Debug)]
pub enum Interrupted {
    /// The row names none.
    Unknown,
    /// A set or swap.
    Set(OpId),
    /// An increment. The bytes are the row's value.
    Increment(OpId, Vec<u8>),
    /// A change of the TTL.
    Touch(OpId),
    /// Any writes, with the [encoded results](StagedChange::encoded_results).
    Results(Box<str>),
}

impl Engine {
    /// Replaces the live record with the version `base` by the record of a newer row. `request` has one set of that record, whose
    /// id is used if the router no longer waits for the row's last write. No quota applies, because the old row is gone.
    pub fn complete_interrupted(
        &self,
        request: &PointRequest<'_>,
        base: Option<Version>,
        interrupted: Interrupted,
        now: Now,
    ) -> Executed {
        self.executed(request, now, |context, waits| {
            let [op] = &request.ops[..] else { return Err(Fault::Malformed) };
            let Action::Set { n, record } = &op.action else { return Err(Fault::Malformed) };
            let mut context = RequestContext { ignores_quota: true, loaded: Some(&[]), ..context };
            let mut staged = Staged { base, ..Staged::of(None) };
            let mut stage = Stage { engine: self, context: &context, op, staged: &mut staged };
            stage.set(record)?;
            let (item, version) = (stage.item(), Version::default());
            let ttl_ms = item.as_ref().map_or(Some(0), |item| item.ttl_ms);
            let stored =
                Outcome::Stored { version, ttl_ms, strategy: context.info.strategy(record.strategy), copies: 0 };
            // This node does not know which responses those routers have received.
            let foreign = RequestContext { lowest_open: 0, ..context.clone() };
            let mut writes = match interrupted {
                Interrupted::Unknown => Vec::new(),
                Interrupted::Set(id) => vec![self.staged_write(&foreign, id, stored.clone())],
                Interrupted::Touch(id) => vec![self.staged_write(&foreign, id, Outcome::Touched { version, ttl_ms })],
                Interrupted::Increment(id, value) => {
                    let block = item.map(|item| item.block.with_value(&value));
                    let sum = incremented(block.as_ref(), 0, 0, &NewRecord::new(&[], Kind::String)).ok();
                    let counted = sum.map(|sum| Outcome::Counted { value: sum.value, version, ttl_ms, copies: 0 });
                    counted.map(|outcome| self.staged_write(&foreign, id, outcome)).into_iter().collect()
                }
                Interrupted::Results(encoded) => {
                    let write = |kept| StagedWrite { kept, outcome: stored.clone(), lookups: Lookups::NONE };
                    KeptResult::decode(&STANDARD.decode(&*encoded).unwrap_or_default()).into_iter().map(write).collect()
                }
            };
            {
                let shard = &mut *self.shard_of(op.hash).lock();
                let part = context.check_serves(self, shard, op)?;
                let operations = &mut shard.parts[part].range.operations;
                let mut is_settled = |id| {
                    matches!(
                        operations.admit(id, 0, now.mono_ms),
                        Admission::Known(_) | Admission::Refused(Fault::Unknown)
                    )
                };
                writes.retain(|write| !is_settled(write.kept.op.id));
            }
            match writes.last() {
                Some(last) => (context.router, context.lowest_open) = (last.kept.op.id.router, 0),
                None => writes.push(self.staged_write(&context, OpId { router: context.router, n: *n }, stored)),
            }
            context.tier = record.form.stub.map(|stub| stub.tier);
            self.apply_change(&context, op, &mut StagedChange { staged, writes, former_size: 0, plain: None }, waits)
        })
    }
}

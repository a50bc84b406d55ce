//! The entry point for requests on single keys. It dispatches each operation to `reads`, `write`, `delete`, `touch`,
//! `run` or `transact`.

use std::iter;

use ringhold_model::{
    OpId,
    wire::{Action, Fault, NewRecord, PointOp, PointRequest, Step},
};

use super::{
    context::{RequestContext, Waits},
    deferred::Deferred,
    stub_write::StubWrite,
    transact::TransactionStep,
    write::WriteKind,
};
use crate::table::{Access, Engine, Executed, Now, Outcome, PrefetchTarget, ROUND, Tickets, Turn};

/// The options in which the variants of `Engine::execute` differ. They are copied into the [`RequestContext`], which
/// documents each of them.
#[derive(Default)]
struct Mode<'a> {
    stub_write: Option<&'a StubWrite<'a>>,
    is_restored: bool,
    turn: Option<Turn>,
    waited_ms: u64,
}

impl Engine {
    /// Executes a request's operations in order and returns one outcome for each.
    ///
    /// The caller must ensure that the engine's view is at least as new as the request's. This blocks only on shard
    /// locks.
    pub fn execute(&self, request: &PointRequest<'_>, now: Now) -> Executed {
        self.run(request, Mode::default(), now)
    }

    /// Like [`Engine::execute`], for a request that has waited for a held key. `turn` is its place in that key's queue.
    pub fn execute_in_turn(&self, request: &PointRequest<'_>, turn: Turn, now: Now) -> Executed {
        self.execute_after_wait(request, turn, 0, now)
    }

    /// Like [`Engine::execute_in_turn`], but the holds that the request acquires end `waited_ms` earlier.
    pub fn execute_after_wait(&self, request: &PointRequest<'_>, turn: Turn, waited_ms: u64, now: Now) -> Executed {
        self.run(request, Mode { turn: Some(turn), waited_ms, ..Mode::default() }, now)
    }

    /// Like [`Engine::execute`], for a request with a single write whose value has been stored in an external backend.
    ///
    /// Fails with [`Fault::NotCommitted`], and changes nothing, if the key's record has changed since the value was
    /// computed.
    pub fn write_stub(&self, request: &PointRequest<'_>, stub_write: &StubWrite<'_>, now: Now) -> Executed {
        self.run(request, Mode { stub_write: Some(stub_write), ..Mode::default() }, now)
    }

    /// Executes the writes that rebuild the in-memory records of a backend's rows, without checking the lease or the
    /// replica count, because no client can see them yet. The caller must ensure that their ranges have no other
    /// member, so that the writes need no replication.
    pub fn restore(&self, request: &PointRequest<'_>, now: Now) -> Vec<Outcome> {
        self.run(request, Mode { is_restored: true, ..Mode::default() }, now).outcomes
    }

    fn run(&self, request: &PointRequest<'_>, mode: Mode<'_>, now: Now) -> Executed {
        let Mode { stub_write, is_restored, turn, waited_ms } = mode;
        let view = self.view.load();
        let Some(info) = view.space(request.namespace, request.backend) else {
            let outcomes = request.ops.iter().map(|_| Outcome::Failed(Fault::UnknownNamespace)).collect();
            return Executed { outcomes, commit: None };
        };
        let context = RequestContext {
            stub_write,
            is_restored,
            turn,
            waited_ms,
            ..RequestContext::of(request, &view, info, now)
        };
        self.shared.stored_replies.drop_received(request.router, request.lowest_open);
        let mut executed = match request.ops.len() > 1 && request.ops.iter().all(|op| op.action.is_read()) {
            true => Executed { outcomes: self.read_all(&context, &request.ops), commit: None },
            false => self.run_in_order(&context, request),
        };
        for (op, outcome) in iter::zip(&request.ops, &mut executed.outcomes) {
            match &op.action {
                Action::Pick(pick) => self.pick_members(&context, pick, outcome),
                Action::Query(program) => self.finish_query(&context, op, program, outcome),
                Action::Transact { step, .. } => {
                    if let Step::Read { pick: Some(pick), .. } = &**step {
                        self.pick_members(&context, pick, outcome);
                    }
                }
                _ => {}
            }
        }
        executed
    }

    #[inline(always)]
    fn run_in_order(&self, context: &RequestContext<'_>, request: &PointRequest<'_>) -> Executed {
        let (mut deferred, mut tickets) = (Deferred::default(), Tickets::default());
        let mut superseded = request.retry.then(|| self.superseded(request));
        let mut ordered = |(at, op): (usize, &PointOp<'_>)| {
            if at % ROUND == 0 && request.ops.len() > 1 {
                let target = |later: usize| {
                    PrefetchTarget::key(Access::Write, context.info.number, request.ops[at + later].hash)
                };
                self.prefetch_round(ROUND.min(request.ops.len() - at), target);
            }
            if let Some(outcome) = superseded.as_mut().and_then(|outcomes| outcomes.remove(&at)) {
                return outcome;
            }
            if let Some(fault) = deferred.behind(op.hash) {
                return Outcome::Failed(fault);
            }
            let outcome = self.execute_one(context, op, &mut Waits { tickets: &mut tickets, at: at as u32 });
            let outcome = outcome.unwrap_or_else(Outcome::Failed);
            deferred.note(op.hash, &outcome);
            outcome
        };
        let outcomes = request.ops.iter().enumerate().map(&mut ordered).collect();
        Executed { outcomes, commit: tickets.commit() }
    }

    fn execute_one(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        match &op.action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest | Action::Query(_) => self.read(context, op),
            Action::Set { n, record } => self.store(context, op, *n, record, WriteKind::Set, waits),
            Action::Swap { n, record } => self.store(context, op, *n, record, WriteKind::Swap, waits),
            Action::Increment { n, by, initial, record } => {
                self.store(context, op, *n, record, WriteKind::Increment { by: *by, initial: *initial }, waits)
            }
            Action::Edit { n, edit } => self.with_sealed_edit(context.info, op.key, edit, |edit| {
                let record = NewRecord { when: edit.when.clone(), ..NewRecord::new(&[], edit.kind) };
                self.store(context, op, *n, &record, WriteKind::Edit(edit), waits)
            }),
            Action::Delete { n, when } => self.delete(context, op, *n, when, waits),
            Action::Touch { n, ttl, when } => self.touch(context, op, *n, *ttl, when, waits),
            Action::Claim { n, seen, lease_ms } => self.claim(context, op, *n, (*seen, *lease_ms), waits),
            Action::Run { n, program, when } => {
                self.run_program(context, op, OpId { router: context.router, n: *n }, (program, when), waits)
            }
            &Action::Transact { n, transaction, acquires, ref step } => {
                let id = OpId { router: context.router, n };
                self.transact(context, op, TransactionStep { id, transaction, acquires, step }, waits)
            }
        }
    }
}

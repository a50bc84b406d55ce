//! The entry point for requests on single keys. It dispatches each operation to `reads`, `write`, `delete`, `touch`,
//! `run` or `transact`.

use ringhold_model::{
    OpId,
    wire::{Action, Fault, NewRecord, PointOp, PointRequest},
};

use super::{
    context::{RequestContext, Waits},
    slices::Execution,
    stub_write::StubWrite,
    transact::TransactionStep,
    write::WriteKind,
};
use crate::table::{Engine, Executed, Now, Outcome, Turn};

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
        let mut execution = Execution::default();
        let commit = self.continue_request(&context, request, &mut execution, &|| false).commit;
        Executed { outcomes: execution.outcomes, commit }
    }

    pub(super) fn execute_one(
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

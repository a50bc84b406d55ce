//! Dispatches one operation to `reads`, `write`, `delete`, `change`, `claim`, `run` or `transact`.

use ringhold_model::{
    OpId,
    wire::{Action, Fault, NewRecord, PointOp},
};

use super::{
    context::{RequestContext, Waits},
    transaction_step::TransactionStep,
    write::WriteKind,
};
use crate::table::{Engine, Outcome};

impl Engine {
    pub(super) fn execute_one(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        match &op.action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest | Action::PeekLatest | Action::Query(_) => {
                self.read(context, op)
            }
            Action::Set { n, record } => self.store(context, op, *n, record, WriteKind::Set, waits),
            Action::Swap { .. } | Action::Touch { .. } => self.change_in_memory(context, op, waits),
            Action::Increment { n, by, initial, record } => {
                self.store(context, op, *n, record, WriteKind::Increment { by: *by, initial: *initial }, waits)
            }
            Action::Edit { n, edit } => self.with_sealed_edit(context.info, op.key, edit, |edit| {
                let record = NewRecord { when: edit.when.clone(), ..NewRecord::new(&[], edit.kind) };
                self.store(context, op, *n, &record, WriteKind::Edit(edit), waits)
            }),
            Action::Delete { n, when } => self.delete(context, op, *n, when, waits),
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

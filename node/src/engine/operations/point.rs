//! Reads and writes of single keys, by frames. What reads do is in `reads`, what writes do in `write` and `small`.

use std::iter;

use ringhold_model::wire::{Action, Fault, NewRecord, PointOp, PointRequest};

use super::{
    frame::{Frame, Waits},
    stub_write::StubWrite,
    write::Kind,
};
use crate::engine::table::{Access, Engine, Executed, Now, Outcome, ROUND, Tickets, Wanted};

impl Engine {
    /// Does the operations of a frame in order; one outcome each.
    ///
    /// The caller has made sure that the engine's view is at least the request's. Never blocks beyond the shards' locks.
    pub fn execute(&self, request: &PointRequest<'_>, now: Now) -> Executed {
        let mut executed = self.run(request, None, false, now);
        let space = (request.namespace, request.backend);
        let outcomes = iter::zip(&request.ops, &mut executed.outcomes);
        outcomes.for_each(|(op, outcome)| self.pick_members(space, op, outcome, now));
        executed
    }

    /// Does the one operation of a frame as [`Engine::execute`] would, with a value that a backend outside keeps.
    ///
    /// Fails with [`Fault::NotCommitted`], and changes nothing, when another record is there by now than the one given.
    pub fn write_stub(&self, request: &PointRequest<'_>, stub_write: &StubWrite<'_>, now: Now) -> Executed {
        self.run(request, Some(stub_write), false, now)
    }

    /// Does the operations of a frame without a lease and whatever copies there are to be: nobody is told of them yet. The caller has
    /// made sure that their ranges have no other member, so that nothing of it goes into a history.
    pub fn restore(&self, request: &PointRequest<'_>, now: Now) -> Vec<Outcome> {
        self.run(request, None, true, now).outcomes
    }

    fn run(
        &self,
        request: &PointRequest<'_>,
        stub_write: Option<&StubWrite<'_>>,
        is_restored: bool,
        now: Now,
    ) -> Executed {
        let view = self.view.load();
        let Some(info) = view.space(request.namespace, request.backend) else {
            let outcomes = request.ops.iter().map(|_| Outcome::Failed(Fault::UnknownNamespace)).collect();
            return Executed { outcomes, commit: None };
        };
        let frame = Frame { stub_write, is_restored, ..Frame::of(request, &view, info, now) };
        self.previous.answered(request.router, request.lowest_open);
        if request.ops.len() > 1 && request.ops.iter().all(|op| op.action.is_read()) {
            return Executed { outcomes: self.read_all(&frame, &request.ops), commit: None };
        }
        // Keys with an operation that the router will send again: later ones on them wait for it, or they would overtake it.
        let mut held: Vec<u64> = Vec::new();
        let mut tickets = Tickets::default();
        let mut superseded = request.retry.then(|| self.superseded(request));
        let mut ordered = |(at, op): (usize, &PointOp<'_>)| {
            if at % ROUND == 0 && request.ops.len() > 1 {
                let wanted = |later: usize| Wanted::key(Access::Write, info.number, request.ops[at + later].hash);
                self.look_ahead(ROUND.min(request.ops.len() - at), wanted);
            }
            if let Some(outcome) = superseded.as_mut().and_then(|outcomes| outcomes.remove(&at)) {
                return outcome;
            }
            if held.contains(&op.hash) {
                return Outcome::Failed(Fault::Busy);
            }
            self.one(&frame, op, &mut Waits { tickets: &mut tickets, at: at as u32 }).unwrap_or_else(|fault| {
                if fault.is_retryable() {
                    held.push(op.hash);
                }
                Outcome::Failed(fault)
            })
        };
        let outcomes = request.ops.iter().enumerate().map(&mut ordered).collect();
        Executed { outcomes, commit: tickets.commit() }
    }

    fn one(&self, frame: &Frame<'_>, op: &PointOp<'_>, waits: &mut Waits<'_>) -> Result<Outcome, Fault> {
        match &op.action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest => self.read(frame, op),
            Action::Set { n, record } => self.store(frame, op, *n, record, Kind::Set, waits),
            Action::Swap { n, record } => self.store(frame, op, *n, record, Kind::Swap, waits),
            Action::Increment { n, by, initial, record } => {
                self.store(frame, op, *n, record, Kind::Increment { by: *by, initial: *initial }, waits)
            }
            Action::Edit { n, edit } => self.with_kept(frame.info, op.key, edit, |edit| {
                let record = NewRecord { when: edit.when.clone(), ..NewRecord::new(&[], edit.kind) };
                self.store(frame, op, *n, &record, Kind::Edit(edit), waits)
            }),
            Action::Delete { n, when } => self.delete(frame, op, *n, when, waits),
            Action::Touch { n, ttl, when } => self.retime(frame, op, *n, *ttl, when, waits),
            Action::Claim { n, seen, lease_ms } => self.claim(frame, op, *n, (*seen, *lease_ms), waits),
        }
    }
}

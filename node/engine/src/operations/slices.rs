//! Executes a request in slices, so that an expensive request neither blocks its worker nor delays other tenants.
//!
//! A slice ends between two operations when its time is over, or before an operation that is too expensive for a worker.
//! Each slice is atomic only per operation, like a whole request. Operations on one key stay in order across slices.

use ringhold_model::wire::{Action, Fault, Pick, PointOp, PointOptions, PointRequest, Step};

use super::{
    context::{RequestContext, Spent, Waits},
    deferred::Deferred,
    work::{Place, Work, is_expensive},
};
use crate::table::{Access, Commit, Engine, Now, Outcome, PrefetchTarget, ROUND, Tickets, Turn};

/// The size in bytes up to which storing a string takes too little time to read the clock afterwards.
const CHEAP_VALUE_BYTES_MAX: usize = 4 << 10;

/// The progress of a request that is executed in slices.
#[derive(Debug, Default)]
pub struct Execution {
    /// The outcomes of the operations so far.
    pub outcomes: Vec<Outcome>,
    deferred: Deferred,
    /// The total size of the replies of the programs so far.
    reply_bytes: usize,
    /// Whether the last outcome is a record that its operation has read, but not yet evaluated.
    is_unfinished: bool,
    /// The request's place in the queue of a held key, and the milliseconds that it has waited there.
    waited: Option<(Turn, u64)>,
    is_warm_up: bool,
}

/// The result of one slice.
#[derive(Debug)]
pub struct Slice {
    /// The commit of the slice's writes, which must be awaited and applied to the outcomes before responding (rule S5).
    pub commit: Option<Commit>,
    /// The place at which the request must continue, or `None` if all operations have an outcome.
    pub next: Option<Place>,
}

impl Execution {
    /// Starts a request with the options that its router has sent.
    #[inline]
    pub fn with(options: PointOptions) -> Self {
        Self { is_warm_up: options.is_warm_up, ..Self::default() }
    }

    /// Starts a request that has waited for a held key. `turn` is its place in that key's queue, and the holds that it
    /// acquires end `waited_ms` earlier.
    pub fn after_wait(turn: Turn, waited_ms: u64) -> Self {
        Self { waited: Some((turn, waited_ms)), ..Self::default() }
    }

    /// Returns the request's place in the queue of a held key, and the milliseconds that it has waited.
    #[inline]
    pub(super) fn wait(&self) -> (Option<Turn>, u64) {
        self.waited.map_or((None, 0), |(turn, waited_ms)| (Some(turn), waited_ms))
    }

    /// Returns a new execution with the same options and the same place in a queue, for some of the operations.
    pub fn for_part(&self) -> Self {
        Self { waited: self.waited, is_warm_up: self.is_warm_up, ..Self::default() }
    }

    /// Counts the replies that earlier parts of the request have produced.
    pub fn after(self, spent: &Spent) -> Self {
        Self { reply_bytes: spent.reply_bytes(), ..self }
    }

    /// Returns whether any operation has its final outcome.
    pub fn has_progress(&self) -> bool {
        self.outcomes.len() > usize::from(self.is_unfinished)
    }

    /// Fails the operations that have not begun.
    pub fn refuse_rest(&mut self, request: &PointRequest<'_>, fault: &Fault) {
        if std::mem::take(&mut self.is_unfinished) {
            self.outcomes.pop();
        }
        for op in &request.ops[self.outcomes.len()..] {
            self.outcomes.push(Outcome::Failed(self.deferred.behind(op.hash).unwrap_or_else(|| fault.clone())));
        }
    }
}

impl Engine {
    /// Continues a request until `is_over` returns true or the next operation is too expensive for `place`. A slice on a
    /// thread completes at least one operation.
    ///
    /// The caller must ensure that the engine's view is at least as new as the request's.
    pub fn execute_slice(
        &self,
        request: &PointRequest<'_>,
        execution: &mut Execution,
        (place, is_over): (Place, &dyn Fn() -> bool),
        now: Now,
    ) -> Slice {
        let view = self.view.load();
        let Some(info) = view.space(request.namespace, request.backend) else {
            execution.refuse_rest(request, &Fault::UnknownNamespace);
            return Slice { commit: None, next: None };
        };
        let (turn, waited_ms) = execution.wait();
        let context = RequestContext {
            turn,
            waited_ms,
            is_warm_up: execution.is_warm_up,
            work: Work::at(Some(place)),
            ..RequestContext::of(request, &view, info, now)
        };
        self.continue_request(&context, request, execution, is_over)
    }

    #[inline(always)]
    pub(super) fn continue_request(
        &self,
        context: &RequestContext<'_>,
        request: &PointRequest<'_>,
        execution: &mut Execution,
        is_over: &dyn Fn() -> bool,
    ) -> Slice {
        self.shared.stored_replies.drop_received(request.router, request.lowest_open);
        let is_plain_read =
            |op: &PointOp<'_>| matches!(op.action, Action::Get | Action::Peek | Action::Latest | Action::PeekLatest);
        if request.ops.len() > 1 && request.ops.iter().all(is_plain_read) {
            execution.outcomes = self.read_all(context, &request.ops);
            return Slice { commit: None, next: None };
        }
        context.reply_bytes.set(execution.reply_bytes);
        let mut tickets = Tickets::default();
        let next = self.run_in_order(context, request, execution, &mut tickets, is_over);
        execution.reply_bytes = context.reply_bytes.get();
        Slice { commit: tickets.commit(), next }
    }

    #[inline(always)]
    fn run_in_order(
        &self,
        context: &RequestContext<'_>,
        request: &PointRequest<'_>,
        Execution { outcomes, deferred, is_unfinished, .. }: &mut Execution,
        tickets: &mut Tickets,
        is_over: &dyn Fn() -> bool,
    ) -> Option<Place> {
        let ops = &request.ops[..];
        let mut superseded = request.retry.then(|| self.superseded(request));
        let mut unfinished = outcomes.pop_if(|_| std::mem::take(is_unfinished));
        let first = outcomes.len();
        if outcomes.capacity() == 0 {
            *outcomes = Vec::with_capacity(ops.len());
        }
        for (at, op) in ops.iter().enumerate().skip(first) {
            if (at - first) % ROUND == 0 && ops.len() > 1 {
                let target =
                    |later: usize| PrefetchTarget::key(Access::Write, context.info.number, ops[at + later].hash);
                self.prefetch_round(ROUND.min(ops.len() - at), target);
            }
            if let Some(outcome) = superseded.as_mut().and_then(|outcomes| outcomes.remove(&at)) {
                outcomes.push(outcome);
                continue;
            }
            if let Some(fault) = deferred.behind(op.hash) {
                outcomes.push(Outcome::Failed(fault));
                continue;
            }
            let is_cheap = is_cheap(&op.action);
            if !is_cheap && let Some(fault) = transaction_refusal(ops, outcomes) {
                outcomes.push(Outcome::Failed(fault.clone()));
                continue;
            }
            if !is_cheap && !context.work.begin(is_expensive(&op.action)) {
                return Some(Place::Thread);
            }
            let waits = &mut Waits { tickets, at: at as u32 };
            let execute = || self.execute_one(context, op, waits).unwrap_or_else(Outcome::Failed);
            let mut outcome = unfinished.take().unwrap_or_else(execute);
            if !is_cheap && context.work.needs_thread() {
                return Some(Place::Thread);
            }
            deferred.note(op.hash, &outcome);
            if !is_cheap {
                self.evaluate_read(context, op, &mut outcome);
                *is_unfinished = context.work.needs_thread();
            }
            outcomes.push(outcome);
            if *is_unfinished {
                return Some(Place::Thread);
            }
            if (!is_cheap || (at + 1) % ROUND == 0)
                && at + 1 < ops.len()
                && !is_clock_for(op, &ops[at + 1])
                && is_over()
            {
                return Some(Place::Worker);
            }
        }
        None
    }

    /// Replaces the record that an operation has read with the members or replies that it asks for. The outcome stays as
    /// it is if that needs a thread.
    pub(super) fn evaluate_read(&self, context: &RequestContext<'_>, op: &PointOp<'_>, outcome: &mut Outcome) {
        match &op.action {
            Action::Pick(pick) => self.pick_members(context, pick, outcome),
            Action::Query(program) => self.finish_query(context, op, program, outcome),
            Action::Transact { step, .. } => {
                if let Step::Read { pick: Some(pick), .. } = &**step {
                    self.pick_members(context, pick, outcome);
                }
            }
            _ => {}
        }
    }
}

/// Returns whether an action takes about a microsecond, whatever its key holds.
#[inline]
fn is_cheap(action: &Action<'_>) -> bool {
    match action {
        Action::Get | Action::Peek | Action::Latest | Action::PeekLatest => true,
        Action::Set { record, .. } => record.value.len() <= CHEAP_VALUE_BYTES_MAX && !record.data_type.is_structure(),
        _ => false,
    }
}

/// Returns the fault of the last operation if that has ended the transaction of the next one, which then need not build its value.
#[inline]
fn transaction_refusal<'a>(ops: &[PointOp<'_>], outcomes: &'a [Outcome]) -> Option<&'a Fault> {
    let Outcome::Failed(fault @ (Fault::OverQuota(_) | Fault::TransactionTooLarge { .. })) = outcomes.last()? else {
        return None;
    };
    let staging = |at: usize| match &ops[at].action {
        Action::Transact { transaction, step, .. } if !step.is_commit() => Some(*transaction),
        _ => None,
    };
    (staging(outcomes.len() - 1)? == staging(outcomes.len())?).then_some(fault)
}

/// Returns whether `op` reads the clock for the read that follows it. The router adds that read's TTL to the clock to get
/// the exact deadline, so both must run in one slice, at the same instant.
fn is_clock_for(op: &PointOp<'_>, next: &PointOp<'_>) -> bool {
    let is_clock = |action: &Action<'_>| match action {
        Action::Transact { step, .. } => matches!(**step, Step::Read { pick: Some(Pick::Nothing), .. }),
        action => matches!(action, Action::Pick(Pick::Nothing)),
    };
    op.hash == next.hash && is_clock(&op.action) && !is_clock(&next.action)
}

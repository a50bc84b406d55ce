//! What comes back from a node, and what follows for the operations that it did not do.

use std::{collections::HashMap, time::Duration};

use ringhold_model::{
    NodeId,
    wire::{Fault, Outcome},
};
use ringhold_rpc::CallError;
use tokio::time::Instant;

use super::{RetryLoop, is_away_at};
use crate::cache::{
    Applied, Failure, Item, OwnedOutcome, Reason, WhenHeld,
    dispatch::{
        flight::Flight,
        nodes::NodeConnection,
        pending::Phase,
        reply::Reply,
        verdict::{Next, Verdict},
    },
};

/// How long an operation keeps trying when no other member can take the range over: a restart in place is bridged, a dead
/// machine is reported soon enough for the client to go to its source.
const LONELY_PATIENCE: Duration = Duration::from_millis(1_000);
/// The pause where the budget does not allow a shorter one.
const PAUSE_UNPAID: Duration = Duration::from_millis(100);

impl RetryLoop<'_> {
    /// Takes a node's answer, or the lack of one, for the operations of a call.
    pub(super) fn land(&mut self, flight: Flight, outcome: Result<Reply, CallError>) {
        flight.at.iter().for_each(|at| self.ops[*at].calls -= 1);
        let refused = outcome.and_then(|reply| self.take_results(&flight, reply));
        match refused {
            Ok(refused) => self.refuse(&flight, refused),
            Err(error) => {
                let (overtaken, newest): (Vec<_>, Vec<_>) =
                    flight.at.iter().partition(|at| self.is_overtaken(**at, &flight));
                self.fail(&flight.process, &newest, &error, flight.is_retry);
                overtaken.into_iter().for_each(|at| self.pass_over(at));
            }
        }
    }

    /// Whether the flight carried a write that was sent to the range's next primary since. What was done travels with the range, so
    /// both know of it. A refusal does not: the next primary may do what the former one refused, so only its word counts (rule S4).
    fn is_overtaken(&self, at: usize, flight: &Flight) -> bool {
        let op = &self.ops[at];
        !op.is_read && op.sent_view > flight.view
    }

    /// Nothing follows from a former primary's refusal, unless nobody else is left who could tell.
    fn pass_over(&mut self, at: usize) {
        let op = &self.ops[at];
        if op.phase == Phase::Away && op.calls == 0 {
            self.put_off(at, &Verdict::of_former(), None);
        }
    }

    /// Settles what the node did; answers what it did not do.
    fn take_results(&mut self, flight: &Flight, mut reply: Reply) -> Result<Vec<(usize, Fault)>, CallError> {
        let mut results = flight.at.iter().map(|_| reply.take()).collect::<Result<Vec<_>, _>>()?;
        self.refuse_reads_together(flight, &mut results);
        let mut refused = Vec::new();
        for (place, (at, result)) in flight.at.iter().zip(&results).enumerate() {
            // A later write of the key was committed, so the next primary must not execute this one any more.
            let is_final = || {
                let mut later = flight.at.iter().zip(&results).skip(place + 1);
                !matches!(result, Outcome::Failed(_))
                    && later.any(|(other, result)| self.ops[*other].hash == self.ops[*at].hash && !is_refusal(result))
            };
            match result {
                // The replica does not know the transaction that the primary has reported meanwhile.
                _ if flight.any_copy && self.ops[*at].is_held => self.pass_over(*at),
                result if is_refusal(result) && self.is_overtaken(*at, flight) && !is_final() => self.pass_over(*at),
                Outcome::Failed(fault) => refused.push((*at, fault.clone())),
                result => {
                    if flight.any_copy && self.ops[*at].phase != Phase::Settled {
                        self.batch.on.counters.copy_reads.inc();
                    }
                    self.settle(*at, result.map(Item::clone, Failure::from_fault));
                }
            }
        }
        Ok(refused)
    }

    /// Repeats all reads of a key when one of them has to be repeated, or an earlier read could return a newer value than a later one.
    fn refuse_reads_together(&self, flight: &Flight, results: &mut [Outcome<Item>]) {
        let mut faults = HashMap::new();
        for (at, result) in flight.at.iter().zip(&mut *results).filter(|(at, _)| self.ops[**at].is_read) {
            // The router repeats a declined read by itself, and the reads behind it after that.
            match (faults.get(&self.ops[*at].hash), &*result) {
                (Some(fault), _) => *result = Outcome::Failed(Fault::clone(fault)),
                (None, Outcome::Failed(fault)) if fault.is_declined() => {
                    _ = faults.insert(self.ops[*at].hash, fault.clone())
                }
                _ => {}
            }
        }
        faults.clear();
        for (at, result) in flight.at.iter().zip(&*results) {
            if let Outcome::Failed(fault) = result
                && self.ops[*at].is_read
                && fault.is_retryable()
            {
                faults.insert(self.ops[*at].hash, fault.clone());
            }
        }
        for (at, result) in flight.at.iter().zip(results) {
            if let Some(fault) = faults.get(&self.ops[*at].hash).filter(|_| self.ops[*at].is_read) {
                *result = Outcome::Failed(fault.clone());
            }
        }
    }

    fn refuse(&mut self, flight: &Flight, refused: Vec<(usize, Fault)>) {
        let verdict = |(at, fault): (usize, Fault)| (at, Verdict::of_fault(&fault, flight.is_retry));
        let refused: Vec<(usize, Verdict)> = refused.into_iter().map(verdict).collect();
        if refused.iter().any(|(_, verdict)| verdict.is_failure()) {
            flight.process.health.failed(Instant::now());
        }
        for (at, verdict) in refused {
            self.put_off(at, &verdict, Some(flight.process.node));
        }
    }

    /// A call that failed as a whole.
    pub(super) fn fail(&mut self, process: &NodeConnection, ops: &[usize], error: &CallError, is_retry: bool) {
        let verdict = Verdict::of_error(error, is_retry);
        if matches!(error, CallError::Fault(_)) {
            process.health.answered();
        }
        if verdict.is_failure() {
            process.health.failed(Instant::now());
        }
        for at in ops {
            self.put_off(*at, &verdict, Some(process.node));
        }
    }

    /// Decides what is done next for an operation that `node` did not do.
    pub(super) fn put_off(&mut self, at: usize, verdict: &Verdict, node: Option<NodeId>) {
        let is_late = self.batch.scope.deadline.has_passed();
        let op = &mut self.ops[at];
        if op.phase == Phase::Settled {
            return;
        }
        let is_last = op.calls == 0;
        let is_final = verdict.next == Next::Held && self.batch.ops.when_held() == WhenHeld::Fail;
        if verdict.next == Next::Settle || is_final {
            // Another node may know more.
            if is_last || !verdict.may_be_done {
                self.settle_failed(at, verdict.reason.clone(), verdict.may_be_done);
            }
            return;
        }
        if verdict.may_be_done {
            op.may_have_been_executed();
        }
        if is_late {
            if is_last {
                self.give_up(at);
            }
            return;
        }
        op.why = Some(verdict.reason.clone());
        let was_held = std::mem::replace(
            &mut op.is_held,
            verdict.next == Next::Held || self.batch.ops.when_held() == WhenHeld::WaitAtOnce,
        );
        match verdict.next {
            Next::Held if !was_held => {
                self.batch.on.view.recent_holds.note(self.batch.scope.namespace);
                self.make_ready(at);
            }
            Next::WithView(index) if index > self.view.index() => {
                op.phase = Phase::Behind(index);
                self.wake_at(self.batch.scope.deadline.instant());
            }
            Next::WithView(_) if op.sent_view < self.view.index() => self.make_ready(at),
            next => {
                if !self.goes_elsewhere(at, next, node) {
                    self.rest(at, next);
                }
            }
        }
    }

    /// Whether a read goes to another member at once.
    fn goes_elsewhere(&mut self, at: usize, next: Next, node: Option<NodeId>) -> bool {
        let op = &mut self.ops[at];
        let (route, reads) = (self.view.route(op.hash), self.batch.scope.reads);
        if next == Next::Spared || !op.may_go_elsewhere(route, reads) {
            return false;
        }
        if let Some(node) = node {
            op.was_tried_at(node, route);
        }
        let has_it = |node| is_away_at(&self.flights, at, node);
        let is_left = op.target(route, reads, has_it, |_| false).is_some();
        // In place of a node that does not serve it is a route, and so it is to the primary, which would have been the first; all
        // else is a further call.
        let is_route = matches!(next, Next::Unreachable | Next::Elsewhere) || op.is_new_to_primary();
        let goes = is_left && (is_route || self.pays());
        if goes {
            self.make_ready(at);
        }
        goes
    }

    pub(super) fn rest(&mut self, at: usize, next: Next) {
        if next == Next::Spared && !self.pays() {
            self.batch.on.counters.exhausted.inc();
            if self.ops[at].calls == 0 {
                self.give_up(at);
            }
            return;
        }
        let route = self.view.route(self.ops[at].hash);
        let is_lonely = match next {
            Next::Unreachable | Next::Elsewhere => route.copies().is_empty(),
            Next::WithCopies => route.copies().is_empty() && !route.is_filling,
            Next::Spared => true,
            Next::Settle | Next::WithView(_) | Next::Soon | Next::Held => false,
        };
        let op = &mut self.ops[at];
        if !is_lonely {
            op.lonely_since = None;
        } else if op.calls == 0 {
            let now = Instant::now();
            let end = *op.lonely_since.get_or_insert(now) + LONELY_PATIENCE;
            if now >= end {
                return self.give_up(at);
            }
            self.wake_at(end);
        }
        let op = &mut self.ops[at];
        op.phase = Phase::Resting;
        op.forget_tries();
        self.pause(next);
    }

    /// One pause for all that rests by the present event. Nothing is sent to a node that cannot be reached, so trying it again
    /// soon costs nothing.
    fn pause(&mut self, next: Next) {
        if self.pause_end.is_none() {
            let is_short = next == Next::Unreachable || self.pays();
            let pause = if is_short { self.backoff.pause() } else { PAUSE_UNPAID };
            self.pause_end = Some(Instant::now() + pause);
        }
        if let Some(end) = self.pause_end {
            self.wake_at(end);
        }
    }

    /// Gives up on an operation: time is up, or waiting longer does not help.
    pub(super) fn give_up(&mut self, at: usize) {
        let op = &self.ops[at];
        let (reason, may_be_done) = (op.why.clone().unwrap_or(Reason::DeadlinePassed), op.may_be_done);
        self.settle_failed(at, reason, may_be_done);
    }

    fn settle_failed(&mut self, at: usize, reason: Reason, may_be_done: bool) {
        let applied = if may_be_done { Applied::Unknown } else { Applied::No };
        let failure = Failure { reason, applied };
        if failure.is_declined() {
            // The router runs a declined operation by itself. Later ones on its key that have not been sent must not overtake it.
            let hash = self.ops[at].hash;
            for later in at + 1..self.ops.len() {
                let op = &self.ops[later];
                if op.hash == hash && op.calls == 0 && !op.may_be_done {
                    self.settle(later, Outcome::Failed(failure.clone()));
                }
            }
        }
        self.settle(at, Outcome::Failed(failure));
    }

    fn settle(&mut self, at: usize, outcome: OwnedOutcome) {
        let op = &mut self.ops[at];
        if op.phase != Phase::Settled {
            op.phase = Phase::Settled;
            self.outcomes[at] = Some(outcome);
            self.unsettled -= 1;
            self.has_ready |= self.has_blocked;
        }
    }
}

/// Whether a write had no effect.
fn is_refusal(result: &Outcome<Item>) -> bool {
    matches!(
        result,
        Outcome::Conflict(_)
            | Outcome::Deleted { found: false }
            | Outcome::Edited { added: 0, changed: 0, removed: 0, .. }
            | Outcome::Ran { has_written: false, .. }
            | Outcome::Miss
            | Outcome::Failed(_)
    )
}

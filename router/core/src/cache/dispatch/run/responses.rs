//! Handles the nodes' responses in the retry loop: settles the operations that succeeded, and schedules retries for the
//! others.

use std::{collections::HashMap, time::Duration};

use ringhold_model::{
    NodeId,
    wire::{Fault, Outcome},
};
use ringhold_rpc::{CallError, Deadline, overload::Limit};
use tokio::time::Instant;

use super::{RetryLoop, is_in_flight_to};
use crate::cache::{
    Applied, Failure, Item, OwnedOutcome, Reason, WhenHeld,
    dispatch::{
        flight::Flight,
        nodes::NodeConnection,
        pending::Phase,
        response::Response,
        verdict::{Next, Verdict},
    },
};
use crate::usage;

/// How long an operation is retried when its range has no other replica that could take over. This is long enough to
/// bridge a node's restart, and short enough for the client to fall back to its data source if the machine is dead.
const NO_FALLBACK_TIMEOUT: Duration = Duration::from_millis(1_000);
/// The backoff while the retry budget is exhausted.
const PAUSE_WITHOUT_BUDGET: Duration = Duration::from_millis(100);

impl RetryLoop<'_> {
    /// Handles the response or the error of a completed call.
    pub(super) fn on_response(&mut self, flight: Flight, outcome: Result<Response, CallError>) {
        flight.at.iter().for_each(|at| self.ops[*at].calls -= 1);
        let unsettled = self.unsettled;
        let refused = outcome.and_then(|response| self.take_results(&flight, response));
        if let Some(renewal) = self.renewal.filter(|_| self.unsettled < unsettled) {
            self.deadline = Deadline::after(renewal);
        }
        match refused {
            Ok(refused) => self.refuse(&flight, refused),
            Err(error) => {
                let (superseded, newest): (Vec<_>, Vec<_>) =
                    flight.at.iter().partition(|at| self.is_superseded(**at, &flight));
                self.fail(&flight.connection, &newest, &error, flight.is_retry);
                superseded.into_iter().for_each(|at| self.ignore_response(at));
            }
        }
    }

    /// Returns whether the operation is a write that has been retried with a newer view since this call was sent. If
    /// so, a rejection in this call's response must be ignored, because the new primary may still execute the write
    /// (rule S4). A success remains valid, because successful writes are replicated.
    fn is_superseded(&self, at: usize, flight: &Flight) -> bool {
        let op = &self.ops[at];
        !op.is_read && op.sent_view > flight.view
    }

    /// Ignores a response that a later attempt has made obsolete. If no other call is in flight for the operation,
    /// schedules a retry.
    fn ignore_response(&mut self, at: usize) {
        let op = &self.ops[at];
        if op.phase == Phase::InFlight && op.calls == 0 {
            self.handle_failure(at, &Verdict::of_former_primary(), None);
        }
    }

    /// Settles the operations that the node executed, and returns the others with their faults.
    fn take_results(&mut self, flight: &Flight, mut response: Response) -> Result<Vec<(usize, Fault)>, CallError> {
        response.note_trailer(flight.at.len(), self.batch.request);
        let mut results = flight.at.iter().map(|_| response.take()).collect::<Result<Vec<_>, _>>()?;
        self.refuse_reads_together(flight, &mut results);
        let mut refused = Vec::new();
        for (place, (at, result)) in flight.at.iter().zip(&results).enumerate() {
            // A former primary's report that a write had no effect is normally ignored, and the write is retried. But
            // accept the report if a later write to the same key in this frame was committed, because a retry would
            // reorder the two.
            let is_final = || {
                let mut later = flight.at.iter().zip(&results).skip(place + 1);
                !matches!(result, Outcome::Failed(_))
                    && later.any(|(other, result)| self.ops[*other].hash == self.ops[*at].hash && !is_refusal(result))
            };
            match result {
                // Ignore the replica's result: the primary has since reported a hold on the key, which replicas do not
                // know about.
                _ if flight.any_copy && self.ops[*at].is_held => self.ignore_response(*at),
                result if is_refusal(result) && self.is_superseded(*at, flight) && !is_final() => {
                    self.ignore_response(*at)
                }
                Outcome::Failed(fault) => refused.push((*at, fault.clone())),
                result => {
                    if self.ops[*at].is_read && self.ops[*at].phase != Phase::Settled {
                        let server = (flight.connection.node, flight.any_copy);
                        self.batch.dispatcher.counters.count_reads(&self.view, server, 1);
                    }
                    self.settle(*at, result.map(Item::clone, Failure::from_fault));
                }
            }
        }
        Ok(refused)
    }

    /// Fails all reads of a key in this frame if one of them must be retried. Otherwise an earlier read could return a
    /// newer value than a later one.
    fn refuse_reads_together(&self, flight: &Flight, results: &mut [Outcome<Item>]) {
        let mut faults = HashMap::new();
        for (at, result) in flight.at.iter().zip(&mut *results).filter(|(at, _)| self.ops[**at].is_read) {
            // When a node declines a read, the router executes that read itself afterwards. Mark the later reads of the
            // same key as declined too, so that they still run after it.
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
            flight.connection.health.failed(Instant::now());
        }
        for (at, verdict) in refused {
            self.handle_failure(at, &verdict, Some(flight.connection.node));
        }
    }

    /// Handles a call that failed as a whole.
    pub(super) fn fail(&mut self, connection: &NodeConnection, ops: &[usize], error: &CallError, is_retry: bool) {
        let verdict = Verdict::of_error(error, is_retry);
        match error {
            CallError::Fault(_) => connection.health.responded(),
            CallError::Overloaded => usage::count_shed(Limit::Link, ops.len()),
            _ => {}
        }
        if verdict.next.is_shed() {
            let is_link = verdict.next == Next::LinkFull || connection.data.is_link_full();
            let limit = if is_link { Limit::Link } else { Limit::NodeCpu };
            self.batch.dispatcher.pacing.note_refusal(self.batch.scope.namespace, connection.node, limit);
        }
        if verdict.is_failure() {
            connection.health.failed(Instant::now());
        }
        for at in ops {
            self.handle_failure(*at, &verdict, Some(connection.node));
        }
    }

    /// Applies a verdict to an operation that failed at `node`: settles the operation or schedules its retry.
    pub(super) fn handle_failure(&mut self, at: usize, verdict: &Verdict, node: Option<NodeId>) {
        let is_late = self.deadline.has_passed();
        let op = &mut self.ops[at];
        if op.phase == Phase::Settled {
            return;
        }
        let is_last = op.calls == 0;
        let is_final = verdict.next == Next::Held && self.batch.request.when_held == WhenHeld::Fail;
        if verdict.next == Next::Settle || is_final {
            // An unknown outcome is not final while another call is in flight, because that call may return the result.
            if is_last || !verdict.may_be_applied {
                self.settle_failed(at, verdict.reason.clone(), verdict.may_be_applied);
            }
            return;
        }
        if verdict.may_be_applied {
            op.may_have_been_executed();
        }
        if is_late {
            if is_last {
                self.give_up(at);
            }
            return;
        }
        op.last_error = Some(verdict.reason.clone());
        let was_held = std::mem::replace(
            &mut op.is_held,
            verdict.next == Next::Held || self.batch.request.when_held == WhenHeld::WaitAtOnce,
        );
        match verdict.next {
            Next::Held if !was_held => {
                self.batch.dispatcher.note_holds(self.batch.scope.namespace);
                self.make_ready(at);
            }
            Next::NewerView(index) if index > self.view.index() => {
                op.phase = Phase::AwaitingView(index);
                self.wake_at(self.deadline.instant());
            }
            Next::NewerView(_) if op.sent_view < self.view.index() => self.make_ready(at),
            next => {
                if !self.fail_over(at, next, node) {
                    self.back_off(at, next);
                }
            }
        }
    }

    /// Retries a read at another member without a backoff, if possible. Returns whether it did so.
    fn fail_over(&mut self, at: usize, next: Next, node: Option<NodeId>) -> bool {
        let op = &mut self.ops[at];
        let (route, reads) = (self.view.route(op.hash), self.batch.scope.reads);
        // A replica could show part of a transaction, which is allowed only after a wait for the primary.
        let must_stay = match next {
            Next::LinkFull => self.batch.dispatcher.view.recent_holds.has(self.batch.scope.namespace),
            next => matches!(next, Next::Overloaded | Next::Full),
        };
        if must_stay || !op.may_use_replica(route, reads) {
            return false;
        }
        if let Some(node) = node {
            op.was_tried_at(node, route);
        }
        if node == route.primary {
            op.is_diverted = next == Next::LinkFull;
        }
        let is_in_flight = |node| is_in_flight_to(&self.flights, at, node);
        let is_left = op.target(route, reads, is_in_flight, |_| false).is_some();
        // Failing over costs no retry budget if the node got no call or is not serving, or if the primary has not been
        // tried yet. Any other attempt adds load and is charged.
        let is_free = matches!(next, Next::Unreachable | Next::LinkFull | Next::NotServing) || op.is_new_to_primary();
        let fails_over = is_left && (is_free || self.budget_allows());
        if fails_over {
            self.make_ready(at);
        }
        fails_over
    }

    pub(super) fn back_off(&mut self, at: usize, mut next: Next) {
        let op = &mut self.ops[at];
        if op.calls == 0 && std::mem::take(&mut op.is_diverted) {
            // No replica could serve the read, so the refusal stands.
            (next, op.last_error) = (Next::LinkFull, Some(Reason::Overloaded));
        }
        if (next.is_shed() || next == Next::Full) && !self.budget_allows() {
            self.batch.dispatcher.counters.exhausted.inc();
            if self.ops[at].calls == 0 {
                return self.give_up(at);
            }
            // The call in flight may get no response, and trying a full link again puts no load on its node.
            if next != Next::LinkFull {
                return;
            }
        }
        let route = self.view.route(self.ops[at].hash);
        let has_no_fallback = match next {
            // A stopping leader leaves ranges with one replica, and on slow disks all leases end before its successor is
            // elected. Their primaries respond and will serve again, so they get as long as any other.
            Next::NotServing if self.view.state.settings.replication_factor > 1 => false,
            Next::Unreachable | Next::NotServing => route.copies().is_empty(),
            Next::TooFewReplicas => route.copies().is_empty() && !route.is_filling,
            Next::Overloaded | Next::Full | Next::LinkFull => true,
            Next::Settle | Next::NewerView(_) | Next::NotReady | Next::Held => false,
        };
        let op = &mut self.ops[at];
        if !has_no_fallback {
            op.no_fallback_since = None;
        } else if op.calls == 0 {
            let now = Instant::now();
            let end = *op.no_fallback_since.get_or_insert(now) + NO_FALLBACK_TIMEOUT;
            if now >= end {
                return self.give_up(at);
            }
            self.wake_at(end);
        }
        let op = &mut self.ops[at];
        op.phase = Phase::BackingOff;
        op.forget_tries();
        self.pause(next);
    }

    /// Starts one backoff for all operations that the `Event` being handled delays. The backoff is longer if the retry
    /// budget is exhausted. Retries at an unreachable node cause no load, so they are exempt from the budget.
    fn pause(&mut self, next: Next) {
        if self.pause_end.is_none() {
            let is_short = next == Next::Unreachable || self.budget_allows();
            let pause = if is_short { self.backoff.pause() } else { PAUSE_WITHOUT_BUDGET };
            self.pause_end = Some(Instant::now() + pause);
        }
        if let Some(end) = self.pause_end {
            self.wake_at(end);
        }
    }

    /// Fails an operation with its last error, because the deadline has passed or further retries would not help.
    pub(super) fn give_up(&mut self, at: usize) {
        let op = &self.ops[at];
        let (reason, may_be_applied) = (op.last_error.clone().unwrap_or(Reason::DeadlinePassed), op.may_be_applied);
        self.settle_failed(at, reason, may_be_applied);
    }

    fn settle_failed(&mut self, at: usize, reason: Reason, may_be_applied: bool) {
        let applied = if may_be_applied { Applied::Unknown } else { Applied::No };
        let failure = Failure { reason, applied };
        if failure.is_declined() {
            // When a node declines an operation, the router executes that operation itself afterwards. Mark the unsent
            // later operations on the same key as declined too, so that they cannot overtake it.
            let hash = self.ops[at].hash;
            for later in at + 1..self.ops.len() {
                let op = &self.ops[later];
                if op.hash == hash && op.calls == 0 && !op.may_be_applied {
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

/// Returns whether a write had no effect.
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

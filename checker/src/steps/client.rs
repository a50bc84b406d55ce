//! Client writes and their retries, including the case in which the first attempt arrives last (rules S4 and S5).

use super::{Successors, commit, stream};
use crate::{
    ids::{Epoch, NodeId, OpId},
    message::{Message, Request, WriteKind},
    model::Model,
    mutation::Mutation,
    node::{Outcome, Waiter},
    primary::Phase,
    record::{Change, Effect, Observed},
    state::State,
    step::{Step, Violation},
};

pub(super) fn steps(all: &mut Successors<'_>) {
    refuse_early_steps(all);
    let Successors { state, model, .. } = *all;
    for primary in model.nodes().filter(|node| serves_as_primary(state, model, *node)) {
        for request in new_requests(state, model) {
            if !finds_what_it_deletes(state, primary, request) {
                continue;
            }
            all.offer(Step::Operate { primary, request }, |state| {
                begin(state, model, request);
                execute(state, model, primary, request)
            });
            if state.left.late > 0 {
                all.offer(Step::SendLate { primary, request }, |state| {
                    state.left.late -= 1;
                    begin(state, model, request);
                    let epoch = state.view(primary).epoch;
                    state.network.send(Message::Request { to: primary, epoch, request });
                    Ok(())
                });
            }
        }
        for request in retryable_requests(state) {
            all.offer(Step::Retry { primary, request }, |state| {
                state.left.retries -= 1;
                abandon_attempts(state, model, request.op);
                execute(state, model, primary, request)
            });
        }
    }
}

/// Offers the steps of the `RefusesWithoutPromises` mutation, in which a new primary rejects a conditional write before
/// it has all promises.
fn refuse_early_steps(all: &mut Successors<'_>) {
    let Successors { state, model, .. } = *all;
    let asks = |node: &NodeId| state.node(*node).lease && state.node(*node).primary.phase == Phase::Asking;
    for primary in model.nodes().filter(asks).filter(|_| model.breaks(Mutation::RefusesWithoutPromises)) {
        for request in retryable_requests(state).into_iter().filter(|request| request.wish == WriteKind::Add) {
            let found = state.node(primary).records[request.key.at()].seen_in(state.view(primary).generation);
            if !found.is_empty() && !state.node(primary).operations.has(request.op) {
                all.offer(Step::Retry { primary, request }, |state| {
                    state.left.retries -= 1;
                    abandon_attempts(state, model, request.op);
                    refuse(state, model, primary, request, found)
                });
            }
        }
    }
}

/// Returns the requests that routers may retry, whether their response was lost or is only late. A client that has
/// received a rejection does not retry.
fn retryable_requests(state: &State) -> Vec<Request> {
    if state.left.retries == 0 {
        return Vec::new();
    }
    state.requests.iter().copied().filter(|request| !state.ghost.refused.has(request.op)).collect()
}

/// Drops the pending responses to an operation's earlier attempts. The router must not report a rejection from one of
/// them, because the retry may succeed (rule S4).
fn abandon_attempts(state: &mut State, model: &Model, op: OpId) {
    if !model.breaks(Mutation::EarlierAttemptCounts) {
        state.nodes.iter_mut().for_each(|node| node.waiters.keep(|waiter| waiter.op != op));
    }
}

/// Returns the requests that a client may issue next.
fn new_requests(state: &State, model: &Model) -> Vec<Request> {
    if state.left.operations == 0 {
        return Vec::new();
    }
    let op = model.operation(state.left.operations);
    let wishes = move |key| model.wishes().into_iter().map(move |wish| Request { op, key, wish });
    model.keys().flat_map(wishes).collect()
}

fn begin(state: &mut State, model: &Model, request: Request) {
    state.left.operations -= 1;
    if model.sends_again() {
        state.requests.push(request);
    }
}

/// Returns false for a delete of a missing key. That case behaves like a rejected [`WriteKind::Add`], so it is not
/// explored separately.
fn finds_what_it_deletes(state: &State, primary: NodeId, request: Request) -> bool {
    let record = state.node(primary).records[request.key.at()];
    request.wish != WriteKind::Delete || !record.seen_in(state.view(primary).generation).is_empty()
}

/// Returns whether the node accepts writes: it must be a primary that has finished its takeover and has a lease (rule
/// L1).
///
/// The model does not require a lease at the time of the acknowledgement (rule L8), because the guarantees checked here
/// do not depend on it.
pub(super) fn serves_as_primary(state: &State, model: &Model, node: NodeId) -> bool {
    let node = state.node(node);
    node.primary.is_open() && (node.lease || model.breaks(Mutation::WriteWithoutLease))
}

/// Handles a delayed request, which is executed only if its receiver is still the serving primary of the epoch that it
/// was addressed to.
pub(super) fn on_late_request(
    state: &mut State,
    model: &Model,
    to: NodeId,
    epoch: Epoch,
    request: Request,
) -> Result<(), Violation> {
    let is_for_now = state.view(to).epoch == epoch || model.breaks(Mutation::LateRequestIgnoresEpoch);
    if is_for_now && serves_as_primary(state, model, to) {
        execute(state, model, to, request)?;
    }
    Ok(())
}

/// Executes an operation against the records including the tail, unless the primary has seen that operation before.
fn execute(state: &mut State, model: &Model, primary: NodeId, request: Request) -> Result<(), Violation> {
    let node = state.node(primary);
    if node.operations.has(request.op) {
        return wait_for_known(state, model, primary, request);
    }
    if node.primary.refused.has(request.op) {
        return Ok(());
    }
    let on_committed = model.breaks(Mutation::EvaluatedOnCommitted);
    let records = if on_committed { &node.primary.shown } else { &node.records };
    let generation = state.view(primary).generation;
    let found = records[request.key.at()].seen_in(generation);
    let change = match request.wish {
        WriteKind::Add if !found.is_empty() => return refuse(state, model, primary, request, found),
        WriteKind::Delete if found.is_empty() => return refuse(state, model, primary, request, found),
        WriteKind::Edit if !found.is_empty() => Change::Edit { base: found.rank.version },
        WriteKind::Add | WriteKind::Set | WriteKind::Edit => Change::Set,
        WriteKind::Delete => Change::Remove,
    };
    let Request { op, key, .. } = request;
    let effect = Effect { key, change, op, version: stream::next_version(state, primary), generation };
    let floor = state.ghost.floors[key.at()].rank;
    let waiter = Waiter {
        position: effect.version.position,
        key,
        op,
        observed: effect.observed(),
        outcome: Outcome::Done,
        replaced: Some(found),
        floor,
    };
    state.node_mut(primary).waiters.push(waiter);
    stream::submit(state, model, primary, effect)
}

/// Rejects an operation. The response waits until the value that caused the rejection is committed.
fn refuse(
    state: &mut State,
    model: &Model,
    primary: NodeId,
    request: Request,
    found: Observed,
) -> Result<(), Violation> {
    let Request { op, key, .. } = request;
    let floor = state.ghost.floors[key.at()].rank;
    let node = state.node_mut(primary);
    if !model.breaks(Mutation::RefusalForgotten) {
        node.primary.refused.insert(op);
    }
    let position = node.last_uncommitted(key).map_or(node.committed, |effect| effect.version.position);
    let waiter = Waiter { position, key, op, observed: found, outcome: Outcome::Refused, replaced: None, floor };
    wait(state, primary, waiter, model.breaks(Mutation::RefusalAnsweredAtOnce))
}

/// Handles a retry of a known operation, whose response waits until its effect is committed.
fn wait_for_known(state: &mut State, model: &Model, primary: NodeId, request: Request) -> Result<(), Violation> {
    let Request { op, key, .. } = request;
    let node = state.node(primary);
    let Some(effect) = node.tail.iter().find(|effect| effect.op == op).copied() else {
        return Ok(());
    };
    let (position, observed) = (effect.version.position, effect.observed());
    let waiter = Waiter { position, key, op, observed, ..Waiter::default() };
    wait(state, primary, waiter, model.breaks(Mutation::KnownAnsweredAtOnce))
}

fn wait(state: &mut State, id: NodeId, waiter: Waiter, not_at_all: bool) -> Result<(), Violation> {
    let node = state.node_mut(id);
    if waiter.position <= node.committed || not_at_all {
        return commit::respond(state, waiter);
    }
    if !node.waiters.contains(&waiter) {
        node.waiters.push(waiter);
    }
    Ok(())
}

/// Returns whether the receiver will never execute a request that is addressed to `epoch`.
pub(crate) fn is_refused(state: &State, model: &Model, to: NodeId, epoch: Epoch) -> bool {
    let is_over = epoch < state.view(to).epoch && !model.breaks(Mutation::LateRequestIgnoresEpoch);
    !state.node(to).up || is_over
}

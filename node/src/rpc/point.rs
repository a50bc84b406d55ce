//! Serves single-key calls. A call executes on the connection's task as soon as its namespace has a turn, and responds
//! when all replicas have its writes (rule S5).

use std::sync::Arc;

use bytes::{Buf, Bytes};
use ringhold_engine::{Commit, Engine, Execution, Outcome};
use ringhold_model::{
    config::Backend,
    key::OWN_NAMESPACE,
    wire::{Action, Fault, Method, PointOp, PointOptions, PointRequest, Step, decode},
};
use ringhold_rpc::{
    Call, Handled,
    fair::Share,
    overload::{DELAYED_AFTER, Queueing},
};
use tokio::time::Instant;

use super::{response, shedding};
use crate::{
    execution::{
        Job, Terms,
        slices::Slices,
        waiting::{RESPONSE_TIME, is_held},
    },
    node::Node,
    tiering::requests,
};

/// Handles `Method::Point`, `Method::PointWith` and `Method::PointWait`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let Call { method, mut body, reply, deadline, hello, .. } = call;
    let start = Instant::now();
    let options = match method {
        Method::PointWith => PointOptions::from_byte(body.try_get_u8().unwrap_or_default()),
        _ => PointOptions { waits: method == Method::PointWait, ..PointOptions::default() },
    };
    let terms = Terms { deadline, level: hello.level, options };
    let Ok((request, attribution)) = PointRequest::read_next(&body) else { return Handled::Failed(Fault::Malformed) };
    if terms.options.is_warm_up && request.ops.iter().any(|op| op.action.is_read()) {
        node.executor.warm_up_reads.note(request.namespace, &node.base.control.state());
    }
    if !attribution.is_empty() {
        let Ok(attribution) = decode(attribution) else { return Handled::Failed(Fault::Malformed) };
        node.engine().into_iter().for_each(|engine| engine.attribute(request.router, &attribution));
    }
    let (share, job) = (Share::from(request.namespace), Job::of(&request, terms, start));
    let is_ready = |engine: &&Engine| request.view <= engine.applied_index() && !needs_backend(node, engine, &request);
    let ready = node.engine().filter(is_ready);
    reply.queueing = Queueing {
        is_pipeline: terms.options.is_pipeline && request.ops.len() > 1,
        // Writes of stored items and loads of their evicted values take locks that all namespaces share.
        may_lock: ready.is_none_or(Engine::has_tiers),
        ..Queueing::of(share)
    };
    if node.replication.full_links.has_any()
        && let Some(links) = shedding::wait_for_replicas(node, (&request, body.len()), terms)
    {
        let (node, body) = (node.clone(), body.clone());
        return Handled::later(async move {
            links.await?;
            queued(node, body, job, terms).await
        });
    }
    if !share.may_start() && !request.ops.iter().all(continues_hold) {
        share.charge(start.elapsed());
        return Handled::delayed(queued(node.clone(), body.clone(), job, terms));
    }
    let Some(engine) = ready else {
        return Handled::later(share.measure(serve(node.clone(), body.clone(), job, terms)));
    };
    let mut slices = Slices::begin(&node.base, engine, &request, Execution::with(terms.options), start);
    let is_slow = !slices.is_done() || response::prepare(slices.outcomes(), terms.options);
    let handled = if is_slow {
        Handled::delayed(share.measure(finish(node.clone(), body.clone(), job, slices, terms)))
    } else if lacks_values(slices.outcomes()) || (options.waits && slices.outcomes().iter().any(is_held)) {
        Handled::later(share.measure(finish(node.clone(), body.clone(), job, slices, terms)))
    } else {
        match slices.into_parts() {
            (mut outcomes, None) => match response::put(node, engine, job, &mut outcomes, reply) {
                Ok(()) => Handled::Replied,
                Err(fault) => Handled::Failed(fault),
            },
            (outcomes, Some(commit)) => Handled::later(settled(node.clone(), job, outcomes, commit)),
        }
    };
    share.charge(start.elapsed());
    handled
}

/// Returns whether an operation commits, renews or releases a hold. Other requests may be waiting for that hold, so the
/// operation never waits for a turn.
fn continues_hold(op: &PointOp<'_>) -> bool {
    let Action::Transact { acquires: false, step, .. } = &op.action else { return false };
    step.is_commit()
        || matches!(**step, Step::Hold | Step::HoldAll | Step::Release | Step::Prepare(_) | Step::Decide { .. })
}

/// Returns whether a request needs an external backend. One for the `memory` backend does so for write-through or
/// write-behind items, unless it is in the cluster's internal namespace.
pub(crate) fn needs_backend(node: &Node, engine: &Engine, request: &PointRequest<'_>) -> bool {
    let may_lack = node.tiering.stores.may_lack_items() || node.tiering.stores.replicas_lacking_since() != 0;
    request.backend != Backend::Memory
        || (request.namespace != OWN_NAMESPACE
            && (may_lack
                || engine.writes_through(request)
                || (engine.has_tiers() && waits_for_rows(node, engine, request))))
}

/// Returns whether a program may overwrite a key whose row is still on a replica's disk (rule R3).
#[cold]
fn waits_for_rows(node: &Node, engine: &Engine, request: &PointRequest<'_>) -> bool {
    let mut writes = request.ops.iter().filter(|op| requests::is_write(&op.action));
    writes.any(|op| node.tiering.follows_removal(engine, (request.namespace, request.backend), op.hash))
}

/// Returns whether any hit lacks its value, because the value was evicted from memory and must be loaded from a
/// backend.
fn lacks_values(outcomes: &[Outcome]) -> bool {
    outcomes.iter().any(|outcome| matches!(outcome, Outcome::Hit(item) if item.block.is_uncached()))
}

/// Serves a request when its namespace has a turn.
async fn queued(node: Arc<Node>, body: Bytes, job: Job, terms: Terms) -> Result<Vec<u8>, Fault> {
    let (share, since) = (Share::from(job.key.0), Instant::now());
    // Give up shortly before the deadline, so that the router still learns that nothing was applied.
    let (remaining, options) = (terms.deadline.remaining(), terms.options);
    let turn = if options.may_shed { share.turn_within(remaining, options.clients_hang_up) } else { share.turn(false) };
    if tokio::time::timeout(remaining.saturating_sub(RESPONSE_TIME), turn).await == Ok(Ok(())) {
        if since.elapsed() >= DELAYED_AFTER {
            shedding::count_delayed(&node, &body);
        }
        return share.measure(serve(node, body, job, terms)).await;
    }
    shedding::count_for_worker(&node, &body);
    Err(Fault::Overloaded)
}

/// Serves a request that could not start on the fast path. It may have to wait until this node has caught up with the
/// router's view.
async fn serve(node: Arc<Node>, body: Bytes, job: Job, terms: Terms) -> Result<Vec<u8>, Fault> {
    let (request, _) = PointRequest::read_next(&body).map_err(|_| Fault::Malformed)?;
    let engine = match node.engine().filter(|engine| request.view <= engine.applied_index()) {
        Some(engine) => engine,
        None => node.base.caught_up(request.view, terms.deadline).await?,
    };
    if needs_backend(&node, engine, &request) {
        let _written = node.executor.writing.begin();
        let outcomes = requests::call(&node.tiering, engine, request, (terms, job.start)).await;
        return response::encode(&node, job, outcomes, terms.options).await;
    }
    let start = Instant::now();
    let slices = Slices::begin(&node.base, engine, &request, Execution::with(terms.options), start);
    Share::from(request.namespace).charge(start.elapsed());
    finish_request((&node, engine), (&request, &body), job, slices, terms).await
}

/// The fast path for writes: waits for the commit, and then encodes the response.
async fn settled(node: Arc<Node>, job: Job, mut outcomes: Vec<Outcome>, commit: Commit) -> Result<Vec<u8>, Fault> {
    let _written = node.executor.writing.begin();
    commit.await.settle(&mut outcomes);
    response::encoded(&node, job, &mut outcomes)
}

async fn finish(node: Arc<Node>, body: Bytes, job: Job, slices: Slices, terms: Terms) -> Result<Vec<u8>, Fault> {
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let (request, _) = PointRequest::read_next(&body).map_err(|_| Fault::Malformed)?;
    finish_request((&node, engine), (&request, &body), job, slices, terms).await
}

/// Completes a request that has begun. It may still have slices to execute, and may have to wait for held keys, for
/// replicas, or for values from a backend.
async fn finish_request(
    (node, engine): (&Arc<Node>, &Engine),
    (request, body): (&PointRequest<'_>, &Bytes),
    job: Job,
    slices: Slices,
    terms: Terms,
) -> Result<Vec<u8>, Fault> {
    let _written = node.executor.writing.begin();
    let decline_at = terms.decline_at(request, job.start);
    let executed = slices.finish((&node.executor, engine), (request, Some(body.clone())), decline_at).await;
    let mut outcomes = node.executor.waiting.finish(&node.executor, engine, request, executed, terms).await;
    if lacks_values(&outcomes) {
        requests::load(&node.tiering, engine, request, &mut outcomes, terms).await?;
    }
    response::encode(node, job, outcomes, terms.options).await
}

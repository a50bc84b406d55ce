//! Serves multi-key calls. They walk the records on blocking threads in bounded steps, and respond once the writes that
//! they depend on are committed.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use ringhold_engine::{Commit, Engine, Removal, Stop, WalkLimits};
use ringhold_model::{
    NamespaceId, RangeId,
    config::Backend,
    pattern::Lookup,
    wire::{
        AnalyticsReply, Attribution, Fault, FirstKeysRequest, LargestKeysRequest, Method, Operation, RemoveRequest,
        ScanContent, ScanRequest, Selection, SharedRemoveRequest, StatsReply, StatsRequest, SurveyRequest,
        TaggedKeysRequest, decode, decode_next,
    },
};
use ringhold_rpc::{Call, Deadline, Handled, fair::ThreadPermit};
use serde::Deserialize;
use tokio::time::Instant;

use super::{
    bounds::{Bounds, as_step, on_worker},
    diagnosis,
    walk_result::{WalkResult, write},
};
use crate::{
    base::Base,
    execution::{
        Job,
        threads::{blocking, charged},
    },
    node::Node,
    tiering::{index_rebuild, removals, requests::Notes},
};

/// A walk over a space with at most this many records takes about a millisecond, so it bypasses the limit on concurrent
/// walks.
const SHORT_RECORDS_MAX: u64 = 10_000;
/// The most keys of a page that is tried on the worker.
const SHORT_PAGE_MAX: u32 = 256;
/// Pause before retrying a removal that made no progress.
const PAUSE: Duration = Duration::from_millis(50);

/// Handles all multi-key and statistics calls.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, method, body, deadline) = (node.clone(), call.method, call.body, call.deadline);
    let (start, level) = (Instant::now(), call.hello.level);
    Handled::later(async move {
        let Some(Subject { view, key, operation, lookup, may_be_short }) = subject(method, &body)? else {
            return blocking(&node.executor.clone(), move || serve_stats(&node, method, &body, deadline)).await;
        };
        let (namespace, backend) = key;
        let mut outcome =
            run(&node, Request { method, body, namespace, backend, lookup, may_be_short }, view, deadline).await;
        if let (Method::Remove | Method::SharedRemove, Ok(response)) = (method, &mut outcome)
            && let Some(age_ms) = node.executor.warm_up_reads.age_ms(namespace)
        {
            response.extend(write(&age_ms)?);
        }
        if let Some(engine) = node.engine() {
            node.diagnostics.times.note_call(
                engine,
                Job { start, key, operation, omits_large_values: false, level },
                outcome.as_ref().err(),
            );
        }
        outcome
    })
}

/// An encoded multi-key request, with the space that it addresses.
struct Request {
    method: Method,
    body: Bytes,
    namespace: NamespaceId,
    backend: Backend,
    lookup: Lookup,
    may_be_short: bool,
}

/// Serves a multi-key request once the node has caught up with `view`. In a large space, it also waits for a turn (a
/// permit to run one of the few concurrent walks).
async fn run(node: &Arc<Node>, request: Request, view: u64, deadline: Deadline) -> Result<Vec<u8>, Fault> {
    let engine = node.base.caught_up(view, deadline).await?;
    let removes_rows = matches!(request.method, Method::Remove | Method::SharedRemove)
        && engine.has_had_local_rows(request.namespace, request.backend);
    let removal = removes_rows.then(|| node.tiering.unconfirmed.begin((request.namespace, request.backend), None));
    let response = choose_walk(node, engine, request, deadline).await?;
    removal.into_iter().for_each(|removal| removal.confirm());
    Ok(response)
}

async fn choose_walk(
    node: &Arc<Node>,
    engine: &Engine,
    request: Request,
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let Request { method, namespace, backend, lookup, .. } = request;
    if backend != Backend::Memory && !matches!(method, Method::Remove | Method::SharedRemove | Method::Purge) {
        node.tiering.stores.require(backend)?;
    }
    if method != Method::Purge {
        index_rebuild::wait_until_complete(&node.tiering, backend, deadline).await?;
    }
    let whole = |stop: Stop<'_>| walk(&node.base, method, &request.body, stop, WalkLimits::whole(stop));
    if request.may_be_short
        && let Some(Ok(walked)) = on_worker(namespace.into(), whole)
    {
        return finish(node, request, walked, Bounds::of(method, deadline), deadline).await;
    }
    if engine.records_about(namespace, backend) <= SHORT_RECORDS_MAX {
        return respond(node, request, None, deadline).await;
    }
    if matches!(method, Method::FirstKeys | Method::UncountedKeys | Method::TaggedKeys | Method::Count) {
        let (shared, list) = (node.clone(), (method, request.body.clone()));
        let walk = async move |turn| respond(&shared, request, turn, deadline).await;
        return node.executor.walks.share(list, lookup, namespace, deadline, walk).await;
    }
    let turn = node.executor.walks.take(method, lookup, namespace, deadline).await?;
    respond(node, request, turn, deadline).await
}

/// Walks the records while holding the permit `turn`, and then finishes the call.
async fn respond(
    node: &Arc<Node>,
    request: Request,
    turn: Option<ThreadPermit>,
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let Request { method, namespace, .. } = request;
    let (body, bounds) = (request.body.clone(), Bounds::of(method, deadline));
    let walked = run_walk(node, namespace, bounds, move |base, stop| {
        as_step(stop, |limits| walk(base, method, &body, stop, limits))
    })
    .await?;
    drop(turn);
    finish(node, request, walked, bounds, deadline).await
}

/// Waits for the commits and backend calls that the result of a walk depends on, and encodes the response.
async fn finish(
    node: &Arc<Node>,
    request: Request,
    walked: Walked,
    bounds: Bounds,
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let (namespace, backend, body) = (request.namespace, request.backend, request.body.clone());
    match walked {
        Walked::Done(reply) => Ok(reply),
        Walked::Waits { view, mut found, commit } => {
            if let Some(commit) = commit {
                let written = node.executor.writing.begin();
                let outcome = commit.await;
                drop(written);
                found.settle(&outcome, node.base.control.state().range_bits)?;
            }
            if let Some(page) = found.needs_rows(&body)? {
                page.read_rows(&node.tiering, deadline).await?;
            }
            if let Some(removal) = found.removal() {
                resume_removal(node, removal, &request, bounds, deadline).await?;
                node.tiering.settle_removal((namespace, backend), removal, deadline).await?;
                // This response is too small to be worth another thread.
                return found.encode(view);
            }
            charged(&node.executor, namespace.into(), move |base| encode_response(base, found, &body, view)).await
        }
    }
}

/// Runs a walk on a blocking thread. The walk stops when this future is dropped, which happens if the caller
/// disconnects, cancels or times out.
async fn run_walk<T: Send + 'static>(
    node: &Arc<Node>,
    namespace: NamespaceId,
    bounds: Bounds,
    walk: impl FnOnce(&Base, Stop<'_>) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let walking = node.clone();
    let (walk, _wanted) = bounds.wrap(move |stop| walk(&walking.base, stop));
    charged(&node.executor, namespace.into(), |_| walk()).await
}

/// Resumes a removal by tag or pattern in the ranges where backpressure from replicas or a backend had paused it.
/// Continues until it is finished or out of time, or until a step has progress to report.
async fn resume_removal(
    node: &Arc<Node>,
    removal: &mut Removal,
    request: &Request,
    bounds: Bounds,
    deadline: Deadline,
) -> Result<(), Fault> {
    let &Request { ref body, namespace, backend, lookup, .. } = request;
    while !removal.unfinished.is_empty() && !bounds.until.has_passed() {
        if removal.removed > 0 {
            break;
        }
        removals::settled_in(&node.tiering, namespace, backend, deadline).await?;
        let Ok(turn) = node.executor.walks.take(Method::Remove, lookup, namespace, bounds.until).await else { break };
        let (ranges, body) = (std::mem::take(&mut removal.unfinished), body.clone());
        let mut more = run_walk(node, namespace, bounds, move |base, stop| {
            as_step(stop, |limits| remove_from(base, &body, &ranges, limits))
        })
        .await?;
        drop(turn);
        if let Some(commit) = more.commit.take() {
            let written = node.executor.writing.begin();
            let outcome = commit.await;
            drop(written);
            more.settle(&outcome);
        } else if more.removed == 0 {
            tokio::time::sleep(PAUSE).await;
        }
        removal.add(more);
    }
    Ok(())
}

fn remove_from(base: &Base, body: &Bytes, ranges: &[RangeId], limits: WalkLimits<'_>) -> Result<Removal, Fault> {
    let engine = base.engine().ok_or(Fault::NotFormed)?;
    let (mut request, client) = read_removal(body)?;
    request.selection.ranges.retain(|wanted| ranges.contains(&wanted.range));
    engine.remove(client.as_ref(), &request, base.clock.now(), limits)
}

/// Decodes a removal by tag or pattern, and the attribution that may follow it.
fn read_removal(body: &Bytes) -> Result<(RemoveRequest<'_>, Option<Attribution<'_>>), Fault> {
    read_with_trailer(body)
}

/// Decodes a scan, and the tag that may follow it.
pub(super) fn read_scan(body: &Bytes) -> Result<(ScanRequest<'_>, Option<&str>), Fault> {
    read_with_trailer(body)
}

fn read_with_trailer<'a, R: Deserialize<'a>, T: Deserialize<'a>>(body: &'a Bytes) -> Result<(R, Option<T>), Fault> {
    let (request, rest) = decode_next(body).map_err(|_| Fault::Malformed)?;
    let trailer = (!rest.is_empty()).then(|| decode(rest)).transpose().map_err(|_| Fault::Malformed)?;
    Ok((request, trailer))
}

/// The state of a call after its walk.
enum Walked {
    /// The call is complete, with this encoded response.
    Done(Vec<u8>),
    /// The call must still wait for a commit, or for a backend to load or delete rows.
    Waits { view: u64, found: WalkResult, commit: Option<Commit> },
}

/// The space and operation that a multi-key call addresses.
struct Subject {
    /// The view that the router planned with; this node first catches up with it.
    view: u64,
    key: (NamespaceId, Backend),
    operation: Operation,
    lookup: Lookup,
    /// Whether the call reads a small page of any keys, or reads by a pattern that is literal text and a final `*`. It is
    /// then tried on the worker.
    may_be_short: bool,
}

/// Decodes which space and operation a call addresses. Returns `None` for statistics calls.
fn subject(method: Method, body: &Bytes) -> Result<Option<Subject>, Fault> {
    let (selection, operation) = match method {
        Method::Scan => (read_scan(body)?.0.selection, Operation::Scan),
        Method::FirstKeys | Method::UncountedKeys => {
            (read::<FirstKeysRequest<'_>>(body)?.selection, Operation::FirstKeys)
        }
        Method::TaggedKeys => (read::<TaggedKeysRequest<'_>>(body)?.selection, Operation::FirstKeys),
        Method::Remove => (read_removal(body)?.0.selection, Operation::Remove),
        Method::SharedRemove => {
            let SharedRemoveRequest { selection, selectors, .. } = read(body)?;
            let pattern = selectors.iter().find_map(|(selector, _)| selector.pattern);
            (Selection { pattern, ..selection }, Operation::Remove)
        }
        Method::LargestKeys => (read::<LargestKeysRequest<'_>>(body)?.selection, Operation::Survey),
        Method::Survey => (read::<SurveyRequest<'_>>(body)?.selection, Operation::Survey),
        Method::Count => (read::<Selection<'_>>(body)?, Operation::Count),
        Method::Purge => (read::<Selection<'_>>(body)?, Operation::Purge),
        _ => return Ok(None),
    };
    let lookup = match (method, selection.pattern) {
        (Method::Remove | Method::SharedRemove | Method::TaggedKeys, None) => Lookup::Tags,
        (Method::TaggedKeys, _) if !read::<TaggedKeysRequest<'_>>(body)?.is_union => Lookup::Tags,
        (Method::Scan, _) if read_scan(body)?.1.is_some() => Lookup::Tags,
        (_, pattern) => pattern.map_or(Lookup::Scan, Lookup::of),
    };
    let prefix = selection.pattern.and_then(|pattern| pattern.strip_suffix('*'));
    let may_be_short = match method {
        Method::FirstKeys | Method::UncountedKeys | Method::Count => {
            prefix.is_some_and(|prefix| !prefix.is_empty() && !prefix.contains(['*', '?', '[']))
        }
        Method::Scan if let (page, None) = read_scan(body)? => {
            page.content == ScanContent::Info && page.records_max <= SHORT_PAGE_MAX && selection.pattern.is_none()
        }
        _ => false,
    };
    let key = (selection.namespace, selection.backend);
    Ok(Some(Subject { view: selection.view, key, operation, lookup, may_be_short }))
}

/// Serves a statistics call, which needs no walk.
fn serve_stats(node: &Node, method: Method, body: &Bytes, deadline: Deadline) -> Result<Vec<u8>, Fault> {
    // The call may have waited a long time for a blocking thread, so skip the work if its deadline has passed.
    if deadline.has_passed() {
        return Err(Fault::DeadlinePassed);
    }
    let view = node.engine().ok_or(Fault::NotFormed)?.applied_index();
    match method {
        Method::Stats => {
            let (request, wants_stored) = decode_next::<StatsRequest>(body).map_err(|_| Fault::Malformed)?;
            let stats = node.stats(request.namespace).ok_or(Fault::NotFormed)?;
            let stored: Vec<_> = stats.spaces.iter().map(|space| space.stored).collect();
            let reply = StatsReply { view, stats };
            if wants_stored.is_empty() { write(&reply) } else { write(&(reply, stored)) }
        }
        Method::Analytics => {
            let usage = node.usage(&read(body)?).ok_or(Fault::NotFormed)?;
            write(&AnalyticsReply { view, usage })
        }
        Method::History => write(
            &node
                .diagnostics
                .history
                .report(&node.base, &node.diagnostics.times, &read(body)?)
                .ok_or(Fault::NotFormed)?,
        ),
        Method::Simulations => write(&node.engine().ok_or(Fault::NotFormed)?.simulations(node.base.clock.now())),
        Method::Diagnosis => write(&diagnosis::report(node, read(body)?).ok_or(Fault::NotFormed)?),
        Method::Release => write(&node.settings.release),
        _ => Err(Fault::Malformed),
    }
}

fn walk(base: &Base, method: Method, body: &Bytes, stop: Stop<'_>, limits: WalkLimits<'_>) -> Result<Walked, Fault> {
    // The call may have waited a long time for a blocking thread, so check that it is still wanted before starting.
    if stop() {
        return Err(Fault::DeadlinePassed);
    }
    let engine = base.engine().ok_or(Fault::NotFormed)?;
    let (view, now) = (engine.applied_index(), base.clock.now());
    let mut found = match method {
        Method::Scan => {
            let (request, tag) = read_scan(body)?;
            WalkResult::Page(engine.scan(&request, tag, now, stop)?, request.content, Notes::new())
        }
        Method::FirstKeys | Method::UncountedKeys => {
            WalkResult::FirstKeys(engine.first_keys(&read(body)?, method == Method::FirstKeys, now, limits)?)
        }
        Method::TaggedKeys => WalkResult::FirstKeys(engine.tagged_keys(&read(body)?, now, limits)?),
        Method::Count => WalkResult::Count(engine.count(&read(body)?, now, limits)?),
        Method::Remove => {
            let (request, client) = read_removal(body)?;
            WalkResult::Removal(engine.remove(client.as_ref(), &request, now, limits)?)
        }
        Method::SharedRemove => {
            let request: SharedRemoveRequest<'_> = read(body)?;
            let (removal, results) = engine.remove_shared(&request, now, stop)?;
            let lift = |id| engine.lift_fence(request.selection.namespace, id, base.clock.now());
            WalkResult::SharedRemoval(removal, results, !request.fence.is_none_or(lift))
        }
        Method::LargestKeys => {
            let (reply, commit) = engine.largest_keys(&read(body)?, now, stop)?;
            WalkResult::Largest(reply, commit)
        }
        Method::Purge => WalkResult::Purge(engine.purge(&read::<Selection<'_>>(body)?, now, stop)?),
        Method::Survey => WalkResult::Survey(Box::new(engine.survey(&read::<SurveyRequest<'_>>(body)?, now, stop)?)),
        _ => return Err(Fault::Malformed),
    };
    let commit = found.take_commit();
    if commit.is_some() || found.removal().is_some() || found.needs_rows(body)?.is_some() {
        return Ok(Walked::Waits { view, found, commit });
    }
    encode_response(base, found, body, view).map(Walked::Done)
}

/// Unseals the values in the result and encodes the response.
fn encode_response(base: &Base, mut found: WalkResult, body: &Bytes, view: u64) -> Result<Vec<u8>, Fault> {
    found.open(base.engine().ok_or(Fault::NotFormed)?, body)?;
    found.inherit_strategies(&base.control.state(), body)?;
    found.encode(view)
}

pub(super) fn read<'a, T: Deserialize<'a>>(body: &'a Bytes) -> Result<T, Fault> {
    decode(body).map_err(|_| Fault::Malformed)
}

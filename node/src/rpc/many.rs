//! Calls over many keys: run on blocking threads in bounded steps, answered when what they rest on is committed.

use std::{borrow::Cow, sync::Arc, time::Duration};

use bytes::Bytes;
use ringhold_engine::{Commit, Engine, Removal, Rows, Stop};
use ringhold_model::{
    FeatureLevel, NamespaceId, RangeId,
    config::Backend,
    wire::{
        AnalyticsReply, Fault, FirstKeysRequest, FirstSpaceStats, Method, Operation, RemoveRequest, ScanEntry,
        ScanReply, ScanRequest, Selection, StatsReply, StatsRequest, SurveyRequest, TaggedKeysRequest, decode,
    },
};
use ringhold_rpc::{Call, Deadline, Handled};
use tokio::time::Instant;

use super::{
    Node,
    bounds::Bounds,
    found::{Found, Outside, write},
    times::Job,
    turns::Turn,
};
use crate::tiering::{index_rebuild, local, removals, requests};

/// Most records of a space for which nobody has to wait for a turn: a look at them takes a millisecond.
const SHORT_RECORDS_MAX: u64 = 10_000;
/// Before a removal is tried again that did not get on.
const PAUSE: Duration = Duration::from_millis(50);

/// Answers the calls over many keys.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let (node, method, body, deadline) = (node.clone(), call.method, call.body, call.deadline);
    let (start, level) = (Instant::now(), call.hello.level);
    Handled::later(async move {
        let Some(Subject { view, key, operation }) = subject(method, &body)? else {
            return blocking(&node.clone(), move || tell(&node, method, &body, deadline)).await;
        };
        let mut outcome = run(&node, method, body, (view, key), deadline).await;
        if method == Method::Scan && level < FeatureLevel::V3 {
            outcome = outcome.and_then(|page| for_level(&page, level));
        }
        if let Some(engine) = node.engine() {
            node.times.note_call(engine, Job { start, key, operation, level }, outcome.as_ref().err());
        }
        outcome
    })
}

/// A page for a router of an older release, which gets the kinds that it cannot decode as JSON.
fn for_level(page: &[u8], level: FeatureLevel) -> Result<Vec<u8>, Fault> {
    let mut page: ScanReply<'_> = decode(page).map_err(|_| Fault::Malformed)?;
    let is_unknown = |entry: &ScanEntry<'_>| level < entry.item.data_type.level();
    let values: Vec<Cow<'_, [u8]>> =
        page.entries.iter().filter(|entry| is_unknown(entry)).map(|entry| entry.item.json()).collect();
    for (entry, value) in page.entries.iter_mut().filter(|entry| is_unknown(entry)).zip(&values) {
        (entry.item.value, entry.item.data_type) = (value, entry.item.data_type.data_type().into());
    }
    write(&page)
}

async fn run(
    node: &Arc<Node>,
    method: Method,
    body: Bytes,
    (view, (namespace, backend)): (u64, (NamespaceId, Backend)),
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let engine = node.caught_up(view, deadline).await?;
    if backend != Backend::Memory && !matches!(method, Method::Remove | Method::Purge) {
        node.stores.for_use(backend)?;
    }
    let is_short = engine.records_about(namespace, backend) <= SHORT_RECORDS_MAX;
    if method != Method::Purge {
        index_rebuild::whole(node, backend, deadline).await?;
    }
    if is_short {
        return answer(node, (method, body, namespace, backend), None, deadline).await;
    }
    if matches!(method, Method::FirstKeys | Method::TaggedKeys | Method::Count) {
        let (asked, question) = (node.clone(), (method, body.clone()));
        let look = async move |turn| answer(&asked, (method, body, namespace, backend), turn, deadline).await;
        return node.turns.share(question, namespace, deadline, look).await;
    }
    let turn = node.turns.take(method, namespace, deadline).await?;
    answer(node, (method, body, namespace, backend), turn, deadline).await
}

/// Looks at the records in its turn, and waits for what the answer rests on.
async fn answer(
    node: &Arc<Node>,
    (method, body, namespace, backend): (Method, Bytes, NamespaceId, Backend),
    turn: Option<Turn>,
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let bounds = Bounds::of(method, deadline);
    let looked = {
        let body = body.clone();
        looking(node, bounds, move |node, stop| look(node, method, &body, stop)).await?
    };
    drop(turn);
    match looked {
        Looked::Told(reply) => Ok(reply),
        Looked::Waits { view, mut found, commit } => {
            if let Some(commit) = commit {
                let written = node.writing.begin();
                let outcome = commit.await;
                drop(written);
                found.settle(&outcome, node.control.state().range_bits)?;
            }
            if let Some(Outside { page, namespace, backend }) = found.needs_rows(&body)? {
                requests::fill(node, backend, namespace, page, deadline).await?;
            }
            if let Found::Removal(removal) = &mut found {
                go_on(node, removal, (&body, namespace, backend), (bounds, deadline)).await?;
                rows_gone(node, backend, deadline).await?;
                let has_journal = node.engine().is_some_and(Engine::has_behind);
                let has_rows = backend != Backend::Memory || node.engine().is_some_and(Engine::has_tiers);
                // A primary whose own disk never had a row has none on its replicas' disks to wait for, and one of them may be down.
                let is_local = match node.stores.get(backend) {
                    Some(store) if !store.is_shared() => store.ledger.has_rows().await,
                    _ => false,
                };
                if has_journal || (has_rows && is_local) {
                    local::settled(node, backend, &[], true, deadline).await?;
                }
            }
            let encoding = {
                let node = node.clone();
                move || told(&node, found, &body, view)
            };
            blocking(node, encoding).await
        }
    }
}

/// Runs a look on a blocking thread, for as long as this future is not dropped: it is when the caller's connection ends, its deadline
/// passes, or it gives the call up.
async fn looking<T: Send + 'static>(
    node: &Arc<Node>,
    bounds: Bounds,
    look: impl FnOnce(&Node, Stop<'_>) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let looking = node.clone();
    let (look, _wanted) = bounds.hold(move |stop| look(&looking, stop));
    blocking(node, look).await
}

/// A removal goes on in the ranges where too much waited, for copies or for a backend, while there is time.
async fn go_on(
    node: &Arc<Node>,
    removal: &mut Removal,
    (body, namespace, backend): (&Bytes, NamespaceId, Backend),
    (bounds, deadline): (Bounds, Deadline),
) -> Result<(), Fault> {
    while !removal.unfinished.is_empty() && !bounds.until.has_passed() {
        rows_gone(node, backend, deadline).await?;
        let Ok(turn) = node.turns.take(Method::Remove, namespace, bounds.until).await else { break };
        let (ranges, body) = (std::mem::take(&mut removal.unfinished), body.clone());
        let mut more = looking(node, bounds, move |node, stop| remove_from(node, &body, &ranges, stop)).await?;
        drop(turn);
        if let Some(commit) = more.commit.take() {
            let written = node.writing.begin();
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

/// Waits until the rows of what was removed are.
async fn rows_gone(node: &Node, backend: Backend, deadline: Deadline) -> Result<(), Fault> {
    removals::settled(node, backend, deadline).await?;
    match node.engine().is_some_and(Engine::has_behind) {
        true => removals::settled(node, Rows::Journal, deadline).await,
        false => Ok(()),
    }
}

fn remove_from(node: &Node, body: &Bytes, ranges: &[RangeId], stop: Stop<'_>) -> Result<Removal, Fault> {
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let mut request: RemoveRequest<'_> = read(body)?;
    request.selection.ranges.retain(|wanted| ranges.contains(&wanted.range));
    engine.remove(&request, node.clock.now(), stop)
}

/// How far a look got.
enum Looked {
    /// The encoded reply.
    Told(Vec<u8>),
    /// Copies have to hold what it rests on first, or a backend has to give the bytes, or to remove them.
    Waits { view: u64, found: Found, commit: Option<Commit> },
}

pub(crate) async fn blocking<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    if node.is_single_threaded {
        return work();
    }
    // A blocking task fails only by a panic, which was reported where it happened.
    tokio::task::spawn_blocking(work).await.unwrap_or(Err(Fault::Unknown))
}

/// What a call on records is about.
struct Subject {
    /// The view that the router planned with; this node first catches up with it.
    view: u64,
    key: (NamespaceId, Backend),
    operation: Operation,
}

/// `None`: the call asks for figures.
fn subject(method: Method, body: &Bytes) -> Result<Option<Subject>, Fault> {
    let (selection, operation) = match method {
        Method::Scan => (read::<ScanRequest<'_>>(body)?.selection, Operation::Scan),
        Method::FirstKeys => (read::<FirstKeysRequest<'_>>(body)?.selection, Operation::FirstKeys),
        Method::TaggedKeys => (read::<TaggedKeysRequest<'_>>(body)?.selection, Operation::FirstKeys),
        Method::Remove => (read::<RemoveRequest<'_>>(body)?.selection, Operation::Remove),
        Method::Survey => (read::<SurveyRequest<'_>>(body)?.selection, Operation::Survey),
        Method::Count => (read::<Selection<'_>>(body)?, Operation::Count),
        Method::Purge => (read::<Selection<'_>>(body)?, Operation::Purge),
        _ => return Ok(None),
    };
    Ok(Some(Subject { view: selection.view, key: (selection.namespace, selection.backend), operation }))
}

/// Figures, which the node has at hand.
fn tell(node: &Node, method: Method, body: &Bytes, deadline: Deadline) -> Result<Vec<u8>, Fault> {
    // It may have waited long for its thread.
    if deadline.has_passed() {
        return Err(Fault::DeadlinePassed);
    }
    let view = node.engine().ok_or(Fault::NotFormed)?.applied_index();
    match method {
        Method::Stats | Method::FirstStats => {
            let request: StatsRequest = read(body)?;
            let stats = node.stats(request.namespace).ok_or(Fault::NotFormed)?;
            let reply: StatsReply = StatsReply { view, stats };
            if method == Method::Stats { write(&reply) } else { write(&reply.into_form::<FirstSpaceStats>()) }
        }
        Method::Analytics => {
            let usage = node.usage(&read(body)?).ok_or(Fault::NotFormed)?;
            write(&AnalyticsReply { view, usage })
        }
        Method::History => write(&node.history.tell(node, &read(body)?).ok_or(Fault::NotFormed)?),
        Method::Release => write(&node.release),
        _ => Err(Fault::Malformed),
    }
}

fn look(node: &Node, method: Method, body: &Bytes, stop: Stop<'_>) -> Result<Looked, Fault> {
    // It may have waited long for its thread.
    if stop() {
        return Err(Fault::DeadlinePassed);
    }
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let (view, now) = (engine.applied_index(), node.clock.now());
    let mut found = match method {
        Method::Scan => {
            let request: ScanRequest<'_> = read(body)?;
            Found::Page(engine.scan(&request, now, stop)?, request.content)
        }
        Method::FirstKeys => Found::FirstKeys(engine.first_keys(&read::<FirstKeysRequest<'_>>(body)?, now, stop)?),
        Method::TaggedKeys => Found::FirstKeys(engine.tagged_keys(&read::<TaggedKeysRequest<'_>>(body)?, now, stop)?),
        Method::Count => Found::Count(engine.count(&read::<Selection<'_>>(body)?, now, stop)?),
        Method::Remove => Found::Removal(engine.remove(&read::<RemoveRequest<'_>>(body)?, now, stop)?),
        Method::Purge => Found::Purge(engine.purge(&read::<Selection<'_>>(body)?, now, stop)?),
        Method::Survey => Found::Survey(Box::new(engine.survey(&read::<SurveyRequest<'_>>(body)?, now, stop)?)),
        _ => return Err(Fault::Malformed),
    };
    let commit = found.take_commit();
    if commit.is_some() || matches!(found, Found::Removal(_)) || found.needs_rows(body)?.is_some() {
        return Ok(Looked::Waits { view, found, commit });
    }
    told(node, found, body, view).map(Looked::Told)
}

/// The encoded reply, with values as they were written.
fn told(node: &Node, mut found: Found, body: &Bytes, view: u64) -> Result<Vec<u8>, Fault> {
    found.open(node.engine().ok_or(Fault::NotFormed)?, body)?;
    found.encode(view)
}

pub(super) fn read<'a, T: serde::Deserialize<'a>>(body: &'a Bytes) -> Result<T, Fault> {
    decode(body).map_err(|_| Fault::Malformed)
}

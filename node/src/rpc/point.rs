//! Serves single-key calls. They execute immediately on the connection's task, and respond as soon as all replicas have
//! their writes (rule S5).

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;
use ringhold_engine::{Commit, Engine, Executed, Item, Outcome};
use ringhold_model::{
    FeatureLevel,
    config::Backend,
    key::OWN_NAMESPACE,
    wire::{Fault, Method, PointAnswer, PointRequest, PointResult, REPLY_BYTES_MAX},
};
use ringhold_rpc::{Call, Deadline, Handled, ReplyBuffer};

use super::{Node, times::Job, waiting::is_held};
use crate::tiering::requests;

/// The per-request settings that come from the router: its deadline and what its release supports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms {
    pub(crate) deadline: Deadline,
    /// The feature level of the sender's release.
    pub(crate) level: FeatureLevel,
    /// Whether operations on held keys wait for the hold to end. Always true for older routers, which do not know about
    /// holds.
    pub(crate) waits: bool,
}

/// Handles `Method::Point` and `Method::PointWait`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let Call { method, body, reply, deadline, hello, .. } = call;
    let terms =
        Terms { deadline, level: hello.level, waits: method == Method::PointWait || hello.level < FeatureLevel::V3 };
    let Ok(request) = PointRequest::read(&body) else { return Handled::Failed(Fault::Malformed) };
    if request.backend != Backend::Memory || node.engine().is_some_and(|engine| needs_backend(node, engine, &request)) {
        return Handled::later(requests::call(node.clone(), body.clone(), terms));
    }
    let Some(engine) = node.engine().filter(|engine| request.view <= engine.applied_index()) else {
        return Handled::later(late(node.clone(), request.view, body.clone(), terms));
    };
    let job = Job::of(&request, hello.level);
    let mut executed = engine.execute(&request, node.clock.at(job.start));
    if lacks_values(&executed.outcomes) || (terms.waits && executed.outcomes.iter().any(is_held)) {
        return Handled::later(finish(node.clone(), body.clone(), job, executed, terms));
    }
    match executed.commit {
        None => match put(node, engine, job, &mut executed.outcomes, reply) {
            Ok(()) => Handled::Replied,
            Err(fault) => Handled::Failed(fault),
        },
        Some(commit) => Handled::later(settled(node.clone(), job, executed.outcomes, commit)),
    }
}

/// Returns whether a request for the `memory` backend also needs an external backend, for write-through or write-behind
/// items. Requests in the cluster's internal namespace never do.
fn needs_backend(node: &Node, engine: &Engine, request: &PointRequest<'_>) -> bool {
    let may_lack = node.stores.may_lack_items() || node.stores.replicas_lacking_since() != 0;
    request.namespace != OWN_NAMESPACE && (may_lack || engine.writes_through(request))
}

/// Returns whether any hit lacks its value, because the value was evicted from memory and must be loaded from a
/// backend.
fn lacks_values(outcomes: &[Outcome]) -> bool {
    outcomes.iter().any(|outcome| matches!(outcome, Outcome::Hit(item) if item.block.is_uncached()))
}

/// Serves a request from a router with a newer view, after this node has caught up with it.
async fn late(node: Arc<Node>, view: u64, body: Bytes, terms: Terms) -> Result<Vec<u8>, Fault> {
    let executed = {
        let engine = node.caught_up(view, terms.deadline).await?;
        let request = PointRequest::read(&body).map_err(|_| Fault::Malformed)?;
        // The caller has checked `needs_backend` already, but with the older cluster state, so it is checked again
        // below.
        let job = Job::of(&request, terms.level);
        (!needs_backend(&node, engine, &request)).then(|| (job, engine.execute(&request, node.clock.at(job.start))))
    };
    match executed {
        Some((job, executed)) => finish(node, body, job, executed, terms).await,
        None => requests::call(node, body, terms).await,
    }
}

/// The fast path for writes: waits for the commit, and then encodes the response.
async fn settled(node: Arc<Node>, job: Job, mut outcomes: Vec<Outcome>, commit: Commit) -> Result<Vec<u8>, Fault> {
    let _written = node.writing.begin();
    commit.await.settle(&mut outcomes);
    encoded(&node, job, &mut outcomes)
}

/// Completes an executed request that may still have to wait for held keys, for replicas, or for values from a backend.
async fn finish(node: Arc<Node>, body: Bytes, job: Job, executed: Executed, terms: Terms) -> Result<Vec<u8>, Fault> {
    let _written = node.writing.begin();
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let request = PointRequest::read(&body).map_err(|_| Fault::Malformed)?;
    let mut outcomes = node.waiting.finish(engine, &node.clock, &request, executed, terms).await;
    if lacks_values(&outcomes) {
        requests::load(&node, engine, &request, &mut outcomes, terms).await?;
    }
    encoded(&node, job, &mut outcomes)
}

pub(crate) fn encoded(node: &Node, job: Job, outcomes: &mut [Outcome]) -> Result<Vec<u8>, Fault> {
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let mut reply = ReplyBuffer::default();
    put(node, engine, job, outcomes, &mut reply)?;
    Ok(reply.into_bytes())
}

fn put(node: &Node, engine: &Engine, job: Job, outcomes: &mut [Outcome], reply: &mut ReplyBuffer) -> Result<(), Fault> {
    open(engine, job, outcomes);
    if job.level < FeatureLevel::V4 {
        downgrade_faults(outcomes, job.level);
    }
    let head = PointAnswer { view: engine.applied_index(), results: outcomes.len() };
    let written = reply.write(&head).and_then(|()| bounded(outcomes).try_for_each(|result| result.write(reply.end())));
    written.map_err(|_| Fault::Malformed)?;
    node.times.note(engine, job, outcomes);
    Ok(())
}

/// Replaces faults with equivalents that a router at feature level `level` can decode.
fn downgrade_faults(outcomes: &mut [Outcome], level: FeatureLevel) {
    for outcome in outcomes {
        if let Outcome::Failed(fault) = outcome
            && let Cow::Owned(known) = fault.for_level(level)
        {
            *fault = known;
        }
    }
}

/// Decompresses and decrypts the values in `outcomes`, and fails those that no longer fit into the response. Values
/// whose type an older router does not know are converted to JSON.
fn open(engine: &Engine, job: Job, outcomes: &mut [Outcome]) {
    let mut room = REPLY_BYTES_MAX as u64;
    for outcome in outcomes {
        let (item, otherwise) = match outcome {
            Outcome::Hit(item) => (item, None),
            // The swap has been applied, so if its previous value cannot be returned, the outcome is reported as
            // unknown.
            Outcome::Swapped { previous: Some(item), .. } => (&mut **item, Some(Fault::Unknown)),
            _ => continue,
        };
        // A stored structure keeps its members separately. So if a read returns a structure as plain bytes, it is the
        // result of a `Pick` (a read of selected members).
        let is_picked = otherwise.is_none() && item.data_type().is_structure() && !item.block.is_apart();
        if item.block.is_apart() {
            let left = room.checked_sub(item.info().size).ok_or(Fault::ReplyFull { max: REPLY_BYTES_MAX as u64 });
            let opened = left.and_then(|left| {
                room = left;
                engine.open(job.key, item)
            });
            if let Err(fault) = opened {
                *outcome = Outcome::Failed(otherwise.unwrap_or(fault));
                continue;
            }
        }
        if job.level < item.data_type().level() {
            // A router that does not know this value type gets JSON. The result of a `Pick` (a read of selected
            // members) only has its type changed. Routers below feature level 2 never send a `Pick`, so their values
            // are always converted.
            if is_picked && job.level >= FeatureLevel::V2 { item.make_kind_json() } else { item.make_json() }
        }
    }
}

/// Converts outcomes into wire results, failing those whose values no longer fit into the response.
fn bounded(outcomes: &[Outcome]) -> impl Iterator<Item = PointResult<'_>> {
    // The replies of programs cannot be omitted, so their space is reserved first. The engine has already limited their
    // size.
    let replies =
        outcomes.iter().map(|outcome| if let Outcome::Ran { replies, .. } = outcome { replies.len() } else { 0 });
    let mut room = REPLY_BYTES_MAX.saturating_sub(replies.sum());
    // If the engine executed the request in several parts, its programs' replies together can exceed `REPLY_BYTES_MAX`.
    // They must still fit into one RPC frame.
    let mut replies_room = REPLY_BYTES_MAX + REPLY_BYTES_MAX / 2;
    outcomes.iter().map(move |outcome| {
        let result = outcome.map(Item::full, Fault::clone);
        let (item, otherwise) = match &result {
            PointResult::Ran { replies, .. } if replies.len() > replies_room => {
                return PointResult::Failed(Fault::ReplyLost);
            }
            PointResult::Ran { replies, .. } => {
                replies_room -= replies.len();
                return result;
            }
            PointResult::Hit(item) => (item, Fault::ReplyFull { max: REPLY_BYTES_MAX as u64 }),
            // The swap has been applied, so if its previous value cannot be returned, the outcome is reported as
            // unknown.
            PointResult::Swapped { previous: Some(item), .. } => (&**item, Fault::Unknown),
            _ => return result,
        };
        match room.checked_sub(item.value.len() + item.metadata.map_or(0, <[u8]>::len)) {
            Some(left) => {
                room = left;
                result
            }
            None => PointResult::Failed(otherwise),
        }
    })
}

//! Calls on single keys: done at once, on the connection's task, and answered as soon as copies hold what was written.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;
use ringhold_model::{
    FeatureLevel,
    config::Backend,
    key::OWN_NAMESPACE,
    wire::{Fault, PointAnswer, PointRequest, PointResult, REPLY_BYTES_MAX},
};
use ringhold_rpc::{Call, Deadline, Handled, ReplyBuffer};

use super::{Node, stored, times::Job};
use crate::engine::{Commit, Engine, Executed, Item, Outcome};

/// Answers `Method::Point`.
pub(super) fn call(node: &Arc<Node>, call: Call<'_>) -> Handled {
    let Call { body, reply, deadline, hello, .. } = call;
    let Ok(request) = PointRequest::read(&body) else { return Handled::Failed(Fault::Malformed) };
    if request.backend != Backend::Memory || node.engine().is_some_and(|engine| is_outside(node, engine, &request)) {
        return Handled::later(stored::call(node.clone(), body.clone(), deadline, hello.level));
    }
    let Some(engine) = node.engine().filter(|engine| request.view <= engine.applied_index()) else {
        return Handled::later(late(node.clone(), request.view, body.clone(), deadline, hello.level));
    };
    let job = Job::of(&request, hello.level);
    let Executed { mut outcomes, commit } = engine.execute(&request, node.clock.at(job.start));
    match commit {
        None if lacks_values(&outcomes) => {
            Handled::later(stored::complete(node.clone(), body.clone(), job, outcomes, deadline))
        }
        None => match put(node, engine, job, &mut outcomes, reply) {
            Ok(()) => Handled::Replied,
            Err(fault) => Handled::Failed(fault),
        },
        Some(commit) => {
            let body = lacks_values(&outcomes).then(|| body.clone());
            Handled::later(settled(node.clone(), job, outcomes, commit, (body, deadline)))
        }
    }
}

/// Whether a frame on memory has to do with a backend, too. What the cluster counts for itself never has.
fn is_outside(node: &Node, engine: &Engine, request: &PointRequest<'_>) -> bool {
    let may_lack = node.stores.may_lack_items() || node.stores.replicas_lacking_since() != 0;
    request.namespace != OWN_NAMESPACE && (may_lack || engine.writes_through(request))
}

/// Whether a backend has to be asked for values that memory let go of.
fn lacks_values(outcomes: &[Outcome]) -> bool {
    outcomes.iter().any(|outcome| matches!(outcome, Outcome::Hit(item) if item.block.is_uncached()))
}

/// The router is ahead: this node first catches up with its view.
async fn late(
    node: Arc<Node>,
    view: u64,
    body: Bytes,
    deadline: Deadline,
    level: FeatureLevel,
) -> Result<Vec<u8>, Fault> {
    let executed = {
        let engine = node.caught_up(view, deadline).await?;
        let request = PointRequest::read(&body).map_err(|_| Fault::Malformed)?;
        // What it has seen meanwhile may have changed that.
        let job = Job::of(&request, level);
        (!is_outside(&node, engine, &request)).then(|| (job, engine.execute(&request, node.clock.at(job.start))))
    };
    let Some((job, mut executed)) = executed else { return stored::call(node, body, deadline, level).await };
    let body = lacks_values(&executed.outcomes).then_some(body);
    match (executed.commit, body) {
        (None, None) => encoded(&node, job, &mut executed.outcomes),
        (None, Some(body)) => stored::complete(node, body, job, executed.outcomes, deadline).await,
        (Some(commit), body) => settled(node, job, executed.outcomes, commit, (body, deadline)).await,
    }
}

/// Copies have to hold what was written before anything of it is told. When the deadline passes first, nobody waits any more.
/// `body`: the frame, if a backend has to be asked for values.
async fn settled(
    node: Arc<Node>,
    job: Job,
    mut outcomes: Vec<Outcome>,
    commit: Commit,
    (body, deadline): (Option<Bytes>, Deadline),
) -> Result<Vec<u8>, Fault> {
    let written = node.writing.begin();
    commit.await.settle(&mut outcomes);
    let reply = match body {
        None => encoded(&node, job, &mut outcomes),
        Some(body) => stored::complete(node.clone(), body, job, outcomes, deadline).await,
    };
    drop(written);
    reply
}

pub(super) fn encoded(node: &Node, job: Job, outcomes: &mut [Outcome]) -> Result<Vec<u8>, Fault> {
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let mut reply = ReplyBuffer::default();
    put(node, engine, job, outcomes, &mut reply)?;
    Ok(reply.into_bytes())
}

fn put(node: &Node, engine: &Engine, job: Job, outcomes: &mut [Outcome], reply: &mut ReplyBuffer) -> Result<(), Fault> {
    open(engine, job, outcomes);
    if job.level < FeatureLevel::V3 {
        tell_as_known(outcomes, job.level);
    }
    let head = PointAnswer { view: engine.applied_index(), results: outcomes.len() };
    let written = reply.write(&head).and_then(|()| bounded(outcomes).try_for_each(|result| result.write(reply.end())));
    written.map_err(|_| Fault::Malformed)?;
    node.times.note(engine, job, outcomes);
    Ok(())
}

/// Why something failed, in words that a program of `level` reads.
fn tell_as_known(outcomes: &mut [Outcome], level: FeatureLevel) {
    for outcome in outcomes {
        if let Outcome::Failed(fault) = outcome
            && let Cow::Owned(known) = fault.for_level(level)
        {
            *fault = known;
        }
    }
}

/// Gives sealed values as they were written, as long as those fit into one reply: a short one may stand for a long one. Programs of the
/// last release are told all values as JSON.
fn open(engine: &Engine, job: Job, outcomes: &mut [Outcome]) {
    let mut room = REPLY_BYTES_MAX as u64;
    for outcome in outcomes {
        let (item, otherwise) = match outcome {
            Outcome::Hit(item) => (item, None),
            // It is applied; without the record the answer would not be true.
            Outcome::Swapped { previous: Some(item), .. } => (&mut **item, Some(Fault::Unknown)),
            _ => continue,
        };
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
        if job.level < FeatureLevel::V2 {
            item.make_json();
        }
    }
}

/// The results, with records only as long as they fit into one reply.
fn bounded(outcomes: &[Outcome]) -> impl Iterator<Item = PointResult<'_>> {
    let mut room = REPLY_BYTES_MAX;
    outcomes.iter().map(move |outcome| {
        let result = outcome.map(Item::full, Fault::clone);
        let (item, otherwise) = match &result {
            PointResult::Hit(item) => (item, Fault::ReplyFull { max: REPLY_BYTES_MAX as u64 }),
            // It is applied; without the record the answer would not be true.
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

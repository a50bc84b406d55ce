//! Single items.

use std::borrow::Cow;

use ringhold_model::{
    Version,
    config::Backend,
    wire::{self, Action, Condition, Conflict},
};
use ringhold_rpc::Deadline;

use super::{
    asked::Asked,
    claims,
    core::{Core, wall_ms},
    keep,
    respond::{CacheStatus, Reply, Tag},
    said::Said,
};
use crate::{
    cache::{Call, Caller, Failure, One, Outcome, Reads},
    rest::{
        self, ApiError, CallKind,
        query::{Consistency, DELETE},
        render::{self, Loader},
    },
};

/// Room for a small answer without its key.
pub(super) const ANSWER_BYTES: usize = 256;
/// Room for an item without key, value and metadata.
pub(super) const ITEM_BYTES: usize = 448;

/// Path of a read, before the key.
const GET_PATH: &str = "/api/cache/get/";
/// Path of a removal, before the key.
const DELETE_PATH: &str = "/api/cache/delete/";

/// Stores one item.
pub(super) async fn set(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    let deadline = asked.deadline(core);
    let keep = rest::query::keep(asked.query)?;
    let body = core.declared_body(&asked.said.body, asked.body).await?;
    let mut set = rest::set::parse(&body, &core.options().limits)?;
    core.settle_ttl(&mut set).await?;
    match keep.ttl || keep.kind {
        false => store(core, (caller, asked.said, deadline), &set).await,
        // Apart, so that others do not carry what it takes.
        true => Box::pin(keep::set(core, (caller, asked.said, deadline), &set, keep)).await,
    }
}

/// Stores what a request says.
pub(super) async fn store(
    core: &Core,
    by: (&Caller, &Said, Deadline),
    set: &rest::set::SetRequest<'_>,
) -> Result<Reply, ApiError> {
    let op = One { key: &set.key, backend: set.backend, action: Action::Set { n: 0, record: set.record() } };
    let answer = |outcome: Outcome<'_>, backend| {
        let Outcome::Stored { version, ttl_ms, strategy, copies } = outcome else { return None };
        let stored = render::Stored { size: set.value.len() as u64, ttl_ms, backend, strategy, version, copies };
        Some(Reply::tagged(version, ANSWER_BYTES + set.key.len(), |out| render::stored(out, &set.key, &stored)))
    };
    core.write(by, op, answer).await
}

/// Reads one item.
pub(super) async fn get(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    let key = path_key(core, caller, asked.path, GET_PATH)?;
    let query = core.read_query(asked.query).await?;
    let when = asked.said.conditions()?;
    let namespace = asked.said.namespace()?;
    let op = One { key: &key, backend: query.backend, action: query.action() };
    let answer = |outcome: Outcome<'_>, loader: Loader| match outcome {
        Outcome::Hit(item) => {
            let tag = Tag::of_item(item.version, core.shared.view.load().state.level);
            let now_ms = wall_ms();
            let age_s = now_ms.saturating_sub(item.created_at_ms) / 1_000;
            let status = CacheStatus::Hit { age_s, ttl_s: item.ttl_ms.map(render::seconds) };
            if let Some(at) = Condition::first_unmet(when, Some(item.version)) {
                return unmet(when, at, (item.version, tag)).map(|reply| reply.with_status(status));
            }
            let bytes = ITEM_BYTES + key.len() + item.value.len() + item.metadata.map_or(0, <[u8]>::len);
            let at = (core.backend_now(query.backend), now_ms);
            let reply = Reply::tagged(tag, bytes, |out| render::hit(out, &key, &item, at, loader));
            Ok(reply.with_status(status))
        }
        Outcome::Miss => match Condition::first_unmet(when, None) {
            None => {
                let reply = Reply::json(ANSWER_BYTES + key.len(), |out| render::miss(out, &key, loader));
                Ok(reply.with_status(CacheStatus::Miss))
            }
            Some(at) => Err(ApiError::from_conflict(Conflict::Unmet { at, version: None }, when.len())),
        },
        outcome => Err(core.unexpected(Some(outcome), CallKind::Read)),
    };
    let call = Call { caller, namespace, reads: reads(query.consistency), deadline: asked.deadline(core) };
    match core.loading(call, &query)? {
        None => {
            let answer = |outcome: Outcome<'_>| answer(outcome, Loader::Anybody);
            core.told(core.cache.one(call, &op, answer).await, CallKind::Read)?
        }
        // Apart, so that others do not carry what it takes.
        Some(loading) => Box::pin(claims::get(core, call, &op, loading, answer)).await,
    }
}

/// The key that stands in a path after its route. If it is not the caller's, nothing else of the request is looked at.
pub(super) fn path_key<'p>(core: &Core, caller: &Caller, path: &'p str, route: &str) -> Result<Cow<'p, str>, ApiError> {
    let key = rest::path_key(path.strip_prefix(route).unwrap_or_default(), &core.options().limits)?;
    core.told(caller.check_key(&key), CallKind::Read)?;
    Ok(key)
}

/// Who may answer a read.
pub(super) fn reads(consistency: Consistency) -> Reads {
    match consistency {
        Consistency::Fresh => Reads::Fresh,
        Consistency::Strict => Reads::Strict,
    }
}

/// The answer of a read whose item does not meet a condition in the headers.
fn unmet(when: &[Condition], at: u8, (version, tag): (Version, Tag)) -> Result<Reply, ApiError> {
    match when[usize::from(at)] {
        Condition::Absent | Condition::NoneOf(_) => Ok(Reply::not_modified(tag)),
        Condition::Present | Condition::OneOf(_) => {
            Err(ApiError::from_conflict(Conflict::Unmet { at, version: Some(version) }, when.len()))
        }
    }
}

/// Removes one item.
pub(super) async fn delete(core: &Core, caller: &Caller, mut asked: Asked<'_>) -> Result<Reply, ApiError> {
    let deadline = asked.deadline(core);
    asked.check_no_body(core, &DELETE).await?;
    let key = path_key(core, caller, asked.path, DELETE_PATH)?;
    let backend = rest::query::backend_of(asked.query, &DELETE)?.backend;
    let op = One { key: &key, backend, action: Action::Delete { n: 0, when: Vec::new() } };
    let answer = |outcome: Outcome<'_>, _| {
        let Outcome::Deleted { found } = outcome else { return None };
        Some(Reply::json(ANSWER_BYTES, |out| render::deleted(out, &key, found)))
    };
    core.write((caller, asked.said, deadline), op, answer).await
}

impl Core {
    /// Does one write, under the conditions in the request's headers too. `answer` makes the response of its success, and is told where
    /// the item is.
    pub(super) async fn write(
        &self,
        (caller, said, deadline): (&Caller, &Said, Deadline),
        mut op: One<'_>,
        answer: impl FnOnce(Outcome<'_>, Backend) -> Option<Reply> + Send,
    ) -> Result<Reply, ApiError> {
        let (when, backend) = (said.conditions()?, op.backend);
        let in_headers = when.len();
        if let Some(own) = op.action.when_mut() {
            own.splice(0..0, when.iter().cloned());
        }
        let answer = |outcome: Outcome<'_>| match outcome {
            Outcome::Conflict(conflict) => Err(ApiError::from_conflict(conflict, in_headers)),
            Outcome::Failed(failure) => Err(self.error(&failure, CallKind::Write)),
            outcome => answer(outcome, self.backend_now(backend)).ok_or_else(another_answer),
        };
        let call = Call { caller, namespace: said.namespace()?, reads: Reads::Fresh, deadline };
        self.told(self.cache.one(call, &op, answer).await, CallKind::Write)?
    }

    /// The error for an outcome that is not one of the call's successes.
    pub(super) fn unexpected<I>(&self, outcome: Option<wire::Outcome<I, Failure>>, kind: CallKind) -> ApiError {
        match outcome {
            Some(wire::Outcome::Failed(failure)) => self.error(&failure, kind),
            Some(wire::Outcome::Conflict(conflict)) => ApiError::from_conflict(conflict, 0),
            _ => another_answer(),
        }
    }
}

fn another_answer() -> ApiError {
    ApiError::Internal("A node answered another question than it was asked".into())
}

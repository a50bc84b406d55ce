//! `GET /api/cache/get/{key}`: reads one item.

pub(super) mod lease;
pub(crate) mod query;
pub(crate) mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::{
    Version,
    wire::{Condition, Conflict},
};
use ringhold_router_core::cache::{Call, Caller, One, Outcome, wall_ms};

use self::response::Loader;
use super::items::{ANSWER_BYTES, ITEM_BYTES, path_key, reads};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::{ApiError, CallKind},
    respond::{CacheStatus, Reply, Tag, splice::seconds},
};

/// The part of the path that precedes the key.
const GET_PATH: &str = "/api/cache/get/";

/// Handles `get`.
pub(crate) async fn get(api: &ApiState, caller: &Caller, request: ItemRequest<'_>) -> Result<Reply, ApiError> {
    let key = path_key(api, caller, request.path, GET_PATH)?;
    let query = api.read_query(request.query).await?;
    let when = request.parsed.conditions()?;
    let namespace = request.parsed.namespace()?;
    let op = One { key: &key, backend: query.backend, action: query.action() };
    let sent_ms = wall_ms();
    let answer = |outcome: Outcome<'_>, loader: Loader| match outcome {
        Outcome::Hit(item) => {
            let tag = Tag::of_item(item.version, api.shared.view.load().state.level);
            let read_ms = response::read_at_ms(&item, sent_ms);
            let age_s = read_ms.saturating_sub(item.created_at_ms) / 1_000;
            let status = CacheStatus::Hit { age_s, ttl_s: item.ttl_ms.map(seconds) };
            if let Some(at) = Condition::first_unmet(when, Some(item.version)) {
                return unmet(when, at, (item.version, tag)).map(|reply| reply.with_status(status));
            }
            let bytes = ITEM_BYTES + key.len() + item.value.len() + item.metadata.map_or(0, <[u8]>::len);
            let at = (api.backend_now(query.backend), read_ms);
            let reply = Reply::tagged(tag, bytes, |out| response::hit(out, &key, &item, at, loader));
            Ok(reply.with_status(status))
        }
        Outcome::Miss => match Condition::first_unmet(when, None) {
            None => {
                let reply = Reply::json(ANSWER_BYTES + key.len(), |out| response::miss(out, &key, loader));
                Ok(reply.with_status(CacheStatus::Miss))
            }
            Some(at) => Err(ApiError::from_conflict(Conflict::Unmet { at, version: None }, when.len())),
        },
        outcome => Err(api.unexpected(Some(outcome), CallKind::Read)),
    };
    let call = Call { caller, namespace, reads: reads(query.consistency), deadline: request.deadline(api) };
    match api.loading(call, &query)? {
        None => {
            let answer = |outcome: Outcome<'_>| answer(outcome, Loader::Anybody);
            api.to_api_error(api.cache.one(call, &op, answer).await, CallKind::Read)?
        }
        // Boxed, so that this rare branch does not enlarge the hot path's future.
        Some(loading) => Box::pin(lease::get(api, call, &op, loading, answer)).await,
    }
}

/// Returns the response for an item that fails the header condition at index `at`: 304 for `If-None-Match`, and 412 for
/// `If-Match`.
fn unmet(when: &[Condition], at: u8, (version, tag): (Version, Tag)) -> Result<Reply, ApiError> {
    match when[usize::from(at)] {
        Condition::Absent | Condition::NoneOf(_) => Ok(Reply::not_modified(tag)),
        Condition::Present | Condition::OneOf(_) => {
            Err(ApiError::from_conflict(Conflict::Unmet { at, version: Some(version) }, when.len()))
        }
    }
}

//! `GET /api/cache/get/{key}`: reads one item.

pub(super) mod claim;
pub mod query;
pub mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::{
    Version,
    wire::{Condition, Conflict},
};
use ringhold_router_core::cache::{Call, Caller, One, Outcome, wall_ms};

use self::response::Loader;
use super::items::{ITEM_BYTES, RESPONSE_BYTES, path_key, reads};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::{ApiError, CallKind},
    respond::{CacheStatus, EntityTag, ItemResponse, splice::seconds},
};

/// The part of the path that precedes the key.
const GET_PATH: &str = "/api/cache/get/";

/// Handles `get`.
pub(crate) async fn get(api: &ApiState, caller: &Caller, request: ItemRequest<'_>) -> Result<ItemResponse, ApiError> {
    let key = path_key(api, caller, request.path, GET_PATH)?;
    let query = api.read_query(request.query).await?;
    let when = request.parsed.conditions()?;
    let namespace = request.parsed.namespace()?;
    let op = One { key: &key, backend: query.backend, action: query.action() };
    let sent_ms = wall_ms();
    let respond = |outcome: Outcome<'_>, loader: Loader| match outcome {
        Outcome::Hit(item) => {
            let tag = EntityTag::of_item(item.version, api.shared.view.load().state.level);
            let read_ms = response::read_at_ms(&item, sent_ms);
            let age_s = read_ms.saturating_sub(item.created_at_ms) / 1_000;
            let status = CacheStatus::Hit { age_s, ttl_s: item.ttl_ms.map(seconds) };
            if let Some(at) = Condition::first_unmet(when, Some(item.version)) {
                return unmet(when, at, (item.version, tag)).map(|response| response.with_status(status));
            }
            let bytes = ITEM_BYTES + key.len() + item.value.len() + item.metadata.map_or(0, <[u8]>::len);
            let at = (api.backend_now(query.backend), read_ms);
            let response = ItemResponse::tagged(tag, bytes, |out| response::hit(out, &key, &item, at, loader));
            Ok(response.with_status(status))
        }
        Outcome::Miss => match Condition::first_unmet(when, None) {
            None => {
                let response = ItemResponse::json(RESPONSE_BYTES + key.len(), |out| response::miss(out, &key, loader));
                Ok(response.with_status(CacheStatus::Miss))
            }
            Some(at) => Err(ApiError::from_conflict(Conflict::Unmet { at, version: None }, when.len())),
        },
        outcome => Err(api.unexpected(Some(outcome), CallKind::Read)),
    };
    let call = Call { caller, namespace, reads: reads(query.consistency), deadline: request.deadline(api) };
    match api.loading(call, &query)? {
        None => {
            let respond = |outcome: Outcome<'_>| respond(outcome, Loader::Anybody);
            api.to_api_error(api.cache.one(call, &op, respond).await, CallKind::Read)?
        }
        // Boxed, so that this rare branch does not enlarge the hot path's future.
        Some(loading) => Box::pin(claim::get(api, call, &op, loading, respond)).await,
    }
}

/// Returns the response for an item that fails the header condition at index `at`: 304 for `If-None-Match`, and 412 for
/// `If-Match`.
fn unmet(when: &[Condition], at: u8, (version, tag): (Version, EntityTag)) -> Result<ItemResponse, ApiError> {
    match when[usize::from(at)] {
        Condition::Absent | Condition::NoneOf(_) => Ok(ItemResponse::not_modified(tag)),
        Condition::Present | Condition::OneOf(_) => {
            Err(ApiError::from_conflict(Conflict::Unmet { at, version: Some(version) }, when.len()))
        }
    }
}

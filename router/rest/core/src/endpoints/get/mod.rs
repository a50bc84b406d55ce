//! `GET /api/cache/get/{key}`: reads one item.

pub(super) mod claim;
pub mod fields;
pub mod query;
pub(crate) mod response;
pub(super) mod route;
pub(super) mod schemas;

use bytes::Bytes;
use ringhold_model::{
    Version,
    config::Backend,
    wire::{Condition, Conflict, ItemRef},
};
use ringhold_router_core::{
    cache::{Call, Caller, Item, One, Outcome, wall_ms},
    usage,
};

use self::{fields::Fields, response::Loader};
use super::items::{ITEM_BYTES, ON_WORKER_BYTES_MAX, RESPONSE_BYTES, path_key, reads};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::{ApiError, CallKind},
    respond::{CacheStatus, EntityTag, ItemResponse, splice::seconds},
};

/// The part of the path that precedes the key.
const GET_PATH: &str = "/api/cache/get/";

/// Handles `get`.
pub(crate) async fn get(
    api: &ApiState,
    caller: &Caller,
    mut request: ItemRequest<'_>,
) -> Result<ItemResponse, ApiError> {
    let key = path_key(api, caller, request.path, GET_PATH)?;
    let query = api.read_query(request.query, &query::READ, request.parsed)?;
    if !request.body.is_end_stream() {
        Box::pin(request.check_ignored_body(api, &query::READ)).await?;
    }
    let when = request.parsed.conditions()?;
    let namespace = request.parsed.namespace()?;
    let op = One { key: &key, backend: query.backend, action: query.action() };
    let sent_ms = wall_ms();
    let respond = |outcome: Outcome<'_>, loader: Loader| match outcome {
        Outcome::Hit(item) => {
            let tag = EntityTag::of_item(item.version);
            let (status, read_ms) = status_of(&item, sent_ms);
            if let Some(at) = Condition::first_unmet(when, Some(item.version)) {
                return unmet(when, at, (item.version, tag)).map(|response| response.with_status(status));
            }
            if let Some(response) = query.takes_bytes.then(|| fields::as_bytes(&item)).flatten() {
                return Ok(response.with_status(status));
            }
            if let Some(fields) = query.fields {
                return Ok(fields.hit(&item, api.backend_now(query.backend)));
            }
            let bytes = ITEM_BYTES + key.len() + item.value.len() + item.metadata.map_or(0, <[u8]>::len);
            let at = (api.backend_now(query.backend), read_ms);
            let response = ItemResponse::tagged(tag, bytes, |out| response::hit(out, &key, &item, at, loader));
            Ok(response.with_status(status))
        }
        Outcome::Miss => match Condition::first_unmet(when, None) {
            None if query.fields.is_some() => Ok(fields::miss()),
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
            let respond = |outcome: Outcome<'_>| match &outcome {
                Outcome::Hit(item)
                    if item.value.len() > ON_WORKER_BYTES_MAX && item.data_type.is_structure() && when.is_empty() =>
                {
                    Err(Box::new(item.map(|bytes| Bytes::copy_from_slice(bytes))))
                }
                _ => Ok(respond(outcome, Loader::Anybody)),
            };
            match api.to_api_error(api.cache.one(call, &op, respond).await, CallKind::Read)? {
                Ok(response) => response,
                Err(item) => {
                    let backend = api.backend_now(query.backend);
                    Ok(Box::pin(large_hit(key.to_string(), *item, query.fields, backend, sent_ms)).await)
                }
            }
        }
        // Boxed, so that this rare branch does not enlarge the hot path's future.
        Some(loading) => Box::pin(claim::get(api, call, &op, loading, respond)).await,
    }
}

/// Returns the response for an item that fails the header condition at index `at`: 304 for `If-None-Match`, and 412 for
/// `If-Match`.
pub(super) fn unmet(
    when: &[Condition],
    at: u8,
    (version, tag): (Version, EntityTag),
) -> Result<ItemResponse, ApiError> {
    match when[usize::from(at)] {
        Condition::Absent | Condition::NoneOf(_) => Ok(ItemResponse::not_modified(tag)),
        Condition::Present | Condition::OneOf(_) | Condition::SumWithin { .. } => {
            Err(ApiError::from_conflict(Conflict::Unmet { at, version: Some(version) }, when.len()))
        }
    }
}

/// Returns the cache status of a hit, and the Unix time in milliseconds at which it was read.
#[inline]
pub(super) fn status_of(item: &ItemRef<'_>, sent_ms: u64) -> (CacheStatus, u64) {
    let read_ms = response::read_at_ms(item, sent_ms);
    let age_s = read_ms.saturating_sub(item.created_at_ms) / 1_000;
    (CacheStatus::Hit { age_s, ttl_s: item.ttl_ms.map(seconds) }, read_ms)
}

/// Converts a large structure to JSON on a blocking thread.
async fn large_hit(key: String, item: Item, fields: Option<Fields>, backend: Backend, sent_ms: u64) -> ItemResponse {
    let tag = EntityTag::of_item(item.version);
    let render = move || {
        let item = item.borrow();
        if let Some(fields) = fields {
            return fields.hit(&item, backend);
        }
        let (status, read_ms) = status_of(&item, sent_ms);
        let write = |out: &mut Vec<u8>| response::hit(out, &key, &item, (backend, read_ms), Loader::Anybody);
        ItemResponse::tagged(tag, 2 * item.value.len(), write).with_status(status)
    };
    usage::off_worker(render).await
}

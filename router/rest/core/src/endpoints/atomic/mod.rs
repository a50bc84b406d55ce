//! `incr`, `getset` and `touch`, which read and change an item in one step.
//!
//! Each is a single operation on the key's primary, so no other write can come in between. Conditional headers apply as
//! they do to `set`.

pub mod request;
pub(crate) mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::wire::Action;
use ringhold_router_core::cache::{Caller, One, Outcome};

use super::{
    get::{self, response::Loader},
    items::{ITEM_BYTES, RESPONSE_BYTES, WriteContext, path_key},
    set::{self, response::Stored},
};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::{ApiError, CallKind},
    respond::ItemResponse,
};

const INCR_PATH: &str = "/api/cache/incr/";
const GETSET_PATH: &str = "/api/cache/getset/";
const TOUCH_PATH: &str = "/api/cache/touch/";

pub(crate) async fn incr(api: &ApiState, caller: &Caller, request: ItemRequest<'_>) -> Result<ItemResponse, ApiError> {
    let deadline = request.deadline(api);
    let key = path_key(api, caller, request.path, INCR_PATH)?;
    let body = api.checked_json_body(&request.parsed.body, request.body).await?;
    let incr =
        request.parse_body(api, &body, &request::INCR, |limits, names| request::incr_with(&body, limits, names))?;
    if incr.bounds.is_some() {
        api.to_api_error(Box::pin(api.cache.check_bounded_sums(deadline)).await, CallKind::Write)?;
    }
    let action = Action::Increment { n: 0, by: incr.by, initial: incr.initial, record: incr.record() };
    let respond = |outcome: Outcome<'_>, _| {
        let Outcome::Counted { value, version, ttl_ms, copies } = outcome else { return None };
        let counted = response::Counted { value, version, copies, ttl_ms };
        Some(ItemResponse::tagged(version, RESPONSE_BYTES + key.len(), |out| response::counted(out, &key, &counted)))
    };
    let context = WriteContext { caller, parsed: request.parsed, deadline };
    api.write(context, One { key: &key, backend: incr.backend, action }, respond).await
}

pub(crate) async fn getset(
    api: &ApiState,
    caller: &Caller,
    request: ItemRequest<'_>,
) -> Result<ItemResponse, ApiError> {
    let deadline = request.deadline(api);
    let key = path_key(api, caller, request.path, GETSET_PATH)?;
    let body = api.checked_json_body(&request.parsed.body, request.body).await?;
    let set = request.parse_body(api, &body, &set::request::ITEM.with_key_in_path(true), |limits, names| {
        set::request::parse_with(&body, Some(key), limits, names)
    })?;
    let action = Action::Swap { n: 0, record: set.record() };
    let respond = |outcome: Outcome<'_>, backend| {
        let Outcome::Swapped { version, ttl_ms, strategy, copies, previous } = outcome else { return None };
        let stored = Stored { size: set.value.len() as u64, ttl_ms, backend, strategy, version, copies };
        let bytes = |item: &ringhold_model::wire::ItemRef<'_>| {
            ITEM_BYTES + item.value.len() + item.metadata.map_or(0, <[u8]>::len)
        };
        let bytes = RESPONSE_BYTES + 2 * set.key.len() + previous.as_deref().map_or(0, bytes);
        Some(ItemResponse::tagged(version, bytes, |out| response::swapped(out, &set.key, &stored, previous.as_deref())))
    };
    let context = WriteContext { caller, parsed: request.parsed, deadline };
    api.write(context, One { key: &set.key, backend: set.backend, action }, respond).await
}

pub(crate) async fn touch(api: &ApiState, caller: &Caller, request: ItemRequest<'_>) -> Result<ItemResponse, ApiError> {
    let deadline = request.deadline(api);
    let key = path_key(api, caller, request.path, TOUCH_PATH)?;
    let body = api.checked_json_body(&request.parsed.body, request.body).await?;
    let touch =
        request.parse_body(api, &body, &request::TOUCH, |limits, names| request::touch_with(&body, limits, names))?;
    let action = Action::Touch { n: 0, ttl: touch.ttl, when: Vec::new() };
    let respond = |outcome: Outcome<'_>, _| match outcome {
        Outcome::Touched { version, ttl_ms } => {
            let bytes = RESPONSE_BYTES + key.len();
            Some(ItemResponse::tagged(version, bytes, |out| response::touched(out, &key, version, ttl_ms)))
        }
        Outcome::Miss => {
            Some(ItemResponse::json(RESPONSE_BYTES, |out| get::response::miss(out, &key, Loader::Anybody)))
        }
        _ => None,
    };
    let context = WriteContext { caller, parsed: request.parsed, deadline };
    api.write(context, One { key: &key, backend: touch.backend, action }, respond).await
}

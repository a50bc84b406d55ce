//! `POST /api/cache/set`: stores one item.

mod keep;
pub(crate) mod query;
pub mod request;
pub(crate) mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::wire::Action;
use ringhold_router_core::cache::{Caller, One, Outcome};

use super::items::{RESPONSE_BYTES, WriteContext};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::ApiError,
    respond::ItemResponse,
};

/// Handles `set`.
pub(crate) async fn set(api: &ApiState, caller: &Caller, request: ItemRequest<'_>) -> Result<ItemResponse, ApiError> {
    let deadline = request.deadline(api);
    let body = api.checked_json_body(&request.parsed.body, request.body).await?;
    let (keep, set);
    {
        let surroundings = request.surroundings(api, &body);
        let names = request::ONE.within(&surroundings);
        keep = query::keep(request.query, &names)?;
        set = request::parse_with(&body, None, &api.options().limits, &names)?;
    }
    let context = WriteContext { caller, parsed: request.parsed, deadline };
    match keep.ttl || keep.kind {
        false => store(api, context, &set).await,
        // Boxed, so that this rare branch does not enlarge the hot path's future.
        true => Box::pin(keep::set(api, context, set, keep)).await,
    }
}

/// Writes the item and builds the response.
async fn store(
    api: &ApiState,
    context: WriteContext<'_>,
    set: &request::SetRequest<'_>,
) -> Result<ItemResponse, ApiError> {
    let op = One { key: &set.key, backend: set.backend, action: Action::Set { n: 0, record: set.record() } };
    let respond = |outcome: Outcome<'_>, backend| {
        let Outcome::Stored { version, ttl_ms, strategy, copies } = outcome else { return None };
        let stored = response::Stored { size: set.value.len() as u64, ttl_ms, backend, strategy, version, copies };
        Some(ItemResponse::tagged(version, RESPONSE_BYTES + set.key.len(), |out| {
            response::stored(out, &set.key, &stored)
        }))
    };
    api.write(context, op, respond).await
}

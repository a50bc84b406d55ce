//! `POST /api/cache/set`: stores one item.

mod keep;
pub(crate) mod query;
pub mod request;
pub(crate) mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::wire::Action;
use ringhold_router_core::cache::{Caller, One, Outcome};
use ringhold_rpc::Deadline;

use super::items::ANSWER_BYTES;
use crate::{
    context::{item_request::ItemRequest, parsed_headers::ParsedHeaders, state::ApiState},
    error::ApiError,
    respond::Reply,
};

/// Handles `set`.
pub(crate) async fn set(api: &ApiState, caller: &Caller, request: ItemRequest<'_>) -> Result<Reply, ApiError> {
    let deadline = request.deadline(api);
    let keep = query::keep(request.query)?;
    let body = api.declared_body(&request.parsed.body, request.body).await?;
    let mut set = request::parse(&body, &api.options().limits)?;
    api.settle_ttl(&mut set).await?;
    match keep.ttl || keep.kind {
        false => store(api, (caller, request.parsed, deadline), &set).await,
        // Boxed, so that this rare branch does not enlarge the hot path's future.
        true => Box::pin(keep::set(api, (caller, request.parsed, deadline), set, keep)).await,
    }
}

/// Writes the item and builds the response.
async fn store(
    api: &ApiState,
    by: (&Caller, &ParsedHeaders, Deadline),
    set: &request::SetRequest<'_>,
) -> Result<Reply, ApiError> {
    let op = One { key: &set.key, backend: set.backend, action: Action::Set { n: 0, record: set.record() } };
    let answer = |outcome: Outcome<'_>, backend| {
        let Outcome::Stored { version, ttl_ms, strategy, copies } = outcome else { return None };
        let stored = response::Stored { size: set.value.len() as u64, ttl_ms, backend, strategy, version, copies };
        Some(Reply::tagged(version, ANSWER_BYTES + set.key.len(), |out| response::stored(out, &set.key, &stored)))
    };
    api.write(by, op, answer).await
}

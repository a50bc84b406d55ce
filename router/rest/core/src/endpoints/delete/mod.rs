//! `DELETE /api/cache/delete/{key}`: deletes one item.

pub(crate) mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::{
    config::Backend,
    wire::{Action, Condition},
};
use ringhold_router_core::cache::{Call, Caller, One, Outcome, Reads};

use super::items::{RESPONSE_BYTES, path_key};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::{ApiError, CallKind},
    parse::{self, query::DELETE},
    respond::ItemResponse,
};

/// The part of the path that precedes the key.
const DELETE_PATH: &str = "/api/cache/delete/";

/// Handles `delete`.
pub(crate) async fn delete(
    api: &ApiState,
    caller: &Caller,
    mut request: ItemRequest<'_>,
) -> Result<ItemResponse, ApiError> {
    let deadline = request.deadline(api);
    request.check_no_body(api, &DELETE).await?;
    let key = path_key(api, caller, request.path, DELETE_PATH)?;
    let backend = parse::query::backend_of(request.query, &DELETE)?.backend;
    let when = request.parsed.conditions()?;
    let call = Call { caller, namespace: request.parsed.namespace()?, reads: Reads::Fresh, deadline };
    let found = delete_key(api, call, (&key, backend), when).await?;
    Ok(ItemResponse::json(RESPONSE_BYTES, |out| response::deleted(out, &key, found)))
}

/// Deletes a key, and returns whether it existed. With neither a backend nor a condition, that covers all backends.
pub(super) async fn delete_key(
    api: &ApiState,
    call: Call<'_>,
    (key, backend): (&str, Option<Backend>),
    when: &[Condition],
) -> Result<bool, ApiError> {
    let delete = One { key, backend, action: Action::Delete { n: 0, when: when.to_vec() } };
    let convert = |outcome: Outcome<'_>| match outcome {
        Outcome::Deleted { found } => Ok(found),
        outcome => Err(api.unapplied(outcome, when)),
    };
    api.to_api_error(api.cache.one(call, &delete, convert).await, CallKind::Write)?
}

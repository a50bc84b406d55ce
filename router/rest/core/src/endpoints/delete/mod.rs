//! `DELETE /api/cache/delete/{key}`: deletes one item.

pub mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::wire::Action;
use ringhold_router_core::cache::{Caller, One, Outcome};

use super::items::{RESPONSE_BYTES, WriteContext, path_key};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::ApiError,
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
    let op = One { key: &key, backend, action: Action::Delete { n: 0, when: Vec::new() } };
    let respond = |outcome: Outcome<'_>, _| {
        let Outcome::Deleted { found } = outcome else { return None };
        Some(ItemResponse::json(RESPONSE_BYTES, |out| response::deleted(out, &key, found)))
    };
    api.write(WriteContext { caller, parsed: request.parsed, deadline }, op, respond).await
}

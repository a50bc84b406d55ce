//! `DELETE /api/cache/delete/{key}`: deletes one item.

pub mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::{
    config::Backend,
    wire::{Action, Condition},
};
use ringhold_router_core::cache::{Access, Call, Caller, Operations, OtherBackends, Outcome, Reads, Subject};

use super::items::{RESPONSE_BYTES, path_key};
use crate::{
    context::{item_request::ItemRequest, state::ApiState},
    error::{ApiError, CallKind},
    parse::{self, query::DELETE},
    respond::{ItemResponse, other_backends},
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
    let deletion = Deletion::new(&key, backend, request.parsed.conditions()?);
    let call = Call { caller, namespace: request.parsed.namespace()?, reads: Reads::Fresh, deadline };
    let (found, others) = deletion.run(api, call).await?;
    Ok(ItemResponse::json(RESPONSE_BYTES, |out| {
        response::deleted(out, &key, found);
        other_backends::add_field(out, &others);
    }))
}

/// The deletion of one key from one backend.
pub(super) struct Deletion<'a> {
    key: &'a str,
    backend: Option<Backend>,
    /// The conditions from the request's headers.
    when: &'a [Condition],
    others: OtherBackends,
}

impl<'a> Deletion<'a> {
    pub(super) fn new(key: &'a str, backend: Option<Backend>, when: &'a [Condition]) -> Self {
        Self { key, backend, when, others: OtherBackends::default() }
    }

    /// Deletes the item. Returns whether it existed and, unless the request names a backend, the others that hold the key.
    pub(super) async fn run(&self, api: &ApiState, call: Call<'_>) -> Result<(bool, Vec<Backend>), ApiError> {
        let mut result = None;
        let mut on_outcome = |_: usize, outcome: Outcome<'_>| {
            result = Some(match outcome {
                Outcome::Deleted { found } => Ok((found, self.others.of(self.key))),
                outcome => Err(api.unapplied(outcome, self.when)),
            });
        };
        api.to_api_error(api.cache.run(call, self, &mut on_outcome).await, CallKind::Write)?;
        result.unwrap_or_else(|| Err(api.unexpected::<()>(None, CallKind::Write)))
    }
}

impl Operations for Deletion<'_> {
    fn places(&self) -> usize {
        1
    }

    fn subject(&self, _: usize) -> Option<Subject<'_>> {
        Some(Subject::new(self.key, self.backend, Access::Change))
    }

    fn action(&self, _: usize) -> Option<Action<'_>> {
        Some(Action::Delete { n: 0, when: self.when.to_vec() })
    }

    fn other_backends(&self) -> Option<&OtherBackends> {
        self.backend.is_none().then_some(&self.others)
    }
}

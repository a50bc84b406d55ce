//! The code that the endpoints for single items and batches share.
//!
//! These endpoints carry most of the traffic, so their bodies are parsed and written by hand.

use std::borrow::Cow;

use ringhold_model::{config::Backend, wire};
use ringhold_router_core::cache::{Call, Caller, Failure, One, Outcome, Reads};
use ringhold_rpc::Deadline;
use serde_json::json;
use utoipa::openapi::schema::ObjectBuilder;

use super::get::query::Consistency;
use crate::{
    context::{parsed_headers::ParsedHeaders, state::ApiState},
    error::{ApiError, CallKind},
    openapi::schema,
    parse,
    respond::ItemResponse,
};

/// The size in bytes above which a value is converted from or to JSON on a blocking thread, because that would keep the
/// worker for milliseconds.
pub(super) const ON_WORKER_BYTES_MAX: usize = 256 << 10;
/// The initial buffer capacity for a small response, in bytes, not counting the key.
pub(super) const RESPONSE_BYTES: usize = 256;
/// The initial buffer capacity for an item's JSON, in bytes, not counting the key, value and metadata.
pub(super) const ITEM_BYTES: usize = 448;
/// The documented error statuses. `GUARDED` is for endpoints that accept conditional headers but no body, `SET` is for
/// `set`, and `BATCH` is for batches.
pub(super) const GUARDED: &[u16] = &[412, 422, 500, 503, 504];
pub(super) const SET: &[u16] = &[400, 408, 4091, 412, 413, 415, 422, 500, 503, 504, 507];
pub(super) const BATCH: &[u16] = &[400, 408, 413, 415, 422, 500, 503, 504];
pub(super) const STORED: &str = "Every in-sync replica has the item.";

/// Starts the definition of an item endpoint from its method, route, required scope and variant.
macro_rules! item_endpoint {
    ($method:ident $path:literal, $scope:ident, $variant:ident) => {
        $crate::endpoints::dispatch::define(
            Method::$method,
            $path,
            Permission::Granted(Scope::$scope, Reach::Keys),
            ItemEndpoint::$variant,
        )
    };
}
pub(super) use item_endpoint;

pub(super) fn switch() -> ObjectBuilder {
    schema::boolean("").default(Some(json!(false)))
}

/// Decodes the key that follows `route` in `path`, and checks that the caller may access it.
pub(super) fn path_key<'p>(
    api: &ApiState,
    caller: &Caller,
    path: &'p str,
    route: &str,
) -> Result<Cow<'p, str>, ApiError> {
    let key = parse::path_key(path.strip_prefix(route).unwrap_or_default(), &api.options().limits)?;
    api.to_api_error(caller.check_key(&key), CallKind::Read)?;
    Ok(key)
}

/// Maps the requested consistency to the replicas that may serve the read.
pub(super) fn reads(consistency: Consistency) -> Reads {
    match consistency {
        Consistency::Fresh => Reads::Fresh,
        Consistency::Strict => Reads::Strict,
    }
}

/// The parts of a request that every single-key write needs.
#[derive(Clone, Copy)]
pub(super) struct WriteContext<'r> {
    pub(super) caller: &'r Caller,
    pub(super) parsed: &'r ParsedHeaders,
    pub(super) deadline: Deadline,
}

impl ApiState {
    /// Performs one write, adding the conditions from the request's headers. `respond` builds the response from a
    /// successful outcome and the item's backend.
    pub(super) async fn write(
        &self,
        WriteContext { caller, parsed, deadline }: WriteContext<'_>,
        mut op: One<'_>,
        respond: impl FnOnce(Outcome<'_>, Backend) -> Option<ItemResponse> + Send,
    ) -> Result<ItemResponse, ApiError> {
        let (when, backend) = (parsed.conditions()?, op.backend);
        let in_headers = when.len();
        if let Some(own) = op.action.when_mut() {
            own.splice(0..0, when.iter().cloned());
        }
        let respond = |outcome: Outcome<'_>| match outcome {
            Outcome::Conflict(conflict) => Err(ApiError::from_conflict(conflict, in_headers)),
            Outcome::Failed(failure) => Err(self.error(&failure, CallKind::Write)),
            outcome => respond(outcome, self.backend_now(backend)).ok_or_else(unexpected_response),
        };
        let call = Call { caller, namespace: parsed.namespace()?, reads: Reads::Fresh, deadline };
        self.to_api_error(self.cache.one(call, &op, respond).await, CallKind::Write)?
    }

    /// Returns the error for a write that has not succeeded, and whose conditions `when` all come from headers.
    pub(super) fn unapplied(&self, outcome: Outcome<'_>, when: &[wire::Condition]) -> ApiError {
        match outcome {
            Outcome::Conflict(conflict) => ApiError::from_conflict(conflict, when.len()),
            outcome => self.unexpected(Some(outcome), CallKind::Write),
        }
    }

    /// Returns the error for an outcome that the endpoint does not treat as a success.
    pub(super) fn unexpected<I>(&self, outcome: Option<wire::Outcome<I, Failure>>, kind: CallKind) -> ApiError {
        match outcome {
            Some(wire::Outcome::Failed(failure)) => self.error(&failure, kind),
            Some(wire::Outcome::Conflict(conflict)) => ApiError::from_conflict(conflict, 0),
            _ => unexpected_response(),
        }
    }
}

fn unexpected_response() -> ApiError {
    ApiError::Internal("A node returned an unexpected reply".into())
}

//! The endpoints for finding the cause of a problem: why a key is missing, and what the clients of all routers do.
//!
//! None of them shows a cached value. Only administrators see other callers' names, addresses, tags and patterns.

mod clients;
mod slow_log;
mod top;
mod why;

use ringhold_model::FeatureLevel;
use ringhold_rest_core::{
    context::state::ApiState,
    definition::Endpoint,
    error::{ApiError, CallKind},
    openapi::schema,
    parse::Limits,
};
use ringhold_rpc::Deadline;
use utoipa::openapi::schema::ArrayBuilder;

/// The API key in the examples.
const EXAMPLE_CALLER: &str = "key 5d1f0c3a9b7e4286 (nightly-job)";

pub(super) fn definitions(limits: &Limits) -> impl Iterator<Item = Endpoint> {
    [why::definition(limits), top::definition()]
        .into_iter()
        .chain(slow_log::definitions())
        .chain(clients::definitions())
}

/// Returns the schema of the `warnings` of a response that is merged over the routers.
pub(super) fn gaps() -> ArrayBuilder {
    schema::list(
        "The reasons why a router may be missing from this response. Empty if all routers contributed.",
        schema::text(""),
    )
}

/// Fails with 409 unless all nodes run a release that has these diagnostics.
pub(super) async fn require_upgraded(api: &ApiState, deadline: Deadline) -> Result<(), ApiError> {
    match api.to_api_error(api.cache.supports(FeatureLevel::DIAGNOSTICS, deadline).await, CallKind::Read)? {
        true => Ok(()),
        false => Err(ApiError::Conflict("This call works when all nodes are upgraded".into())),
    }
}

/// Turns an empty string into `None`.
fn present(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

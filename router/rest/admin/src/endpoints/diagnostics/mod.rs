//! The endpoints for finding the cause of a problem: why a key is missing, and what the clients of all routers do.
//!
//! None of them shows a cached value. Only administrators see other callers' names, addresses, tags and patterns.

mod clients;
mod slow_log;
mod top;
mod why;

use ringhold_rest_core::{definition::Endpoint, openapi::schema, parse::Limits};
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

/// Turns an empty string into `None`.
fn present(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

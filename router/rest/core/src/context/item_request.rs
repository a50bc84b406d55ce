//! A request to an item endpoint, in the same form whether the fast path or hyper parsed it.

use http::{HeaderMap, Method};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{body::RequestBody, parsed_headers::ParsedHeaders, state::ApiState};
use crate::{error::ApiError, parse::names::Names};

/// A request to one of the item endpoints.
pub struct ItemRequest<'r> {
    /// The HTTP method.
    pub method: &'r Method,
    /// The path, still percent-encoded.
    pub path: &'r str,
    /// The query string, still percent-encoded.
    pub query: Option<&'r str>,
    /// All headers.
    pub headers: &'r HeaderMap,
    /// The parsed headers.
    pub parsed: &'r ParsedHeaders,
    /// The body, which may still be arriving.
    pub body: &'r mut RequestBody<'r>,
    /// The time at which the request line and headers had arrived.
    pub start: Instant,
}

impl ItemRequest<'_> {
    /// Returns the request's deadline, counted from the arrival of its headers.
    pub(crate) fn deadline(&self, api: &ApiState) -> Deadline {
        Deadline::since(self.start, api.options().request_timeout)
    }

    /// Rejects a body on an endpoint that accepts none, because ignoring a filter or condition in that body could
    /// delete too much.
    pub(crate) async fn check_no_body(&mut self, api: &ApiState, names: &Names<'_>) -> Result<(), ApiError> {
        names.check_no_body(api.unwanted_body(self.body).await?.as_deref())
    }
}

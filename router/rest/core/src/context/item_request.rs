//! A request to an item endpoint, in the same form whether the fast path or hyper parsed it.

use http::{HeaderMap, Method};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{body::RequestBody, parsed_headers::ParsedHeaders, state::ApiState};
use crate::{
    error::ApiError,
    parse::{Limits, names::Names, options::Surroundings},
};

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

impl<'r> ItemRequest<'r> {
    /// Returns the request's deadline, counted from the arrival of its headers.
    pub(crate) fn deadline(&self, api: &ApiState) -> Deadline {
        Deadline::since(self.start, api.options().request_timeout)
    }

    /// Returns the surroundings of the request's unknown names. `body` is an item or a list of items.
    #[inline]
    pub(crate) fn surroundings<'s>(&self, api: &'s ApiState, body: &'s [u8]) -> Surroundings<'s>
    where
        'r: 's,
    {
        self.parsed.surroundings(api, self.query).with_body(body)
    }

    /// Checks the query string of a lenient endpoint that has no parameters, and then lets `parse` parse the body.
    #[inline]
    pub(crate) fn parse_body<T>(
        &self,
        api: &ApiState,
        body: &[u8],
        names: &Names<'_>,
        parse: impl FnOnce(&Limits, &Names<'_>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let surroundings = self.surroundings(api, body);
        let names = names.within(&surroundings);
        names.check_query(self.query)?;
        parse(&api.options().limits, &names)
    }

    /// Rejects the misplaced options in the body of a read.
    pub(crate) async fn check_ignored_body(&mut self, api: &ApiState, names: &Names<'_>) -> Result<(), ApiError> {
        let body = api.ignored_body(self.body).await;
        names.within(&self.surroundings(api, &[])).check_ignored_body(&body)
    }

    /// Rejects a body on an endpoint that accepts none, because ignoring a filter or condition in that body could
    /// delete too much.
    pub(crate) async fn check_no_body(&mut self, api: &ApiState, names: &Names<'_>) -> Result<(), ApiError> {
        names.check_no_body(api.unwanted_body(self.body).await?.as_deref())
    }
}

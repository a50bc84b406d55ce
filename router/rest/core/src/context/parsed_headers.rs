//! The request headers that admission and the item endpoints need, in parsed form.
//!
//! Most clients repeat the same headers, so the fast path parses them once and reuses the result until they change.

use http::{HeaderMap, HeaderValue, Method, uri::Authority};
use ringhold_model::wire::Condition;

use super::{
    credential::credential,
    site::{check_host, check_site},
    state::{ApiState, ContentChecks, namespace_name},
};
use crate::{error::ApiError, parse::condition, respond::RequestIds};

/// The parsed headers of a request.
pub struct ParsedHeaders {
    /// The client's `X-Request-Id`, if it is valid.
    pub id: Option<HeaderValue>,
    /// The result of the `Origin` and `Host` checks, which guard against cross-site requests.
    pub site_check: Result<(), ApiError>,
    /// The API key or token, if the request has exactly one.
    pub credential: Option<String>,
    pub(crate) body: ContentChecks,
    namespace: Result<String, ApiError>,
    conditions: Result<Vec<Condition>, ApiError>,
}

impl ParsedHeaders {
    /// Parses the headers. `target` is the host in the request target, if the target is an absolute URI.
    pub fn new(api: &ApiState, method: &Method, target: Option<&Authority>, headers: &HeaderMap) -> Self {
        Self {
            id: RequestIds::given(headers).cloned(),
            site_check: check_site(api, method, headers).and_then(|()| check_host(api, target, headers)),
            credential: credential(headers).map(str::to_owned),
            body: ContentChecks::of(headers),
            namespace: namespace_name(headers).map(str::to_owned),
            conditions: condition::in_headers(headers),
        }
    }

    /// Returns the namespace name, or the error for an invalid `X-Cache-Namespace`.
    pub fn namespace(&self) -> Result<&str, ApiError> {
        self.namespace.as_deref().map_err(ApiError::clone)
    }

    /// Returns the conditions from `If-Match` and `If-None-Match`, or the error for an invalid header.
    pub(crate) fn conditions(&self) -> Result<&[Condition], ApiError> {
        self.conditions.as_deref().map_err(ApiError::clone)
    }
}

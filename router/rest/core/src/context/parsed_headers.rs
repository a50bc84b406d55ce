//! The request headers that admission and the item endpoints need, in parsed form.
//!
//! Most clients repeat the same headers, so the fast path parses them once and reuses the result until they change.

use http::{HeaderMap, HeaderValue, Method, Uri, uri::Authority};
use ringhold_model::wire::Condition;

use super::{
    credential::{Schemes, credential, has_two_credentials},
    site::{check_host, check_site},
    state::{ApiState, ContentChecks, namespace_name},
};
use crate::{
    error::ApiError,
    parse::{condition, namespace, options::Surroundings, raw_path},
    respond::RequestIds,
};

const TWO_CREDENTIALS: &str = "X-API-Key and Authorization: Bearer hold two different credentials; send only one, or \
    let the proxy remove the header that it adds";

/// The parsed headers of a request.
pub struct ParsedHeaders {
    /// The client's `X-Request-Id`, if it is valid.
    pub id: Option<HeaderValue>,
    /// The result of the `Origin` and `Host` checks, which guard against cross-site requests.
    pub site_check: Result<(), ApiError>,
    /// The API key or token, if the request has exactly one.
    pub credential: Option<String>,
    has_two_credentials: bool,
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
            credential: credential(headers, Schemes::Bearer),
            has_two_credentials: has_two_credentials(headers),
            body: ContentChecks::of(headers),
            namespace: namespace_name(headers).map(str::to_owned),
            conditions: condition::in_headers(headers),
        }
    }

    /// Parses the headers of a request to any route. The raw route takes the namespace from its path, and accepts Basic
    /// authentication. Its admission and its handlers both call this function, so they agree on the namespace.
    pub fn for_uri(api: &ApiState, method: &Method, uri: &Uri, headers: &HeaderMap) -> Self {
        let mut parsed = Self::new(api, method, uri.authority(), headers);
        if let Some((name, _)) = raw_path::split(uri.path()) {
            parsed.namespace = namespace::from_path(name);
            parsed.credential = parsed.credential.or_else(|| credential(headers, Schemes::BearerAndBasic));
        }
        parsed
    }

    /// Returns the error for a request that has no credential because it has two that differ.
    pub fn credential_conflict(&self) -> Option<ApiError> {
        self.has_two_credentials.then_some(ApiError::Unauthorized(TWO_CREDENTIALS))
    }

    /// Returns the namespace name, or the error for an invalid one.
    pub fn namespace(&self) -> Result<&str, ApiError> {
        self.namespace.as_deref().map_err(ApiError::clone)
    }

    /// Returns the surroundings of the request's unknown names. The handler reports any invalid header.
    #[inline]
    pub(crate) fn surroundings<'r>(&'r self, api: &'r ApiState, query: Option<&'r str>) -> Surroundings<'r> {
        Surroundings::new(&api.shared, self.namespace.as_deref().unwrap_or_default(), query)
            .with_conditions(self.conditions.as_deref().unwrap_or_default())
    }

    /// Returns the conditions from `If-Match` and `If-None-Match`, or the error for an invalid header.
    pub(crate) fn conditions(&self) -> Result<&[Condition], ApiError> {
        self.conditions.as_deref().map_err(ApiError::clone)
    }
}

//! Builds HTTP responses: JSON bodies, cache and rate limit headers, and error responses.
//!
//! Reading order: this file → `splice` (JSON writers) → `headers` → `request_id`.

mod headers;
mod request_id;
pub mod splice;

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use http::{
    HeaderName, HeaderValue, StatusCode,
    header::{
        AGE, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, ETAG, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
    },
};
use ringhold_model::Version;
use ringhold_router_core::cache::RateLimitStatus;
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::{coverage::Coverage, error::ApiError};

pub use self::{
    headers::HeaderSink,
    request_id::{RequestId, RequestIds, X_REQUEST_ID},
};

/// The header that reports how many nodes contributed to a response, such as `3/3`.
pub const X_CACHE_COVERAGE: HeaderName = HeaderName::from_static("x-cache-coverage");
/// The header with the caller's remaining requests (draft-ietf-httpapi-ratelimit-headers).
pub const RATE_LIMIT: HeaderName = HeaderName::from_static("ratelimit");
/// The header with the caller's rate limit and its window (draft-ietf-httpapi-ratelimit-headers).
pub const RATE_LIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");
/// The header that reports whether a read was a hit, and the item's remaining TTL (RFC 9211).
pub const CACHE_STATUS: HeaderName = HeaderName::from_static("cache-status");
const CROSS_ORIGIN_RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");
const JSON: &str = "application/json";
/// The default `Cache-Control`. A browser would otherwise cache responses that have an `ETag`, and reuse them with an
/// outdated TTL or for another namespace.
const NO_STORE: &str = "no-store";

/// Builds a 200 response from the JSON that `write` produces. `bytes` is the expected length.
pub(crate) fn json(bytes: usize, write: impl FnOnce(&mut Vec<u8>)) -> Response {
    ItemResponse::json(bytes, write).into_response()
}

/// Builds a 200 response from finished JSON text.
pub fn json_text(text: impl Into<Body>) -> Response {
    let mut response = Response::new(text.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    response
}

/// The successful response of an item endpoint, in a form that both the fast path and hyper can send.
#[derive(Debug)]
pub struct ItemResponse {
    /// The body, or `None` for 304 Not Modified.
    text: Option<Bytes>,
    is_json: bool,
    tag: Option<EntityTag>,
    coverage: Option<Coverage>,
    cache: Option<CacheStatus>,
}

/// The content of the headers `Age` (RFC 9111, section 5.1) and `Cache-Status` (RFC 9211).
#[derive(Clone, Copy, Debug)]
pub(crate) enum CacheStatus {
    /// The item was found. `ttl_s` is 0 if the item is stale, and `None` if it never expires.
    Hit { age_s: u64, ttl_s: Option<u64> },
    /// The item was not found.
    Miss,
}

impl ItemResponse {
    /// Builds a 200 response from the JSON that `write` produces. `bytes` is the expected length.
    pub(crate) fn json(bytes: usize, write: impl FnOnce(&mut Vec<u8>)) -> Self {
        let mut text = Vec::with_capacity(bytes);
        write(&mut text);
        Self { text: Some(text.into()), is_json: true, tag: None, coverage: None, cache: None }
    }

    /// Builds a 200 response whose body is a binary value.
    pub(crate) fn bytes(value: Vec<u8>) -> Self {
        Self { text: Some(value.into()), is_json: false, tag: None, coverage: None, cache: None }
    }

    /// Builds a 200 response like [`Self::json`], with an `ETag`.
    pub(crate) fn tagged(tag: impl Into<EntityTag>, bytes: usize, write: impl FnOnce(&mut Vec<u8>)) -> Self {
        Self { tag: Some(tag.into()), ..Self::json(bytes, write) }
    }

    /// Builds the 200 response of a batch, with `X-Cache-Coverage`.
    pub(crate) fn covered(coverage: Coverage, text: Bytes) -> Self {
        Self { text: Some(text), is_json: true, tag: None, coverage: Some(coverage), cache: None }
    }

    /// Builds a 304 response, for a client that already has this version of the item.
    pub(crate) const fn not_modified(tag: EntityTag) -> Self {
        Self { text: None, is_json: true, tag: Some(tag), coverage: None, cache: None }
    }

    /// Adds the headers `Age` and `Cache-Status`.
    pub(crate) const fn with_status(mut self, status: CacheStatus) -> Self {
        self.cache = Some(status);
        self
    }

    const fn status(&self) -> StatusCode {
        if self.text.is_some() { StatusCode::OK } else { StatusCode::NOT_MODIFIED }
    }

    fn put_headers(&self, head: &mut impl HeaderSink) {
        if !self.is_json {
            head.put(CONTENT_TYPE, b"application/octet-stream");
            put_confinement(head);
        } else if self.text.is_some() {
            head.put(CONTENT_TYPE, JSON.as_bytes());
        }
        if let Some(tag) = self.tag {
            put_etag(tag, head);
        }
        if let Some(coverage) = &self.coverage {
            head.put(X_CACHE_COVERAGE, coverage.header().as_bytes());
        }
        if let Some(status) = self.cache {
            put_cache_status(status, head);
        }
    }
}

/// Keeps browsers from guessing the type of a stored value, and other sites from embedding it.
pub(crate) fn put_confinement(head: &mut impl HeaderSink) {
    head.put(X_CONTENT_TYPE_OPTIONS, b"nosniff");
    head.put(CROSS_ORIGIN_RESOURCE_POLICY, b"same-origin");
}

pub(crate) fn put_cache_status(status: CacheStatus, head: &mut impl HeaderSink) {
    let CacheStatus::Hit { age_s, ttl_s } = status else { return head.put(CACHE_STATUS, b"Ringhold; fwd=miss") };
    let mut number = itoa::Buffer::new();
    head.put(AGE, number.format(age_s).as_bytes());
    match ttl_s {
        None => head.put(CACHE_STATUS, b"Ringhold; hit"),
        // A negative TTL means stale (RFC 9211, section 2.4). Nodes do not report for how long an item has been stale.
        Some(0) => head.put(CACHE_STATUS, b"Ringhold; hit; ttl=-1; detail=stale"),
        Some(ttl_s) => {
            let mut text = SmallVec::<u8, 48>::from(b"Ringhold; hit; ttl=");
            text.extend(number.format(ttl_s).as_bytes());
            head.put(CACHE_STATUS, &text);
        }
    }
}

impl IntoResponse for ItemResponse {
    fn into_response(self) -> Response {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = self.status();
        self.put_headers(response.headers_mut());
        response.map(|empty| self.text.map_or(empty, Body::from))
    }
}

/// The complete result of a request to an item endpoint. Only HTTP framing remains to be added.
#[derive(Debug)]
pub struct CompletedRequest {
    /// The handler's response, or the error.
    pub result: Result<ItemResponse, ApiError>,
    /// The caller's rate limit status, if it has a limit.
    pub limit_status: Option<RateLimitStatus>,
    /// The request's id.
    pub id: RequestId,
    /// The time at which the handler finished.
    pub at: Instant,
}

impl CompletedRequest {
    /// Returns the HTTP status.
    pub fn status(&self) -> StatusCode {
        self.result.as_ref().map_or_else(ApiError::status, ItemResponse::status)
    }

    /// Returns the size of a successful response's body in bytes, or 0 for an error.
    pub fn body_bytes(&self) -> u64 {
        self.result.as_ref().ok().and_then(|response| response.text.as_ref()).map_or(0, |text| text.len() as u64)
    }

    /// Writes the response headers into `head`.
    pub fn put_headers(&self, head: &mut impl HeaderSink) {
        let mut limit_status = self.limit_status;
        match &self.result {
            Ok(response) => response.put_headers(head),
            Err(error) => {
                put_error(error, head);
                limit_status = error.standing().or(limit_status);
            }
        }
        if let Some(limit_status) = limit_status {
            put_rate_limit(limit_status, head);
        }
        head.put(X_REQUEST_ID, self.id.as_bytes());
        head.put(CACHE_CONTROL, NO_STORE.as_bytes());
    }

    /// Returns the body, or `None` for 304 Not Modified.
    pub fn into_body(self) -> Option<Bytes> {
        self.result.map_or_else(|error| Some(body_of(&error, &self.id).into()), |response| response.text)
    }
}

impl IntoResponse for CompletedRequest {
    fn into_response(self) -> Response {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = self.status();
        self.put_headers(response.headers_mut());
        response.map(|empty| self.into_body().map_or(empty, Body::from))
    }
}

/// An item's entity tag (RFC 9110, section 8.8), which is its version in quotes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntityTag {
    version: Version,
    /// Whether the response has content that can change while the version stays the same.
    is_weak: bool,
}

impl From<Version> for EntityTag {
    fn from(version: Version) -> Self {
        Self { version, is_weak: false }
    }
}

impl EntityTag {
    /// Returns the tag for a response that shows a whole item. The tag is weak, because the remaining TTL and access
    /// count change while the version stays the same.
    pub(crate) const fn of_item(version: Version) -> Self {
        Self { version, is_weak: true }
    }
}

pub(crate) fn put_etag(EntityTag { version, is_weak }: EntityTag, head: &mut impl HeaderSink) {
    /// The longest tag: `W/`, two numbers of 20 digits, a dash and two quotes.
    const BYTES_MAX: usize = 45;
    let mut text = [b'"'; BYTES_MAX];
    let mut end = 0;
    let mut put = |part: &[u8]| {
        text[end..end + part.len()].copy_from_slice(part);
        end += part.len();
    };
    put(if is_weak { &b"W/\""[..] } else { b"\"" });
    put(itoa::Buffer::new().format(version.epoch.0).as_bytes());
    put(b"-");
    put(itoa::Buffer::new().format(version.seq).as_bytes());
    put(b"\"");
    head.put(ETAG, &text[..end]);
}

/// Builds the 200 response of a fan-out, with `X-Cache-Coverage`.
pub(crate) fn json_covered(bytes: usize, coverage: &Coverage, write: impl FnOnce(&mut Vec<u8>)) -> Response {
    covered(json(bytes, write), coverage)
}

/// Adds the header `X-Cache-Coverage`.
pub fn covered(mut response: Response, coverage: &Coverage) -> Response {
    response.headers_mut().put(X_CACHE_COVERAGE, coverage.header().as_bytes());
    response
}

/// Adds the rate limit headers, if the caller has a rate limit.
pub fn with_rate_limit(mut response: Response, limit_status: Option<RateLimitStatus>) -> Response {
    if let Some(limit_status) = limit_status {
        put_rate_limit(limit_status, response.headers_mut());
    }
    response
}

fn put_rate_limit(limit_status: RateLimitStatus, head: &mut impl HeaderSink) {
    let RateLimitStatus { rate_limit, remaining, .. } = limit_status;
    let policy = format!("\"requests\";q={};w={}", rate_limit.limit, rate_limit.window.as_secs());
    let state = format!("\"requests\";r={remaining};t={}", limit_status.resets_in_s());
    head.put(RATE_LIMIT_POLICY, policy.as_bytes());
    head.put(RATE_LIMIT, state.as_bytes());
}

fn put_error(error: &ApiError, head: &mut impl HeaderSink) {
    head.put(CONTENT_TYPE, JSON.as_bytes());
    if let Some(seconds) = error.retry_after_s() {
        head.put(RETRY_AFTER, itoa::Buffer::new().format(seconds).as_bytes());
    }
    if matches!(error, ApiError::Unauthorized(_)) {
        head.put(WWW_AUTHENTICATE, b"Bearer realm=\"ringhold\"");
    }
    if let Some(version) = error.version() {
        put_etag(version.into(), head);
    }
    if let Some(coverage) = error.coverage() {
        head.put(X_CACHE_COVERAGE, coverage.header().as_bytes());
    }
}

fn body_of(error: &ApiError, id: &RequestId) -> Vec<u8> {
    if let ApiError::Internal(detail) = error {
        tracing::error!(
            request.id = id.as_str(),
            detail,
            "a request failed with an internal error; please report it as a bug"
        );
    }
    error.body(id.as_str())
}

impl IntoResponse for ApiError {
    /// Stores the error in an extension. [`finish`] writes the body later, because the body includes the request id.
    fn into_response(self) -> Response {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = self.status();
        response.extensions_mut().insert(self);
        response
    }
}

/// An extension of an error response, which becomes the member `hint` of its body.
#[derive(Clone, Debug)]
pub(crate) struct Hint(pub(crate) String);

/// Completes a routed response: adds the request id and `Cache-Control`, and writes the body of an error.
pub fn finish(result: Result<Response, ApiError>, id: &RequestId) -> Response {
    let mut response = result.unwrap_or_else(IntoResponse::into_response);
    if let Some(error) = response.extensions_mut().remove::<ApiError>() {
        let mut body = body_of(&error, id);
        if let Some(Hint(hint)) = response.extensions_mut().remove() {
            body.pop();
            body.extend_from_slice(b",\"hint\":");
            crate::json::write_string(&mut body, &hint);
            body.push(b'}');
        }
        *response.body_mut() = Body::from(body);
        // axum has set the length of the empty placeholder body.
        response.headers_mut().remove(CONTENT_LENGTH);
        put_error(&error, response.headers_mut());
        response = with_rate_limit(response, error.standing());
    }
    let headers = response.headers_mut();
    headers.put(X_REQUEST_ID, id.as_bytes());
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static(NO_STORE));
    response
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use ringhold_model::Epoch;

    use super::*;

    #[test]
    fn an_entity_tag_is_the_version_in_quotes() {
        let etag = |tag| {
            let mut head = HeaderMap::new();
            put_etag(tag, &mut head);
            head[ETAG].to_str().unwrap().to_owned()
        };
        for version in [Version::default(), Version { epoch: Epoch(u64::MAX), seq: u64::MAX }] {
            assert_eq!(etag(version.into()), format!("\"{version}\""));
            assert_eq!(etag(EntityTag::of_item(version)), format!("W/\"{version}\""));
        }
    }
}

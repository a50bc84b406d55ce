//! `PUT`, `GET`, `HEAD` and `DELETE` at `/api/cache/raw/{namespace}/{key}`: a value as a plain HTTP resource.
//!
//! The body is the value, and is never parsed. It is stored and read as over the Redis port, and its media type is kept
//! in the item's metadata. These requests stay off the fast path, which assumes that the headers decide the namespace.
//!
//! Reading order: this file → `operation` → `query` → `media_type` → `route`.

mod media_type;
mod operation;
mod query;
pub(super) mod route;

use std::{borrow::Cow, sync::Arc};

use axum::{
    body::{Body, HttpBody},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use http::{
    HeaderMap, HeaderValue, Method, Request, StatusCode,
    header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_SECURITY_POLICY, CONTENT_TYPE, IF_NONE_MATCH},
    request::Parts,
};
use ringhold_commands::Value;
use ringhold_model::{
    value::Kind,
    wire::{Action, Condition, ItemRef, NewRecord},
};
use ringhold_router_core::cache::{Call, Caller, One, Outcome, Reads, wall_ms};

use self::operation::{Fetch, RawOperation};
use super::{
    delete::delete_key,
    get::{status_of, unmet},
};
use crate::{
    context::{
        body::read_value,
        origin::admitted_caller,
        parsed_headers::ParsedHeaders,
        state::{ApiState, check_coding, namespace_name},
    },
    error::{ApiError, CallKind, Location, StructureError},
    parse::{self, query::DELETE, raw_path},
    respond::{self, CACHE_STATUS, CacheStatus, HeaderSink},
};

/// Adds the headers that every response of the route needs, because it shares its origin with the console.
///
/// A stored page gets an origin of its own and loads nothing, browsers believe the declared type, and other sites cannot
/// embed a value.
pub fn confine(headers: &mut HeaderMap) {
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox; default-src 'none'"));
    respond::put_confinement(headers);
}

/// Returns whether a response is the 404 of a missed read, which is not a failure.
pub fn is_miss(response: &Response) -> bool {
    response.status() == StatusCode::NOT_FOUND && response.headers().contains_key(CACHE_STATUS)
}

/// The item that a request addresses, and the caller who may access it.
struct Target<'r> {
    caller: &'r Caller,
    parsed: ParsedHeaders,
    key: Cow<'r, str>,
}

impl<'r> Target<'r> {
    fn of(api: &ApiState, head: &'r Parts) -> Result<Self, ApiError> {
        let (_, key) = raw_path::split(head.uri.path()).ok_or(ApiError::UnknownRoute)?;
        let parsed = ParsedHeaders::for_uri(api, &head.method, &head.uri, &head.headers);
        check_namespace_header(&head.headers, parsed.namespace()?)?;
        parsed.conditions()?;
        let (caller, key) = (admitted_caller(&head.extensions)?, parse::path_key(key, &api.options().limits)?);
        api.to_api_error(caller.check_key(&key), CallKind::Read)?;
        Ok(Self { caller, parsed, key })
    }

    /// Returns a call whose deadline starts now, so that a slow upload does not use it up.
    fn call(&self, api: &ApiState) -> Result<Call<'_>, ApiError> {
        let namespace = self.parsed.namespace()?;
        Ok(Call { caller: self.caller, namespace, reads: Reads::Fresh, deadline: api.deadline() })
    }
}

fn check_namespace_header(headers: &HeaderMap, in_path: &str) -> Result<(), ApiError> {
    if !headers.contains_key("x-cache-namespace") {
        return Ok(());
    }
    let in_header = namespace_name(headers)?;
    if in_header == in_path {
        return Ok(());
    }
    let location = Location { part: "header", index: None, name: Some("X-Cache-Namespace") };
    let message = format!("The path names the namespace `{in_path}`; leave this header out");
    Err(ApiError::invalid(location.fault("value_error", &[], message).with_text(in_header)))
}

/// Handles `GET` and `HEAD`. axum drops the body of the latter, and keeps its length.
async fn read(api: Arc<ApiState>, request: Request<Body>) -> Result<Response, ApiError> {
    let (head, mut body) = request.into_parts();
    let target = Target::of(&api, &head)?;
    let surroundings = target.parsed.surroundings(&api, head.uri.query());
    let names = query::READ.within(&surroundings);
    let backend = parse::query::backend_of(head.uri.query(), &names)?.backend;
    if !body.is_end_stream() {
        names.check_ignored_body(&api.ignored_body(&mut body).await)?;
    }
    // Build tools check with `HEAD` before they store, which must not count as a second miss.
    let (is_head, when) = (head.method == Method::HEAD, target.parsed.conditions()?);
    let mut action = if is_head { Action::Peek } else { Action::Get };
    // The value stays on its node until the response is known to need it.
    let mut fetch = if is_head || head.headers.contains_key(IF_NONE_MATCH) { Fetch::UnlessLarge } else { Fetch::Whole };
    loop {
        let operation = RawOperation::new(One { key: &target.key, backend, action }).fetching(fetch);
        let sent_ms = wall_ms();
        let respond = |outcome: Outcome<'_>| match outcome {
            Outcome::Hit(item) => hit(&item, (when, is_head), sent_ms, &operation),
            Outcome::Miss => Ok(Some(miss())),
            outcome => Err(api.unexpected(Some(outcome), CallKind::Read)),
        };
        if let Some(response) = operation.run(&api, target.call(&api)?, CallKind::Read, respond).await? {
            return Ok(response);
        }
        (action, fetch) = (Action::Peek, Fetch::Again);
    }
}

/// Returns the response to a hit, or `None` if it needs the value and the node has omitted that.
fn hit(
    item: &ItemRef<'_>,
    (when, is_head): (&[Condition], bool),
    sent_ms: u64,
    read: &RawOperation<'_>,
) -> Result<Option<Response>, ApiError> {
    if let Some(structure) = item.data_type.structure() {
        let detail = format!("The key holds a {structure}, which has no bytes; read it at /api/cache/members");
        return Err(ApiError::Structure { what: StructureError::WrongType, detail, index: None });
    }
    let (status, _) = status_of(item, sent_ms);
    if let Some(at) = Condition::first_unmet(when, Some(item.version)) {
        return Ok(Some(unmet(when, at, (item.version, item.version.into()))?.with_status(status).into_response()));
    }
    let is_omitted = read.has_omitted(item);
    // The length and the type of a JSON value depend on its text.
    if is_omitted && !(is_head && matches!(item.data_type, Kind::Text | Kind::Bytes)) {
        return Ok(None);
    }
    let body = match (Value { kind: item.data_type, stored: item.value }).bytes() {
        Cow::Borrowed(bytes) => read.keep(bytes),
        Cow::Owned(bytes) => Bytes::from(bytes),
    };
    let mut response = Response::new(Body::from(body));
    let headers = response.headers_mut();
    if is_omitted {
        headers.insert(CONTENT_LENGTH, item.size.into());
    }
    headers.put(CONTENT_TYPE, media_type::served(item).as_bytes());
    respond::put_etag(item.version.into(), headers);
    respond::put_cache_status(status, headers);
    Ok(Some(response))
}

/// Returns the response to a miss, which takes precedence over a failed condition (RFC 9110, section 13.2.1).
fn miss() -> Response {
    // `Cache-Status` tells a miss from the 404 of a proxy, or of a router that lacks the route.
    let mut response = ApiError::UnknownRoute.into_response();
    respond::put_cache_status(CacheStatus::Miss, response.headers_mut());
    response
}

/// Handles `PUT`. The path, the query and the headers are checked before the body is read.
async fn store(api: Arc<ApiState>, request: Request<Body>) -> Result<Response, ApiError> {
    let ((head, mut body), options) = (request.into_parts(), api.options());
    let target = Target::of(&api, &head)?;
    let query = query::store(head.uri.query(), &options.limits)?;
    check_coding(&head.headers)?;
    if head.headers.contains_key(CONTENT_RANGE) {
        // Otherwise a resumed upload would replace the value with its end (RFC 9110, section 14.5).
        return Err(ApiError::BadRequest("A value is stored as a whole; send it without Content-Range".into()));
    }
    let content_type = media_type::declared(&head.headers)?;
    let bytes = read_value(&mut body, &options.limits, &options.patience).await?;
    // An empty value with metadata would otherwise be taken for a JSON string.
    let needs_type = bytes.is_empty() && !query.tags.is_empty();
    let metadata = query.metadata(content_type.or(needs_type.then_some(media_type::OCTET_STREAM)))?;
    let call = target.call(&api)?;
    let ((kind, value), when) = (Kind::of(&bytes), target.parsed.conditions()?);
    let record = NewRecord {
        metadata: metadata.as_deref(),
        tags: query.tags.iter().map(AsRef::as_ref).collect(),
        strategy: query.strategy,
        ttl: query.ttl,
        when: when.to_vec(),
        ..NewRecord::new(value, kind)
    };
    let set = One { key: &target.key, backend: query.backend, action: Action::Set { n: 0, record } };
    let respond = |outcome: Outcome<'_>| {
        let Outcome::Stored { version, .. } = outcome else { return Err(api.unapplied(outcome, when)) };
        let mut response = StatusCode::NO_CONTENT.into_response();
        respond::put_etag(version.into(), response.headers_mut());
        Ok(response)
    };
    RawOperation::new(set).sharing(&bytes).run(&api, call, CallKind::Write, respond).await
}

/// Handles `DELETE`. A missing key is a success too, because ccache takes 404 for an error.
async fn delete(api: Arc<ApiState>, request: Request<Body>) -> Result<Response, ApiError> {
    let (head, mut body) = request.into_parts();
    let target = Target::of(&api, &head)?;
    DELETE.check_no_body(api.unwanted_body(&mut body).await?.as_deref())?;
    let (backend, when) = (parse::query::backend_of(head.uri.query(), &DELETE)?.backend, target.parsed.conditions()?);
    delete_key(&api, target.call(&api)?, (&target.key, backend), when).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

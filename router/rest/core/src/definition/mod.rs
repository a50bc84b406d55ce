//! The definition of an endpoint. Its route, its required permission, the validation of its requests and its part of
//! the OpenAPI document are all derived from this one definition.
//!
//! Reading order: this file → `builder` → `validator` (requests) → `response` → `item_endpoint` → `near_miss`.

mod builder;
mod item_endpoint;
pub mod near_miss;
mod response;
mod validator;

use std::sync::Arc;

use axum::{Router, body::Body, extract::State, response::Response, routing::on};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Request, request::Parts};
use ringhold_model::cluster::Command;
use ringhold_router_core::cache::Permission;
use ringhold_rpc::Deadline;
use serde_json::Value;
use utoipa::openapi::{
    path::{HttpMethod, OperationBuilder},
    response::ResponseBuilder,
};

use crate::{
    context::{origin::audited, state::ApiState},
    error::{ApiError, FieldFault},
    openapi::{Documented, schema::AnySchema},
};

pub(crate) use self::validator::Raw;
pub use self::{
    builder::EndpointBuilder,
    item_endpoint::ItemEndpoint,
    response::{Covered, JsonResponse, Plain, Success, Tagged},
    validator::{BackendParam, FromBody, Nothing, Validator, word},
};

/// The definition of one endpoint, as [`EndpointBuilder`] produces it.
pub struct Endpoint {
    /// The HTTP method.
    pub method: Method,
    /// The route. The path parameter `{id}` matches one segment, and `{*key}` the rest of the path, which may be empty
    /// or contain slashes.
    pub path: &'static str,
    /// The permission that the caller needs.
    pub permission: Permission,
    operation: OperationBuilder,
    /// The documented error statuses, which select shared responses of the OpenAPI document.
    errors: Vec<u16>,
    schemas: Vec<(String, AnySchema)>,
    /// Whether the endpoint is left out of the OpenAPI document.
    is_unlisted: bool,
    validator: Validator,
    run: Handler,
    /// The item endpoint that this definition describes, if it is one.
    pub item_endpoint: Option<ItemEndpoint>,
}

pub(crate) type ResponseFuture = BoxFuture<'static, Result<Response, ApiError>>;
pub(crate) type Handler = Arc<dyn Fn(Arc<ApiState>, Request<Body>, Arc<Validator>) -> ResponseFuture + Send + Sync>;

/// The validated input of a handler, with the body `B` and the query parameters `Q`.
pub struct Input<B = Nothing, Q = Nothing> {
    /// The request's method, URI, headers and extensions.
    pub head: Parts,
    /// The query parameters.
    pub query: Q,
    /// The body.
    pub body: B,
    /// The request's deadline.
    pub deadline: Deadline,
    route: &'static str,
    /// The JSON text that `body` was parsed from.
    text: Bytes,
}

impl<B, Q> Input<B, Q> {
    /// Returns a validation error for the body as a whole. The error echoes the body.
    pub fn invalid_body(&self, message: &str) -> ApiError {
        let text = String::from_utf8_lossy(&self.text);
        ApiError::invalid(FieldFault::new("value_error", &["body"], message).with_raw(text.trim()))
    }

    /// Returns the last path parameter, still percent-encoded.
    pub fn path_parameter(&self) -> &str {
        match_route(self.route, self.head.uri.path()).unwrap_or_default()
    }

    /// Attaches the request's caller to `command`, so that the command is recorded in the audit log.
    pub fn audited(&self, command: Command) -> Command {
        audited(command, &self.head.extensions)
    }
}

/// Matches `path` against `route`. Returns the last path parameter, which is empty if the route has none, or `None` if
/// the path does not match.
#[inline]
pub fn match_route<'p>(route: &str, path: &'p str) -> Option<&'p str> {
    let Some((before, rest)) = route.split_once('{') else { return (route == path).then_some("") };
    let (name, after) = rest.split_once('}')?;
    let rest = path.strip_prefix(before)?;
    if after.contains('{') {
        return match_route(after, &rest[rest.find('/').filter(|end| *end > 0)?..]);
    }
    let part = rest.strip_suffix(after)?;
    (name.starts_with('*') || (!part.is_empty() && !part.contains('/'))).then_some(part)
}

impl Endpoint {
    /// Documents an additional response with this status.
    pub fn also_responds(mut self, status: &str, response: ResponseBuilder) -> Self {
        self.operation = self.operation.response(status, response);
        self
    }

    /// Adds the endpoint to an axum router.
    pub fn route(self, router: Router<Arc<ApiState>>) -> Router<Arc<ApiState>> {
        let (run, validator) = (self.run, Arc::new(self.validator));
        let handler =
            move |State(api): State<Arc<ApiState>>, request: Request<Body>| run(api, request, validator.clone());
        let handler = on(self.method.try_into().expect("the methods of the definitions are known"), handler);
        match self.path.split_once("{*") {
            Some((before, _)) => router.route(before, handler.clone()).route(self.path, handler),
            None => router.route(self.path, handler),
        }
    }

    /// Validates a query string and a body against the endpoint's schemas, without running its handler.
    pub fn validate(&self, query: Option<&str>, body: &[u8]) -> Result<(), ApiError> {
        self.validator.query::<Value>(query)?;
        self.validator.json::<Value>(body).map(drop)
    }

    /// Returns the endpoint's part of the OpenAPI document, or `None` if the endpoint is unlisted.
    pub fn document(self) -> Option<Documented> {
        if self.is_unlisted {
            return None;
        }
        let method = match self.method.as_str() {
            "GET" => HttpMethod::Get,
            "HEAD" => HttpMethod::Head,
            "PUT" => HttpMethod::Put,
            "PATCH" => HttpMethod::Patch,
            "DELETE" => HttpMethod::Delete,
            _ => HttpMethod::Post,
        };
        let (path, operation) = (self.path.replace("{*", "{"), self.operation.build());
        Some(Documented {
            path,
            method,
            permission: self.permission,
            operation,
            errors: self.errors,
            schemas: self.schemas,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_matches_a_route_and_gives_its_last_parameter() {
        for (route, path, part) in [
            ("/api/keys", "/api/keys", Some("")),
            ("/api/keys", "/api/keys/", None),
            ("/api/keys/{id}", "/api/keys/7", Some("7")),
            ("/api/keys/{id}", "/api/keys/", None),
            ("/api/keys/{id}", "/api/keys/7/rotate", None),
            ("/api/keys/{id}/rotate", "/api/keys/%37/rotate", Some("%37")),
            ("/api/keys/{id}/rotate", "/api/keys//rotate", None),
            ("/api/cache/get/{*key}", "/api/cache/get/a/b/", Some("a/b/")),
            ("/api/cache/get/{*key}", "/api/cache/get/", Some("")),
            ("/api/cache/get/{*key}", "/api/cache/get", None),
            ("/raw/{namespace}/{*key}", "/raw/n/a/b", Some("a/b")),
            ("/raw/{namespace}/{*key}", "/raw/n/", Some("")),
            ("/raw/{namespace}/{*key}", "/raw/n", None),
            ("/raw/{namespace}/{*key}", "/raw//a", None),
        ] {
            assert_eq!(match_route(route, path), part, "{route} {path}");
        }
    }
}

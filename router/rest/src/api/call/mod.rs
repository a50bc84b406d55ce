//! One definition of a call: its route, what it asks of its caller, how what it takes is read and what it answers is written, and its
//! part of the document all follow from it.

mod answer;
mod draft;
mod takes;

use std::sync::Arc;

use axum::{Router, body::Body, extract::State, response::Response, routing::on};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Request, request::Parts};
use ringhold_model::cluster::Command;
use ringhold_rpc::Deadline;
use serde_json::Value;
use utoipa::openapi::{
    path::{HttpMethod, OperationBuilder},
    response::ResponseBuilder,
};

pub(crate) use self::answer::{Answer, Covered, Plain, Success};
use self::takes::Takes;
pub(crate) use self::{
    draft::Draft,
    takes::{Nothing, OfBackend, Raw, word},
};
use ringhold_router_core::cache::Permission;

use super::{item_request::ItemCall, origin::audited, state::ApiState};
use crate::{
    openapi::{Documented, schema::AnySchema},
    rest::{ApiError, FieldFault},
};

pub(crate) struct Call {
    pub(crate) method: Method,
    /// Its path, with at most one part left open: `{id}`, or `{*key}` for all that follows, nothing and slashes included.
    pub(crate) path: &'static str,
    /// What it asks of its caller.
    pub(crate) need: Permission,
    operation: OperationBuilder,
    schemas: Vec<(String, AnySchema)>,
    /// The document does not show it.
    is_unlisted: bool,
    takes: Takes,
    run: Run,
    /// Set where it is one about items.
    pub(crate) item_call: Option<ItemCall>,
}

type Answered = BoxFuture<'static, Result<Response, ApiError>>;
type Run = Arc<dyn Fn(Arc<ApiState>, Request<Body>, Arc<Takes>) -> Answered + Send + Sync>;

pub(crate) struct Ask<B = Nothing, Q = Nothing> {
    pub(crate) head: Parts,
    pub(crate) query: Q,
    pub(crate) body: B,
    pub(crate) deadline: Deadline,
    route: &'static str,
    /// The JSON text that `body` was read from.
    text: Bytes,
}

impl<B, Q> Ask<B, Q> {
    /// A validation error about the body as a whole, which echoes the body.
    pub(crate) fn invalid_body(&self, message: &str) -> ApiError {
        let text = String::from_utf8_lossy(&self.text);
        ApiError::invalid(FieldFault::new("value_error", &["body"], message).with_raw(text.trim()))
    }

    /// What stands where the route is open, still percent-encoded.
    pub(crate) fn segment(&self) -> &str {
        open_part(self.route, self.head.uri.path()).unwrap_or_default()
    }

    /// A command as the caller gives it, so that it is noted in the audit log.
    pub(crate) fn audited(&self, command: Command) -> Command {
        audited(command, &self.head.extensions)
    }
}

/// What stands in a path where the route is open; empty if it is nowhere. `None`: the path is of another route.
pub(super) fn open_part<'p>(route: &str, path: &'p str) -> Option<&'p str> {
    let Some((before, rest)) = route.split_once('{') else { return (route == path).then_some("") };
    let (name, after) = rest.split_once('}')?;
    let part = path.strip_prefix(before)?.strip_suffix(after)?;
    (name.starts_with('*') || (!part.is_empty() && !part.contains('/'))).then_some(part)
}

impl Call {
    /// What else it may answer.
    pub(crate) fn or(mut self, status: &str, answer: ResponseBuilder) -> Self {
        self.operation = self.operation.response(status, answer);
        self
    }

    pub(crate) fn route(self, router: Router<Arc<ApiState>>) -> Router<Arc<ApiState>> {
        let (run, takes) = (self.run, Arc::new(self.takes));
        let answer = move |State(api): State<Arc<ApiState>>, request: Request<Body>| run(api, request, takes.clone());
        let answer = on(self.method.try_into().expect("the methods of the definitions are known"), answer);
        match self.path.split_once("{*") {
            Some((before, _)) => router.route(before, answer.clone()).route(self.path, answer),
            None => router.route(self.path, answer),
        }
    }

    /// Reads a query and a body as the call does.
    pub(crate) fn read(&self, query: Option<&str>, body: &[u8]) -> Result<(), ApiError> {
        self.takes.query::<Value>(query)?;
        self.takes.json::<Value>(body).map(drop)
    }

    /// Its part of the document, if it has one.
    pub(crate) fn document(self) -> Option<Documented> {
        if self.is_unlisted {
            return None;
        }
        let method = match self.method.as_str() {
            "GET" => HttpMethod::Get,
            "PUT" => HttpMethod::Put,
            "PATCH" => HttpMethod::Patch,
            "DELETE" => HttpMethod::Delete,
            _ => HttpMethod::Post,
        };
        let (path, operation) = (self.path.replace("{*", "{"), self.operation.build());
        Some(Documented { path, method, need: self.need, operation, schemas: self.schemas })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_belongs_to_a_route_that_is_open_for_one_part() {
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
        ] {
            assert_eq!(open_part(route, path), part, "{route} {path}");
        }
    }
}

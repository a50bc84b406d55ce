//! The builder for endpoint definitions.

use std::{marker::PhantomData, sync::Arc};

use axum::{body::Body, response::IntoResponse};
use http::{Method, Request};
use ringhold_router_core::cache::Permission;
use serde::de::DeserializeOwned;
use serde_json::Value;
use utoipa::{
    ToSchema,
    openapi::{
        Ref, RefOr, Required,
        path::OperationBuilder,
        request_body::{RequestBody, RequestBodyBuilder},
        response::ResponseBuilder,
        schema::Schema,
    },
};

use super::{
    Answered, Ask, Call, ItemCall, Run,
    answer::Answer,
    takes::{Raw, Taken, Takes},
};
use crate::{
    context::state::ApiState,
    error::ApiError,
    openapi::{
        operation,
        schema::{self, AnySchema, derived},
    },
    parse::{Limits, shape::Shape},
};

/// Builds the definition of an endpoint whose handler accepts the body `B` and returns `A`.
pub(crate) struct Draft<A, B> {
    call: Call,
    _types: PhantomData<fn(B) -> A>,
}

impl<A: IntoResponse, B: Taken> Draft<A, B> {
    /// Starts the definition of an endpoint that `handler` serves. Unless the method is GET, unknown parameters and
    /// fields are rejected.
    pub(crate) fn new<Q, H, F>(method: Method, path: &'static str, need: Permission, handler: H) -> Self
    where
        Q: DeserializeOwned + Send + 'static,
        H: Fn(Arc<ApiState>, Ask<B, Q>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<A, ApiError>> + Send + 'static,
    {
        let run = move |api: Arc<ApiState>, request: Request<Body>, takes: Arc<Takes>| -> Answered {
            let handler = handler.clone();
            Box::pin(async move {
                let deadline = api.deadline();
                let (head, body) = request.into_parts();
                let query = takes.query(head.uri.query())?;
                let (body, text) = B::read(&takes, &api, &head, body).await?;
                let answer = handler(api, Ask { head, query, body, deadline, route: path, text }).await;
                answer.map(IntoResponse::into_response)
            })
        };
        let takes = Takes { body: B::shape(), is_strict: method != Method::GET, ..Takes::default() };
        Self::begin(method, path, need, takes, Arc::new(run))
    }

    fn begin(method: Method, path: &'static str, need: Permission, takes: Takes, run: Run) -> Self {
        let (operation, errors, schemas) = (OperationBuilder::new(), Vec::new(), Vec::new());
        let call =
            Call { method, path, need, operation, errors, schemas, is_unlisted: false, takes, run, item_call: None };
        Self { call, _types: PhantomData }
    }

    pub(crate) fn about(mut self, id: &str, tag: &str, summary: &str, description: &str) -> Self {
        self.call.operation = operation::operation(id, tag, summary, description);
        self
    }

    /// Makes the endpoint ignore unknown parameters and fields, unless they look like misspellings.
    pub(crate) fn lenient(mut self) -> Self {
        self.call.takes.is_strict = false;
        self
    }

    /// Documents the header `X-Cache-Namespace`.
    pub(crate) fn in_namespace(self) -> Self {
        self.refers("Namespace")
    }

    /// Documents the `key` path parameter, and the namespace and conditional headers.
    pub(crate) fn keyed(self, limits: &Limits) -> Self {
        self.on_conditions().path("key", schema::key(limits), "The cache key, percent-encoded. It may contain `/`.")
    }

    /// Documents the headers `X-Cache-Namespace`, `If-Match` and `If-None-Match`.
    pub(crate) fn on_conditions(self) -> Self {
        self.in_namespace().refers("IfMatch").refers("IfNoneMatch")
    }

    fn refers(mut self, name: &str) -> Self {
        self.call.operation = self.call.operation.parameter_ref(Ref::new(format!("#/components/parameters/{name}")));
        self
    }

    /// Documents the path parameter.
    pub(crate) fn path(mut self, name: &str, schema: impl Into<AnySchema>, description: &str) -> Self {
        self.call.operation = self.call.operation.parameter(operation::path(name, schema, description));
        self
    }

    /// Documents an optional header. The handler must read and validate it.
    pub(crate) fn header(mut self, name: &str, schema: impl Into<AnySchema>, description: &str) -> Self {
        self.call.operation = self.call.operation.parameter(operation::request_header(name, schema, description));
        self
    }

    /// Adds a query parameter, which is validated against `schema`.
    pub(crate) fn query(mut self, name: &str, schema: impl Into<AnySchema>, description: &str) -> Self {
        let schema = schema.into();
        self.call.takes.query.add(name.to_owned(), schema.clone());
        self.call.operation = self.call.operation.parameter(operation::query(name, schema, description));
        self
    }

    pub(crate) fn of_backend(self) -> Self {
        self.query("backend", schema::backend_word(), "The backend. If omitted, the default backend is used.")
    }

    pub(crate) fn of_pattern(self, description: &str) -> Self {
        self.query("pattern", schema::pattern(), description)
    }

    fn body(mut self, body: RequestBody) -> Self {
        self.call.operation = self.call.operation.request_body(Some(body));
        self
    }

    /// Finishes the definition of an endpoint that the OpenAPI document leaves out.
    pub(crate) fn unlisted(self) -> Call {
        Call { is_unlisted: true, ..self.call }
    }

    /// Finishes the definition with a hand-built success response and the possible error statuses.
    pub(crate) fn sends(mut self, success: ResponseBuilder, errors: &[u16]) -> Call {
        self.call.operation = self.call.operation.response("200", success.build());
        self.call.errors = errors.to_vec();
        self.call
    }

    /// Finishes the definition with a success response that is derived from `example`, whose type may differ from the
    /// handler's.
    pub(crate) fn tells<E: Answer>(mut self, description: &str, example: E, errors: &[u16]) -> Call {
        let mut schemas = derived::of::<E::Body>();
        if let Some((_, told)) = schemas.last_mut() {
            *told = E::whole(std::mem::take(told));
        }
        self.call.schemas.append(&mut schemas);
        let (name, example) = (E::Body::name(), serde_json::from_slice(&example.json()).unwrap_or_default());
        let answer = if E::IS_COVERED { operation::covered } else { operation::answer };
        self.sends(answer(description, &name, example), errors)
    }
}

impl<A: Answer, B: Taken> Draft<A, B> {
    /// Finishes the definition with an example of the handler's response and the possible error statuses.
    pub(crate) fn answers(self, description: &str, example: A, errors: &[u16]) -> Call {
        self.tells(description, example, errors)
    }
}

impl<A: IntoResponse, B: DeserializeOwned + ToSchema + Send + 'static> Draft<A, B> {
    /// Declares a required body, with an example.
    pub(crate) fn takes(self, example: Value) -> Self {
        self.described(example, Required::True)
    }

    /// Declares an optional body, with an example.
    pub(crate) fn may_take(mut self, example: Value) -> Self {
        self.call.takes.body_may_lack = true;
        self.described(example, Required::False)
    }

    fn described(mut self, example: Value, required: Required) -> Self {
        self.call.schemas.extend(derived::of::<B>());
        if let Some((_, body)) = self.call.schemas.last_mut().filter(|_| self.call.takes.is_strict) {
            derived::close(body);
        }
        self.body(operation::json_body(&B::name(), example, required))
    }

    /// Sets the maximum of a body field whose limit depends on the router's settings.
    pub(crate) fn at_most(mut self, field: &str, max: u64) -> Self {
        if let Some((_, RefOr::T(Schema::Object(body)))) = self.call.schemas.last_mut() {
            if let Some(RefOr::T(Schema::Object(field))) = body.properties.get_mut(field) {
                field.maximum = Some(max.into());
            }
            self.call.takes.body = Shape::new(body.clone());
        }
        self
    }

    /// Documents that the body needs at least one field, not counting those in `choosing`. The handler must enforce
    /// this.
    pub(crate) fn at_least_one(mut self, description: &str, choosing: &[&str]) -> Self {
        if let Some((_, schema)) = self.call.schemas.last_mut() {
            *schema = derived::at_least_one(std::mem::take(schema), description, choosing);
        }
        self
    }
}

impl<A: IntoResponse> Draft<A, Raw> {
    /// Starts the definition of an item endpoint. `run` parses the query and the body itself.
    pub(crate) fn of_items(method: Method, path: &'static str, need: Permission, call: ItemCall, run: Run) -> Self {
        let mut draft = Self::begin(method, path, need, Takes::default(), run);
        draft.call.item_call = Some(call);
        draft
    }

    /// Declares a required body with the hand-written schema `name`, and an example.
    pub(crate) fn takes_named(self, name: &str, example: Value) -> Self {
        self.body(operation::json_body(name, example, Required::True))
    }

    /// Declares an optional body with the hand-written schema `name`, and an example.
    pub(crate) fn may_take_named(self, name: &str, example: Value) -> Self {
        self.body(operation::json_body(name, example, Required::False))
    }

    /// Declares a required body whose documentation is built by hand.
    pub(crate) fn takes_forms(self, body: RequestBodyBuilder) -> Self {
        self.body(body.required(Some(Required::True)).build())
    }
}

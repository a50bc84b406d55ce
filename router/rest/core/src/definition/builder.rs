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
        schema::{Schema, Type},
    },
};

use super::{
    Endpoint, Handler, Input, ItemEndpoint, ResponseFuture,
    response::JsonResponse,
    validator::{FromBody, Raw, Validator},
};
use crate::{
    context::state::ApiState,
    error::ApiError,
    openapi::{
        operation,
        schema::{self, AnySchema, derived},
    },
    parse::{Limits, options::Purpose, shape::Shape},
};

/// Builds the definition of an endpoint whose handler accepts the body `B` and returns `A`.
pub struct EndpointBuilder<A, B> {
    endpoint: Endpoint,
    _types: PhantomData<fn(B) -> A>,
}

impl<A: IntoResponse, B: FromBody> EndpointBuilder<A, B> {
    /// Starts the definition of an endpoint that `handler` serves. Unless the method is GET, unknown parameters and
    /// fields are rejected.
    pub fn new<Q, H, F>(method: Method, path: &'static str, permission: Permission, handler: H) -> Self
    where
        Q: DeserializeOwned + Send + 'static,
        H: Fn(Arc<ApiState>, Input<B, Q>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<A, ApiError>> + Send + 'static,
    {
        let run = move |api: Arc<ApiState>, request: Request<Body>, validator: Arc<Validator>| -> ResponseFuture {
            let handler = handler.clone();
            Box::pin(async move {
                let deadline = api.deadline();
                let (head, body) = request.into_parts();
                let query = validator.query_of(&api, &head)?;
                let (body, text) = B::read(&validator, &api, &head, body).await?;
                let response = handler(api, Input { head, query, body, deadline, route: path, text }).await;
                response.map(IntoResponse::into_response)
            })
        };
        let (is_strict, purpose) = (method != Method::GET, Purpose::of_route(path));
        let has_key_in_path = path.ends_with("{*key}");
        let validator = Validator { body: B::shape(), is_strict, has_key_in_path, purpose, ..Validator::default() };
        Self::begin(method, path, permission, validator, Arc::new(run))
    }

    fn begin(method: Method, path: &'static str, permission: Permission, validator: Validator, run: Handler) -> Self {
        let (operation, errors, schemas) = (OperationBuilder::new(), Vec::new(), Vec::new());
        let endpoint = Endpoint {
            method,
            path,
            permission,
            operation,
            errors,
            schemas,
            is_unlisted: false,
            validator,
            run,
            item_endpoint: None,
        };
        Self { endpoint, _types: PhantomData }
    }

    /// Sets the operation's id, tag, summary and description. It must be called before any parameter or body is added.
    pub fn about(mut self, id: &str, tag: &str, summary: &str, description: &str) -> Self {
        self.endpoint.operation = operation::operation(id, tag, summary, description);
        self
    }

    /// Makes the endpoint ignore unknown parameters and fields, unless they are misspellings or misplaced options.
    pub(crate) fn lenient(mut self) -> Self {
        self.endpoint.validator.is_strict = false;
        self
    }

    /// Documents the header `X-Cache-Namespace`.
    pub fn in_namespace(self) -> Self {
        self.shared_parameter("Namespace")
    }

    /// Documents the `key` path parameter, and the namespace and conditional headers.
    pub(crate) fn keyed(self, limits: &Limits) -> Self {
        self.conditional().path("key", schema::key(limits), "The cache key, percent-encoded. It may contain `/`.")
    }

    /// Documents the headers `X-Cache-Namespace`, `If-Match` and `If-None-Match`.
    pub(crate) fn conditional(self) -> Self {
        self.in_namespace().preconditions()
    }

    /// Documents the headers `If-Match` and `If-None-Match`.
    pub(crate) fn preconditions(self) -> Self {
        self.shared_parameter("IfMatch").shared_parameter("IfNoneMatch")
    }

    /// Documents the header `If-Match` for a part of the configuration.
    pub fn if_match(self) -> Self {
        let about = "Proceed only if the `ETag` is still one of these entity tags; otherwise 412.";
        self.header("If-Match", schema::entity_tags(), about)
    }

    fn shared_parameter(mut self, name: &str) -> Self {
        self.endpoint.operation =
            self.endpoint.operation.parameter_ref(Ref::new(format!("#/components/parameters/{name}")));
        self
    }

    /// Documents the path parameter.
    pub fn path(mut self, name: &str, schema: impl Into<AnySchema>, description: &str) -> Self {
        self.endpoint.operation = self.endpoint.operation.parameter(operation::path(name, schema, description));
        self
    }

    /// Documents an optional header. The handler must read and validate it.
    pub(crate) fn header(mut self, name: &str, schema: impl Into<AnySchema>, description: &str) -> Self {
        self.endpoint.operation =
            self.endpoint.operation.parameter(operation::request_header(name, schema, description));
        self
    }

    /// Adds a query parameter, which is validated against `schema`.
    pub fn query(mut self, name: &str, schema: impl Into<AnySchema>, description: &str) -> Self {
        let schema = schema.into();
        self.endpoint.validator.query.add(name.to_owned(), schema.clone());
        self.endpoint.operation = self.endpoint.operation.parameter(operation::query(name, schema, description));
        self
    }

    /// Adds the optional query parameter `backend`.
    pub fn backend_param(self) -> Self {
        self.query("backend", schema::backend_word(), "The backend. If omitted, the default backend is used.")
    }

    /// Adds the optional query parameter `backend` of a request that covers all backends without it.
    pub(crate) fn backend_filter_param(self) -> Self {
        self.query("backend", schema::backend_word(), "Use only this backend. If omitted, all backends are included.")
    }

    pub(crate) fn pattern_param(self, description: &str) -> Self {
        self.query("pattern", schema::pattern(), description)
    }

    /// Documents a body that is built by hand.
    pub(crate) fn request_body(mut self, body: RequestBody) -> Self {
        self.endpoint.operation = self.endpoint.operation.request_body(Some(body));
        self
    }

    /// Finishes the definition of an endpoint that the OpenAPI document leaves out.
    pub fn unlisted(self) -> Endpoint {
        Endpoint { is_unlisted: true, ..self.endpoint }
    }

    /// Finishes the definition with a hand-built success response and the possible error statuses.
    pub fn responds_with(self, success: ResponseBuilder, errors: &[u16]) -> Endpoint {
        self.responds_with_status("200", success, errors)
    }

    /// Like [`Self::responds_with`], for another status of success.
    pub(crate) fn responds_with_status(mut self, status: &str, success: ResponseBuilder, errors: &[u16]) -> Endpoint {
        self.endpoint.operation = self.endpoint.operation.response(status, success.build());
        self.endpoint.errors = errors.to_vec();
        self.endpoint
    }

    /// Finishes the definition with a success response that is derived from `example`. The example's type may differ
    /// from the handler's response type.
    pub fn responds_as<E: JsonResponse>(mut self, description: &str, example: E, errors: &[u16]) -> Endpoint {
        let mut schemas = derived::of::<E::Body>();
        if let Some((_, body)) = schemas.last_mut() {
            *body = E::response_schema(std::mem::take(body));
        }
        self.endpoint.schemas.append(&mut schemas);
        let (name, example) = (E::Body::name(), serde_json::from_slice(&example.json()).unwrap_or_default());
        let response = if E::IS_COVERED { operation::covered } else { operation::json_response };
        let mut response = response(description, &name, example);
        if E::IS_TAGGED {
            response = response.header("ETag", operation::header(Type::String, "The entity tag, for `If-Match`."));
        }
        self.responds_with(response, errors)
    }
}

impl<A: JsonResponse, B: FromBody> EndpointBuilder<A, B> {
    /// Finishes the definition with an example of the handler's response and the possible error statuses.
    pub fn responds(self, description: &str, example: A, errors: &[u16]) -> Endpoint {
        self.responds_as(description, example, errors)
    }
}

impl<A: IntoResponse, B: DeserializeOwned + ToSchema + Send + 'static> EndpointBuilder<A, B> {
    /// Declares a required body, with an example.
    pub fn required_body(self, example: Value) -> Self {
        self.documented_body(example, Required::True)
    }

    /// Declares an optional body, with an example.
    pub fn optional_body(mut self, example: Value) -> Self {
        self.endpoint.validator.is_body_optional = true;
        self.documented_body(example, Required::False)
    }

    fn documented_body(mut self, example: Value, required: Required) -> Self {
        self.endpoint.schemas.extend(derived::of::<B>());
        if let Some((_, body)) = self.endpoint.schemas.last_mut().filter(|_| self.endpoint.validator.is_strict) {
            derived::close(body);
        }
        self.request_body(operation::json_body(&B::name(), example, required))
    }

    /// Sets the maximum of a body field whose limit depends on the router's settings.
    pub fn at_most(mut self, field: &str, max: u64) -> Self {
        if let Some((_, RefOr::T(Schema::Object(body)))) = self.endpoint.schemas.last_mut() {
            if let Some(RefOr::T(Schema::Object(field))) = body.properties.get_mut(field) {
                field.maximum = Some(max.into());
            }
            self.endpoint.validator.body = Shape::new(body.clone());
        }
        self
    }

    /// Documents that the body needs at least one field, not counting those in `selectors`. The handler must enforce
    /// this.
    pub fn at_least_one(mut self, description: &str, selectors: &[&str]) -> Self {
        if let Some((_, schema)) = self.endpoint.schemas.last_mut() {
            *schema = derived::at_least_one(std::mem::take(schema), description, selectors);
        }
        self
    }
}

impl<A: IntoResponse> EndpointBuilder<A, Raw> {
    /// Starts the definition of an endpoint whose handler parses the query and the body itself.
    pub(crate) fn unparsed<F>(
        method: Method,
        path: &'static str,
        permission: Permission,
        handler: fn(Arc<ApiState>, Request<Body>) -> F,
    ) -> Self
    where
        F: Future<Output = Result<A, ApiError>> + Send + 'static,
        A: 'static,
    {
        let run = move |api: Arc<ApiState>, request: Request<Body>, _: Arc<Validator>| -> ResponseFuture {
            Box::pin(async move { handler(api, request).await.map(IntoResponse::into_response) })
        };
        Self::begin(method, path, permission, Validator::default(), Arc::new(run))
    }

    /// Starts the definition of an item endpoint. `run` parses the query and the body itself.
    pub(crate) fn item_endpoint(
        method: Method,
        path: &'static str,
        permission: Permission,
        endpoint: ItemEndpoint,
        run: Handler,
    ) -> Self {
        let mut builder = Self::begin(method, path, permission, Validator::default(), run);
        builder.endpoint.item_endpoint = Some(endpoint);
        builder
    }

    /// Declares a required body with the hand-written schema `name`, and an example.
    pub(crate) fn required_raw_body(self, name: &str, example: Value) -> Self {
        self.request_body(operation::json_body(name, example, Required::True))
    }

    /// Declares an optional body with the hand-written schema `name`, and an example.
    pub(crate) fn optional_raw_body(self, name: &str, example: Value) -> Self {
        self.request_body(operation::json_body(name, example, Required::False))
    }

    /// Declares a required body whose documentation is built by hand.
    pub(crate) fn custom_body(self, body: RequestBodyBuilder) -> Self {
        self.request_body(body.required(Some(Required::True)).build())
    }
}

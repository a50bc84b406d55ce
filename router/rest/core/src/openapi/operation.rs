//! Builders for the parts of an OpenAPI operation: parameters, request bodies, responses and their headers.

use serde_json::Value;
use utoipa::openapi::{
    Content, Header, Ref, Required,
    content::ContentBuilder,
    header::HeaderBuilder,
    path::{OperationBuilder, Parameter, ParameterBuilder, ParameterIn},
    request_body::{RequestBody, RequestBodyBuilder},
    response::ResponseBuilder,
    schema::{ObjectBuilder, Type},
};

use super::schema::{self, AnySchema, named};

/// Starts an operation, with the `X-Request-Id` parameter that all operations accept.
pub(crate) fn operation(id: &str, tag: &str, summary: &str, description: &str) -> OperationBuilder {
    OperationBuilder::new()
        .operation_id(Some(id))
        .tag(tag)
        .summary(Some(summary))
        .description(Some(description).filter(|text| !text.is_empty()))
        .parameter_ref(Ref::new("#/components/parameters/RequestId"))
}

pub(crate) fn age() -> Header {
    header(Type::Integer, "Seconds since `created_at`. `incr` and `touch` do not reset it.")
}

pub(crate) fn cache_status() -> Header {
    header(Type::String, "Whether it is a hit, and the remaining TTL; `ttl=-1` if the item is stale (RFC 9211).")
}

pub(crate) fn etag() -> Header {
    header(Type::String, "The version of the item in quotes, if there is one.")
}

/// Builds a JSON response with the named `schema` and an example.
pub fn json_response(description: &str, schema: &str, example: Value) -> ResponseBuilder {
    plain(description).content("application/json", json_content(schema, example))
}

/// Builds a JSON response with an `ETag` header.
pub(crate) fn tagged(description: &str, schema: &str, example: Value) -> ResponseBuilder {
    json_response(description, schema, example).header("ETag", etag())
}

/// Builds a JSON response with an `X-Cache-Coverage` header.
pub fn covered(description: &str, schema: &str, example: Value) -> ResponseBuilder {
    json_response(description, schema, example).header("X-Cache-Coverage", coverage_header())
}

/// Builds a response with the `X-Request-Id` header and no content.
pub fn plain(description: &str) -> ResponseBuilder {
    let request_id = header(Type::String, "The id of the request.");
    ResponseBuilder::new().description(description).header("X-Request-Id", request_id)
}

pub(crate) fn coverage_header() -> Header {
    let schema = ObjectBuilder::new().schema_type(Type::String).pattern(Some("^[0-9]+/[0-9]+$"));
    HeaderBuilder::new()
        .schema(Some(schema))
        .description(Some("How many nodes contributed, out of those that should have: `3/3`."))
        .build()
}

/// Builds a response header whose value has the JSON Schema type given in `plain`.
pub fn header(plain: Type, description: &str) -> Header {
    HeaderBuilder::new().schema(Some(ObjectBuilder::new().schema_type(plain))).description(Some(description)).build()
}

pub(crate) fn json_body(name: &str, example: Value, required: Required) -> RequestBody {
    RequestBodyBuilder::new().content("application/json", json_content(name, example)).required(Some(required)).build()
}

pub(crate) fn json_content(schema: &str, example: Value) -> Content {
    ContentBuilder::new().schema(Some(named(schema))).example(Some(example)).build()
}

/// Builds the content for a body that is not a single JSON value, such as NDJSON or HTML.
pub fn text_content(description: &str, example: Option<Value>) -> Content {
    ContentBuilder::new().schema(Some(schema::text(description))).example(example).build()
}

/// Builds a response with a media type that client generators do not know. It also lists `text/plain`, because
/// generators would otherwise drop the response.
pub fn text_response(description: &str, media_type: &str, content: Content) -> ResponseBuilder {
    let fallback =
        format!("The same body, for clients that read it as plain text. Its Content-Type is always {media_type}.");
    plain(description).content(media_type, content).content("text/plain", text_content(&fallback, None))
}

/// Starts an optional parameter in the path, the query or the headers.
pub fn parameter(name: &str, place: ParameterIn, schema: impl Into<AnySchema>) -> ParameterBuilder {
    ParameterBuilder::new().name(name).parameter_in(place).required(Required::False).schema(Some(schema))
}

pub(crate) fn query(name: &str, schema: impl Into<AnySchema>, description: &str) -> Parameter {
    parameter(name, ParameterIn::Query, schema).description(Some(description)).build()
}

pub(crate) fn request_header(name: &str, schema: impl Into<AnySchema>, description: &str) -> Parameter {
    parameter(name, ParameterIn::Header, schema).description(Some(description)).build()
}

pub(crate) fn path(name: &str, schema: impl Into<AnySchema>, description: &str) -> Parameter {
    parameter(name, ParameterIn::Path, schema).required(Required::True).description(Some(description)).build()
}

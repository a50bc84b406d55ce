//! The raw route's methods, with their parameters and responses for the OpenAPI document.

use axum::response::Response;
use http::Method;
use ringhold_model::key::TAGS_MAX;
use ringhold_router_core::cache::{Permission, Reach, Scope};
use utoipa::openapi::{
    Content, Required,
    request_body::RequestBodyBuilder,
    response::ResponseBuilder,
    schema::{KnownFormat, SchemaFormat},
};

use super::{delete, media_type::OCTET_STREAM, read, store};
use crate::{
    definition::{Endpoint, EndpointBuilder, Raw},
    endpoints::{
        delete::route::DELETING,
        items::{GUARDED, STORED},
    },
    openapi::{
        operation::{age, cache_status, etag, plain},
        schema,
    },
    parse::{Limits, raw_path::ROUTE},
};

type Builder = EndpointBuilder<Response, Raw>;

const READ: Permission = Permission::Granted(Scope::Read, Reach::Keys);
const WRITE: Permission = Permission::Granted(Scope::Write, Reach::Keys);
const STORING: &str = "Stores the body byte for byte, and replaces the whole item. Any `Content-Type` of up to 256 \
    bytes is accepted, and is kept as `metadata.content_type`.";
const READING: &str = "Returns the bytes that `GET` on the Redis port returns. The `Content-Type` is that of \
    `metadata.content_type`, but JavaScript is served as `text/plain`. Without one, bytes are served as \
    `application/octet-stream`, a JSON string as `text/plain`, and other JSON as `application/json`. `Range` is \
    ignored.";

pub(in crate::endpoints) fn definitions(limits: &Limits) -> [Endpoint; 4] {
    let get = Builder::unparsed(Method::GET, ROUTE, READ, read).about("getRaw", "raw", "Read bytes", READING);
    let head = Builder::unparsed(Method::HEAD, ROUTE, READ, read).about(
        "headRaw",
        "raw",
        "Read the headers of a value",
        "Like `GET` without the body. It does not count as an access.",
    );
    let put = Builder::unparsed(Method::PUT, ROUTE, WRITE, store).about("putRaw", "raw", "Store bytes", STORING);
    let delete =
        Builder::unparsed(Method::DELETE, ROUTE, WRITE, delete).about("deleteRaw", "raw", "Delete an item", DELETING);
    let value = plain("The value.").content(OCTET_STREAM, bytes()).content("*/*", bytes());
    [
        reading(addressed(get, limits), value),
        storing(addressed(put, limits), limits),
        reading(addressed(head, limits), plain("The item exists.")),
        addressed(delete, limits).responds_with_status(
            "204",
            plain("The item was deleted, or did not exist."),
            GUARDED,
        ),
    ]
}

/// Adds the parameters that all methods share.
fn addressed(builder: Builder, limits: &Limits) -> Builder {
    builder
        .path("namespace", schema::namespace().examples(["default"]), "The namespace. The first write creates it.")
        .path("key", schema::key(limits), "The cache key, percent-encoded. It may contain `/`.")
        .preconditions()
        .backend_param()
}

fn reading(builder: Builder, hit: ResponseBuilder) -> Endpoint {
    let with_headers = |response: ResponseBuilder| {
        response.header("ETag", etag()).header("Age", age()).header("Cache-Status", cache_status())
    };
    builder
        .responds_with(with_headers(hit), &[4042, 4098, 412, 422, 500, 503, 504])
        .also_responds("304", with_headers(plain("The item's entity tag matches `If-None-Match`.")))
}

fn storing(builder: Builder, limits: &Limits) -> Endpoint {
    let ttl = "The TTL in seconds; 0 means no expiry. If omitted, the namespace's default TTL is used.";
    let strategy = "The item's strategy. If omitted, the configured strategy is used.";
    builder
        .query("ttl", schema::count("").maximum(Some(limits.ttl_seconds)), ttl)
        .query("tag", schema::list("", schema::tag()).max_items(Some(TAGS_MAX)), "A tag to invalidate the item by.")
        .query("strategy", schema::word("", schema::strategies()), strategy)
        .request_body(RequestBodyBuilder::new().content(OCTET_STREAM, bytes()).required(Some(Required::False)).build())
        .responds_with_status(
            "204",
            plain(STORED).header("ETag", etag()),
            &[4000, 408, 412, 413, 4150, 422, 500, 503, 504, 507],
        )
}

fn bytes() -> Content {
    Content::new(Some(schema::text("").format(Some(SchemaFormat::KnownFormat(KnownFormat::Binary)))))
}

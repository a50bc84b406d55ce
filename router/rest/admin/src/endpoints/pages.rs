//! The front page, the console and the API documentation, with their assets.

use std::sync::Arc;

use axum::response::Response;
use bytes::Bytes;
use http::Method;
use ringhold_rest_core::{
    context::state::ApiState,
    definition::{Endpoint, EndpointBuilder, Input, Plain},
    error::ApiError,
    openapi::operation::{plain, text_content},
    respond,
};
use ringhold_router_core::cache::Permission;
use serde::Serialize;
use serde_json::json;
use utoipa::{
    ToSchema,
    openapi::{
        Content,
        content::ContentBuilder,
        schema::{ObjectBuilder, Type},
    },
};

use crate::{console, docs::page};

/// Returns the definitions of the pages. `openapi` is the body of `/openapi.json`.
pub fn definitions(openapi: Bytes) -> [Endpoint; 8] {
    let openapi = move |_, _: Input| std::future::ready(Ok(respond::json_text(openapi.clone())));
    let shown = |path, id, summary: &str, content_type: &str, content| {
        let builder =
            EndpointBuilder::new(Method::GET, path, Permission::Public, documents).about(id, "service", summary, "");
        builder.responds_with(plain(summary).content(content_type, content), &[500])
    };
    let text = |about| text_content(about, None);
    [
        EndpointBuilder::new(Method::GET, "/", Permission::Public, front)
            .about("root", "service", "Version and links", "")
            .responds("The router's version and the paths of the API documentation.", FRONT, &[500]),
        EndpointBuilder::new(Method::GET, "/console", Permission::Public, console)
            .about(
                "console",
                "service",
                "Console",
                "The web console. The response is 404 if CACHE_CONSOLE_ENABLED is false.",
            )
            .responds_with(plain("Console").content("text/html", text("An HTML page.")), &[404, 500]),
        shown("/docs", "docs", "Swagger UI", "text/html", text("An HTML page.")),
        shown("/redoc", "redoc", "Redoc", "text/html", text("An HTML page.")),
        EndpointBuilder::new(Method::GET, "/openapi.json", Permission::Public, openapi)
            .about("openapi", "service", "This document", "")
            .responds_with(plain("This document").content("application/json", document()), &[500]),
        EndpointBuilder::new(Method::GET, "/console/{*file}", Permission::Public, console).unlisted(),
        EndpointBuilder::new(Method::GET, "/docs/{*file}", Permission::Public, documents).unlisted(),
        EndpointBuilder::new(Method::GET, "/redoc/{*file}", Permission::Public, documents).unlisted(),
    ]
}

#[derive(Serialize, ToSchema)]
#[schema(as = RootResponse)]
struct Front {
    /// A human-readable message; its wording may change.
    message: &'static str,
    version: &'static str,
    #[schema(inline)]
    status: Status,
    docs: &'static str,
    redoc: &'static str,
    openapi: &'static str,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Status {
    Running,
}

const FRONT: Plain<Front> = Plain(Front {
    message: "Cache Management API",
    version: env!("CARGO_PKG_VERSION"),
    status: Status::Running,
    docs: "/docs",
    redoc: "/redoc",
    openapi: "/openapi.json",
});

fn document() -> Content {
    let schema = ObjectBuilder::new().schema_type(Type::Object).description(Some("An OpenAPI 3.1 document."));
    ContentBuilder::new().schema(Some(schema)).example(Some(json!({"openapi": "3.1.0"}))).build()
}

async fn front(api: Arc<ApiState>, _: Input) -> Result<Plain<Front>, ApiError> {
    Ok(Plain(Front { version: api.options().release, ..FRONT.0 }))
}

async fn console(api: Arc<ApiState>, input: Input) -> Result<Response, ApiError> {
    let file = console::file(input.head.uri.path(), &input.head.headers);
    file.filter(|_| api.options().console).ok_or(ApiError::UnknownRoute)
}

async fn documents(_: Arc<ApiState>, input: Input) -> Result<Response, ApiError> {
    page(input.head.uri.path(), &input.head.headers).ok_or(ApiError::UnknownRoute)
}

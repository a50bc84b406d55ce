//! The front page, the console and the API documentation, with their assets.

use std::sync::Arc;

use axum::response::Response;
use bytes::Bytes;
use http::Method;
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

use crate::{
    admin::{console, docs::page},
    context::state::ApiState,
    definition::{Ask, Call, Draft, Plain},
    error::ApiError,
    openapi::operation::{plain, text_content},
    respond,
};

/// Returns the definitions of the pages. `openapi` is the body of `/openapi.json`.
pub(crate) fn calls(openapi: Bytes) -> [Call; 8] {
    let openapi = move |_, _: Ask| std::future::ready(Ok(respond::json_text(openapi.clone())));
    let shown = |path, id, summary: &str, content_type: &str, content| {
        let draft = Draft::new(Method::GET, path, Permission::Public, documents).about(id, "service", summary, "");
        draft.sends(plain(summary).content(content_type, content), &[500])
    };
    let text = |about| text_content(about, None);
    [
        Draft::new(Method::GET, "/", Permission::Public, front)
            .about("root", "service", "Version and links", "")
            .answers("The router's version and the paths of the API documentation.", FRONT, &[500]),
        Draft::new(Method::GET, "/console", Permission::Public, console)
            .about(
                "console",
                "service",
                "Console",
                "The web console. The response is 404 if CACHE_CONSOLE_ENABLED is false.",
            )
            .sends(plain("Console").content("text/html", text("An HTML page.")), &[404, 500]),
        shown("/docs", "docs", "Swagger UI", "text/html", text("An HTML page.")),
        shown("/redoc", "redoc", "Redoc", "text/html", text("An HTML page.")),
        Draft::new(Method::GET, "/openapi.json", Permission::Public, openapi)
            .about("openapi", "service", "This document", "")
            .sends(plain("This document").content("application/json", document()), &[500]),
        Draft::new(Method::GET, "/console/{*file}", Permission::Public, console).unlisted(),
        Draft::new(Method::GET, "/docs/{*file}", Permission::Public, documents).unlisted(),
        Draft::new(Method::GET, "/redoc/{*file}", Permission::Public, documents).unlisted(),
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

async fn front(api: Arc<ApiState>, _: Ask) -> Result<Plain<Front>, ApiError> {
    Ok(Plain(Front { version: api.options().release, ..FRONT.0 }))
}

async fn console(api: Arc<ApiState>, ask: Ask) -> Result<Response, ApiError> {
    let file = console::file(ask.head.uri.path(), &ask.head.headers);
    file.filter(|_| api.options().console).ok_or(ApiError::UnknownRoute)
}

async fn documents(_: Arc<ApiState>, ask: Ask) -> Result<Response, ApiError> {
    page(ask.head.uri.path(), &ask.head.headers).ok_or(ApiError::UnknownRoute)
}

//! The OpenAPI document, which is generated from the endpoint definitions, and the Swagger UI and Redoc pages that show
//! it.
//!
//! Everything that the pages load is embedded. Reading order: `document` → `guard` → `operation` → `schema` → `example`
//! → `pages` → `assets`.

mod assets;
mod document;
mod enums;
pub(crate) mod example;
mod guard;
pub(crate) mod operation;
mod pages;
pub(crate) mod schema;

use ringhold_router_core::cache::Permission;
use utoipa::openapi::path::{HttpMethod, Operation};

use self::schema::AnySchema;

pub(crate) use self::{assets::Asset, document::openapi, pages::page};

pub(crate) struct Documented {
    pub(crate) path: String,
    pub(crate) method: HttpMethod,
    pub(crate) need: Permission,
    pub(crate) operation: Operation,
    /// The derived schemas that the operation refers to. Hand-written schemas are registered separately.
    pub(crate) schemas: Vec<(String, AnySchema)>,
}

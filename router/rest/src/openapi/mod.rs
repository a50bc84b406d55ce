//! The OpenAPI document and the pages that show it. It knows nothing of the calls but what their definitions say.
//!
//! Everything the pages load is embedded. Reading order: `document` -> `guard` -> `operation` -> `schema` -> `example` -> `pages` -> `assets`.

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
    /// The schemas that it refers to, beside those that are written by hand.
    pub(crate) schemas: Vec<(String, AnySchema)>,
}

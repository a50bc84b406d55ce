//! The building blocks with which endpoints describe themselves for the OpenAPI document.
//!
//! Reading order: `schema` (JSON schemas) → `operation` (parameters, bodies and responses) → `example` (sample data).

pub(crate) mod example;
pub(crate) mod operation;
pub(crate) mod schema;

use ringhold_router_core::cache::Permission;
use utoipa::openapi::path::{HttpMethod, Operation};

use self::schema::AnySchema;

pub(crate) struct Documented {
    pub(crate) path: String,
    pub(crate) method: HttpMethod,
    pub(crate) permission: Permission,
    pub(crate) operation: Operation,
    /// The error statuses, which select shared responses. A fourth digit selects a variant, so 4091 is a 409.
    pub(crate) errors: Vec<u16>,
    /// The derived schemas that the operation refers to. Hand-written schemas are registered separately.
    pub(crate) schemas: Vec<(String, AnySchema)>,
}

//! The building blocks with which endpoints describe themselves for the OpenAPI document.
//!
//! Reading order: `schema` (JSON schemas) → `operation` (parameters, bodies and responses) → `example` (sample data).

pub mod example;
pub mod operation;
pub mod schema;

use ringhold_router_core::cache::Permission;
use utoipa::openapi::path::{HttpMethod, Operation};

use self::schema::AnySchema;

/// One endpoint's part of the OpenAPI document.
pub struct Documented {
    /// The route, in OpenAPI's syntax.
    pub path: String,
    /// The HTTP method.
    pub method: HttpMethod,
    /// The permission that the caller needs.
    pub permission: Permission,
    /// The operation, without its shared error responses and authentication requirements.
    pub operation: Operation,
    /// The error statuses, which select shared responses. A fourth digit selects a variant, so 4091 is a 409.
    pub errors: Vec<u16>,
    /// The derived schemas that the operation refers to. Hand-written schemas are registered separately.
    pub schemas: Vec<(String, AnySchema)>,
}

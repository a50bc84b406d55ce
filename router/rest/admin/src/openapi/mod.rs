//! Generates the OpenAPI document from the endpoint definitions.
//!
//! Reading order: `document` → `shared` (parameters and error responses) → `schemas`, `error_schemas` → `guard`
//! (authentication) → `enums`.

mod document;
mod enums;
mod error_schemas;
mod guard;
mod schemas;
mod shared;

pub use self::document::openapi;

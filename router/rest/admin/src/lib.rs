//! The REST API's administration endpoints, its OpenAPI document and the console.
//!
//! No request for items passes through this crate, so the release profile optimises it less, which shortens the build.
//! Code that item requests need belongs in `ringhold-rest-core`.
//!
//! Reading order: `endpoints` → `openapi` (the document) → `docs` (Swagger UI and Redoc), `console` → `assets`.

mod assets;
mod console;
mod docs;
pub mod endpoints;
pub mod openapi;

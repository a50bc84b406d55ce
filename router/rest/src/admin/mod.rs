//! The administration endpoints, the OpenAPI document and the console.
//!
//! Reading order: `endpoints` → `openapi` → `docs`, `console` → `assets`.

mod assets;
mod console;
mod docs;
pub(crate) mod endpoints;
pub(crate) mod openapi;

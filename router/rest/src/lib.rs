//! The router's REST front end: HTTP, JSON, the endpoints, their OpenAPI document and the console.
//!
//! Reading order: `http` (requests) → `api` (admission and routing) → `endpoints` (one module per topic) → `rest` and `json` (shared
//! parsers and writers) → `openapi` → `console`.

#[doc(hidden)]
pub mod any_bytes;
mod api;
mod console;
mod endpoints;
mod http;
pub mod json;
mod openapi;
pub mod rest;

pub use api::{Api, Common, calls::labels as route_labels};

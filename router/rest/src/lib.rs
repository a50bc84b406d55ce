//! The router's REST front end: the HTTP server, and the routing of requests to their endpoints.
//!
//! The front end has three crates. Each depends only on those below it:
//!
//! | crate | contains |
//! | --- | --- |
//! | `ringhold-rest` | the HTTP server, admission and routing |
//! | `ringhold-rest-admin` | the administration endpoints, the OpenAPI document and the console |
//! | `ringhold-rest-core` | the endpoints for items, and the parsers, errors and state that all endpoints share |
//!
//! Reading order: `server` (HTTP/1.1 connections) → `routing` (admission, routing and tracing). `server` imports
//! `routing`, and never the reverse. `any_bytes` exposes the request parsers to fuzz tests.

pub mod any_bytes;
mod routing;
mod server;

pub use routing::{Api, Common, table::labels as route_labels};

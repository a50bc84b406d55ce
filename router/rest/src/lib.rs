//! The router's REST front end: HTTP, JSON, the endpoints, their OpenAPI document and the console.
//!
//! A module may import only those below it in this table, which is also the reading order.
//!
//! | module | contains |
//! | --- | --- |
//! | `server` | HTTP/1.1 connections: the fast path and hyper |
//! | `routing` | admission, routing and tracing |
//! | `admin` | the administration endpoints, the OpenAPI document and the console |
//! | `endpoints` | the endpoints for items, one module per topic |
//! | `definition` | the definition of an endpoint, and its builder |
//! | `openapi` | builders for schemas, parameters and examples |
//! | `context` | a worker's state, and the headers, body and caller of a request |
//! | `respond` | response headers and JSON writers |
//! | `parse` | the shared parsers of bodies, query strings and headers |
//! | `error`, `coverage` | the API's errors, and the coverage of a response |
//! | `json` | JSON parsing and writing |
//!
//! `rest` and `any_bytes` only export parts of these modules.

mod admin;
#[doc(hidden)]
pub mod any_bytes;
mod context;
mod coverage;
mod definition;
mod endpoints;
mod error;
pub mod json;
mod openapi;
mod parse;
mod respond;
pub mod rest;
mod routing;
mod server;

pub use routing::{Api, Common, table::labels as route_labels};

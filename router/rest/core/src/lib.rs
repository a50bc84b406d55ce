//! The REST endpoints for items, and the parsers, errors and state that all REST endpoints share.
//!
//! `ringhold-rest` serves these endpoints, and `ringhold-rest-admin` builds the administration endpoints from the same
//! parts. A module may import only those below it in this table, which is also the reading order.
//!
//! | module | contains |
//! | --- | --- |
//! | `endpoints` | the endpoints for items, one module per topic |
//! | `definition` | the definition of an endpoint, and its builder |
//! | `openapi` | builders for schemas, parameters and examples |
//! | `context` | a worker's state, and the headers, body and caller of a request |
//! | `respond` | response headers and JSON writers |
//! | `parse` | the shared parsers of bodies, query strings and headers |
//! | `error` | the API's errors |
//! | `coverage` | the part of the cluster that contributed to a response |
//! | `json` | JSON parsing and writing |

pub mod context;
pub mod coverage;
pub mod definition;
pub mod endpoints;
pub mod error;
pub mod json;
pub mod openapi;
pub mod parse;
pub mod respond;

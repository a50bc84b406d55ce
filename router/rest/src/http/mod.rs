//! The HTTP/1.1 server: it parses requests, assigns request ids and passes the requests to `api`.
//!
//! `fast_path` serves plain requests for the busiest endpoints, and `hyper` serves all others.

mod body;
mod connection;
mod fast_path;
mod fields;
mod host;
mod hyper;
mod request_id;
mod watched_body;

pub(crate) use body::{RequestBody, read_body};
pub(crate) use fields::Fields;
pub(crate) use host::is_valid_host;
pub(crate) use request_id::{RequestIds, RequestTag, X_REQUEST_ID};

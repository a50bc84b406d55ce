//! The HTTP/1.1 front: requests from bytes, request ids, and the way to the handlers.
//!
//! Plain requests of the calls that carry most of the traffic are read and answered by `quick`; hyper and axum's routes stand behind it for
//! all others (`full`). What a request means is the business of `api`.

mod body;
mod connection;
mod fields;
mod full;
mod host;
mod quick;
mod request_id;
mod watched_body;

pub(crate) use body::{Coming, read_body};
pub(crate) use fields::Fields;
pub(crate) use host::is_valid_host;
pub(crate) use request_id::{RequestIds, RequestTag, X_REQUEST_ID};

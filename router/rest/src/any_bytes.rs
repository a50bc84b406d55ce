//! Exposes the request parsers of all endpoints to tests that feed them arbitrary bytes.

use std::sync::LazyLock;

use bytes::Bytes;

use crate::{definition::Call, error::ApiError, parse::Limits, routing::table};

static CALLS: LazyLock<Vec<Call>> = LazyLock::new(|| table::calls(&Limits::default(), Bytes::new()));

/// Parses a query string and a body with the schemas of every endpoint, and returns the errors.
pub fn refusals(query: Option<&str>, body: &[u8]) -> impl Iterator<Item = ApiError> {
    CALLS.iter().filter_map(move |call| call.read(query, body).err())
}

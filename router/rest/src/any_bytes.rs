//! Exposes the request parsers of all endpoints to tests that feed them arbitrary bytes.

use std::sync::LazyLock;

use bytes::Bytes;
use ringhold_rest_core::{definition::Endpoint, error::ApiError, parse::Limits};

use crate::routing::table;

static ENDPOINTS: LazyLock<Vec<Endpoint>> = LazyLock::new(|| table::definitions(&Limits::default(), Bytes::new()));

/// Parses a query string and a body with the schemas of every endpoint, and returns the errors.
pub fn refusals(query: Option<&str>, body: &[u8]) -> impl Iterator<Item = ApiError> {
    ENDPOINTS.iter().filter_map(move |endpoint| endpoint.validate(query, body).err())
}

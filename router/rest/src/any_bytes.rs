//! The request parsers of all endpoints, for tests with arbitrary bytes.

use std::sync::LazyLock;

use crate::{
    api::{call::Call, calls},
    rest::{ApiError, Limits},
};

static CALLS: LazyLock<Vec<Call>> = LazyLock::new(|| calls::calls(&Limits::default()));

/// Reads a query and a body as each of the calls does; gives what they refuse.
pub fn refusals(query: Option<&str>, body: &[u8]) -> impl Iterator<Item = ApiError> {
    CALLS.iter().filter_map(move |call| call.read(query, body).err())
}

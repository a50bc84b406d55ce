//! Sample data for the examples in the OpenAPI document. Example bodies are written by the same functions as real
//! responses.

use ringhold_model::{Epoch, Version, config::Strategy, value::Kind, wire::ItemRef};
use serde_json::Value;

use crate::{
    coverage::Coverage,
    error::{ApiError, CallKind, FieldFault},
};

/// The current time in all examples, in Unix milliseconds.
pub const NOW_MS: u64 = 1_767_323_045_678;
/// The sample item's key.
pub const KEY: &str = "user:123";
/// The sample item's version.
pub const VERSION: Version = Version { epoch: Epoch(12), seq: 345 };
/// The complete coverage of a cluster with three nodes.
pub const COVERAGE: Coverage = Coverage { nodes: 3, nodes_total: 3, ranges: 1_024, ranges_total: 1_024 };
/// A sample request id.
pub const REQUEST_ID: &str = "5d1f0c3a9b7e428600000001";
pub(crate) const ITEM: ItemRef<'static> = ItemRef {
    value: br#"{"name":"John Doe","email":"john@example.com"}"#,
    size: 46,
    metadata: Some(br#"{"tags":["user","profile"],"source":"database"}"#),
    data_type: Kind::Json,
    strategy: Strategy::Lru,
    ttl_ms: Some(3_599_100),
    created_at_ms: NOW_MS,
    accessed_at_ms: NOW_MS + 900,
    access_count: 1,
    version: VERSION,
};

pub(crate) fn body(write: impl FnOnce(&mut Vec<u8>)) -> Value {
    let mut out = Vec::new();
    write(&mut out);
    serde_json::from_slice(&out).unwrap_or_default()
}

/// Returns a sample validation error.
pub fn field_fault() -> ApiError {
    let msg = "Input should be greater than or equal to 0";
    ApiError::invalid(FieldFault::new("greater_than_equal", &["body", "ttl"], msg).with_raw("-1"))
}

/// Returns a sample 503 error.
pub fn unavailable(call: CallKind) -> ApiError {
    ApiError::unavailable("The owner of the key cannot be reached", call)
}

//! The responses of `incr`, `getset` and `touch`.

use ringhold_model::{Version, wire::ItemRef};

use crate::{
    endpoints::{
        get::response::cache_item,
        set::response::{Stored, outcome},
    },
    respond::splice::{number, raw, string, ttl, version},
};

/// Writes the response of `getset`: the fields of a `set` response, and the previous item.
pub(crate) fn swapped(out: &mut Vec<u8>, key: &str, stored: &Stored, previous: Option<&ItemRef<'_>>) {
    raw(out, "{\"success\":true,\"found\":");
    raw(out, if previous.is_some() { "true" } else { "false" });
    string(out, ",\"message\":\"Stored\",\"key\":", key);
    raw(out, ",\"cache_item\":");
    match previous {
        Some(item) => cache_item(out, key, item, stored.backend),
        None => raw(out, "null"),
    }
    outcome(out, stored);
}

/// The result of a successful increment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Counted {
    /// The value after the increment.
    pub value: i64,
    /// The item's new version.
    pub version: Version,
    /// The number of replicas that hold the write, including the primary.
    pub copies: u8,
    /// The remaining TTL in milliseconds, or `None` if the item never expires.
    pub ttl_ms: Option<u64>,
}

/// Writes the response of `incr`.
pub(crate) fn counted(out: &mut Vec<u8>, key: &str, counted: &Counted) {
    string(out, "{\"success\":true,\"key\":", key);
    raw(out, ",\"value\":");
    raw(out, itoa::Buffer::new().format(counted.value));
    version(out, ",\"version\":", counted.version);
    number(out, ",\"copies\":", u64::from(counted.copies));
    ttl(out, ",\"ttl\":", counted.ttl_ms);
    out.push(b'}');
}

/// Writes the response of `touch` for an existing item, with its new TTL and version.
pub(crate) fn touched(out: &mut Vec<u8>, key: &str, item: Version, ttl_ms: Option<u64>) {
    string(out, "{\"success\":true,\"found\":true,\"message\":\"Touched\",\"key\":", key);
    ttl(out, ",\"ttl\":", ttl_ms);
    version(out, ",\"version\":", item);
    out.push(b'}');
}

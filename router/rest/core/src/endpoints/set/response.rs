//! The response of `set`.

use ringhold_model::{
    Version,
    config::{Backend, Strategy},
};

use crate::respond::splice::{number, raw, string, ttl, version};

/// The result of a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stored {
    /// The size of the stored value in bytes.
    pub size: u64,
    /// The TTL in milliseconds, or `None` if the item never expires.
    pub ttl_ms: Option<u64>,
    /// The backend that holds the item.
    pub backend: Backend,
    /// The item's strategy.
    pub strategy: Strategy,
    /// The item's new version.
    pub version: Version,
    /// The number of replicas that hold the write, including the primary.
    pub copies: u8,
}

/// Writes the response of `set`.
pub(crate) fn stored(out: &mut Vec<u8>, key: &str, stored: &Stored) {
    string(out, "{\"success\":true,\"message\":\"Stored\",\"key\":", key);
    outcome(out, stored);
}

pub(in crate::endpoints) fn outcome(out: &mut Vec<u8>, stored: &Stored) {
    number(out, ",\"size\":", stored.size);
    ttl(out, ",\"ttl\":", stored.ttl_ms);
    raw(out, ",\"backend\":\"");
    raw(out, stored.backend.as_str());
    raw(out, "\",\"strategy\":\"");
    raw(out, stored.strategy.as_str());
    version(out, "\",\"version\":", stored.version);
    number(out, ",\"copies\":", u64::from(stored.copies));
    out.push(b'}');
}

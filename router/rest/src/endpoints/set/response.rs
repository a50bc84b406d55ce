//! The response of `set`.

use ringhold_model::{
    Version,
    config::{Backend, Strategy},
};

use crate::rest::render::splice::{number, raw, string, ttl, version};

/// The result of a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// Bytes of the value as kept.
    pub size: u64,
    /// Milliseconds it will live; `None`: it does not expire.
    pub ttl_ms: Option<u64>,
    /// Where it is.
    pub backend: Backend,
    /// The strategy that governs it.
    pub strategy: Strategy,
    /// Its version.
    pub version: Version,
    /// How many copies hold it.
    pub copies: u8,
}

/// Answer of set.
pub fn stored(out: &mut Vec<u8>, key: &str, stored: &Stored) {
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

//! Small JSON writers that all hand-written responses share. Each appends a literal `label`, such as `,"size":`, and
//! then a value. They are inlined, so that a label of constant length is copied without a function call.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ringhold_model::{
    Version,
    key::{is_escaped, key_bytes},
};

use crate::json::{write_number, write_string, write_timestamp};

#[inline(always)]
pub(crate) fn raw(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(text.as_bytes());
}

#[inline(always)]
pub(crate) fn number(out: &mut Vec<u8>, label: &str, value: u64) {
    raw(out, label);
    write_number(out, value);
}

#[inline(always)]
pub(crate) fn string(out: &mut Vec<u8>, label: &str, text: &str) {
    raw(out, label);
    write_string(out, text);
}

/// Appends a label and a key. A binary key is followed by a `key_base64` field.
#[inline(always)]
pub(crate) fn key(out: &mut Vec<u8>, label: &str, key: &str) {
    string(out, label, key);
    if let Some(bytes) = key_base64(key) {
        string(out, ",\"key_base64\":", &bytes);
    }
}

/// Returns the bytes of a binary key in base64, or `None` for a text key.
pub(crate) fn key_base64(key: &str) -> Option<String> {
    is_escaped(key).then(|| STANDARD.encode(key_bytes(key)))
}

#[inline(always)]
pub(crate) fn optional_string(out: &mut Vec<u8>, label: &str, text: Option<&str>) {
    raw(out, label);
    match text {
        Some(text) => write_string(out, text),
        None => raw(out, "null"),
    }
}

#[inline(always)]
pub(crate) fn timestamp(out: &mut Vec<u8>, label: &str, ms: u64) {
    raw(out, label);
    out.push(b'"');
    write_timestamp(out, ms);
    out.push(b'"');
}

/// Formats Unix milliseconds as an RFC 3339 timestamp.
pub fn time(ms: u64) -> String {
    let mut out = Vec::new();
    write_timestamp(&mut out, ms);
    String::from_utf8_lossy(&out).into_owned()
}

/// Appends a label and a version, in quotes.
#[inline(always)]
pub(crate) fn version(out: &mut Vec<u8>, label: &str, version: Version) {
    raw(out, label);
    number(out, "\"", version.epoch.0);
    number(out, "-", version.seq);
    out.push(b'"');
}

/// Converts a remaining TTL to whole seconds. It rounds up, so that only a stale item shows 0.
pub(crate) fn seconds(ms: u64) -> u64 {
    ms.div_ceil(1_000)
}

/// Appends a label and a remaining TTL in seconds, or null if the item never expires.
#[inline(always)]
pub(crate) fn ttl(out: &mut Vec<u8>, label: &str, ttl_ms: Option<u64>) {
    match ttl_ms {
        Some(ms) => number(out, label, seconds(ms)),
        None => {
            raw(out, label);
            raw(out, "null");
        }
    }
}

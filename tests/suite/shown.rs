//! Prepares response bodies for snapshot tests, by replacing the values that differ between runs with placeholders.

use serde_json::{Value, json};

/// The JSON members that differ between runs, with their placeholders.
const VOLATILE: &[(&str, &str)] = &[
    ("version", "[version]"),
    ("request_id", "[id]"),
    ("timestamp", "[time]"),
    ("created_at", "[time]"),
    ("accessed_at", "[time]"),
    ("last_accessed", "[time]"),
    ("exported_at", "[time]"),
    ("expires_at", "[time]"),
    ("namespace", "[namespace]"),
    ("next_cursor", "[cursor]"),
    ("address", "[address]"),
    ("rpc", "[address]"),
    ("health", "[address]"),
];

/// Returns `body` with the volatile members replaced. Asserts that timestamps are RFC 3339 in UTC.
pub fn shown(body: &Value) -> Value {
    shown_but(body, &[])
}

/// Like [`shown`], but also replaces the members named in `more`.
pub fn shown_but(body: &Value, more: &[&str]) -> Value {
    match body {
        Value::Object(members) => {
            members.iter().map(|(name, value)| (name.clone(), member(name, value, more))).collect()
        }
        Value::Array(items) => items.iter().map(|item| shown_but(item, more)).collect(),
        other => other.clone(),
    }
}

fn member(name: &str, value: &Value, more: &[&str]) -> Value {
    if more.contains(&name) {
        return json!(format!("[{name}]"));
    }
    match VOLATILE.iter().find(|(volatile, _)| *volatile == name) {
        Some((_, word)) if !value.is_null() && !value.is_object() => {
            assert!(*word != "[time]" || is_time(value), "{name} is no time: {value}");
            json!(word)
        }
        _ => shown_but(value, more),
    }
}

/// Returns whether the value is an RFC 3339 timestamp in UTC, such as `2026-01-31T12:00:00.000Z`.
pub fn is_time(value: &Value) -> bool {
    let Some(text) = value.as_str() else { return false };
    let shape: String = text.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    shape == "0000-00-00T00:00:00.000Z" || shape == "0000-00-00T00:00:00.000000Z" || shape == "0000-00-00T00:00:00Z"
}

//! The pieces of a streamed export.
//!
//! ```text
//! json:    json_head  json_entry (is_first: true)  json_entry ...  json_tail
//! ndjson:             ndjson_entry ...                             ndjson_tail
//! ```
//! The tail says what the export covers. A stream that broke lacks it, and in the JSON form is no valid JSON.

use ringhold_model::{
    config::{Backend, Strategy},
    wire::ItemRef,
};

use crate::{
    endpoints::get::response::cache_item,
    rest::{
        coverage::Coverage,
        render::splice::{number, raw, seconds, stamp, string},
    },
};

/// The summary at the end of an export.
#[derive(Clone, Copy, Debug)]
pub struct Tail {
    /// Items written.
    pub items: u64,
    /// Wall clock at the start, milliseconds since 1970.
    pub exported_at_ms: u64,
    /// The part of the cluster that contributed.
    pub coverage: Coverage,
}

/// Begins the JSON form.
pub fn json_head(out: &mut Vec<u8>, namespace: &str, exported_at_ms: u64) {
    string(out, "{\"success\":true,\"format\":\"json\",\"namespace\":", namespace);
    stamp(out, ",\"exported_at\":", exported_at_ms);
    raw(out, ",\"data\":{");
}

/// Where items are exported from, and when.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The backend.
    pub backend: Backend,
    /// The strategy that is configured there.
    pub strategy: Strategy,
    /// Wall clock when they were read, milliseconds since 1970.
    pub now_ms: u64,
}

/// One item of the JSON form.
pub fn json_entry(out: &mut Vec<u8>, is_first: bool, key: &str, item: &ItemRef<'_>, source: Source) {
    string(out, if is_first { "\n" } else { ",\n" }, key);
    out.push(b':');
    entry(out, key, item, source);
}

/// Ends the JSON form.
pub fn json_tail(out: &mut Vec<u8>, tail: &Tail) {
    number(out, "\n},\"total_items\":", tail.items);
    tail.coverage.write_members(out);
    raw(out, "}\n");
}

/// One line with one item.
pub fn ndjson_entry(out: &mut Vec<u8>, key: &str, item: &ItemRef<'_>, source: Source) {
    entry(out, key, item, source);
    out.push(b'\n');
}

/// An item says when it was exported, because its time to live counts from then on. One that follows the config says so: where it is
/// imported it follows the one there. One whose value is no JSON says so, too: what stands there is its text, or base64, or the members of a structure.
fn entry(out: &mut Vec<u8>, key: &str, item: &ItemRef<'_>, source: Source) {
    cache_item(out, key, item, source.backend);
    out.pop();
    if item.strategy == source.strategy {
        raw(out, ",\"strategy_from\":\"config\"");
    }
    match item.data_type.structure() {
        Some(name) => string(out, ",\"structure\":", name),
        None if !item.data_type.is_json() => raw(out, ",\"raw\":true"),
        None => {}
    }
    if let Some(ttl_ms) = item.ttl_ms {
        number(out, ",\"ttl_ms\":", ttl_ms);
    }
    stamp(out, ",\"exported_at\":", source.now_ms);
    out.push(b'}');
}

/// Adds `stale_ttl` to the item that `out` ends with, in either format, unless it is 0.
pub(super) fn add_stale_ttl(out: &mut Vec<u8>, stale_ms: u64) {
    if stale_ms > 0 {
        let end = out.split_off(out.len() - if out.ends_with(b"\n") { 2 } else { 1 });
        number(out, ",\"stale_ttl\":", seconds(stale_ms));
        out.extend(end);
    }
}

/// The last line.
pub fn ndjson_tail(out: &mut Vec<u8>, namespace: &str, tail: &Tail) {
    string(out, "{\"success\":true,\"format\":\"ndjson\",\"namespace\":", namespace);
    stamp(out, ",\"exported_at\":", tail.exported_at_ms);
    number(out, ",\"total_items\":", tail.items);
    tail.coverage.write_members(out);
    raw(out, "}\n");
}

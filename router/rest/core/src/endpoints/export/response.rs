//! Writes the parts of a streamed export.
//!
//! ```text
//! json:    json_head  json_entry (is_first: true)  json_entry ...  json_tail
//! ndjson:             ndjson_entry ...                             ndjson_tail
//! ```
//! The tail reports the item count and coverage. An aborted export lacks the tail, and in the JSON format it is then
//! not valid JSON.

use ringhold_model::{
    config::{Backend, Strategy},
    omitted::Omitted,
    wire::ItemRef,
};

use crate::{
    coverage::Coverage,
    endpoints::get::response::{cache_item, field_ttls},
    respond::splice::{number, raw, seconds, string, timestamp},
};

/// Separates the key from the backend in the name of a member of `data`. No key contains it.
pub(in crate::endpoints) const BACKEND_SEPARATOR: char = '\t';

/// The summary at the end of an export.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tail {
    /// The number of exported items.
    pub items: u64,
    /// The start of the export, in Unix milliseconds.
    pub exported_at_ms: u64,
    /// The part of the cluster that contributed.
    pub coverage: Coverage,
}

/// Writes the start of an export in the JSON format.
pub(crate) fn json_head(out: &mut Vec<u8>, namespace: &str, exported_at_ms: u64) {
    string(out, "{\"success\":true,\"format\":\"json\",\"namespace\":", namespace);
    timestamp(out, ",\"exported_at\":", exported_at_ms);
    raw(out, ",\"data\":{");
}

/// The backend from which a page of items was exported, and the time at which the page was read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    /// The backend.
    pub backend: Backend,
    /// The strategy that is configured for this backend.
    pub strategy: Strategy,
    /// The time at which the items were read, in Unix milliseconds.
    pub now_ms: u64,
}

/// Writes one item of an export in the JSON format.
pub(crate) fn json_entry(out: &mut Vec<u8>, is_first: bool, key: &str, item: &ItemRef<'_>, source: Source) {
    string(out, if is_first { "\n" } else { ",\n" }, key);
    out.push(b':');
    entry(out, key, item, source);
}

/// Like [`json_entry`], for an item whose key another backend's item has taken as its name. A JSON parser would keep only
/// one of two members with the same name.
pub(super) fn json_namesake(out: &mut Vec<u8>, key: &str, item: &ItemRef<'_>, source: Source) {
    string(out, ",\n", &format!("{key}{BACKEND_SEPARATOR}{}", source.backend));
    out.push(b':');
    entry(out, key, item, source);
}

/// Writes the end of an export in the JSON format.
pub(crate) fn json_tail(out: &mut Vec<u8>, tail: &Tail) {
    number(out, "\n},\"total_items\":", tail.items);
    tail.coverage.write_members(out);
    raw(out, "}\n");
}

/// Writes one item as an NDJSON line.
pub(crate) fn ndjson_entry(out: &mut Vec<u8>, key: &str, item: &ItemRef<'_>, source: Source) {
    entry(out, key, item, source);
    out.push(b'\n');
}

/// Writes an item with the extra fields that an import needs:
///
/// - `exported_at`, because the TTL counts from that time.
/// - `strategy_from`, if the item has the configured strategy. An import then uses the target's configured strategy.
/// - `raw` or `structure`, if the stored value is not JSON. `value` is then text, base64 or the members of a structure.
/// - `field_ttls_ms`, if the item is a hash whose fields have TTLs.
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
    field_ttls(out, item, source.now_ms);
    timestamp(out, ",\"exported_at\":", source.now_ms);
    out.push(b'}');
}

/// Adds `stale_ttl` to the last item in `out`, in either format, unless `stale_ms` is 0.
pub(super) fn add_stale_ttl(out: &mut Vec<u8>, stale_ms: u64) {
    if stale_ms > 0 {
        let end = out.split_off(out.len() - if out.ends_with(b"\n") { 2 } else { 1 });
        number(out, ",\"stale_ttl\":", seconds(stale_ms));
        out.extend(end);
    }
}

/// Writes the closing line of an NDJSON export.
pub(crate) fn ndjson_tail(out: &mut Vec<u8>, namespace: &str, tail: &Tail) {
    string(out, "{\"success\":true,\"format\":\"ndjson\",\"namespace\":", namespace);
    timestamp(out, ",\"exported_at\":", tail.exported_at_ms);
    number(out, ",\"total_items\":", tail.items);
    tail.coverage.write_members(out);
    raw(out, "}\n");
}

/// Adds `omitted` to the tail at the end of `out`, in either format. It also sets the tail's last member, `complete`, to
/// false, which is all that older clients check.
pub(super) fn add_omitted(out: &mut Vec<u8>, omitted: &Omitted) {
    out.truncate(memchr::memrchr(b',', out).expect("a tail has several members"));
    raw(out, ",\"complete\":false,\"omitted\":");
    serde_json::to_writer(&mut *out, omitted).expect("numbers and strings can be written to memory");
    raw(out, "}\n");
}

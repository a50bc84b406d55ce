//! The small parts: keys, words, times to live, values, metadata, and the item that is made of them.

use ringhold_model::{
    config::{Backend, DataType, Strategy},
    key::{TAG_BYTES_MAX, TAGS_MAX},
};
use serde_json::json;
use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, SchemaFormat, Type};

use super::{
    AnySchema, Field, Named, any, boolean, count, count_or_null, list, may, must, named, object, or_null, text, time,
    word, words_and_null,
};
use crate::rest::{Limits, OFFSET_MAX, PAGE_KEYS_DEFAULT, PAGE_KEYS_MAX, PATTERN_BYTES_MAX, shape};

/// `*`, or entity tags with commas between them.
const ENTITY_TAGS_REGEX: &str = r#"^(\*|(W/)?"[!#-~]*"( *, *(W/)?"[!#-~]*")*)$"#;

pub(super) fn add(all: &mut Named, limits: &Limits) {
    all.push(("Key", key(limits).into()));
    all.push(("Tag", tag().into()));
    all.push(("Value", any(VALUE).into()));
    all.push(("Metadata", metadata()));
    all.push(("Ttl", ttl(limits).into()));
    all.push(("DataType", word(DATA_TYPE, DataType::ALL.iter().map(|word| word.as_str())).into()));
    all.push(("Backend", backend_word().into()));
    all.push(("Strategy", word(&strategy(), strategies()).into()));
    all.push(("CacheItem", cache_item().into()));
}

const VALUE: &str = "Any JSON. It comes back as it went in: number text (a 20-digit integer, `1.50`, `1E5`), order of keys, \
    unicode; only insignificant whitespace is dropped. Nested at most 128 levels; without unpaired surrogates.";
const DATA_TYPE: &str = "What the value is. Left out: inferred (`string`, `number`, `boolean`, `list`, `dictionary`, \
    `json` for null). Given, the value must match; `json` takes any value, `binary` base64 text.";
const BACKEND: &str = "Where items are kept. Refused with 422 where the nodes are not configured for it.";
const TIERS: &str = "With `write_through` an item is in memory and in a backend: written there first, read from memory, and \
    from there when memory let go of it; for the backend `memory` that is the one that CACHE_WRITE_STORE names. \
    With `write_behind` it is answered when memory and journals have it, and the backend follows.";

/// The key of an item.
pub(crate) fn key(limits: &Limits) -> ObjectBuilder {
    text("1 to `maxLength` bytes of UTF-8, no control characters (CACHE_MAX_KEY_LENGTH).")
        .min_length(Some(1))
        .max_length(Some(limits.key_bytes))
        .pattern(Some(shape::PLAIN))
        .examples(["user:123"])
}

pub(crate) fn pattern() -> ObjectBuilder {
    text("An fnmatch glob over the whole key: `*`, `?`, `[seq]`, `[!seq]`; `*` also matches `/` and `:`.")
        .min_length(Some(1))
        .max_length(Some(PATTERN_BYTES_MAX))
        .examples(["user:*"])
}

/// A backend of this version.
pub(crate) fn backend_word() -> ObjectBuilder {
    word(BACKEND, backends())
}

pub(crate) fn namespace() -> ObjectBuilder {
    text("1 to 64 letters, digits, dots, dashes or underscores.")
        .min_length(Some(1))
        .max_length(Some(64))
        .pattern(Some(shape::NAMESPACE))
}

pub(crate) fn access_key_id() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String).pattern(Some("^[0-9a-f]{16}$"))
}

pub(crate) fn node_id() -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(Type::Integer)
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(1))
}

/// Any namespace but `default`.
pub(crate) fn removable_namespace() -> ObjectBuilder {
    namespace().pattern(Some("^(?!default$)[A-Za-z0-9._-]{1,64}$"))
}

pub(crate) fn limit() -> ObjectBuilder {
    page_number().minimum(Some(1)).maximum(Some(PAGE_KEYS_MAX)).default(Some(json!(PAGE_KEYS_DEFAULT)))
}

pub(crate) fn rows(max: u32, default: u32) -> ObjectBuilder {
    page_number().minimum(Some(1)).maximum(Some(max)).default(Some(json!(default)))
}

/// Keys to leave out.
pub(crate) fn offset() -> ObjectBuilder {
    page_number().minimum(Some(0)).maximum(Some(OFFSET_MAX))
}

/// Place in a walk. The format is ours: no other text than a `next_cursor` is accepted, and the empty one.
pub(crate) fn cursor() -> ObjectBuilder {
    text("The `next_cursor` of the page before; empty: the first page.")
        .format(Some(SchemaFormat::Custom("cursor".into())))
}

fn page_number() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::Integer)
}

pub(crate) fn consistency() -> ObjectBuilder {
    word("", ["fresh", "strict"]).default(Some(json!("fresh")))
}

/// A list of entity tags, or `*` (RFC 9110, section 13.1).
pub(crate) fn entity_tags() -> ObjectBuilder {
    text("`*`, or versions in quotes with commas between them.")
        .format(Some(SchemaFormat::Custom("entity-tags".into())))
        .pattern(Some(ENTITY_TAGS_REGEX))
        .examples(["\"12-345\""])
}

/// A whole number of 64 bits, or null.
pub(super) fn integer_or_null(description: &str) -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(or_null(Type::Integer))
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(i64::MIN as isize))
        .maximum(Some(i64::MAX as isize))
        .description(Some(description))
}

pub(crate) fn tag() -> ObjectBuilder {
    text("A label for invalidation.").min_length(Some(1)).max_length(Some(TAG_BYTES_MAX))
}

pub(super) fn tags(description: &str) -> utoipa::openapi::schema::ArrayBuilder {
    list(description, named("Tag")).max_items(Some(TAGS_MAX)).unique_items(true)
}

/// A field that chooses a backend; null is the default one.
pub(crate) fn backend_choice() -> ObjectBuilder {
    text("Left out or null: the default backend.")
        .schema_type(or_null(Type::String))
        .enum_values(Some(words_and_null(backends())))
}

/// A field that chooses a strategy; null is the configured one.
pub(super) fn strategy_choice() -> ObjectBuilder {
    text("Left out or null: the strategy of the configuration.")
        .schema_type(or_null(Type::String))
        .enum_values(Some(words_and_null(strategies())))
}

fn strategy() -> String {
    let policies = Strategy::ALL.iter().filter(|strategy| !strategy.is_in_tiers());
    let policies: Vec<_> = policies.map(|policy| format!("`{policy}`: {}", policy.about())).collect();
    format!("The eviction policy. {} {TIERS}", policies.join(" "))
}

pub(crate) fn strategies() -> impl Iterator<Item = &'static str> {
    Strategy::ALL.iter().map(|word| word.as_str())
}

fn backends() -> impl Iterator<Item = &'static str> {
    Backend::ALL.iter().map(|word| word.as_str())
}

fn ttl(limits: &Limits) -> ObjectBuilder {
    count_or_null("Seconds to live. Null or left out: the `default_ttl` of the configuration. 0: for ever.")
        .maximum(Some(limits.ttl_seconds))
        .examples([3600])
}

fn metadata() -> AnySchema {
    object("Kept beside the value, at most 16 KiB. Left out: `{}`.", [may("tags", tags("For invalidation."))])
        .schema_type(or_null(Type::Object))
        .into()
}

/// The key of an item that there is.
fn shown_key() -> [Field; 2] {
    let bytes = "Base64 of the key, where it is no text. Its `key` is U+0010 and the bytes, percent-encoded, and is taken so by every call.";
    [must("key", text("The key.")), may("key_base64", text(bytes))]
}

fn cache_item() -> ObjectBuilder {
    object(
        "A cached item.",
        shown_key().into_iter().chain([
            must("value", named("Value")),
            must("data_type", named("DataType")),
            must("ttl", count_or_null("Seconds that remain, rounded up; null: for ever.")),
            must("created_at", time("When it was written.")),
            must("accessed_at", time("When it was last read, else written.")),
            must("access_count", count("Reads that hit.")),
            must("size", count("Bytes of the value as kept.")),
            must("metadata", named("Metadata")),
            must("version", version()),
            must("strategy", named("Strategy")),
            may("strategy_from", text("In exports only. `config`: the item has no strategy of its own.")),
            must("backend", named("Backend")),
            may(
                "raw",
                boolean("In exports only: the value is not this JSON string, but its text or the bytes of its base64."),
            ),
            may("structure", structure()),
            may("expires_at", expires_at()),
            may("exported_at", time("In exports only.")),
        ]),
    )
}

fn structure() -> ObjectBuilder {
    text("In exports and answers of get: the value is a hash, set or sorted set, with its members as JSON.")
        .enum_values(Some(["hash", "set", "sorted_set"]))
}

fn expires_at() -> ObjectBuilder {
    time("In answers of get: when the item expires; null: never.").schema_type(or_null(Type::String))
}

pub(super) fn version() -> ObjectBuilder {
    text("Opaque; changes with every write, a touch included. In quotes it is the entity tag.").examples(["12-345"])
}

/// An item as import takes it.
pub(super) fn import_item() -> ObjectBuilder {
    object(
        "An item as export wrote it; at least its value. What does not validate fails alone.",
        [
            may("key", named("Key")),
            may("value", named("Value")),
            may("data_type", named("DataType")),
            may("ttl", named("Ttl")),
            may("created_at", time("")),
            may("accessed_at", time("")),
            may("access_count", count("")),
            may("metadata", named("Metadata")),
            may("strategy", strategy_choice()),
            may("strategy_from", text("`config`: the item follows the config, here too, and `strategy` is not taken.")),
            may("backend", backend_choice()),
            may(
                "raw",
                boolean("The value is not this JSON string, but its text, or for `binary` the bytes of its base64."),
            ),
            may("structure", structure()),
            may("exported_at", time("The time to live counts from here on. Left out: from the import on.")),
        ],
    )
}

/// Which answers are whole.
pub(super) fn found(value: bool) -> super::Field {
    must("found", boolean("").enum_values(Some([value])))
}

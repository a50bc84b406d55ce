//! The schemas of an item and its parts: keys, backends, strategies, TTLs, values and metadata.

use ringhold_model::{
    config::{Backend, Strategy},
    key::TAG_BYTES_MAX,
};
use serde_json::json;
use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, SchemaFormat, Type};

use super::{Field, boolean, count, map, named, object, optional, or_null, required, text, time, word, words_and_null};
use crate::parse::{Limits, OFFSET_MAX, PAGE_KEYS_DEFAULT, PAGE_KEYS_MAX, PATTERN_BYTES_MAX, shape};

/// Matches `*` or a comma-separated list of entity tags.
const ENTITY_TAGS_REGEX: &str = r#"^(\*|(W/)?"[!#-~]*"( *, *(W/)?"[!#-~]*")*)$"#;

const BACKEND: &str =
    "The backend that stores items. A backend that is not configured on the nodes is refused with 422.";

/// Returns the schema of a cache key.
pub fn key(limits: &Limits) -> ObjectBuilder {
    text("A cache key: 1 to `maxLength` bytes of UTF-8 (CACHE_MAX_KEY_LENGTH), without control characters.")
        .min_length(Some(1))
        .max_length(Some(limits.key_bytes))
        .pattern(Some(shape::PLAIN))
        .examples(["user:123"])
}

/// Returns the schema of a key pattern.
pub fn pattern() -> ObjectBuilder {
    text("An fnmatch glob over the whole key: `*`, `?`, `[seq]`, `[!seq]`; `*` also matches `/` and `:`. `[^` is refused.")
        .min_length(Some(1))
        .max_length(Some(PATTERN_BYTES_MAX))
        .pattern(Some(crate::parse::shape::GLOB))
        .examples(["user:*"])
}

/// Returns the inline schema of a backend's name.
pub fn backend_word() -> ObjectBuilder {
    word(BACKEND, backends())
}

/// Returns the schema of a namespace name.
pub fn namespace() -> ObjectBuilder {
    text("1 to 64 letters, digits, dots, dashes or underscores.")
        .min_length(Some(1))
        .max_length(Some(64))
        .pattern(Some(shape::NAMESPACE))
}

/// Returns the schema of an API key's id.
pub fn access_key_id() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String).pattern(Some("^[0-9a-f]{16}$"))
}

/// Returns the schema of a node id.
pub fn node_id() -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(Type::Integer)
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(1))
}

/// Returns the schema of any namespace name except `default`.
pub fn removable_namespace() -> ObjectBuilder {
    namespace().pattern(Some("^(?!default$)[A-Za-z0-9._-]{1,64}$"))
}

pub(crate) fn limit() -> ObjectBuilder {
    page_number().minimum(Some(1)).maximum(Some(PAGE_KEYS_MAX)).default(Some(json!(PAGE_KEYS_DEFAULT)))
}

/// Returns the schema of a `limit` parameter with this maximum and default.
pub fn rows(max: u32, default: u32) -> ObjectBuilder {
    page_number().minimum(Some(1)).maximum(Some(max)).default(Some(json!(default)))
}

/// Returns the schema of a listing's `offset`, the number of keys to skip.
pub(crate) fn offset() -> ObjectBuilder {
    page_number().minimum(Some(0)).maximum(Some(OFFSET_MAX))
}

/// Returns the schema of a cursor. It has a custom format, because only an empty string or an earlier `next_cursor` is
/// valid.
pub fn cursor() -> ObjectBuilder {
    text("The `next_cursor` of the previous page, or empty for the first page.")
        .format(Some(SchemaFormat::Custom("cursor".into())))
}

fn page_number() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::Integer)
}

pub(crate) fn consistency() -> ObjectBuilder {
    word("", ["fresh", "strict"]).default(Some(json!("fresh")))
}

/// Returns the schema of `*` or a list of entity tags (RFC 9110, section 13.1).
pub fn entity_tags() -> ObjectBuilder {
    text("Either `*` or a comma-separated list of entity tags, which are item versions in double quotes.")
        .format(Some(SchemaFormat::Custom("entity-tags".into())))
        .pattern(Some(ENTITY_TAGS_REGEX))
        .examples(["\"12-345\""])
}

/// Returns the schema of a nullable, signed 64-bit integer.
pub(crate) fn integer_or_null(description: &str) -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(or_null(Type::Integer))
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(i64::MIN as isize))
        .maximum(Some(i64::MAX as isize))
        .description(Some(description))
}

/// Returns the schema of a tag.
pub fn tag() -> ObjectBuilder {
    text("A label for invalidation.").min_length(Some(1)).max_length(Some(TAG_BYTES_MAX))
}

/// Returns the schema of a field that selects a backend, where null means the default one.
pub(crate) fn backend_choice() -> ObjectBuilder {
    text("The backend. If null or omitted, the default backend is used.")
        .schema_type(or_null(Type::String))
        .enum_values(Some(words_and_null(backends())))
}

/// Returns the schema of a field that selects a strategy, where null means the configured one.
pub(crate) fn strategy_choice() -> ObjectBuilder {
    text("The item's strategy. If null or omitted, the configured strategy is used.")
        .schema_type(or_null(Type::String))
        .enum_values(Some(words_and_null(strategies())))
}

/// Returns the names of all strategies.
pub fn strategies() -> impl Iterator<Item = &'static str> {
    Strategy::ALL.iter().map(|word| word.as_str())
}

fn backends() -> impl Iterator<Item = &'static str> {
    Backend::ALL.iter().map(|word| word.as_str())
}

/// Returns the fields with which a response shows an item's key: `key`, and `key_base64` for a binary key.
pub fn shown_key() -> [Field; 2] {
    let bytes = "The key in base64; present only for a binary key. `key` is then U+0010 followed by the \
        percent-encoded bytes, a form that every endpoint accepts.";
    [required("key", text("The key.")), optional("key_base64", text(bytes))]
}

/// Returns the schema of an item's `structure` field.
pub fn structure() -> ObjectBuilder {
    text(
        "The type of the structure, if the item is a hash, list, set or sorted set. Its value is then the members as \
        JSON. Present only in exports, key listings and the responses to reads.",
    )
    .enum_values(Some(["hash", "list", "set", "sorted_set"]))
}

/// Returns the schema of an item's version.
pub fn version() -> ObjectBuilder {
    text(
        "An opaque version that changes with every write, including `touch`. In double quotes, it is the item's \
        entity tag.",
    )
    .examples(["12-345"])
}

/// Returns the schema of an item in an import.
pub(crate) fn import_item() -> ObjectBuilder {
    object(
        "An item in the format of an export. It needs at least `value`, and a `ttl` of null means no expiry here. An \
         invalid item fails without affecting the others.",
        [
            optional("key", named("Key")),
            optional("value", named("Value")),
            optional("data_type", named("DataType")),
            optional("ttl", named("Ttl")),
            optional(
                "ttl_ms",
                count(
                    "The TTL in milliseconds. It is used if `ttl` is omitted or equals this value rounded up to \
                    seconds.",
                ),
            ),
            optional(
                "stale_ttl",
                count("The number of seconds for which the item is kept for stale reads after it expires."),
            ),
            optional(
                "field_ttls_ms",
                map(
                    "The TTL in milliseconds of each field of a hash that has one. Like `ttl`, it counts from `exported_at`.",
                    count(""),
                ),
            ),
            optional("created_at", time("")),
            optional("accessed_at", time("")),
            optional("access_count", count("")),
            optional("metadata", named("Metadata")),
            optional("strategy", strategy_choice()),
            optional(
                "strategy_from",
                text(
                    "With the value `config`, the item gets the strategy that is configured for the target namespace \
                    instead of `strategy`.",
                ),
            ),
            optional("backend", backend_choice()),
            optional(
                "raw",
                boolean(
                    "If true, the item is stored as raw bytes instead of JSON: the text of the string in `value`, \
                    or its decoded base64 if `data_type` is `binary`.",
                ),
            ),
            optional("structure", structure()),
            optional(
                "exported_at",
                time(
                    "When the item was exported; its TTL counts from then. If omitted, the TTL counts from the \
                    `exported_at` of the whole export, or else from the time of the import.",
                ),
            ),
        ],
    )
}

/// Returns the field `found` with a fixed value, which distinguishes a hit's schema from a miss's.
pub(crate) fn found(value: bool) -> super::Field {
    required("found", boolean("").enum_values(Some([value])))
}

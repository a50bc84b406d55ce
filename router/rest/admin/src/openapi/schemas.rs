//! The named schemas that many endpoints refer to: an item, its parts, and the coverage of a response.

use ringhold_model::{
    config::{DataType, Strategy},
    key::TAGS_MAX,
};
use ringhold_rest_core::{
    openapi::schema::{
        AnySchema, Named, any, boolean, count, count_or_null,
        item::{backend_word, key, shown_key, strategies, structure, tag, version},
        list, map, named, object, optional, or_null, required, text, time, word,
    },
    parse::Limits,
};
use utoipa::openapi::schema::{ArrayBuilder, ComponentsBuilder, ObjectBuilder, Type};

use super::error_schemas;

pub(super) fn components(builder: ComponentsBuilder, mut all: Named, limits: &Limits) -> ComponentsBuilder {
    add_item_schemas(&mut all, limits);
    all.push(("Coverage", coverage_schema().into()));
    error_schemas::add(&mut all);
    all.into_iter().fold(builder, |builder, (name, schema)| builder.schema(name, schema))
}

fn add_item_schemas(all: &mut Named, limits: &Limits) {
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

const VALUE: &str = "Any JSON value. It is returned as it was sent, including the spelling of numbers (a 20-digit \
    integer, `1.50`, `1E5`), the order of keys and Unicode; only insignificant whitespace is dropped. It may be \
    nested at most 128 levels deep and must not contain unpaired surrogates.";

const DATA_TYPE: &str = "The type of the value. If omitted, it is inferred as `string`, `number`, `boolean`, `list` \
    or `dictionary`, or as `json` for null. If given, the value must match it: `json` accepts any value, and `binary` \
    a base64 string.";

const TIERS: &str = "With `write_through`, an item is written to a backend first and then kept in memory; a read loads it again if it \
    was evicted. Items of the backend `memory` are written to CACHE_WRITE_STORE. With `write_behind`, a write is acknowledged once \
    it is in memory and in the journals, and reaches the backend later.";

fn strategy() -> String {
    let policies = Strategy::ALL.iter().filter(|strategy| !strategy.is_in_tiers());
    let policies: Vec<_> = policies.map(|policy| format!("`{policy}`: {}", policy.about())).collect();
    format!("The eviction policy. {} {TIERS}", policies.join(" "))
}

fn ttl(limits: &Limits) -> ObjectBuilder {
    count_or_null("The TTL in seconds; 0 means no expiry. If null or omitted, the configured `default_ttl` applies.")
        .maximum(Some(limits.ttl_seconds))
        .examples([3600])
}

fn metadata() -> AnySchema {
    object(
        "Your own data about the item, at most 16 KiB. If omitted, it is `{}`.",
        [optional("tags", tags("The tags by which the item can be invalidated, with at most 8,000 bytes in all."))],
    )
    .schema_type(or_null(Type::Object))
    .into()
}

fn tags(description: &str) -> ArrayBuilder {
    list(description, named("Tag")).max_items(Some(TAGS_MAX))
}

fn cache_item() -> ObjectBuilder {
    object(
        "A cached item.",
        shown_key().into_iter().chain([
            required("value", named("Value")),
            required("data_type", named("DataType")),
            required("ttl", count_or_null("The remaining TTL in seconds, rounded up; null if the item never expires.")),
            required("created_at", time("When the item was written.")),
            required(
                "accessed_at",
                time("When the item was last read, or when it was written if it has never been read."),
            ),
            required("access_count", count("The number of reads that have hit the item.")),
            required("size", count("The size of the stored value in bytes.")),
            required("metadata", named("Metadata")),
            required("version", version()),
            required("strategy", named("Strategy")),
            optional(
                "strategy_from",
                text(
                    "Present only in exports. The value `config` means that the item's strategy is the one \
                    configured for its namespace.",
                ),
            ),
            required("backend", named("Backend")),
            optional(
                "raw",
                boolean(
                    "Present only in exports. If true, the item holds raw bytes instead of JSON: the text of the \
                    string in `value`, or its decoded base64 if `data_type` is `binary`.",
                ),
            ),
            optional("structure", structure()),
            optional(
                "field_ttls_ms",
                map(
                    "The remaining TTL in milliseconds of each field of a hash that has one. Present only if some \
                    field has a TTL.",
                    count(""),
                ),
            ),
            optional("expires_at", expires_at()),
            optional("ttl_ms", count("The remaining TTL in milliseconds. Present only in exports.")),
            optional(
                "stale_ttl",
                count(
                    "The number of seconds for which the item is kept for stale reads after it expires. Present \
                    only in exports.",
                ),
            ),
            optional("exported_at", time("When the item was exported. Present only in exports.")),
        ]),
    )
}

fn expires_at() -> ObjectBuilder {
    time("When the item expires. Null if it never expires. Present only in the responses to reads.")
        .schema_type(or_null(Type::String))
}

fn coverage_schema() -> ObjectBuilder {
    object(
        "How much of the cluster contributed to the response. The node counts are also in the header \
         `X-Cache-Coverage`.",
        [
            required("nodes", count("The number of nodes that responded.")),
            required("nodes_total", count("The number of nodes that should have responded.")),
            required("ranges", count("The number of ranges that the response covers.")),
            required("ranges_total", count("The number of ranges that the response should cover.")),
        ],
    )
}

//! The OpenAPI schemas of `incr`, `getset` and `touch`.

use serde_json::json;
use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, SchemaFormat, Type};

use crate::{
    endpoints::set::schemas::{set_request, stored},
    openapi::schema::{
        AnySchema, Field, Named, any_of, boolean, count, count_or_null, item, key_field, message, named, named_or_null,
        object, optional, required, success,
    },
    parse::Limits,
};

pub(in crate::endpoints) fn add(all: &mut Named, limits: &Limits) {
    all.push(("IncrRequest", incr_request()));
    all.push(("IncrResponse", incr().into()));
    all.push(("GetsetRequest", set_request([], limits)));
    all.push(("GetsetResponse", getset().into()));
    all.push(("TouchRequest", touch_request()));
    all.push(("TouchHit", touch_hit().into()));
    all.push((
        "TouchResponse",
        any_of(
            "The item's new TTL, or a miss if it does not exist. Both have status 200.",
            [named("TouchHit"), named("GetMiss")],
        ),
    ));
}

fn incr_request() -> AnySchema {
    object("The amount to add. `ttl`, `strategy` and `metadata` apply only if the item is created.", incr_fields())
        .into()
}

pub(in crate::endpoints) fn incr_fields() -> [Field; 8] {
    [
        optional("by", item::integer_or_null("The amount to add; may be negative.").default(Some(json!(1)))),
        optional(
            "initial",
            item::integer_or_null("The starting value if the item does not exist.").default(Some(json!(0))),
        ),
        optional(
            "min",
            item::integer_or_null("The lowest allowed sum. Below it, nothing changes and the status is 409."),
        ),
        optional("max", item::integer_or_null("The highest allowed sum, which is at least `min`.")),
        optional("ttl", named("Ttl")),
        optional("backend", item::backend_choice()),
        optional("strategy", item::strategy_choice()),
        optional("metadata", named("Metadata")),
    ]
}

fn touch_request() -> AnySchema {
    object("The new TTL of an item.", [optional("ttl", named("Ttl")), optional("backend", item::backend_choice())])
        .into()
}

fn incr() -> ObjectBuilder {
    let sum = ObjectBuilder::new()
        .schema_type(Type::Integer)
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .description(Some("The value after the increment."));
    object(
        "",
        [
            success(),
            key_field(),
            required("value", sum),
            required("version", item::version()),
            required("copies", count("The number of replicas that hold the write, including the primary.")),
            required("ttl", count_or_null("The remaining TTL in seconds; null if the item never expires.")),
        ],
    )
}

fn getset() -> ObjectBuilder {
    let fields = [
        success(),
        required("found", boolean("Whether the key had an item before this write.")),
        message(),
        key_field(),
        required("cache_item", named_or_null("CacheItem")),
    ];
    object(
        "The previous item (`cache_item`, null if there was none) and the details of the new one.",
        fields.into_iter().chain(stored()),
    )
}

fn touch_hit() -> ObjectBuilder {
    let ttl = required("ttl", count_or_null("The TTL in seconds; null if the item never expires."));
    object("", [success(), item::found(true), message(), key_field(), ttl, required("version", item::version())])
}

//! Bodies that are accepted.

use serde_json::json;
use utoipa::openapi::schema::{ObjectBuilder, Type};

use super::{
    AnySchema, Field, Named, all_of, any, any_of, boolean, count_or_null, item, list, map, may, must, named, object,
    or_null, text, text_or_null, word,
};
use crate::rest::Limits;

/// Padded base64 in its one canonical spelling.
const BASE64_REGEX: &str = r"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$";

pub(super) fn add(all: &mut Named, limits: &Limits) {
    all.push(("CacheRequest", set_request([must("key", named("Key"))], limits)));
    all.push(("GetsetRequest", set_request([], limits)));
    all.push(("IncrRequest", incr()));
    all.push(("TouchRequest", touch()));
    all.push(("SetBatchRequest", set_batch(limits)));
    all.push(("GetBatchRequest", keys(limits, "Keys to read. One that does not validate fails alone.")));
    all.push(("DeleteBatchRequest", keys(limits, "Keys to delete. One that does not validate fails alone.")));
    all.push(("WarmRequest", warm(limits)));
    all.push(("ImportItem", item::import_item().into()));
    all.push(("ImportDocument", import_document()));
    all.push(("ImportRequest", import()));
}

fn set_request(key: impl IntoIterator<Item = Field>, limits: &Limits) -> AnySchema {
    let seconds = |about| count_or_null(about).maximum(Some(limits.ttl_seconds));
    let if_absent = boolean("Store only where no item is.").schema_type(or_null(Type::Boolean));
    let if_version = text_or_null("Store only over the item with this version, as `version` was given out; else 409.");
    let fields = [
        must("value", named("Value")),
        may("data_type", named("DataType")),
        may("ttl", named("Ttl")),
        may(
            "stale_ttl",
            seconds("How long the item is kept after its `ttl`, for reads with `stale=true`. In memory only."),
        ),
        may(
            "ttl_jitter",
            seconds("The `ttl` is shorter by a random time up to this, so that items do not expire together."),
        ),
        may("backend", item::backend_choice()),
        may("strategy", item::strategy_choice()),
        may("metadata", named("Metadata")),
        may("if_absent", if_absent),
        may("if_version", if_version),
    ];
    let fields = object("What to store under a key.", key.into_iter().chain(fields));
    let typed = |word_: &'static str, value: AnySchema| -> AnySchema {
        object("", [may("data_type", word("", [word_])), may("value", value)]).title(Some(word_)).into()
    };
    let plain = |plain: Type| -> AnySchema { ObjectBuilder::new().schema_type(plain).into() };
    let items = list("", any("")).into();
    let matching = any_of(
        "A `data_type` that is given must match the value.",
        [
            typed("json", any("").into()),
            typed("string", plain(Type::String)),
            typed("number", plain(Type::Number)),
            typed("boolean", plain(Type::Boolean)),
            typed("list", items),
            typed("dictionary", plain(Type::Object)),
            typed("binary", text("").content_encoding("base64").pattern(Some(BASE64_REGEX)).into()),
        ],
    );
    all_of("", [fields.into(), matching])
}

fn incr() -> AnySchema {
    let fields = [
        may("by", item::integer_or_null("What to add; may be negative.").default(Some(json!(1)))),
        may("initial", item::integer_or_null("What to add it to where no item is.").default(Some(json!(0)))),
        may("ttl", named("Ttl")),
        may("backend", item::backend_choice()),
        may("strategy", item::strategy_choice()),
        may("metadata", named("Metadata")),
    ];
    object("What to add. `ttl`, `strategy` and `metadata` count only for an item that is made.", fields).into()
}

fn touch() -> AnySchema {
    object("The new time to live.", [may("ttl", named("Ttl")), may("backend", item::backend_choice())]).into()
}

fn set_batch(limits: &Limits) -> AnySchema {
    let item = any_of("", [named("CacheRequest"), any("Anything else fails alone.").into()]);
    list("Items to store, served in order. An item that does not validate fails alone.", item)
        .max_items(Some(limits.batch_items))
        .into()
}

fn keys(limits: &Limits, description: &str) -> AnySchema {
    let item = any_of("", [named("Key"), any("Anything else fails alone.").into()]);
    list(description, item).max_items(Some(limits.batch_items)).into()
}

fn warm(limits: &Limits) -> AnySchema {
    map("Values by key; their types are inferred, everything else is the default.", named("Value"))
        .max_properties(Some(limits.batch_items))
        .into()
}

fn import_document() -> AnySchema {
    let item = any_of("", [named("ImportItem"), any("Anything else fails alone.").into()]);
    object("An export in its JSON form.", [must("data", map("Items by key.", item))]).into()
}

fn import() -> AnySchema {
    let items = list("Items.", any("As export wrote it, at least with `key` and `value`. Anything else fails alone."));
    any_of(
        "",
        [named("ImportDocument"), items.into(), object("Keys and their values.", []).min_properties(Some(1)).into()],
    )
}

//! The OpenAPI schemas of `get`.

use utoipa::openapi::schema::ObjectBuilder;

use super::fields::NAMES;
use crate::openapi::schema::{
    Field, Named, any, any_of, fixed, item, key_field, message, named, named_or_null, object, optional, required,
    success, text_or_null,
};

pub(in crate::endpoints) fn add(all: &mut Named) {
    all.push(("GetHit", hit().into()));
    all.push(("GetMiss", object("", [success(), item::found(false), message(), key_field(), token()]).into()));
    all.push(("GetResponse", any_of("A hit or a miss. Both have status 200.", [named("GetHit"), named("GetMiss")])));
    all.push(("ItemFields", item_fields().into()));
    let item = required("item", named_or_null("ItemFields"));
    all.push(("GetFieldsResponse", object("The response to a read with `fields`. A miss has a null.", [item]).into()));
}

fn item_fields() -> ObjectBuilder {
    object("Those members of a `CacheItem` that `fields` names.", NAMES.map(|name| optional(name, any(""))))
}

fn hit() -> ObjectBuilder {
    let stale = optional(
        "stale",
        fixed(true, "Present, and true, if the item has expired. Only reads with `stale=true` return such items."),
    );
    object("", [success(), item::found(true), stale, token(), required("cache_item", named("CacheItem"))])
}

fn token() -> Field {
    optional(
        "token",
        text_or_null(
            "With `lease`, the `if_version` for the caller that should load the item; null if another caller is loading it.",
        ),
    )
}

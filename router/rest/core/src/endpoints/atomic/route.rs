//! The routes of `incr`, `getset` and `touch`, with parameters and examples for the OpenAPI document.

use http::Method;
use ringhold_model::Version;
use ringhold_router_core::cache::{Permission, Reach, Scope};
use serde_json::{Value, json};

use super::response;
use crate::{
    definition::{Endpoint, ItemEndpoint},
    endpoints::{
        items::{SET, STORED, item_endpoint},
        set::{response::Stored, route::stored},
    },
    openapi::{
        example::{ITEM, KEY, VERSION, body},
        operation::tagged,
    },
    parse::Limits,
};

const TOUCH: &[u16] = &[400, 408, 412, 413, 415, 422, 500, 503, 504];
const INCR: &[u16] = &[400, 408, 4092, 412, 413, 415, 422, 500, 503, 504, 507];
const COUNTING: &str = "The value must be a 64-bit JSON integer. The item keeps its TTL, metadata and tags. A missing \
    item is created as `initial` plus `by`. If the router retries the request, the increment is still applied only \
    once.";
const SWAPPING: &str =
    "Stores an item like `set`, and returns the one that it replaced. This does not count as an access.";
const TOUCHING: &str = "The new TTL counts from now. The value, metadata and access count stay, and the version changes. The item counts as \
     recently used for eviction.";

pub(in crate::endpoints) fn incr(limits: &Limits) -> Endpoint {
    item_endpoint!(POST "/api/cache/incr/{*key}", ReadWrite, Incr)
        .about("incr", "atomic", "Add to a number", COUNTING)
        .keyed(limits)
        .optional_raw_body("IncrRequest", json!({"by": 1, "initial": 0, "ttl": 60}))
        .responds_with(tagged("Every in-sync replica has the new value.", "IncrResponse", counted()), INCR)
}

pub(in crate::endpoints) fn getset(limits: &Limits) -> Endpoint {
    item_endpoint!(POST "/api/cache/getset/{*key}", ReadWrite, Getset)
        .about("getset", "atomic", "Store an item and return the previous one", SWAPPING)
        .keyed(limits)
        .required_raw_body("GetsetRequest", json!({"value": {"name": "Jane Doe"}, "ttl": 3600}))
        .responds_with(tagged(STORED, "GetsetResponse", swapped()), SET)
}

pub(in crate::endpoints) fn touch(limits: &Limits) -> Endpoint {
    item_endpoint!(POST "/api/cache/touch/{*key}", Write, Touch)
        .about("touch", "atomic", "Give an item a new TTL", TOUCHING)
        .keyed(limits)
        .optional_raw_body("TouchRequest", json!({"ttl": 900}))
        .responds_with(
            tagged("The item's new TTL, or `found: false` if it does not exist.", "TouchResponse", touched()),
            TOUCH,
        )
}

fn counted() -> Value {
    let counted = response::Counted { value: 42, version: VERSION, copies: 1, ttl_ms: Some(47_200) };
    body(|out| response::counted(out, "hits:home", &counted))
}

fn swapped() -> Value {
    let version = Version { seq: VERSION.seq + 1, ..VERSION };
    let stored = Stored { size: 19, version, ..stored() };
    body(|out| response::swapped(out, KEY, &stored, Some(&ITEM)))
}

fn touched() -> Value {
    body(|out| response::touched(out, KEY, VERSION, Some(900_000)))
}

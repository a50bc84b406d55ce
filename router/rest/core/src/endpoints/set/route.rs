//! The route of `set`, with parameters and examples for the OpenAPI document.

use http::Method;
use ringhold_model::config::{Backend, Strategy};
use ringhold_router_core::cache::{Permission, Reach, Scope};
use serde_json::{Value, json};

use super::response::{self, Stored};
use crate::{
    definition::{Endpoint, ItemEndpoint},
    endpoints::items::{SET, STORED, item_endpoint, switch},
    openapi::{
        example::{ITEM, KEY, VERSION, body},
        operation::tagged,
    },
};

const SETTING: &str = "Replaces the whole item, including its metadata and tags. `if_absent`, `if_version` and the \
    conditions in the headers must all hold.";
const KEEP_TTL: &str =
    "An existing item keeps its deadline and its stale window; `ttl` and `stale_ttl` apply only to a new one.";
const KEEP_KIND: &str = "If the existing item holds raw bytes, as a Redis client's value does, a `string` is stored as its text and \
    `binary` as its bytes, not as JSON. Use it to write back a value that was read.";

pub(in crate::endpoints) fn set() -> Endpoint {
    item_endpoint!(POST "/api/cache/set", Write, Set)
        .about("set", "cache", "Store an item", SETTING)
        .conditional()
        .query("keep_ttl", switch(), KEEP_TTL)
        .query("keep_kind", switch(), KEEP_KIND)
        .required_raw_body("CacheRequest", item())
        .responds_with(tagged(STORED, "SetResponse", body(|out| response::stored(out, KEY, &stored()))), SET)
}

fn item() -> Value {
    json!({
        "key": KEY,
        "value": {"name": "John Doe", "email": "john@example.com"},
        "data_type": "json",
        "ttl": 3600,
        "backend": "memory",
        "strategy": "lru",
        "metadata": {"tags": ["user", "profile"], "source": "database"}
    })
}

/// Returns the result of storing the sample item.
pub(in crate::endpoints) fn stored() -> Stored {
    Stored {
        size: ITEM.size,
        ttl_ms: Some(3_600_000),
        backend: Backend::Memory,
        strategy: Strategy::Lru,
        version: VERSION,
        copies: 1,
    }
}

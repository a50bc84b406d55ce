//! The route of `get`, with parameters and examples for the OpenAPI document.

use http::Method;
use ringhold_model::{Version, config::Backend};
use ringhold_router_core::cache::{Permission, Reach, Scope};
use serde_json::json;
use utoipa::openapi::{
    content::ContentBuilder, example::ExampleBuilder, response::ResponseBuilder, schema::ObjectBuilder,
};

use super::{
    fields,
    response::{self, Loader},
};
use crate::{
    definition::{Endpoint, ItemEndpoint},
    endpoints::items::{GUARDED, item_endpoint, switch},
    openapi::{
        example::{ITEM, KEY, NOW_MS, VERSION, body},
        operation::{age, cache_status, etag, plain},
        schema::{self, named},
    },
    parse::{LEASE_S_MAX, Limits, WAIT_MS_MAX},
};

/// An example of a claim's token.
const TOKEN: Version = Version { epoch: VERSION.epoch, seq: 1 << 63 | VERSION.seq };
pub(in crate::endpoints) const CONSISTENCY: &str = "`fresh` reads from the primary, or from an in-sync replica if the primary does not \
    respond; `strict` reads only from the primary. Neither returns anything older than an acknowledged write or an earlier read.";
pub(in crate::endpoints) const PEEK: &str = "Read without counting an access or affecting eviction.";
pub(in crate::endpoints) const LEASE: &str = "Stampede protection: the seconds that one caller may take to load a missing item. The \
    first caller to miss gets a `token`. A `set` with that token as `if_version` succeeds only while the lease lasts and nobody \
    else has written, deleted, cleared or invalidated the key. Needs the scope `write`.";
const WAIT: &str = "With `lease`, the milliseconds to wait for the item if another caller is loading it.";
pub(in crate::endpoints) const EARLY: &str = "With `lease`, if the item has fewer seconds left than this, one read in \
    ten tries to get a token with it, to reload it before it expires.";
pub(in crate::endpoints) const STALE: &str =
    "Also return an expired item while its `stale_ttl` lasts. It is marked as `stale`.";

pub(in crate::endpoints) const FIELDS: &str = "Return only these members of an item, in a shorter response. A stale item has a `ttl` of 0. It cannot be combined with `lease`.";
const BYTES: &str =
    "Return a value of the type `binary` as the whole body, without base64. It cannot be combined with `lease`.";

/// Returns the schema of the parameter `fields`.
pub(in crate::endpoints) fn field_names() -> ObjectBuilder {
    let name = fields::NAMES.join("|");
    schema::text("").pattern(Some(format!("^({name})(,({name}))*$"))).examples(["value,ttl"])
}

pub(in crate::endpoints) fn get(limits: &Limits) -> Endpoint {
    item_endpoint!(GET "/api/cache/get/{*key}", Read, Get)
        .about("get", "cache", "Read an item", "The read counts as an access to the item, unless `peek` is set.")
        .keyed(limits)
        .backend_param()
        .query("consistency", schema::consistency(), CONSISTENCY)
        .query("peek", switch(), PEEK)
        .query("lease", schema::count("").minimum(Some(1)).maximum(Some(LEASE_S_MAX)), LEASE)
        .query("wait", schema::count("").maximum(Some(WAIT_MS_MAX)).default(Some(json!(0))), WAIT)
        .query("early", schema::count("").maximum(Some(LEASE_S_MAX)).default(Some(json!(0))), EARLY)
        .query("stale", switch(), STALE)
        .query("fields", field_names(), FIELDS)
        .query("bytes", switch(), BYTES)
        .responds_with(hit_or_miss(), GUARDED)
        .also_responds(
            "304",
            with_item_headers(plain("The item's entity tag matches `If-None-Match`. The response has no body.")),
        )
}

fn hit_or_miss() -> ResponseBuilder {
    let hit = body(|out| response::hit(out, KEY, &ITEM, (Backend::Memory, NOW_MS), Loader::Anybody));
    let miss = body(|out| response::miss(out, KEY, Loader::Anybody));
    let lease = body(|out| response::miss(out, KEY, Loader::Caller(TOKEN)));
    let examples = [("hit", hit), ("miss", miss), ("lease", lease)]
        .map(|(name, value)| (name, ExampleBuilder::new().value(Some(value)).build()));
    let content = ContentBuilder::new()
        .schema(Some(schema::any_of("", [named("GetResponse"), named("GetFieldsResponse")])))
        .examples_from_iter(examples)
        .build();
    let success = plain("A hit (`found: true`) or a miss (`found: false`).").content("application/json", content);
    with_item_headers(success.content("application/octet-stream", ContentBuilder::new().build()))
}

fn with_item_headers(response: ResponseBuilder) -> ResponseBuilder {
    response.header("ETag", etag()).header("Age", age()).header("Cache-Status", cache_status())
}

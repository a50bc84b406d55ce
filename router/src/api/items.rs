//! The definitions of the calls on single items and batches. They are most of the traffic, so their bodies are read and written by hand.

use http::Method;
use ringhold_model::{Version, config::Backend};
use serde_json::{Value, json};
use utoipa::openapi::{
    content::ContentBuilder, example::ExampleBuilder, response::ResponseBuilder, schema::ObjectBuilder,
};

use super::{
    asked::ItemCall,
    call::{Call, Draft},
};
use crate::{
    cache::{Need, Reach, Scope},
    docs::{
        example::{COVERAGE, ITEM, KEY, NOW_MS, VERSION, body, field_fault, stored, unavailable},
        operation::{age, answer, cache_status, covered, etag, plain, tagged},
        schema::{self, named},
    },
    rest::{CallKind, LEASE_S_MAX, Limits, WAIT_MS_MAX, render, render::Loader},
};

/// What a call that conditions guard may answer besides success, without a body and with one.
const GUARDED: &[u16] = &[412, 422, 500, 503, 504];
const TOUCH: &[u16] = &[400, 408, 412, 413, 415, 422, 500, 503, 504];
const SET: &[u16] = &[400, 408, 4091, 412, 413, 415, 422, 500, 503, 504, 507];
const INCR: &[u16] = &[400, 408, 4092, 412, 413, 415, 422, 500, 503, 504, 507];
pub(super) const BATCH: &[u16] = &[400, 408, 413, 415, 422, 500, 503, 504];

const STORED: &str = "Stored by every in-sync copy.";
const DELETED: &str = "Deleted, or there was nothing.";
const SETTING: &str = "Replaces what the key held, metadata and tags included. `if_absent`, `if_version` and the conditions in the \
    headers must all hold.";
const COUNTING: &str = "The value must be a JSON integer of 64 bits; its remaining time, metadata and tags stay. Where no item is, one \
    is made of `initial` plus `by`. A call that was sent again by the router counts once.";
const SWAPPING: &str =
    "Stores an item as set does and answers the one that it replaced, which does not count as an access.";
const TOUCHING: &str =
    "From now on. Value, metadata and counts stay; the version changes. It counts as a use, not as an access.";
const NOT_ATOMIC: &str = "Not atomic. One bad item never fails its neighbours; results keep the order of the request.";
const CONSISTENCY: &str = "`fresh`: the primary, or another copy in step when it does not answer; `strict`: the primary only. Neither \
    is ever older than an acknowledged write or an earlier read.";

const PEEK: &str = "Only a look: no access is counted, and nothing is evicted later for it.";
const LEASE: &str = "Seconds that one caller may take to load what is missing: the first one to miss it, who gets a `token`. \
    `set` with that as `if_version` stores only while the lease lasts and nobody else has written, deleted, cleared or invalidated the key. \
    Needs the scope `write`.";
const WAIT: &str = "With `lease`: milliseconds that the others wait for the item.";
const WAIT_BATCH: &str =
    "With `lease`: milliseconds to wait for items that others load. Who has one to load does not wait.";
const EARLY: &str = "With `lease`: one of the callers of an item that has fewer seconds left gets a token with it, to load it anew before it expires.";
const STALE: &str = "An item whose `ttl` is over is better than none, for as long as its `stale_ttl` keeps it. It is marked as `stale`.";
/// Of a lease.
const TOKEN: Version = Version { epoch: VERSION.epoch, seq: 1 << 63 | VERSION.seq };
const KEEP_TTL: &str = "An item that is there keeps the time that it has; `ttl` is for one that is made.";
const KEEP_KIND: &str = "If the existing item holds raw bytes, as a Redis client's value does, a `string` is stored as its text and \
    `binary` as its bytes, not as JSON. Use it to write back a value that was read.";

/// A definition by route, scope and call.
macro_rules! item_call {
    ($method:ident $path:literal, $scope:ident, $call:ident) => {
        Draft::of_items(Method::$method, $path, Need::Granted(Scope::$scope, Reach::Keys), ItemCall::$call)
    };
}

/// The most frequent ones come first: routes are looked up in this order.
pub(super) fn calls(limits: &Limits) -> [Call; 9] {
    [
        item_call!(GET "/api/cache/get/{*key}", Read, Get)
            .about("get", "cache", "Read an item", "Counts as an access.")
            .keyed(limits)
            .of_backend()
            .query("consistency", schema::consistency(), CONSISTENCY)
            .query("peek", switch(), PEEK)
            .query("lease", schema::count("").minimum(Some(1)).maximum(Some(LEASE_S_MAX)), LEASE)
            .query("wait", schema::count("").maximum(Some(WAIT_MS_MAX)).default(Some(json!(0))), WAIT)
            .query("early", schema::count("").maximum(Some(LEASE_S_MAX)).default(Some(json!(0))), EARLY)
            .query("stale", switch(), STALE)
            .sends(hit_or_miss(), GUARDED)
            .or("304", with_item_headers(plain("The item has an entity tag of `If-None-Match`. No body."))),
        item_call!(POST "/api/cache/set", Write, Set)
            .about("set", "cache", "Store an item", SETTING)
            .on_conditions()
            .query("keep_ttl", switch(), KEEP_TTL)
            .query("keep_kind", switch(), KEEP_KIND)
            .takes_named("CacheRequest", item())
            .sends(tagged(STORED, "SetResponse", body(|out| render::stored(out, KEY, &stored()))), SET),
        item_call!(POST "/api/cache/get-batch", Read, GetBatch)
            .about("getBatch", "batches", "Read many items", "Results keep the order of the request.")
            .in_namespace()
            .of_backend()
            .query("consistency", schema::consistency(), CONSISTENCY)
            .query("peek", switch(), PEEK)
            .query("lease", schema::count("").minimum(Some(1)).maximum(Some(LEASE_S_MAX)), LEASE)
            .query("wait", schema::count("").maximum(Some(WAIT_MS_MAX)).default(Some(json!(0))), WAIT_BATCH)
            .query("early", schema::count("").maximum(Some(LEASE_S_MAX)).default(Some(json!(0))), EARLY)
            .query("stale", switch(), STALE)
            .takes_named("GetBatchRequest", json!(["user:123", "user:456", "user:789"]))
            .sends(covered("What became of each key.", "GetBatchResponse", read_batch()), BATCH),
        item_call!(POST "/api/cache/set-batch", Write, SetBatch)
            .about("setBatch", "batches", "Store many items", NOT_ATOMIC)
            .in_namespace()
            .takes_named("SetBatchRequest", batch())
            .sends(covered("What became of each item.", "SetBatchResponse", stored_batch()), BATCH),
        item_call!(DELETE "/api/cache/delete/{*key}", Write, Delete)
            .about("delete", "cache", "Delete an item", "")
            .keyed(limits)
            .of_backend()
            .sends(answer(DELETED, "DeleteResponse", body(|out| render::deleted(out, KEY, true))), GUARDED),
        item_call!(POST "/api/cache/delete-batch", Write, DeleteBatch)
            .about("deleteBatch", "batches", "Delete many items", "Results keep the order of the request.")
            .in_namespace()
            .of_backend()
            .takes_named("DeleteBatchRequest", json!(["user:123", "user:456"]))
            .sends(covered("What became of each key.", "DeleteBatchResponse", deleted_batch()), BATCH),
        item_call!(POST "/api/cache/incr/{*key}", ReadWrite, Incr)
            .about("incr", "atomic", "Add to a number", COUNTING)
            .keyed(limits)
            .may_take_named("IncrRequest", json!({"by": 1, "initial": 0, "ttl": 60}))
            .sends(tagged("Counted by every in-sync copy.", "IncrResponse", counted()), INCR),
        item_call!(POST "/api/cache/getset/{*key}", ReadWrite, Getset)
            .about("getset", "atomic", "Store an item and read the one before", SWAPPING)
            .keyed(limits)
            .takes_named("GetsetRequest", json!({"value": {"name": "Jane Doe"}, "ttl": 3600}))
            .sends(tagged(STORED, "GetsetResponse", swapped()), SET),
        item_call!(POST "/api/cache/touch/{*key}", Write, Touch)
            .about("touch", "atomic", "Give an item a new time to live", TOUCHING)
            .keyed(limits)
            .may_take_named("TouchRequest", json!({"ttl": 900}))
            .sends(tagged("A new time to live, or no item.", "TouchResponse", touched()), TOUCH),
    ]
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

fn switch() -> ObjectBuilder {
    schema::boolean("").default(Some(json!(false)))
}

fn hit_or_miss() -> ResponseBuilder {
    let hit = body(|out| render::hit(out, KEY, &ITEM, (Backend::Memory, NOW_MS), Loader::Anybody));
    let miss = body(|out| render::miss(out, KEY, Loader::Anybody));
    let lease = body(|out| render::miss(out, KEY, Loader::Caller(TOKEN)));
    let examples = [("hit", hit), ("miss", miss), ("lease", lease)]
        .map(|(name, value)| (name, ExampleBuilder::new().value(Some(value)).build()));
    let content = ContentBuilder::new().schema(Some(named("GetResponse"))).examples_from_iter(examples).build();
    let success = plain("A hit (`found: true`) or a miss (`found: false`).").content("application/json", content);
    with_item_headers(success)
}

fn with_item_headers(response: ResponseBuilder) -> ResponseBuilder {
    response.header("ETag", etag()).header("Age", age()).header("Cache-Status", cache_status())
}

fn counted() -> Value {
    let counted = render::Counted { value: 42, version: VERSION, copies: 1, ttl_ms: Some(47_200) };
    body(|out| render::counted(out, "hits:home", &counted))
}

fn swapped() -> Value {
    let version = Version { seq: VERSION.seq + 1, ..VERSION };
    let stored = render::Stored { size: 19, version, ..stored() };
    body(|out| render::swapped(out, KEY, &stored, Some(&ITEM)))
}

fn touched() -> Value {
    body(|out| render::touched(out, KEY, VERSION, Some(900_000)))
}

fn batch() -> Value {
    json!([
        {"key": "user:123", "value": {"name": "John"}, "data_type": "json", "ttl": 3600},
        {"key": "user:456", "value": {"name": "Jane"}, "data_type": "json", "ttl": -1}
    ])
}

fn stored_batch() -> Value {
    let mut results = render::Results::new(2);
    results.stored("user:123", &stored());
    results.failed(Some("user:456"), &field_fault());
    body(|out| out.extend(results.into_writes(&COVERAGE)))
}

fn deleted_batch() -> Value {
    let mut results = render::Results::new(2);
    results.deleted("user:123", true);
    results.deleted("user:456", false);
    body(|out| out.extend(results.into_deletes(&COVERAGE)))
}

fn read_batch() -> Value {
    let mut results = render::Results::new(3);
    results.hit("user:123", &ITEM, (Backend::Memory, NOW_MS), Loader::Anybody);
    results.miss("user:456", Loader::Anybody);
    results.failed(Some("user:789"), &unavailable(CallKind::Read));
    body(|out| out.extend(results.into_reads(&COVERAGE)))
}

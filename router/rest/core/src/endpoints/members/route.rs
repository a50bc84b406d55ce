//! The routes of `members`, with examples for the OpenAPI document.

use http::Method;
use ringhold_router_core::cache::{Permission, Reach, Scope};
use serde_json::json;

use super::{change, page};
use crate::{
    definition::{Endpoint, EndpointBuilder},
    endpoints::items::switch,
    openapi::{operation::json_response, schema},
    parse::Limits,
};

const ROUTE: &str = "/api/cache/members/{*key}";
const KEY: &str = "The cache key, percent-encoded. It may contain `/`.";
const READING: &str = "Sorted sets are ordered by score and lists by index; hashes and sets have no order. A missing key has no members. \
    A member that stays in a hash or set is returned exactly once. Sorted sets and lists are paged by position, so changes between two \
    pages can repeat or skip members.";
const CHANGING: &str = "Applies the changes in order, isolated from other requests, and all of them or none. That \
    also holds after a 503 with `outcome: unknown`. The first member creates the structure, and removing the last one \
    deletes the key. `set` removes the TTL of a hash field, and `increment` keeps it. `increment` and `pop` also need \
    the scope `read`. A request may have up to CACHE_MAX_BATCH_SIZE changes.";

pub(in crate::endpoints) fn definitions(limits: &Limits) -> [Endpoint; 2] {
    let members = json!([{"member": "bob", "score": 7}, {"member": "ann", "score": 12.5}]);
    let page = json!({
        "success": true, "key": "scores", "found": true, "type": "sorted_set", "size": 2, "members": members, "next_cursor": null,
    });
    let read = EndpointBuilder::new(Method::GET, ROUTE, Permission::Granted(Scope::Read, Reach::Keys), page::get)
        .about("get_members", "structures", "Read the members of a hash, set, sorted set or list", READING)
        .in_namespace()
        .path("key", schema::key(limits), KEY)
        .query("cursor", schema::cursor(), "The `next_cursor` of the previous page.")
        .query("limit", schema::limit(), "The page size.")
        .query("reverse", switch(), "Start at the highest score, or at the end of a list.")
        .query(
            "name",
            schema::text(""),
            "Return only this field or member, if it exists. This does not work on a list.",
        )
        .responds_with(
            json_response("One page of members.", "MembersResponse", page),
            &[4097, 413, 422, 500, 503, 504],
        );
    let changes = json!([{"op": "set", "member": "bob", "score": 7}, {"op": "increment", "member": "ann", "by": 2.5}]);
    let changed = json!({"success": true, "key": "scores", "type": "sorted_set", "size": 2, "results": [true, 12.5]});
    let errors = [400, 408, 4097, 413, 415, 422, 500, 503, 504, 507];
    let write = EndpointBuilder::new(Method::POST, ROUTE, Permission::Granted(Scope::Write, Reach::Keys), change::post)
        .about("change_members", "structures", "Change the members of a hash, set, sorted set or list", CHANGING)
        .in_namespace()
        .path("key", schema::key(limits), KEY)
        .required_raw_body("ChangeMembersRequest", json!({"type": "sorted_set", "changes": changes, "ttl": 3600}))
        .responds_with(json_response("All changes were applied.", "ChangeMembersResponse", changed), &errors);
    [read, write]
}

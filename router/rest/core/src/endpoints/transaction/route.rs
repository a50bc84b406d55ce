//! The route of `transaction`, with examples for the OpenAPI document.

use http::Method;
use ringhold_model::config::Backend;
use ringhold_router_core::cache::{OwnedOutcome, Permission};
use serde_json::{Value, json};

use super::{request, response, transaction};
use crate::{
    definition::{Endpoint, EndpointBuilder},
    openapi::{
        example::{NOW_MS, VERSION, body},
        operation::json_response,
    },
    parse::Limits,
};

const ERRORS: &[u16] = &[400, 403, 408, 4096, 413, 415, 422, 500, 503, 504, 507];
const ABOUT: &str = "Runs the operations in order, isolated from all other requests, and applies all of them or none. \
    That also holds after a 503 with `outcome: unknown`. All keys must be in one backend. `get` needs the scope \
    `read`, `set` and `delete` need `write`, and `incr` needs both. The token of a lease does not work as \
    `if_version`. A write that a later operation replaces, or that the nodes complete after a failure, reports the \
    version `0-0`, which matches no item. A transaction runs to its end even if the client disconnects. It counts as \
    one request for rate limits, and each operation counts against `max_operations_per_second`.";

pub(in crate::endpoints) fn definition() -> Endpoint {
    // The scopes depend on the body, so the handler checks them.
    EndpointBuilder::new(Method::POST, "/api/cache/transaction", Permission::Known, transaction)
        .about("transaction", "atomic", "Read and change several items together", ABOUT)
        .in_namespace()
        .required_raw_body("TransactionRequest", operations())
        .responds_with(json_response("All operations were applied.", "TransactionResponse", committed()), ERRORS)
}

fn operations() -> Value {
    json!([{"op": "incr", "key": "orders:count"}, {"op": "delete", "key": "cart:7"}])
}

fn committed() -> Value {
    let text = operations().to_string();
    let operations = request::parse(text.as_bytes(), &Limits::default(), None).unwrap_or_default();
    let outcomes = [
        OwnedOutcome::Counted { value: 42, version: VERSION, ttl_ms: None, copies: 2 },
        OwnedOutcome::Deleted { found: true },
    ];
    body(|out| response::committed(out, &operations, &outcomes, Backend::Memory, NOW_MS))
}

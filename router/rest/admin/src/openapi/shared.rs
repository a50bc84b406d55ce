//! The tags, parameters and error responses that operations share in the OpenAPI document.

use ringhold_model::{
    NodeId,
    cluster::Rejection,
    wire::{Allotted, Fault},
};
use ringhold_rest_core::{
    context::failure,
    coverage::Coverage,
    error::{ApiError, CallKind, Outcome, StructureError, Unmet},
    openapi::{
        example,
        operation::{header, json_response, parameter},
        schema,
    },
};
use utoipa::openapi::{
    Ref, RefOr, Response,
    path::{Operation, Parameter, ParameterIn},
    schema::{ObjectBuilder, Type},
};

pub(super) const TAGS: [(&str, &str); 14] = [
    ("cache", "Single items."),
    ("raw", "Values as plain HTTP resources, stored and returned byte for byte."),
    ("atomic", "Items that are read and changed in one step."),
    ("structures", "The members of hashes, sets, sorted sets and lists."),
    ("batches", "Many items in one request. Each item succeeds or fails independently."),
    ("keys", "Listing, clearing and invalidating."),
    ("configuration", "Configuration and statistics."),
    ("analytics", "How the cache is used and what it holds."),
    ("diagnostics", "Why a key is missing, which requests are slow, and what each client does."),
    ("transfer", "Export and import."),
    ("cluster", "Nodes, ranges and namespaces."),
    ("operations", "Planning moves, draining and removing nodes, and replication settings."),
    ("access", "API keys and the audit log."),
    ("service", "Health, metrics and documentation."),
];

pub(super) fn shared_parameters() -> [(&'static str, Parameter); 4] {
    let namespace = parameter("X-Cache-Namespace", ParameterIn::Header, schema::namespace())
        .description(Some(
            "The namespace; `default` if omitted. The first write creates it. A cluster may have up to 1,000 \
             namespaces.",
        ))
        .build();
    let request_id = parameter("X-Request-Id", ParameterIn::Header, ObjectBuilder::new().schema_type(Type::String))
        .description(Some(
            "Identifies the request in the response and in logs. The router generates an id instead unless this one \
             has 1 to 128 ASCII letters, digits or characters from `._:/+=-`.",
        ))
        .build();
    let conditional = |name, about: &str| {
        parameter(name, ParameterIn::Header, schema::entity_tags()).description(Some(about)).build()
    };
    let if_match = conditional(
        "If-Match",
        "Proceed only if the item has one of these entity tags, or with `*` if it exists; otherwise 412. The prefix `W/` is \
         ignored.",
    );
    let if_none_match = conditional(
        "If-None-Match",
        "Proceed only if the item has none of these entity tags, or with `*` if it does not exist; otherwise a read gets 304 \
         and a write 412.",
    );
    [("Namespace", namespace), ("RequestId", request_id), ("IfMatch", if_match), ("IfNoneMatch", if_none_match)]
}

/// A shared error response: its status, name, description and example. A fourth digit distinguishes responses with the
/// same status, so 4091 is a 409.
type Shared = (u16, &'static str, &'static str, fn() -> ApiError);

const ERRORS: [Shared; 29] = [
    (400, "MalformedJson", "The body is not JSON.", || {
        ApiError::Malformed("The body is not valid JSON: expected value at line 1 column 9".into())
    }),
    (4000, "PartialBody", "The body ended early, or is only a range of the value. Nothing was stored.", || {
        ApiError::Malformed("The body ended early or is not framed correctly".into())
    }),
    (401, "Unauthorized", "The API key or token is missing, invalid, expired or revoked.", || {
        ApiError::Unauthorized(failure::UNAUTHENTICATED)
    }),
    (403, "Forbidden", "The API key or token does not grant access to this.", || {
        ApiError::Forbidden("This call needs the scope `write`".into())
    }),
    (404, "NotFound", "No such route.", || ApiError::UnknownRoute),
    (4040, "UnknownNode", "No member of the cluster has this id.", || ApiError::UnknownNode("9".into())),
    (4041, "UnknownKey", "There is no API key with this id.", || ApiError::UnknownKey("5d1f0c3a9b7e4286".into())),
    (4042, "Miss", "The item does not exist.", || ApiError::UnknownRoute),
    (408, "RequestTimeout", "The request arrived too slowly.", || ApiError::RequestTimeout),
    (409, "Conflict", "The state that the request depends on changed while it was running.", || {
        ApiError::Conflict("The namespace was cleared while the import ran; 120 items were stored before".into())
    }),
    (4091, "ConditionNotMet", "`if_absent` or `if_version` does not hold. Nothing was changed.", || unmet(Unmet::Body)),
    (
        4092,
        "NotCountable",
        "The value is not a 64-bit integer, or the sum would overflow or be out of bounds. Nothing was changed.",
        || unmet(Unmet::Integer),
    ),
    (
        4093,
        "NotNow",
        "The state of the cluster does not allow the request; `detail` says why. Nothing was changed.",
        || ApiError::Conflict(Rejection::LastCopies { node: NodeId(3), ranges: 12 }.to_string()),
    ),
    (
        4094,
        "KeysNotNow",
        "Authentication is off on this router, or the cluster has the maximum number of API keys.",
        || ApiError::Conflict(failure::AUTHENTICATION_OFF.into()),
    ),
    (4095, "SameBackend", "The source and the target are the same backend.", || {
        ApiError::Conflict("The items are in `memory` already; name another backend as the target".into())
    }),
    (
        4096,
        "OperationRefused",
        "The condition of the operation at `index` does not hold, or its value cannot be incremented. Nothing was changed.",
        || unmet(Unmet::Body).in_operation(1),
    ),
    (
        4097,
        "StructureRefused",
        "The key holds another type, or the change at `index` cannot be applied. Nothing was changed.",
        || {
            let detail = "The key holds a list, not a hash; nothing was changed".into();
            ApiError::Structure { what: StructureError::WrongType, detail, index: None }
        },
    ),
    (4098, "NoBytes", "The key holds a hash, set, sorted set or list.", || {
        let detail = "The key holds a hash, which has no bytes; read it at /api/cache/members".into();
        ApiError::Structure { what: StructureError::WrongType, detail, index: None }
    }),
    (412, "PreconditionFailed", "`If-Match` or `If-None-Match` does not hold. Nothing was changed.", || {
        unmet(Unmet::Header)
    }),
    (413, "TooLarge", "The body, the batch or the value is above its limit.", || {
        ApiError::TooLarge("The value is 1048577 bytes long; at most 1048576 are allowed (CACHE_MAX_VALUE_SIZE)".into())
    }),
    (415, "NotJson", "The Content-Type is not JSON.", || {
        ApiError::NotJson("The body must be application/json, not `text/plain`".into())
    }),
    (4150, "NotPlainBytes", "The body has a Content-Encoding, or its Content-Type is not one media type.", || {
        ApiError::NotJson("Compressed bodies are not accepted; send the body without Content-Encoding".into())
    }),
    (422, "Invalid", "The body or a parameter is invalid. `detail` lists every error.", example::field_fault),
    (429, "TooManyRequests", "The caller or the namespace has reached its rate limit. Nothing was done.", || {
        ApiError::TooManyOperations(5_000)
    }),
    (500, "InternalError", "An internal error.", || ApiError::Internal("A node did not understand the router".into())),
    (503, "Unavailable", UNAVAILABLE, || example::unavailable(CallKind::Write)),
    (507, "OverQuota", "The namespace has reached its quota of items or memory. Nothing was changed.", || {
        ApiError::from_fault(&Fault::OverQuota(Allotted::Items), CallKind::Write)
    }),
    (504, "DeadlinePassed", "The request timed out. A write may have been applied.", || ApiError::DeadlinePassed {
        outcome: Some(Outcome::Unknown),
    }),
    (5030, "Incomplete", "Some ranges or nodes could not be reached. It is safe to retry the request.", || {
        ApiError::Incomplete {
            detail: "341 of 1024 ranges could not be reached; repeat the call".into(),
            deleted_count: 30,
            coverage: Coverage { nodes: 2, nodes_total: 3, ranges: 683, ranges_total: 1_024 },
        }
    }),
];

const UNAVAILABLE: &str = "The key's nodes, a majority of the voters or a backend cannot be reached. For a write, `outcome` says whether it may have \
     been applied.";

/// Returns an example of a write that conflicts with the existing item.
fn unmet(what: Unmet) -> ApiError {
    ApiError::Unmet { what, version: Some(example::VERSION) }
}

pub(super) fn shared_responses() -> impl Iterator<Item = (&'static str, Response)> {
    ERRORS.into_iter().map(|(status, name, description, error)| {
        let schema = if status == 422 { "ValidationError" } else { "Error" };
        let body = serde_json::from_slice(&error().body(example::REQUEST_ID)).unwrap_or_default();
        let response = json_response(description, schema, body);
        let response = match status {
            401 => response.header("WWW-Authenticate", header(Type::String, "The authentication scheme to use.")),
            4042 => response.header("Cache-Status", header(Type::String, "`Ringhold; fwd=miss` (RFC 9211).")),
            429 | 503 | 5030 => response.header("Retry-After", header(Type::Integer, "Seconds until you may retry.")),
            4091 | 4092 | 412 => {
                response.header("ETag", header(Type::String, "The entity tag of the existing item, if there is one."))
            }
            _ => response,
        };
        (name, response.build())
    })
}

/// Adds references to the shared responses for `errors` to an operation.
pub(super) fn with_errors(mut operation: Operation, errors: &[u16]) -> Operation {
    for status in errors {
        let name = ERRORS.iter().find(|(known, ..)| known == status).map_or("InternalError", |(_, name, ..)| name);
        let key = if *status > 999 { status / 10 } else { *status }.to_string();
        operation.responses.responses.insert(key, RefOr::Ref(Ref::from_response_name(name)));
    }
    operation
}

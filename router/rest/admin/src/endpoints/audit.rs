//! The endpoint that lists the audit log of administrators' actions.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    cluster::{AuditEntry, Caller, FieldChange},
    wire::AuditReply,
};
use ringhold_rest_core::{
    context::state::ApiState,
    definition::{Endpoint, EndpointBuilder, Input, Nothing, Success},
    error::{ApiError, CallKind, FieldFault},
    openapi::{
        example::{NOW_MS, REQUEST_ID},
        schema,
    },
    respond::splice::time,
};
use ringhold_router_core::cache::ADMIN;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "The last 1,000 changes to the configuration, namespaces, quotas, API keys and the cluster, including refused ones, and \
        200 recent clears of whole namespaces and changes of their keyspace notifications.";
    let page = EndpointBuilder::new(Method::GET, "/api/audit", ADMIN, list)
        .about("audit", "access", "Read the audit log", about)
        .query("limit", schema::rows(1_000, 100), "The maximum number of entries on the page.")
        .query("cursor", schema::cursor(), "The `next_cursor` of the previous page.")
        .responds("A page of the audit log, with the newest entry first.", example(), &[422, 500, 503, 504]);
    [page]
}

#[derive(Deserialize)]
struct Page {
    limit: u32,
    cursor: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = AuditResponse)]
struct Log {
    /// The number of entries in the whole audit log.
    total_entries: u64,
    /// The `cursor` for the next page. Null if there are no more entries.
    #[schema(required)]
    next_cursor: Option<String>,
    entries: Vec<Entry>,
}

/// An action that was carried out or refused. Strings are truncated to 256 bytes.
#[derive(Serialize, ToSchema)]
#[schema(as = AuditEntry)]
struct Entry {
    /// The id of the entry, a decimal number in a string. Newer entries have higher numbers.
    id: String,
    #[schema(format = DateTime)]
    at: String,
    /// The caller: an API key, a token, or the client's address if the request had neither.
    who: String,
    /// The id of the request that caused the entry, as in the `X-Request-Id` header of its response.
    request_id: String,
    /// The name of the action, such as `config.change`.
    action: String,
    /// What the action applied to, such as a namespace and backend, a node or an API key.
    subject: String,
    #[schema(inline)]
    outcome: Outcome,
    /// Why the action was refused. Null if it was carried out.
    #[schema(required)]
    refusal: Option<String>,
    /// The fields that the action changed, with their old and new values.
    #[schema(inline)]
    changes: Vec<Change>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Done,
    Refused,
}

#[derive(Serialize, ToSchema)]
struct Change {
    field: String,
    /// The value before the action. Null if the field did not exist, for example because the action created its object.
    #[schema(required)]
    before: Option<String>,
    /// The value after the action. Null if the field no longer exists, for example because its object was removed.
    #[schema(required)]
    after: Option<String>,
}

impl Log {
    /// Builds the response for one page. Only a page with `limit` entries gets a cursor.
    fn new(log: &AuditReply, limit: u32) -> Success<Self> {
        let is_full = log.entries.len() >= limit as usize;
        let next_cursor = log.entries.last().filter(|_| is_full).map(|entry| entry.index.to_string());
        let entries = log.entries.iter().map(|entry| Entry::new(entry)).collect();
        Success(Self { total_entries: log.total, next_cursor, entries })
    }
}

impl Entry {
    fn new(entry: &AuditEntry) -> Self {
        let change = |FieldChange { field, before, after }: &FieldChange| Change {
            field: field.clone(),
            before: before.clone(),
            after: after.clone(),
        };
        Self {
            id: entry.index.to_string(),
            at: time(entry.caller.at_ms),
            who: entry.caller.who.clone(),
            request_id: entry.caller.request_id.clone(),
            action: entry.action.clone(),
            subject: entry.subject.clone(),
            outcome: if entry.refusal.is_none() { Outcome::Done } else { Outcome::Refused },
            refusal: entry.refusal.clone(),
            changes: entry.changes.iter().map(change).collect(),
        }
    }
}

fn example() -> Success<Log> {
    let change = FieldChange { field: "max_items".into(), before: Some("10000".into()), after: Some("50000".into()) };
    let entry = AuditEntry {
        index: 512,
        caller: Caller { who: "key 5d1f0c3a9b7e4286 (deploy)".into(), request_id: REQUEST_ID.into(), at_ms: NOW_MS },
        action: "config.change".into(),
        subject: "default/memory".into(),
        changes: vec![change],
        refusal: None,
    };
    Log::new(&AuditReply { entries: vec![entry.into()], total: 1 }, 100)
}

async fn list(api: Arc<ApiState>, input: Input<Nothing, Page>) -> Result<Success<Log>, ApiError> {
    let (deadline, Page { limit, cursor }) = (input.deadline, input.query);
    let before = match cursor.as_deref() {
        None | Some("") => u64::MAX,
        Some(text) => text.parse().map_err(|_| {
            let msg = "The cursor is not a next_cursor of this call";
            ApiError::invalid(FieldFault::new("value_error", &["query", "cursor"], msg).with_text(text))
        })?,
    };
    // An action may have been committed through another router a moment ago.
    api.catch_up(CallKind::Read, deadline).await?;
    let log = api.cache.audit(before, limit, deadline).await;
    let log = log.map_err(|failure| api.error(&failure, CallKind::Read))?;
    Ok(Log::new(&log, limit))
}

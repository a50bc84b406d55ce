//! What administrators did.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    cluster::{AuditEntry, Caller, FieldChange},
    wire::AuditReply,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{
    call::{Ask, Call, Draft, Nothing, Told},
    core::Core,
};
use crate::{
    cache::ADMIN,
    docs::{
        example::{NOW_MS, REQUEST_ID},
        schema,
    },
    rest::{ApiError, CallKind, FieldFault, render::time},
};

pub(super) fn calls() -> [Call; 1] {
    let about = "Changes of configuration, namespaces, quotas, keys and the cluster, the refused ones too: the last 1,000; and the last \
        200 clears of whole namespaces.";
    let page = Draft::new(Method::GET, "/api/audit", ADMIN, list)
        .about("audit", "access", "What administrators did", about)
        .query("limit", schema::rows(1_000, 100), "Most entries on the page.")
        .query("cursor", schema::cursor(), "`next_cursor` of the page before.")
        .answers("A page, the newest entry first.", example(), &[422, 500, 503, 504]);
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
    /// Entries in the log.
    total_entries: u64,
    /// For the next page; null: this is the last.
    #[schema(required)]
    next_cursor: Option<String>,
    entries: Vec<Entry>,
}

/// Something that was done, or refused. Texts are cut off at 256 bytes.
#[derive(Serialize, ToSchema)]
#[schema(as = AuditEntry)]
struct Entry {
    /// Entries that are newer have a higher number.
    id: String,
    #[schema(format = DateTime)]
    at: String,
    /// A key, a token, or the address of who brought neither.
    who: String,
    /// Of the request, as in its answer.
    request_id: String,
    /// As a word, such as `config.change`.
    action: String,
    /// The namespace and backend, node or key that it was about.
    subject: String,
    #[schema(inline)]
    outcome: Outcome,
    /// Why it was refused.
    #[schema(required)]
    refusal: Option<String>,
    /// Fields that changed.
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
    /// Null: there was nothing that had it.
    #[schema(required)]
    before: Option<String>,
    /// Null: there is nothing any more that has it.
    #[schema(required)]
    after: Option<String>,
}

impl Log {
    /// A page of at most `limit` entries.
    fn new(log: &AuditReply, limit: u32) -> Told<Self> {
        let is_full = log.entries.len() >= limit as usize;
        let next_cursor = log.entries.last().filter(|_| is_full).map(|entry| entry.index.to_string());
        let entries = log.entries.iter().map(|entry| Entry::new(entry)).collect();
        Told(Self { total_entries: log.total, next_cursor, entries })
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

fn example() -> Told<Log> {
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

async fn list(core: Arc<Core>, ask: Ask<Nothing, Page>) -> Result<Told<Log>, ApiError> {
    let (deadline, Page { limit, cursor }) = (ask.deadline, ask.query);
    let before = match cursor.as_deref() {
        None | Some("") => u64::MAX,
        Some(text) => text.parse().map_err(|_| {
            let msg = "The cursor is none that this call gave as next_cursor";
            ApiError::invalid(FieldFault::new("value_error", &["query", "cursor"], msg).with_text(text))
        })?,
    };
    // Another router may have been told something a moment ago.
    core.catch_up(CallKind::Read, deadline).await?;
    let log = core.cache.audit(before, limit, deadline).await;
    let log = log.map_err(|failure| core.error(&failure, CallKind::Read))?;
    Ok(Log::new(&log, limit))
}

//! The endpoint that lists the revisions of the configuration.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    cluster::{self, Caller},
    wire::{HistoryReply, HistoryRequest},
};
use ringhold_rest_core::{
    context::state::ApiState,
    definition::{Endpoint, EndpointBuilder, Input, Nothing, Success},
    error::{ApiError, CallKind},
    openapi::{
        example::{NOW_MS, REQUEST_ID},
        schema,
    },
    respond::splice::time,
};
use ringhold_router_core::cache::ADMIN;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::response::{Change, example_difference};

pub(super) fn definition() -> Endpoint {
    let about = "The last 200 revisions by administrators and 100 changes of keyspace notifications, whichever route or protocol made them.";
    let revision = cluster::Revision {
        number: 7,
        caller: Caller { who: "key 5d1f0c3a9b7e4286 (deploy)".into(), request_id: REQUEST_ID.into(), at_ms: NOW_MS },
        action: "config.apply".into(),
        message: "Shorten the TTL of the shop".into(),
        differences: vec![example_difference()],
        ..cluster::Revision::default()
    };
    let example = HistoryReply { current: 7, revisions: vec![revision.into()], ..HistoryReply::default() };
    EndpointBuilder::new(Method::GET, "/api/config/history", ADMIN, list)
        .about("configHistory", super::TAG, "Read the history of the configuration", about)
        .query(
            "limit",
            schema::rows(1_000, 20),
            "The maximum number of revisions. A page of large revisions has fewer.",
        )
        .query(
            "before",
            schema::count("").maximum(Some(9_007_199_254_740_991_u64)),
            "List only the revisions with a lower number.",
        )
        .responds(
            "A page of the history, with the newest revision first.",
            History::new(&example),
            &[422, 500, 503, 504],
        )
}

#[derive(Deserialize)]
struct Page {
    limit: u32,
    before: Option<u64>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigHistory)]
struct History {
    /// The revision that is in force. It is 0 until the configuration is first changed.
    revision: u64,
    /// The lowest revision that a rollback can return to. It precedes the oldest one that is listed.
    oldest_revision: u64,
    /// The value of `before` for the next page. Null if there are no older revisions.
    #[schema(required)]
    next_before: Option<u64>,
    revisions: Vec<Revision>,
}

/// One change of the configuration.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigRevision)]
struct Revision {
    revision: u64,
    #[schema(format = DateTime)]
    at: String,
    /// The caller: an API key, a token, or the client's address if the request had neither.
    who: String,
    /// The id of the request, as in the audit log.
    request_id: String,
    /// The name of the action, as in the audit log, such as `config.apply` or `quota.set`.
    action: String,
    /// The caller's message, or an empty string.
    message: String,
    /// The revision that a rollback returned to. Null for other actions.
    #[schema(required)]
    restores: Option<u64>,
    changes: Vec<Change>,
}

impl History {
    fn new(page: &HistoryReply) -> Success<Self> {
        let revision = |revision: &Arc<cluster::Revision>| Revision {
            revision: revision.number,
            at: time(revision.caller.at_ms),
            who: revision.caller.who.clone(),
            request_id: revision.caller.request_id.clone(),
            action: revision.action.clone(),
            message: revision.message.clone(),
            restores: revision.restores,
            changes: Change::list(&revision.differences, [None; 2]),
        };
        Success(Self {
            revision: page.current,
            oldest_revision: page.oldest,
            next_before: page.revisions.last().map(|last| last.number).filter(|last| *last > page.oldest + 1),
            revisions: page.revisions.iter().map(revision).collect(),
        })
    }
}

async fn list(api: Arc<ApiState>, input: Input<Nothing, Page>) -> Result<Success<History>, ApiError> {
    // A change may have been committed through another router a moment ago.
    api.catch_up(CallKind::Read, input.deadline).await?;
    let (view, before) = (api.shared.view.load().index(), input.query.before.unwrap_or(u64::MAX));
    let request = HistoryRequest { view, before, revisions_max: input.query.limit, ..HistoryRequest::default() };
    Ok(History::new(&api.to_api_error(api.cache.revisions(request, input.deadline).await, CallKind::Read)?))
}

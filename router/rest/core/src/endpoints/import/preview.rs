//! `POST /api/cache/import/preview`: predicts the outcome of an import and the capacity that it needs.
//!
//! It is a separate endpoint, because an older router might ignore a `preview` parameter and store the items.

use std::sync::Arc;

use http::Method;
use ringhold_model::{NodeId, config::Backend, key::NO_NAMESPACE};
use ringhold_router_core::cache::{Limit, LimitScope, Permission, Reach, Scope};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{
    ERRORS, Import, Mode, OnConflict, conflict_choice, request_body,
    response::{Counts, Imported},
};
use crate::{
    context::state::ApiState,
    definition::{Endpoint, EndpointBuilder, Input, Raw, Success},
    error::{ApiError, CallKind},
    openapi::schema,
};

pub(super) fn definition() -> Endpoint {
    let about = "Takes the body of an import and stores nothing. The items fit if `used + needed` is at most `usable` for every limit.";
    let (scope, node) = (LimitScope::Node, NodeId(1));
    let limit = Limit { counts_items: true, scope, node, setting: 10_000, usable: 9_800, used: 120, needed: 66 };
    let example = Preview {
        outcome: Imported::new(Counts { stored: 99, ..Counts::default() }, 0).predicted(),
        max_ttl: 315_360_000,
        max_value_size: 1_048_576,
        limits: vec![LimitBody::new(Backend::Memory, &limit)],
    };
    EndpointBuilder::new(
        Method::POST,
        "/api/cache/import/preview",
        Permission::Granted(Scope::Write, Reach::Namespace),
        preview,
    )
    .about("previewImport", "transfer", "Preview an import", about)
    .in_namespace()
    .query(
        "on_conflict",
        conflict_choice(),
        "Whether the import would replace or skip an item whose key already exists.",
    )
    .custom_body(request_body())
    .responds(
        "The outcome that the import would have if all items fit, and the room that they need.",
        Success(example),
        ERRORS,
    )
}

#[derive(Deserialize)]
struct PreviewParams {
    on_conflict: OnConflict,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ImportPreviewResponse)]
struct Preview {
    // Inline, because the schema named `ImportResponse` also has the fields of a whole response.
    #[schema(inline)]
    outcome: Imported,
    /// The longest TTL that this router accepts, in seconds (CACHE_MAX_TTL).
    max_ttl: u64,
    /// The largest value that this router accepts, in bytes (CACHE_MAX_VALUE_SIZE).
    max_value_size: usize,
    /// The item and memory limits that apply, with one entry for each limit and node.
    limits: Vec<LimitBody>,
}

/// A limit on one node.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = NodeLimit)]
pub(super) struct LimitBody {
    /// The name of the limit: `max_items` or `max_memory`. The amounts in this entry are in items or in bytes accordingly.
    name: &'static str,
    /// Where the limit is set: `node` (the configuration of the namespace `default`), `namespace` (the namespace's own configuration) or
    /// `quota`.
    scope: &'static str,
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    node: u64,
    /// The value of the setting.
    setting: u64,
    /// The amount that the node can hold under this limit before it evicts items or refuses writes.
    usable: u64,
    /// The amount that is in use.
    used: u64,
    /// The amount that the items would add, replicas included.
    needed: u64,
}

impl LimitBody {
    fn new(backend: Backend, limit: &Limit) -> Self {
        let Limit { node, setting, usable, used, needed, .. } = *limit;
        let scope = match limit.scope {
            LimitScope::Node => "node",
            LimitScope::Namespace => "namespace",
            LimitScope::Quota => "quota",
        };
        Self { name: name_of(limit), scope, backend: backend.as_str(), node: node.0, setting, usable, used, needed }
    }
}

/// Returns the name of the setting that a limit comes from.
pub(super) const fn name_of(limit: &Limit) -> &'static str {
    if limit.counts_items { "max_items" } else { "max_memory" }
}

async fn preview(api: Arc<ApiState>, input: Input<Raw, PreviewParams>) -> Result<Success<Preview>, ApiError> {
    let format = super::format_of(&input.head.headers)?;
    let namespace = api.namespace(&input.head.headers, input.deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    let mut import = Import::start(&api, &input.head, namespace, Mode::Preview, input.query.on_conflict)?;
    import.read_all(input.body.0, format).await?;
    Ok(Success(Preview {
        limits: import.capacity.limits().map(|(backend, limit)| LimitBody::new(backend, limit)).collect(),
        max_ttl: api.options().limits.ttl_seconds,
        max_value_size: api.options().limits.value_bytes,
        outcome: import.summary.predicted(),
    }))
}

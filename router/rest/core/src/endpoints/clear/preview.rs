//! Previews of bulk deletions.
//!
//! They are separate endpoints, because an older router would ignore a `preview` parameter and delete the items.

use std::{collections::BTreeSet, sync::Arc};

use http::{HeaderMap, Method};
use ringhold_model::config::Backend;
use ringhold_router_core::cache::{self, Filter, Permission, Reach, Scope, Tagged};
use ringhold_rpc::Deadline;
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;

use super::{ClearParams, Invalidation, check_not_empty};
use crate::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing},
    endpoints::progress::with_progress,
    error::{ApiError, CallKind},
    openapi::example::{COVERAGE, KEY},
};

/// The maximum number of keys that a preview lists.
const KEYS_MAX: usize = 20;

pub(in crate::endpoints) fn definitions() -> [Endpoint; 2] {
    let permission = Permission::Granted(Scope::Read, Reach::Namespace);
    let example = || Covered(Preview { count: 42, keys: vec![KEY.into()] }, COVERAGE);
    [
        EndpointBuilder::new(Method::POST, "/api/cache/clear/preview", permission, with_progress(clear))
            .about(
                "previewClear",
                "keys",
                "Preview a clear",
                "Shows how many items would be deleted, and their first 20 keys. Nothing is deleted.",
            )
            .in_namespace()
            .pattern_param("Include only the keys that match this glob, as `clear` does.")
            .backend_filter_param()
            .responds_as("The number of items that match now, and their first keys.", example(), &[422, 500, 503, 504]),
        EndpointBuilder::new(Method::POST, "/api/cache/invalidate/preview", permission, with_progress(invalidate))
            .about(
                "previewInvalidate",
                "keys",
                "Preview an invalidation",
                "Shows how many items would be deleted, and their first 20 keys. Nothing is deleted.",
            )
            .in_namespace()
            .required_body(json!({"tags": ["user", "profile"], "pattern": "temp:*"}))
            .at_least_one("At least one of `tags` and `pattern` must be given.", &["backend"])
            .responds_as(
                "The number of items that match now, and their first keys.",
                example(),
                &[400, 408, 413, 415, 422, 500, 503, 504],
            ),
    ]
}

#[derive(Serialize, ToSchema)]
#[schema(as = PreviewResponse)]
struct Preview {
    /// The number of items that would be deleted, if nothing is written in the meantime.
    count: u64,
    /// The first 20 keys that would be deleted, in key order.
    #[schema(max_items = 20)]
    keys: Vec<String>,
}

async fn clear(api: Arc<ApiState>, input: Input<Nothing, ClearParams>) -> Result<Covered<Preview>, ApiError> {
    let ClearParams { pattern, backend } = input.query;
    preview(&api, (&input.head.headers, input.deadline), backend, pattern.as_deref(), &[]).await
}

async fn invalidate(api: Arc<ApiState>, input: Input<Invalidation>) -> Result<Covered<Preview>, ApiError> {
    check_not_empty(&input)?;
    let (deadline, Invalidation { tags, pattern, backend: named }) = (input.deadline, input.body);
    let tags = tags.unwrap_or_default();
    let tags: Vec<&str> = tags.iter().map(String::as_str).collect();
    preview(&api, (&input.head.headers, deadline), named, pattern.as_deref(), &tags).await
}

/// Finds the matching items in the `named` backend, or else in all that the namespace uses.
async fn preview(
    api: &ApiState,
    (headers, deadline): (&HeaderMap, Deadline),
    named: Option<Backend>,
    pattern: Option<&str>,
    tags: &[&str],
) -> Result<Covered<Preview>, ApiError> {
    let mut found = Matches::new(api);
    let Some(namespace) = api.namespace(headers, deadline, CallKind::Read).await? else { return Ok(found.finish()) };
    let mut backends = BTreeSet::from([api.backend_now(named)]);
    if named.is_none() {
        backends.extend(api.cache.used_backends(namespace).await.backends);
    }
    for backend in backends {
        found.add(api, Filter { namespace, backend, pattern }, tags, api.deadline()).await?;
    }
    Ok(found.finish())
}

/// The matching items found so far.
struct Matches {
    preview: Preview,
    coverage: cache::Coverage,
}

impl Matches {
    fn new(api: &ApiState) -> Self {
        Self { preview: Preview { count: 0, keys: Vec::new() }, coverage: api.full_coverage() }
    }

    /// Adds the items that match the filter's pattern or have one of `tags`. With neither a pattern nor tags, all items
    /// match.
    async fn add(
        &mut self,
        api: &ApiState,
        filter: Filter<'_>,
        tags: &[&str],
        deadline: Deadline,
    ) -> Result<(), ApiError> {
        let found = api.cache.first_keys(filter, Tagged { tags, is_union: true }, KEYS_MAX, deadline).await;
        let found = api.to_api_error(found, CallKind::Read)?;
        self.preview.count += found.total;
        self.preview.keys.extend(found.keys);
        self.coverage.join(&found.coverage);
        Ok(())
    }

    fn finish(mut self) -> Covered<Preview> {
        self.preview.keys.sort_unstable();
        self.preview.keys.dedup();
        self.preview.keys.truncate(KEYS_MAX);
        Covered(self.preview, coverage_counts(&self.coverage))
    }
}

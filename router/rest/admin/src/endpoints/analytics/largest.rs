//! `GET /api/cache/analytics/largest-keys`: the items that take the most memory.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    config::Backend,
    value::Kind,
    wire::{LargeKey, LargestKeysReply},
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing},
    error::{ApiError, CallKind},
    openapi::{
        example::{COVERAGE, KEY},
        schema,
    },
};
use ringhold_router_core::cache::{Filter, Permission, Reach, Scope};
use serde::Serialize;
use utoipa::ToSchema;

use super::{PATTERN, Rows, optional_pattern};

pub(super) fn definition() -> Endpoint {
    let about = "Each node scans the items for which it is the primary. If its time runs out first, the result has `is_sample` set.";
    let key = LargeKey { key: KEY.into(), bytes: 912_000, kind: Kind::Hash, ttl_ms: Some(60_000), reads: 12 };
    let example =
        Largest::new(Backend::Memory, LargestKeysReply { keys: vec![key], looked_at: 1_200, ..Default::default() });
    EndpointBuilder::new(
        Method::GET,
        "/api/cache/analytics/largest-keys",
        Permission::Granted(Scope::Read, Reach::Namespace),
        largest,
    )
    .about("largestKeys", "analytics", "Largest keys", about)
    .in_namespace()
    .query("limit", schema::rows(1_000, 20), "The maximum number of keys to list.")
    .backend_param()
    .query("pattern", optional_pattern(), PATTERN)
    .responds(
        "The largest keys, in descending order of size.",
        Covered(example, COVERAGE),
        &[4093, 422, 500, 503, 504],
    )
}

#[derive(Serialize, ToSchema)]
#[schema(as = LargestKeysResponse)]
struct Largest {
    #[schema(schema_with = schema::backend)]
    backend: &'static str,
    /// The number of items that were scanned, summed over the nodes.
    items_looked_at: u64,
    /// Whether some items were not scanned, so that larger ones may exist.
    is_sample: bool,
    #[schema(inline)]
    largest_keys: Vec<Key>,
}

#[derive(Serialize, ToSchema)]
struct Key {
    key: String,
    /// The bytes that the item counts against the memory limit. A value that only a backend holds takes none.
    bytes: u64,
    #[schema(schema_with = schema::data_type)]
    data_type: &'static str,
    /// The remaining TTL in seconds. Null if the item does not expire.
    #[schema(required)]
    ttl: Option<u64>,
    /// The number of reads that found the item.
    access_count: u64,
}

impl Largest {
    fn new(backend: Backend, found: LargestKeysReply) -> Self {
        let key = |LargeKey { key, bytes, kind, ttl_ms, reads }| Key {
            key,
            bytes,
            data_type: kind.data_type().as_str(),
            ttl: ttl_ms.map(|ttl_ms: u64| ttl_ms.div_ceil(1_000)),
            access_count: reads,
        };
        let largest_keys = found.keys.into_iter().map(key).collect();
        Self { backend: backend.as_str(), items_looked_at: found.looked_at, is_sample: found.is_sample, largest_keys }
    }
}

async fn largest(api: Arc<ApiState>, input: Input<Nothing, Rows>) -> Result<Covered<Largest>, ApiError> {
    let backend = api.backend(input.query.backend, input.deadline, CallKind::Read).await?;
    let (found, coverage) = match api.namespace(&input.head.headers, input.deadline, CallKind::Read).await? {
        None => (LargestKeysReply::default(), api.full_coverage()),
        Some(namespace) => {
            let filter = Filter { namespace, backend, pattern: input.query.pattern() };
            let found = api.cache.largest_keys(filter, input.query.limit, input.deadline);
            api.to_api_error(found.await, CallKind::Read)?
        }
    };
    Ok(Covered(Largest::new(backend, found), coverage_counts(&coverage)))
}

//! The analytics endpoints: a namespace's usage and contents, merged over all nodes.
//!
//! Each response states how every figure was merged.

mod advice;
mod compression;
mod contents;
mod example;
mod hour;
mod largest;
mod timeline;
mod usage;

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::join;
use http::Method;
use ringhold_model::{
    NamespaceId,
    config::Backend,
    key::NO_NAMESPACE,
    wire::{AnalyticsRequest, DiagnosisRequest, HotKeys, SpaceStats, Survey, Usage},
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts, require_any_node},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing, word},
    error::{ApiError, CallKind},
    openapi::{example::COVERAGE, schema},
    parse::{HOT_KEYS_DEFAULT, HOT_KEYS_MAX, PREFIXES_DEFAULT, PREFIXES_MAX},
};
use ringhold_router_core::cache::{Cache, Coverage, Filter, Permission, Reach, Scope, wall_ms};
use serde::Deserialize;
use utoipa::openapi::schema::ObjectBuilder;

use self::{
    contents::{Memory, Ttl},
    hour::hour,
    usage::{AccessPatternsResponse, BackendUse, BackendsResponse, HotKeysResponse},
};

const PATTERN: &str = "Include only the keys that match this glob.";

pub(super) fn definitions() -> [Endpoint; 9] {
    let permission = Permission::Granted(Scope::Read, Reach::Namespace);
    let (errors, survey_errors) = (&[422, 500, 503, 504], &[4093, 422, 500, 503, 504]);
    let hot = "The counts come from a sketch of bounded size: `count` is a lower bound, and `count` + `error` an \
        upper one. They include misses and refused writes, so a listed key need not exist. A clear resets the counts, \
        and a node's counts end with its process.";
    let patterns = "Usage by key prefix and by minute of the last hour, and the causes of evictions. Each operation is counted once, by \
        the node that served it, until that node restarts. Each shard of a node tracks 64 prefixes; the rest is in \
        `other_prefixes`.";
    let looked = "Each node scans the items for which it is the primary, in short steps, so the sums match the \
        statistics. If a node has more than a million items or time runs out, the result is a sample and has \
        `is_sample` set.";
    let (usage, survey, space) = (example::usage(), example::survey(), example::space());
    let prefixes = || schema::rows(PREFIXES_MAX, PREFIXES_DEFAULT);
    [
        EndpointBuilder::new(Method::GET, "/api/cache/analytics/hot-keys", permission, hot_keys)
            .about("hotKeys", "analytics", "Most used keys", hot)
            .in_namespace()
            .query("limit", schema::rows(HOT_KEYS_MAX, HOT_KEYS_DEFAULT), "The maximum number of keys to list.")
            .backend_param()
            .responds(
                "The most used keys.",
                Covered(HotKeysResponse::new(Backend::Memory, 20, &usage.hot_keys), COVERAGE),
                errors,
            ),
        EndpointBuilder::new(Method::GET, "/api/cache/analytics/access-patterns", permission, access_patterns)
            .about("accessPatterns", "analytics", "Access patterns", patterns)
            .in_namespace()
            .query("limit", prefixes(), "The maximum number of prefixes to list.")
            .backend_param()
            .responds(
                "Usage by key prefix and by minute.",
                Covered(AccessPatternsResponse::new(Backend::Memory, &usage, example::minutes(&usage)), COVERAGE),
                errors,
            ),
        EndpointBuilder::new(Method::GET, "/api/cache/analytics/memory", permission, memory)
            .about("memoryDistribution", "analytics", "Memory by type and prefix", looked)
            .in_namespace()
            .query("limit", prefixes(), "The maximum number of prefixes to list.")
            .backend_param()
            .query("pattern", optional_pattern(), PATTERN)
            .responds(
                "Memory usage by data type and key prefix.",
                Covered(Memory::new(Backend::Memory, &survey), COVERAGE),
                survey_errors,
            ),
        EndpointBuilder::new(Method::GET, "/api/cache/analytics/ttl", permission, ttl)
            .about(
                "ttlDistribution",
                "analytics",
                "Items by remaining TTL",
                "Items by remaining TTL, from the same kind of scan as the memory report.",
            )
            .in_namespace()
            .backend_param()
            .query("pattern", optional_pattern(), PATTERN)
            .responds("The TTL distribution.", Covered(Ttl::new(Backend::Memory, &survey), COVERAGE), survey_errors),
        EndpointBuilder::new(Method::GET, "/api/cache/analytics/backends", permission, backends)
            .about(
                "backends",
                "analytics",
                "Performance of the backends",
                "The size, operation counts and latency of each backend, as the nodes measure them.",
            )
            .in_namespace()
            .responds(
                "The statistics of each backend.",
                Covered(BackendsResponse::new(vec![BackendUse::new(true, &space, &usage)]), COVERAGE),
                errors,
            ),
        advice::definition(),
        compression::definition(),
        largest::definition(),
        timeline::definition(),
    ]
}

#[derive(Deserialize)]
struct Rows {
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
    #[serde(default)]
    limit: u32,
    pattern: Option<String>,
}

impl Rows {
    fn pattern(&self) -> Option<&str> {
        self.pattern.as_deref().filter(|pattern| !pattern.is_empty())
    }
}

/// An empty pattern selects all keys, as it did when these endpoints ignored the parameter.
fn optional_pattern() -> utoipa::openapi::ObjectBuilder {
    schema::pattern().min_length(None)
}

/// A description, for each field of a response, of how the nodes' values were merged.
type Merging = BTreeMap<&'static str, &'static str>;

fn merging() -> ObjectBuilder {
    schema::map("For each field, how the values of the individual nodes were combined.", schema::text(""))
}

/// Returns `part` as a percentage of `whole`, or 0 if `whole` is 0.
fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}

async fn hot_keys(api: Arc<ApiState>, input: Input<Nothing, Rows>) -> Result<Covered<HotKeysResponse>, ApiError> {
    let limit = input.query.limit;
    let backend = api.backend(input.query.backend, input.deadline, CallKind::Read).await?;
    let namespace = api.namespace(&input.head.headers, input.deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    let (request, view) = (AnalyticsRequest { namespace, backend, hot_keys_max: limit }, api.shared.view.load_full());
    let findings = api.cache.findings(DiagnosisRequest::default(), input.deadline);
    let (nodes, findings) = join(api.cache.node_usage(&request, input.deadline), findings).await;
    let coverage = require_any_node(Cache::contributors(&view, &nodes))?;
    let lists = || nodes.iter().filter_map(|(_, usage)| Some(&usage.as_ref()?.hot_keys));
    let since_ms = wall_ms().saturating_sub(lists().map(|list| list.window_ms).max().unwrap_or_default());
    let add = if findings.has_failover_since(since_ms) { HotKeys::add_overlapping } else { HotKeys::add };
    let mut merged = HotKeys::default();
    lists().for_each(|list| add(&mut merged, list));
    merged.truncate(limit as usize);
    Ok(Covered(HotKeysResponse::new(backend, limit, &merged), coverage_counts(&coverage)))
}

async fn access_patterns(
    api: Arc<ApiState>,
    input: Input<Nothing, Rows>,
) -> Result<Covered<AccessPatternsResponse>, ApiError> {
    let backend = api.backend(input.query.backend, input.deadline, CallKind::Read).await?;
    let namespace = api.namespace(&input.head.headers, input.deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    let request = AnalyticsRequest { namespace, backend, hot_keys_max: 0 };
    // Read the clock before asking the nodes, because a minute that starts after they have responded would have no
    // data.
    let now_ms = wall_ms();
    let history = api.cache.history(&request, input.deadline);
    let (used, ends) = join(usage_of(&api, &input, namespace, backend), history).await;
    let (mut usage, coverage) = used?;
    usage.prefixes.truncate(input.query.limit as usize);
    let minutes = hour(&usage.minutes, &ends, coverage.ranges_total as u64, now_ms);
    Ok(Covered(AccessPatternsResponse::new(backend, &usage, minutes), coverage_counts(&coverage)))
}

async fn memory(api: Arc<ApiState>, input: Input<Nothing, Rows>) -> Result<Covered<Memory>, ApiError> {
    let backend = api.backend(input.query.backend, input.deadline, CallKind::Read).await?;
    let (mut survey, coverage) = surveyed(&api, &input, backend).await?;
    survey.truncate_prefixes(input.query.limit as usize);
    Ok(Covered(Memory::new(backend, &survey), coverage_counts(&coverage)))
}

async fn ttl(api: Arc<ApiState>, input: Input<Nothing, Rows>) -> Result<Covered<Ttl>, ApiError> {
    let backend = api.backend(input.query.backend, input.deadline, CallKind::Read).await?;
    let (survey, coverage) = surveyed(&api, &input, backend).await?;
    Ok(Covered(Ttl::new(backend, &survey), coverage_counts(&coverage)))
}

async fn backends(api: Arc<ApiState>, input: Input) -> Result<Covered<BackendsResponse>, ApiError> {
    let deadline = input.deadline;
    let namespace = api.namespace(&input.head.headers, deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    let view = api.shared.view.load_full();
    let nodes = api.cache.node_stats(Some(namespace), deadline).await;
    let mut coverage = require_any_node(Cache::contributors(&view, &nodes))?;
    let mut rows = Vec::new();
    for &backend in Backend::ALL {
        let mut space = SpaceStats::empty(namespace, backend);
        let report = nodes.iter().filter_map(|(_, stats)| stats.as_ref()).flat_map(|stats| &stats.spaces);
        report
            .filter(|report| report.namespace == namespace && report.backend == backend)
            .for_each(|report| space.add(report));
        let (usage, used) = usage_of(&api, &input, namespace, backend).await?;
        coverage.join(&used);
        rows.push(BackendUse::new(api.backend_now(None) == backend, &space, &usage));
    }
    Ok(Covered(BackendsResponse::new(rows), coverage_counts(&coverage)))
}

async fn usage_of<Q>(
    api: &ApiState,
    input: &Input<Nothing, Q>,
    namespace: NamespaceId,
    backend: Backend,
) -> Result<(Usage, Coverage), ApiError> {
    let request = AnalyticsRequest { namespace, backend, hot_keys_max: 0 };
    let view = api.shared.view.load_full();
    let nodes = api.cache.node_usage(&request, input.deadline).await;
    let coverage = require_any_node(Cache::contributors(&view, &nodes))?;
    let mut usage = Usage::default();
    nodes.iter().filter_map(|(_, report)| report.as_ref()).for_each(|report| usage.add(report));
    Ok((usage, coverage))
}

async fn surveyed(
    api: &ApiState,
    input: &Input<Nothing, Rows>,
    backend: Backend,
) -> Result<(Survey, Coverage), ApiError> {
    let namespace = api.namespace(&input.head.headers, input.deadline, CallKind::Read).await?;
    let Some(namespace) = namespace else { return Ok((Survey::default(), api.full_coverage())) };
    let filter = Filter { namespace, backend, pattern: input.query.pattern() };
    let surveyed = api.cache.survey(filter, input.deadline).await;
    let surveyed = surveyed.map_err(|failure| api.error(&failure, CallKind::Read))?;
    Ok((surveyed.survey, surveyed.coverage))
}

//! How a namespace is used and what it holds, merged over the nodes. Each answer says, figure by figure, how the nodes' figures were put
//! together.

mod example;
mod held;
mod hour;
mod used;

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::join;
use http::Method;
use ringhold_model::{
    NamespaceId,
    config::Backend,
    key::NO_NAMESPACE,
    wire::{AnalyticsRequest, SpaceStats, Survey, Usage},
};
use serde::Deserialize;
use utoipa::openapi::schema::ObjectBuilder;

use self::{
    held::{Memory, Ttl},
    hour::hour,
    used::{AccessPatternsResponse, BackendUse, BackendsResponse, HotKeysResponse},
};
use super::{
    call::{Ask, Call, Covered, Draft, Nothing, OfBackend, word},
    core::{Core, contributed, shown, wall_ms},
};
use crate::{
    cache::{Coverage, Filter, Need, Reach, Scope},
    docs::{example::COVERAGE, schema},
    rest::{ApiError, CallKind, HOT_KEYS_DEFAULT, HOT_KEYS_MAX, PREFIXES_DEFAULT, PREFIXES_MAX},
};

pub(super) fn calls() -> [Call; 5] {
    let need = Need::Granted(Scope::Read, Reach::Namespace);
    let errors = &[422, 500, 503, 504];
    let hot = "Counted by a sketch of bounded size: `count` is a lower bound, `count` + `error` an upper one. Keys that are \
        gone are not shown; a clear begins anew. Of a range that changed hands, what the former primary counted is not part \
        of it.";
    let patterns = "Use by prefix of the key, by minute of the last hour, and the causes of evictions. Every operation is counted \
        once, by the node that served it, and kept as long as that node's process runs. Each part of a node tells 64 prefixes \
        apart; the rest is in `other_prefixes`.";
    let looked = "Every node looks at the items that it is primary of, in short steps: their sums are those of the statistics. \
        With more than a million items on a node, or when time runs out, it is a sample and says so.";
    let (usage, survey, space) = (example::usage(), example::survey(), example::space());
    let prefixes = || schema::rows(PREFIXES_MAX, PREFIXES_DEFAULT);
    [
        Draft::new(Method::GET, "/api/cache/analytics/hot-keys", need, hot_keys)
            .about("hotKeys", "analytics", "Keys used most", hot)
            .in_namespace()
            .query("limit", schema::rows(HOT_KEYS_MAX, HOT_KEYS_DEFAULT), "Most keys.")
            .of_backend()
            .answers(
                "The keys.",
                Covered(HotKeysResponse::new(Backend::Memory, 20, &usage.hot_keys), COVERAGE),
                errors,
            ),
        Draft::new(Method::GET, "/api/cache/analytics/access-patterns", need, access_patterns)
            .about("accessPatterns", "analytics", "Access patterns", patterns)
            .in_namespace()
            .query("limit", prefixes(), "Most prefixes.")
            .of_backend()
            .answers(
                "The use.",
                Covered(AccessPatternsResponse::new(Backend::Memory, &usage, example::minutes(&usage)), COVERAGE),
                errors,
            ),
        Draft::new(Method::GET, "/api/cache/analytics/memory", need, memory)
            .about("memoryDistribution", "analytics", "Memory by type and prefix", looked)
            .in_namespace()
            .query("limit", prefixes(), "Most prefixes.")
            .of_backend()
            .answers("The distribution.", Covered(Memory::new(Backend::Memory, &survey), COVERAGE), errors),
        Draft::new(Method::GET, "/api/cache/analytics/ttl", need, ttl)
            .about(
                "ttlDistribution",
                "analytics",
                "Times to live",
                "By the time that remains. Looked at as for the memory.",
            )
            .in_namespace()
            .of_backend()
            .answers("The distribution.", Covered(Ttl::new(Backend::Memory, &survey), COVERAGE), errors),
        Draft::new(Method::GET, "/api/cache/analytics/backends", need, backends)
            .about(
                "backends",
                "analytics",
                "Performance of the backends",
                "What each backend holds, did and how long that took at the nodes.",
            )
            .in_namespace()
            .answers(
                "The backends.",
                Covered(BackendsResponse::new(vec![BackendUse::new(true, &space, &usage)]), COVERAGE),
                errors,
            ),
    ]
}

#[derive(Deserialize)]
struct Rows {
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
    limit: u32,
}

/// How figures of nodes become one.
type Merging = BTreeMap<&'static str, &'static str>;

fn merging() -> ObjectBuilder {
    schema::map("How each figure is made of the nodes' figures.", schema::text(""))
}

/// `part` of `whole` in percent; 0 of nothing.
fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}

async fn hot_keys(core: Arc<Core>, ask: Ask<Nothing, Rows>) -> Result<Covered<HotKeysResponse>, ApiError> {
    let limit = ask.query.limit;
    let backend = core.backend(ask.query.backend, ask.deadline, CallKind::Read).await?;
    let (mut usage, coverage) = used(&core, &ask, backend, limit).await?;
    usage.hot_keys.truncate(limit as usize);
    Ok(Covered(HotKeysResponse::new(backend, limit, &usage.hot_keys), shown(&coverage)))
}

async fn access_patterns(
    core: Arc<Core>,
    ask: Ask<Nothing, Rows>,
) -> Result<Covered<AccessPatternsResponse>, ApiError> {
    let backend = core.backend(ask.query.backend, ask.deadline, CallKind::Read).await?;
    let namespace = core.namespace(&ask.head.headers, ask.deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    let request = AnalyticsRequest { namespace, backend, hot_keys_max: 0 };
    let history = core.cache.history(&request, ask.deadline);
    let (used, ends) = join(usage_of(&core, &ask, namespace, backend, 0), history).await;
    let (mut usage, coverage) = used?;
    usage.prefixes.truncate(ask.query.limit as usize);
    let minutes = hour(&usage.minutes, &ends, coverage.ranges_total as u64, wall_ms());
    Ok(Covered(AccessPatternsResponse::new(backend, &usage, minutes), shown(&coverage)))
}

async fn memory(core: Arc<Core>, ask: Ask<Nothing, Rows>) -> Result<Covered<Memory>, ApiError> {
    let backend = core.backend(ask.query.backend, ask.deadline, CallKind::Read).await?;
    let (mut survey, coverage) = surveyed(&core, &ask, backend).await?;
    survey.truncate_prefixes(ask.query.limit as usize);
    Ok(Covered(Memory::new(backend, &survey), shown(&coverage)))
}

async fn ttl(core: Arc<Core>, ask: Ask<Nothing, OfBackend>) -> Result<Covered<Ttl>, ApiError> {
    let backend = core.backend(ask.query.backend, ask.deadline, CallKind::Read).await?;
    let (survey, coverage) = surveyed(&core, &ask, backend).await?;
    Ok(Covered(Ttl::new(backend, &survey), shown(&coverage)))
}

async fn backends(core: Arc<Core>, ask: Ask) -> Result<Covered<BackendsResponse>, ApiError> {
    let deadline = ask.deadline;
    let namespace = core.namespace(&ask.head.headers, deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    let nodes = core.cache.node_stats(Some(namespace), deadline).await;
    let mut coverage = contributed(core.cache.contributors(&nodes))?;
    let mut rows = Vec::new();
    for &backend in Backend::ALL {
        let mut space = SpaceStats::empty(namespace, backend);
        let told = nodes.iter().filter_map(|(_, stats)| stats.as_ref()).flat_map(|stats| &stats.spaces);
        told.filter(|told| told.namespace == namespace && told.backend == backend).for_each(|told| space.add(told));
        let (usage, used) = usage_of(&core, &ask, namespace, backend, 0).await?;
        coverage.join(&used);
        rows.push(BackendUse::new(core.backend_now(None) == backend, &space, &usage));
    }
    Ok(Covered(BackendsResponse::new(rows), shown(&coverage)))
}

async fn used<Q>(
    core: &Core,
    ask: &Ask<Nothing, Q>,
    backend: Backend,
    hot_keys_max: u32,
) -> Result<(Usage, Coverage), ApiError> {
    let namespace = core.namespace(&ask.head.headers, ask.deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    usage_of(core, ask, namespace, backend, hot_keys_max).await
}

async fn usage_of<Q>(
    core: &Core,
    ask: &Ask<Nothing, Q>,
    namespace: NamespaceId,
    backend: Backend,
    hot_keys_max: u32,
) -> Result<(Usage, Coverage), ApiError> {
    let request = AnalyticsRequest { namespace, backend, hot_keys_max };
    let nodes = core.cache.node_usage(&request, ask.deadline).await;
    let coverage = contributed(core.cache.contributors(&nodes))?;
    let mut usage = Usage::default();
    nodes.iter().filter_map(|(_, told)| told.as_ref()).for_each(|told| usage.add(told));
    Ok((usage, coverage))
}

async fn surveyed<Q>(core: &Core, ask: &Ask<Nothing, Q>, backend: Backend) -> Result<(Survey, Coverage), ApiError> {
    let namespace = core.namespace(&ask.head.headers, ask.deadline, CallKind::Read).await?;
    let Some(namespace) = namespace else { return Ok((Survey::default(), core.whole())) };
    let filter = Filter { namespace, backend, pattern: None };
    let surveyed = core.cache.survey(filter, ask.deadline).await;
    let surveyed = surveyed.map_err(|failure| core.error(&failure, CallKind::Read))?;
    Ok((surveyed.survey, surveyed.coverage))
}

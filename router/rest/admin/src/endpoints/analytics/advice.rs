//! `GET /api/cache/analytics/advice`: the hit ratio that other policies and sizes would have, and what to do about it.

mod sentences;

use std::{iter::zip, sync::Arc};

use futures_util::future::join;
use http::Method;
use ringhold_model::{
    cluster::{ClusterState, Field},
    config::{Backend, CacheConfig, Strategy},
    key::DEFAULT_NAMESPACE,
    wire::{DiagnosisRequest, MissCounts, ReadCounts, SIMULATED_POLICIES, SIMULATED_SIZES, SimulationsReply},
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts, require_any_node},
    definition::{Covered, Endpoint, EndpointBuilder, Input},
    error::{ApiError, CallKind},
    openapi::{example::COVERAGE, schema},
};
use ringhold_router_core::cache::{Cache, Permission, Reach, Scope};
use serde::Serialize;
use utoipa::ToSchema;

pub(super) use self::sentences::Advice;
use self::sentences::Situation;
use crate::endpoints::stats::{policy::in_force, reads::MissesByCause};

pub(super) fn definition() -> Endpoint {
    let about = "Each node simulates the eviction policies on a sample of its keys, and the policy in force at other sizes. The \
        predictions concern the memory that all namespaces share. Recent reads count most, and a change of the strategy or the \
        limits starts the counts again.";
    let permission = Permission::Granted(Scope::Read, Reach::Cluster);
    EndpointBuilder::new(Method::GET, "/api/cache/analytics/advice", permission, advice)
        .about("advice", "analytics", "Hit ratios with other policies and sizes", about)
        .responds("The predictions and the advice.", Covered(example(), COVERAGE), &[500, 503, 504])
}

#[derive(Serialize, ToSchema)]
struct AdviceResponse {
    /// The advice in plain sentences. If there are no predictions, it gives the reason.
    advice: Vec<Advice>,
    #[schema(schema_with = schema::strategy)]
    strategy: &'static str,
    /// The eviction policy that most nodes use now.
    policy_in_force: &'static str,
    /// The percentage of the recent reads that found an item; 0 if there were no reads.
    #[schema(maximum = 100)]
    hit_rate: f64,
    /// The number of recent reads. Older reads count as fractions.
    reads: u64,
    /// The number of those reads that were simulated.
    sampled_reads: u64,
    /// The limit that is nearer to being reached, `max_items` or `max_memory`. Null if neither is set.
    #[schema(required)]
    binding_limit: Option<&'static str>,
    /// The prediction for each policy at the present limits. Empty if no prediction is possible.
    policies: Vec<PolicyPrediction>,
    /// The prediction for the policy in force at multiples of the present limits. Empty if no prediction is possible.
    sizes: Vec<SizePrediction>,
    misses_by_cause: MissesByCause,
}

#[derive(Serialize, ToSchema)]
struct PolicyPrediction {
    #[schema(schema_with = schema::strategy)]
    strategy: &'static str,
    /// The predicted percentage of reads that find an item.
    #[schema(maximum = 100)]
    hit_rate: f64,
}

#[derive(Serialize, ToSchema)]
struct SizePrediction {
    /// The multiple of the present limits.
    factor: f64,
    /// The memory limit per node in bytes; 0 means no limit.
    max_memory: u64,
    /// The item limit per node; 0 means no limit.
    max_items: u64,
    /// The predicted percentage of reads that find an item.
    #[schema(maximum = 100)]
    hit_rate: f64,
}

impl AdviceResponse {
    fn new(situation: &Situation<'_>) -> Self {
        let Situation { config, counts, .. } = situation;
        let rounded = |percent: f64| (percent * 10.0).round() / 10.0;
        let policies = zip(SIMULATED_POLICIES, counts.hit_rates_by_policy())
            .map(|(policy, hit_rate)| PolicyPrediction { strategy: policy.as_str(), hit_rate: rounded(hit_rate) });
        let sizes = zip(SIMULATED_SIZES, counts.hit_rates_by_size()).map(|(factor, hit_rate)| SizePrediction {
            factor,
            max_memory: sentences::scaled(config.max_memory, factor),
            max_items: sentences::scaled(config.max_items, factor),
            hit_rate: rounded(hit_rate),
        });
        let can_predict = situation.obstacle().is_none();
        Self {
            advice: situation.advice(),
            strategy: config.strategy.as_str(),
            policy_in_force: situation.policy.as_str(),
            hit_rate: rounded(counts.hit_rate()),
            reads: counts.reads.round() as u64,
            sampled_reads: counts.sampled_reads.round() as u64,
            binding_limit: situation.binding_limit(),
            policies: policies.filter(|_| can_predict).collect(),
            sizes: sizes.filter(|_| can_predict).collect(),
            misses_by_cause: situation.misses.into(),
        }
    }
}

/// Merges the nodes' results.
fn situation<'a>(state: &'a ClusterState, nodes: &[SimulationsReply]) -> Situation<'a> {
    let default = state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
    let (config, _) = state.config_of(default, Backend::Memory);
    let mut counts = ReadCounts::default();
    nodes.iter().for_each(|node| counts.add(&node.counts));
    let has_own = |id| {
        let advised = [Field::Strategy, Field::MaxMemory, Field::MaxItems];
        advised.into_iter().any(|field| state.sets(id, Backend::Memory, field))
    };
    let configured = state.namespaces.iter().filter(|(id, _)| **id != default && has_own(**id));
    Situation {
        policy: in_force(config.strategy, nodes),
        config,
        counts,
        misses: MissCounts::default(),
        is_enabled: nodes.iter().any(|node| node.is_enabled),
        items: nodes.iter().map(|node| node.items).max().unwrap_or(0),
        bytes: nodes.iter().map(|node| node.bytes).max().unwrap_or(0),
        is_default_backend: state.default_backend.is_none_or(|backend| backend == Backend::Memory),
        configured: configured.map(|(id, namespace)| (namespace.name.as_str(), state.shares_memory(*id))).collect(),
    }
}

async fn advice(api: Arc<ApiState>, input: Input) -> Result<Covered<AdviceResponse>, ApiError> {
    api.await_open(input.deadline, CallKind::Read).await?;
    let view = api.shared.view.load_full();
    let findings = api.cache.findings(DiagnosisRequest { with_spaces: true, ..Default::default() }, input.deadline);
    let (nodes, findings) = join(api.cache.simulations(input.deadline), findings).await;
    let coverage = require_any_node(Cache::contributors(&view, &nodes))?;
    let nodes: Vec<_> = nodes.into_iter().filter_map(|(_, node)| node).collect();
    let mut reads = findings.reads();
    let mut situation = situation(&view.state, &nodes);
    reads.retain(|(namespace, backend), _| *backend == Backend::Memory && view.state.shares_memory(*namespace));
    reads.values().for_each(|sums| situation.misses.add(&sums.misses));
    Ok(Covered(AdviceResponse::new(&situation), coverage_counts(&coverage)))
}

fn example() -> AdviceResponse {
    AdviceResponse::new(&example_situation())
}

fn example_situation() -> Situation<'static> {
    Situation {
        config: CacheConfig { max_items: 0, ..CacheConfig::default() },
        policy: Strategy::Lru,
        counts: ReadCounts {
            reads: 1e6,
            misses: 19e4,
            sampled_reads: 4e4,
            misses_by_policy: [19e4, 17e4, 15e4, 15.5e4, 16e4],
            misses_by_size: [39e4, 28e4, 19e4, 10e4, 7e4],
        },
        misses: MissCounts([9_000, 120_000, 1_000, 0, 0, 0, 60_000]),
        is_enabled: true,
        items: 90_000,
        bytes: 100 << 20,
        is_default_backend: true,
        configured: Vec::new(),
    }
}

#[cfg(test)]
mod tests;

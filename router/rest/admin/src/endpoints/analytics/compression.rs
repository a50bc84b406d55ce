//! `GET /api/cache/analytics/compression`: a namespace's dictionaries, and what a dictionary would gain.

use std::sync::Arc;

use http::Method;
use ringhold_model::{
    cluster::Field,
    config::{Backend, CacheConfig, CompressionMethod},
    key::{DEFAULT_NAMESPACE, NO_NAMESPACE},
    wire::{CompressionReply, CompressionRequest},
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts, namespace_name, require_any_node},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing},
    error::{ApiError, CallKind},
    openapi::{example::COVERAGE, schema},
};
use ringhold_router_core::cache::{Cache, Permission, Reach, Scope};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::advice::Advice;

/// The lowest factor of items per memory for which a dictionary is recommended. It costs CPU time in every request.
const GAIN_MIN: f64 = 1.2;

pub(super) fn definition() -> Endpoint {
    let about = "Reports on the dictionaries with which the namespace's values in memory are compressed. For an estimate, each node \
        trains a dictionary on a sample of the values and discards it, which takes about a tenth of a second.";
    let permission = Permission::Granted(Scope::Read, Reach::Namespace);
    EndpointBuilder::new(Method::GET, "/api/cache/analytics/compression", permission, compression)
        .about("compression", "analytics", "Dictionary compression and its gain", about)
        .in_namespace()
        .query(
            "estimate",
            schema::boolean("").default(Some(json!(false))),
            "Whether to estimate the gain of a new dictionary.",
        )
        .responds("The state of the compression.", Covered(example(), COVERAGE), &[422, 500, 503, 504])
}

#[derive(Deserialize)]
struct Wanted {
    estimate: bool,
}

#[derive(Serialize, ToSchema)]
struct CompressionResponse {
    /// The advice in plain sentences. It is empty unless an estimate was requested.
    advice: Vec<Advice>,
    /// Whether every node that responded compresses new values with a dictionary.
    dictionary_in_use: bool,
    /// The most dictionaries of the namespace on one node. An older one lives as long as any value needs it.
    dictionaries: u64,
    /// The most memory that they take on one node, in bytes.
    dictionary_memory: u64,
    /// The number of items that would fit into the same memory with a new dictionary, as a multiple of the present number.
    /// Null if no estimate was requested, or none is possible.
    #[schema(required)]
    estimated_gain: Option<f64>,
}

/// Everything that the response depends on.
struct Situation<'a> {
    namespace: &'a str,
    /// The namespace's configuration in memory.
    config: CacheConfig,
    /// Whether the namespace sets `max_items` itself, and does not inherit it.
    has_own_item_limit: bool,
    method: CompressionMethod,
    is_default_backend: bool,
    nodes: Vec<CompressionReply>,
}

impl Situation<'_> {
    fn response(&self, with_advice: bool) -> CompressionResponse {
        let most = |figure: fn(&CompressionReply) -> u64| self.nodes.iter().map(figure).max().unwrap_or(0);
        CompressionResponse {
            advice: if with_advice { self.advice() } else { Vec::new() },
            dictionary_in_use: self.is_in_use(),
            dictionaries: most(|node| node.dictionaries),
            dictionary_memory: most(|node| node.dictionary_bytes),
            estimated_gain: self.gain().map(|gain| (gain * 100.0).round() / 100.0),
        }
    }

    fn is_in_use(&self) -> bool {
        !self.nodes.is_empty() && self.nodes.iter().all(|node| node.has_dictionary)
    }

    fn gain(&self) -> Option<f64> {
        let sizes =
            self.nodes.iter().filter_map(|node| Some((node.bytes + node.dictionary_bytes, node.estimated_bytes?)));
        let (now, then) = sizes.reduce(|sum, node| (sum.0 + node.0, sum.1 + node.1))?;
        Some(now as f64 / then.max(1) as f64)
    }

    fn advice(&self) -> Vec<Advice> {
        let name = self.namespace;
        let is_chosen = self.config.compression_enabled && self.method == CompressionMethod::Dictionary;
        let (text, gain) = match self.gain() {
            _ if self.config.encryption_enabled => {
                (format!("The namespace `{name}` encrypts its values, which rules out dictionary compression."), None)
            }
            _ if self.is_in_use() => {
                (format!("The namespace `{name}` compresses its values with a dictionary."), Some(1.0))
            }
            None => (
                format!(
                    "The gain of dictionary compression in the namespace `{name}` cannot be estimated. That needs a few hundred values \
                     of 64 bytes to 32 KiB, and at least 1 MiB of memory on each node."
                ),
                None,
            ),
            Some(gain) if gain < GAIN_MIN => (
                format!(
                    "With dictionary compression, the namespace `{name}` would hold {gain:.1} times as many items in the same memory, which is not worth its CPU time."
                ),
                None,
            ),
            Some(gain) => (
                format!(
                    "With dictionary compression, the namespace `{name}` would hold about {gain:.1} times as many items in the same memory."
                ),
                Some(gain),
            ),
        };
        let command = gain
            .filter(|_| !is_chosen)
            .map(|_| self.command(name, "compression_enabled=true compression_method=dictionary"));
        [Advice { text, command }].into_iter().chain(gain.and_then(|gain| self.on_item_limit(gain))).collect()
    }

    /// Warns if a node would reach `max_items` before `max_memory`, once its items have shrunk by the factor `gain`.
    fn on_item_limit(&self, gain: f64) -> Option<Advice> {
        let node =
            self.nodes.iter().filter(|node| node.max_items > 0 && node.items > 0).max_by_key(|node| node.items)?;
        let fitting = (node.max_memory as f64 * gain * node.items as f64 / node.bytes.max(1) as f64) as u64;
        if node.max_memory > 0 && fitting <= node.max_items {
            return None;
        }
        let text = format!("`max_items` hides that gain: it stops each node at {} items", node.max_items);
        let owner = if self.has_own_item_limit { self.namespace } else { DEFAULT_NAMESPACE };
        Some(match node.max_memory {
            0 => format!("{text}, however small they are. Limit the nodes with `max_memory` instead.").into(),
            _ => Advice {
                text: format!("{text}, although about {fitting} would fit into `max_memory`."),
                command: Some(self.command(owner, "max_items=0")),
            },
        })
    }

    fn command(&self, namespace: &str, fields: &str) -> String {
        let namespace = if namespace == DEFAULT_NAMESPACE { String::new() } else { format!(" -n {namespace}") };
        format!(
            "ringhold{namespace} config set {fields}{}",
            if self.is_default_backend { "" } else { " --backend memory" }
        )
    }
}

async fn compression(
    api: Arc<ApiState>,
    input: Input<Nothing, Wanted>,
) -> Result<Covered<CompressionResponse>, ApiError> {
    let (headers, deadline) = (&input.head.headers, input.deadline);
    let id = api.namespace(headers, deadline, CallKind::Read).await?.unwrap_or(NO_NAMESPACE);
    let view = api.shared.view.load_full();
    let nodes = api.cache.compression(CompressionRequest::new(id, input.query.estimate), deadline).await;
    let coverage = require_any_node(Cache::contributors(&view, &nodes))?;
    let situation = Situation {
        namespace: namespace_name(headers)?,
        config: view.state.config_of(id, Backend::Memory).0,
        has_own_item_limit: view.state.sets(id, Backend::Memory, Field::MaxItems),
        method: view.state.compression_method(id),
        is_default_backend: view.default_backend() == Backend::Memory,
        nodes: nodes.into_iter().filter_map(|(_, node)| node).collect(),
    };
    Ok(Covered(situation.response(input.query.estimate), coverage_counts(&coverage)))
}

fn example() -> CompressionResponse {
    let mut node = CompressionReply::default();
    (node.items, node.bytes, node.estimated_bytes) = (9_000, 9_000_000, Some(3_100_000));
    (node.max_items, node.max_memory) = (10_000, 100 << 20);
    let situation = Situation {
        namespace: DEFAULT_NAMESPACE,
        config: CacheConfig::default(),
        has_own_item_limit: false,
        method: CompressionMethod::Lz4,
        is_default_backend: true,
        nodes: vec![node],
    };
    situation.response(true)
}

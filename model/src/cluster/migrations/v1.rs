//! Format version 1, in which each range had one replica and nodes had no leases.
//!
//! Unchanged types are imported from the current state. Before changing one of them, copy its old definition here.
//! Enums can be shared as long as variants are only appended.

use std::collections::{BTreeMap, VecDeque};

use serde::Deserialize;

use super::convert_values;
use crate::{
    cluster::{
        command::{self, Rejection, RequestId},
        quota::Quota,
        state::{self, Addresses, NodeState, RangeRecord},
    },
    config::{self, Backend, LfuAging, Strategy},
    ids::{ClusterId, Generation, Incarnation, NamespaceId, NodeId},
};

/// The version byte of this format.
pub(super) const VERSION: u8 = 1;

#[derive(Deserialize)]
pub(super) struct ClusterState {
    cluster: ClusterId,
    hash_seed: u64,
    #[serde(deserialize_with = "state::range_bits")]
    range_bits: u8,
    applied: u64,
    next_node: u64,
    nodes_changed_at: u64,
    nodes: BTreeMap<NodeId, Node>,
    ranges: Vec<RangeRecord>,
    plan: Option<Plan>,
    namespaces: BTreeMap<NamespaceId, Namespace>,
    configs: BTreeMap<(NamespaceId, Backend), ConfigRecord>,
    default_backend: Option<Backend>,
    settings: Settings,
    answered: VecDeque<(RequestId, Result<Reply, Rejection>)>,
}

#[derive(Deserialize)]
struct Node {
    birth: u64,
    boot: u64,
    incarnation: Option<Incarnation>,
    addresses: Addresses,
    zone: String,
    weight: u32,
    state: NodeState,
}

#[derive(Deserialize)]
struct Plan {
    id: u64,
    owners: Vec<Vec<NodeId>>,
}

#[derive(Deserialize)]
struct Namespace {
    name: String,
    generations: BTreeMap<Backend, Generation>,
}

#[derive(Deserialize)]
struct Settings {
    replication_factor: u8,
    min_in_sync: u8,
}

#[derive(Deserialize)]
struct ConfigRecord {
    config: CacheConfig,
    version: u64,
}

#[derive(Deserialize)]
struct CacheConfig {
    backend: Backend,
    strategy: Strategy,
    max_memory: u64,
    max_items: u64,
    default_ttl: u64,
    cleanup_interval: u64,
    compression_enabled: bool,
    encryption_enabled: bool,
}

#[derive(Deserialize)]
enum Reply {
    Done,
    Registered(NodeId, Option<NodeId>),
    Started(Incarnation),
    Namespace(NamespaceId),
    Cleared(Generation),
    Config(CacheConfig, u64),
}

/// Converts a state of format version 1, keeping its replication factor.
///
/// `touched_at` and `barrier_at` start at zero. These fields only delay the granting of leases, so zero is safe: a
/// version 1 cluster has no leases, and each node's restart updates its `touched_at`.
impl From<ClusterState> for state::ClusterState {
    fn from(old: ClusterState) -> Self {
        Self {
            cluster: old.cluster,
            hash_seed: old.hash_seed,
            range_bits: old.range_bits,
            applied: old.applied,
            next_node: old.next_node,
            nodes_changed_at: old.nodes_changed_at,
            nodes: convert_values(old.nodes),
            ranges: old.ranges,
            plan: old.plan.map(state::Plan::from),
            namespaces: convert_values(old.namespaces),
            configs: convert_values(old.configs),
            default_backend: old.default_backend,
            settings: old.settings.into(),
            answered: old
                .answered
                .into_iter()
                .map(|(name, outcome)| (name, outcome.map(command::Reply::from)))
                .collect(),
            ..Self::default()
        }
    }
}

impl From<Node> for state::Node {
    fn from(old: Node) -> Self {
        Self {
            birth: old.birth,
            boot: old.boot,
            incarnation: old.incarnation,
            addresses: old.addresses,
            zone: old.zone,
            weight: old.weight,
            state: old.state,
            touched_at: 0,
            set_weight: None,
        }
    }
}

impl From<Plan> for state::Plan {
    fn from(old: Plan) -> Self {
        Self { id: old.id, owners: old.owners, absent: Default::default() }
    }
}

impl From<Namespace> for state::Namespace {
    fn from(old: Namespace) -> Self {
        Self { name: old.name, generations: old.generations, silent: BTreeMap::new(), quota: Quota::default() }
    }
}

impl From<Settings> for state::Settings {
    fn from(old: Settings) -> Self {
        let Settings { replication_factor, min_in_sync } = old;
        Self { replication_factor, min_in_sync, ..Self::default() }
    }
}

impl From<ConfigRecord> for state::ConfigRecord {
    fn from(old: ConfigRecord) -> Self {
        Self { config: old.config.into(), version: old.version }
    }
}

/// Converts a configuration of format version 1. That version had no `lfu_aging` field, so aging is off.
impl From<CacheConfig> for config::CacheConfig {
    fn from(old: CacheConfig) -> Self {
        Self {
            backend: old.backend,
            strategy: old.strategy,
            max_memory: old.max_memory,
            max_items: old.max_items,
            default_ttl: old.default_ttl,
            cleanup_interval: old.cleanup_interval,
            compression_enabled: old.compression_enabled,
            encryption_enabled: old.encryption_enabled,
            lfu_aging: LfuAging::None,
        }
    }
}

impl From<Reply> for command::Reply {
    fn from(old: Reply) -> Self {
        match old {
            Reply::Done => Self::Done,
            Reply::Registered(node, former) => Self::Registered(node, former),
            Reply::Started(incarnation) => Self::Started(incarnation),
            Reply::Namespace(namespace) => Self::Namespace(namespace),
            Reply::Cleared(generation) => Self::Cleared(generation),
            Reply::Config(config, version) => Self::Config(config.into(), version),
        }
    }
}

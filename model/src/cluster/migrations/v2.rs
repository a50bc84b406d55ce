//! Format version 2, which predates feature levels. Earlier releases wrote it while their cluster was at level 0.
//!
//! Unchanged types are imported from the current state. Before changing one of them, copy its old definition here.
//! Enums can be shared as long as variants are only appended.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::Deserialize;

use super::convert_values;
use crate::{
    cluster::{
        access::AccessKey,
        command::{Outcome, RequestId},
        quota::Quota,
        state::{self, ConfigRecord, Node, Plan, RangeRecord, Settings},
    },
    config::Backend,
    ids::{ClusterId, Generation, KeyId, NamespaceId, NodeId},
};

/// The version byte of this format.
pub(super) const VERSION: u8 = 2;

#[derive(Deserialize)]
pub(super) struct ClusterState {
    cluster: ClusterId,
    hash_seed: u64,
    #[serde(deserialize_with = "state::range_bits")]
    range_bits: u8,
    applied: u64,
    next_node: u64,
    nodes_changed_at: u64,
    barrier_at: u64,
    nodes: BTreeMap<NodeId, Node>,
    ranges: Vec<RangeRecord>,
    plan: Option<Plan>,
    namespaces: BTreeMap<NamespaceId, Namespace>,
    configs: BTreeMap<(NamespaceId, Backend), ConfigRecord>,
    default_backend: Option<Backend>,
    settings: Settings,
    keys: BTreeMap<KeyId, AccessKey>,
    keys_changed_at: u64,
    answered: VecDeque<(RequestId, Outcome)>,
}

#[derive(Deserialize)]
struct Namespace {
    name: String,
    generations: BTreeMap<Backend, Generation>,
    silent: BTreeMap<Backend, BTreeSet<u64>>,
}

impl From<ClusterState> for state::ClusterState {
    fn from(old: ClusterState) -> Self {
        Self {
            cluster: old.cluster,
            hash_seed: old.hash_seed,
            range_bits: old.range_bits,
            applied: old.applied,
            next_node: old.next_node,
            nodes_changed_at: old.nodes_changed_at,
            barrier_at: old.barrier_at,
            nodes: old.nodes,
            ranges: old.ranges,
            plan: old.plan,
            namespaces: convert_values(old.namespaces),
            configs: old.configs,
            default_backend: old.default_backend,
            settings: old.settings,
            keys: old.keys,
            keys_changed_at: old.keys_changed_at,
            answered: old.answered,
            ..Self::default()
        }
    }
}

impl From<Namespace> for state::Namespace {
    fn from(old: Namespace) -> Self {
        let Namespace { name, generations, silent } = old;
        Self { name, generations, silent, quota: Quota::default() }
    }
}

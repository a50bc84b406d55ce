//! Applies `Form`, the first command of a cluster.

use std::collections::BTreeSet;

use super::nodes::WEIGHT_PLAIN;
use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply, Seed},
        state::{ClusterState, ConfigRecord, Namespace, Node, RangeRecord},
    },
    config::{Backend, CacheConfig, check_config},
    ids::{ClusterId, NamespaceId},
    key::DEFAULT_NAMESPACE,
};

impl ClusterState {
    pub(super) fn form(
        &mut self,
        index: u64,
        (cluster, hash_seed): (ClusterId, u64),
        range_bits: u8,
        seeds: &[Seed],
        config: &CacheConfig,
        default_backend: Backend,
    ) -> Outcome {
        if self.is_formed() {
            return Err(Rejection::AlreadyFormed);
        }
        check(cluster, range_bits, seeds, config)?;
        (self.cluster, self.hash_seed, self.range_bits) = (cluster, hash_seed, range_bits);
        self.ranges = vec![RangeRecord::default(); 1 << range_bits];
        let founder = |seed: &Seed| Node::new(seed.birth, &seed.addresses, "", WEIGHT_PLAIN);
        self.nodes.extend(seeds.iter().map(|seed| (seed.id, founder(seed))));
        self.next_node = seeds.iter().map(|seed| seed.id.0).max().unwrap_or(0) + 1;
        self.nodes_changed_at = index;
        let namespace = NamespaceId(index);
        self.namespaces.insert(namespace, Namespace::named(DEFAULT_NAMESPACE));
        self.configs.insert((namespace, config.backend), ConfigRecord { config: config.clone(), version: index });
        self.default_backend = Some(default_backend);
        Ok(Reply::Done)
    }
}

fn check(cluster: ClusterId, range_bits: u8, seeds: &[Seed], config: &CacheConfig) -> Result<(), Rejection> {
    let bad = |fault: &str| Err(Rejection::BadFormation(fault.to_owned()));
    if cluster == ClusterId(0) {
        return bad("the cluster's id is zero");
    }
    if !(1..=16).contains(&range_bits) {
        return bad("the number of ranges is 2^1 to 2^16");
    }
    if seeds.is_empty() {
        return bad("there are no seeds");
    }
    let mut ids = BTreeSet::new();
    let mut births = BTreeSet::new();
    for seed in seeds {
        if seed.id.0 == 0 || seed.id.0 == u64::MAX || !ids.insert(seed.id) || !births.insert(seed.birth) {
            return bad("the seeds' ids and births are not distinct");
        }
    }
    check_config(config).map_err(Rejection::BadConfig)
}

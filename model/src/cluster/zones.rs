//! Predicts what the cluster would lack if one of its zones failed now.

use std::collections::BTreeSet;

use super::{ClusterState, NodeState};
use crate::{
    config::{Backend, CacheConfig},
    ids::{NamespaceId, NodeId},
    ring::quotas,
};

/// The size of some ranges, from which the size of all ranges is estimated. Keys spread evenly over the ranges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    /// The number of ranges, counting each replica.
    pub ranges: u64,
    /// The number of items in them.
    pub items: u64,
    /// The bytes that these items count against the memory limit.
    pub bytes: u64,
}

impl Sample {
    /// Predicts whether the fullest node would exceed one of its `limits` if all `ranges` were placed on nodes with these
    /// weights. If so, it returns a text such as `120 % of max_items`.
    pub fn excess(
        self,
        weights: impl Iterator<Item = u32>,
        ranges: usize,
        replicas: u8,
        limits: &CacheConfig,
    ) -> Option<String> {
        let weights: Vec<u32> = weights.filter(|weight| *weight > 0).collect();
        let fullest = quotas(&weights, ranges as u64, replicas.into()).iter().map(|quota| quota.members_cap).max()?;
        let held = [("max_memory", limits.max_memory, self.bytes), ("max_items", limits.max_items, self.items)];
        held.into_iter().filter(|(_, limit, _)| *limit > 0).find_map(|(name, limit, held)| {
            let needed = u128::from(held) * u128::from(fullest);
            let percent = (100 * needed).div_ceil(u128::from(self.ranges.max(1)) * u128::from(limit));
            (percent > 100).then(|| format!("{percent} % of {name}"))
        })
    }
}

/// Something that the other zones would lack after the loss of one zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// The kind of thing that would be missing.
    pub lack: Lack,
    /// The consequence and its remedy, for operators.
    pub detail: String,
}

/// The things that a cluster needs to survive the loss of a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// A majority of the voters, without which nothing is served.
    Votes,
    /// Enough in-sync replicas of every range to keep its items and accept writes.
    Replicas,
    /// The room to rebuild the lost replicas without evicting items.
    Memory,
}

impl Lack {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Votes, Self::Replicas, Self::Memory];

    /// Returns the word for the API and the metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Votes => "votes",
            Self::Replicas => "replicas",
            Self::Memory => "memory",
        }
    }
}

impl ClusterState {
    /// Returns each zone with what the cluster would lack without it. The nodes without a zone form the zone `""`. The
    /// result is empty if there are fewer than two zones, or if the voters are unknown.
    pub fn zone_shortfalls(
        &self,
        voters: &[NodeId],
        is_living: impl Fn(NodeId) -> bool,
        sample: Sample,
    ) -> Vec<(&str, Vec<Shortfall>)> {
        let members = || self.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone);
        let zones: BTreeSet<&str> = members().map(|(_, node)| node.zone.as_str()).collect();
        if zones.len() < 2 || voters.is_empty() {
            return Vec::new();
        }
        let without = |zone| {
            let others = members().filter(|(id, node)| node.zone != zone && is_living(**id));
            let left: BTreeSet<NodeId> = others.map(|(id, _)| *id).collect();
            let details =
                [lacking_votes(voters, &left), self.lacking_replicas(&left), self.lacking_memory(&left, sample)];
            let shortfalls = Lack::ALL.into_iter().zip(details);
            (zone, shortfalls.filter_map(|(lack, detail)| Some(Shortfall { lack, detail: detail? })).collect())
        };
        zones.into_iter().map(without).collect()
    }

    fn lacking_replicas(&self, left: &BTreeSet<NodeId>) -> Option<String> {
        let needed = usize::from(self.settings.min_in_sync);
        let (mut lost, mut refusing) = (0, 0);
        for record in &self.ranges {
            let replicas = record.in_sync.iter().filter(|member| left.contains(&member.node)).count();
            lost += usize::from(replicas == 0);
            refusing += usize::from(replicas < needed);
        }
        if lost > 0 {
            let remedy = match self.settings.replication_factor {
                1 => "raise the replication factor",
                _ => "start the nodes that are down, and give the zones about the same weight",
            };
            return Some(format!("{lost} ranges would lose their last replica; {remedy}"));
        }
        (refusing > 0).then(|| {
            format!("{refusing} ranges would refuse writes until they have {needed} replicas again; raise the replication factor")
        })
    }

    fn lacking_memory(&self, left: &BTreeSet<NodeId>, sample: Sample) -> Option<String> {
        let candidates = self.candidates();
        let weights = candidates.iter().filter(|node| left.contains(&node.id)).map(|node| node.weight);
        // The configuration of the namespace `default` limits the whole node.
        let (config, _) = self.config_of(NamespaceId::default(), Backend::Memory);
        let excess = sample.excess(weights, self.ranges.len(), self.settings.replication_factor, &config)?;
        Some(format!("items would be evicted, because a node would need {excess}; add nodes or raise that limit"))
    }
}

fn lacking_votes(voters: &[NodeId], left: &BTreeSet<NodeId>) -> Option<String> {
    let (votes, all) = (voters.iter().filter(|voter| left.contains(voter)).count(), voters.len());
    (votes <= all / 2).then(|| {
        format!("{votes} of {all} voters would be left, so nothing would be served; start or add nodes in the other zones, and use three zones")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::world::World;

    /// Returns a cluster with one node for each letter, which is its zone. Each range is on neighbouring nodes.
    fn cluster(zones: &str) -> ClusterState {
        let mut state = World::replicated(zones.len() as u64, 2).state;
        state.settings.replication_factor = 2;
        state.nodes.values_mut().zip(zones.chars()).for_each(|(node, zone)| node.zone = zone.into());
        state
    }

    /// Lists what is lacking without each zone, if the first three nodes vote.
    fn lacks(state: &ClusterState, down: u64, sample: Sample) -> Vec<String> {
        let zones = state.zone_shortfalls(&[1, 2, 3].map(NodeId), |node| node.0 != down, sample);
        let each =
            zones.iter().flat_map(|(zone, all)| all.iter().map(move |one| format!("{zone} {}", one.lack.as_str())));
        each.collect()
    }

    #[test]
    fn a_zone_must_hold_neither_a_majority_nor_all_replicas_of_a_range() {
        let empty = Sample::default();
        assert!(lacks(&cluster("abc"), 0, empty).is_empty());
        assert_eq!(lacks(&cluster("aac"), 0, empty), ["a votes", "a replicas"]);
        assert_eq!(lacks(&cluster("abc"), 3, empty), ["a votes", "a replicas", "b votes", "b replicas"]);
        let mut strict = cluster("abc");
        strict.settings.min_in_sync = 2;
        assert_eq!(lacks(&strict, 0, empty), ["a replicas", "b replicas", "c replicas"]);
        assert!(cluster("aaa").zone_shortfalls(&[NodeId(1)], |_| true, empty).is_empty());
    }

    #[test]
    fn the_other_zones_must_have_room_for_the_lost_replicas() {
        let (state, limits) = (cluster("abc"), CacheConfig::default());
        // Without a zone, each of the two remaining nodes holds all four ranges.
        let half = |items, bytes| Sample { ranges: 2, items, bytes };
        assert!(lacks(&state, 0, half(limits.max_items / 2, limits.max_memory / 2)).is_empty());
        for sample in [half(limits.max_items / 2 + 1, 0), half(0, limits.max_memory * 3 / 4)] {
            assert_eq!(lacks(&state, 0, sample), ["a memory", "b memory", "c memory"]);
        }
    }
}

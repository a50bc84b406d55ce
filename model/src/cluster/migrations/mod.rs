//! Reads the cluster states and replays the Raft logs of releases before 0.6.0.
//!
//! No other module knows a feature level below [`FeatureLevel::OLDEST`].

mod prefixes;
mod rules;
mod v1;
mod v2;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    format::{FormatFault, decode_exact, decode_version_7},
    state::ClusterState,
};
use crate::{
    ids::{FeatureLevel, NodeId},
    ring::quotas,
};

/// Deserializes a state in a format version before 7, without its version byte.
pub(super) fn decode_state(version: u8, body: &[u8]) -> Result<ClusterState, FormatFault> {
    match (version, prefixes::missing_fields(version)) {
        (v1::VERSION, _) => decode_exact::<v1::ClusterState>(body).map(ClusterState::from),
        (v2::VERSION, _) => decode_exact::<v2::ClusterState>(body).map(ClusterState::from),
        (_, Some(missing)) => decode_version_7(&[body, &vec![0; missing]].concat()),
        (found, None) => Err(FormatFault::UnknownVersion { found }),
    }
}

/// Converts the values of a map to the types of another format version. It uses `extend` because `collect` sorts first,
/// and would compile a separate sort function for each type of map.
fn convert_values<K: Ord, V, W: From<V>>(map: BTreeMap<K, V>) -> BTreeMap<K, W> {
    let mut converted = BTreeMap::new();
    converted.extend(map.into_iter().map(|(key, value)| (key, value.into())));
    converted
}

impl ClusterState {
    /// Explains to an operator why this release cannot serve the cluster, if an earlier one has left it at too low a level.
    /// Level 0 is that of a cluster that is being formed.
    pub fn upgrade_obstacle(&self) -> Option<String> {
        (FeatureLevel(1)..FeatureLevel::OLDEST).contains(&self.level).then(|| {
            format!(
                "the cluster is at feature level {}, and this release needs level {}; go back to the earlier release, upgrade \
                 all nodes and routers to 0.6.0 and remove RINGHOLD_FEATURE_LEVEL, or stop all nodes and start them with this release",
                self.level,
                FeatureLevel::OLDEST
            )
        })
    }

    /// Takes the steps with which a cluster reaches level 7, if the rise to `level` passes that level. A new cluster takes them too.
    pub(super) fn pass_level_7(&mut self, index: u64, level: FeatureLevel) {
        if self.level >= FeatureLevel(7) || level < FeatureLevel(7) {
            return;
        }
        if self.is_new() {
            self.complete_founding(index);
        }
        if self.is_plan_less_safe_than_two_replicas() {
            self.nodes_changed_at = index;
        }
    }

    /// Returns whether the plan has more than two replicas, and yet leaves more ranges to one zone than a plan with two
    /// would have to.
    fn is_plan_less_safe_than_two_replicas(&self) -> bool {
        let Some(plan) = self.plan.as_ref().filter(|_| self.settings.replication_factor > 2) else { return false };
        let mut nodes = self.candidates_without(&plan.absent);
        nodes.retain(|node| node.weight > 0);
        let ranges = plan.owners.len() as u64;
        let quotas = quotas(&Vec::from_iter(nodes.iter().map(|node| node.weight)), ranges, 2);
        let zones: BTreeSet<&str> = nodes.iter().map(|node| node.zone.as_str()).collect();
        zones.into_iter().any(|zone| {
            let is_inside = |id: &NodeId| self.nodes.get(id).is_some_and(|node| node.zone == zone);
            let confined = plan.owners.iter().filter(|owners| owners.iter().all(is_inside)).count() as u64;
            let outside = nodes.iter().zip(&quotas).filter(|(node, _)| node.zone != zone);
            confined > ranges.saturating_sub(outside.map(|(_, quota)| quota.members_cap).sum())
        })
    }
}

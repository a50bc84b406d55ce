//! Sets aside a node whose disk takes no writes, so that its ranges fail over as after a crash (rule R6, decision 52).

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::NodeId;

use super::{contact::Contact, facts::Facts};

/// The milliseconds for which a node must have been sick. Within that time, the other nodes report a fault that they share.
const CONFIRM_MS: u64 = 1_500;
/// The milliseconds for which a disk must work before its node returns. The time doubles with each relapse, up to the maximum.
const HEALTHY_MIN_MS: u64 = 1_000;
const HEALTHY_MAX_MS: u64 = 120_000;
/// A node's relapses are forgotten this many milliseconds after the last one.
const MEMORY_MS: u64 = 600_000;

/// The sick disks that one leader knows of.
#[derive(Clone, Debug, Default)]
pub(super) struct SickDisks {
    /// The time since which each node has been reporting a sick disk.
    since_ms: BTreeMap<NodeId, u64>,
    /// The node that is set aside, and the last time at which it was sick.
    aside: Option<(NodeId, u64)>,
    /// How often each node has returned, and the last time.
    returns: BTreeMap<NodeId, (u32, u64)>,
}

impl SickDisks {
    /// Takes the nodes' reports, and decides which node is set aside.
    pub(super) fn observe(&mut self, facts: &Facts<'_>, contact: &Contact) {
        let (now_ms, known) = (facts.now_ms, std::mem::take(&mut self.since_ms));
        let sick = contact.disks.iter().filter(|(_, report)| report.is_sick).map(|(node, _)| *node);
        self.since_ms = sick.map(|node| (node, known.get(&node).copied().unwrap_or(now_ms))).collect();
        self.returns.retain(|_, (_, at_ms)| now_ms < *at_ms + MEMORY_MS);
        if let Some((node, sick_ms)) = self.aside {
            let sick_ms = if self.since_ms.contains_key(&node) { now_ms } else { sick_ms };
            let relapses = self.returns.get(&node).map_or(0, |(count, _)| *count);
            let is_cured = now_ms >= sick_ms + (HEALTHY_MIN_MS << relapses.min(16)).min(HEALTHY_MAX_MS);
            if is_cured {
                self.returns.insert(node, (relapses + 1, now_ms));
            }
            self.aside = (!is_cured && self.is_spare(facts, node)).then_some((node, sick_ms));
        }
        if self.aside.is_none() {
            let mut confirmed = self.since_ms.iter().filter(|(_, since_ms)| now_ms >= **since_ms + CONFIRM_MS);
            self.aside = confirmed.find(|(node, _)| self.is_spare(facts, **node)).map(|(node, _)| (*node, now_ms));
        }
    }

    pub(super) fn set_aside(&self) -> Option<NodeId> {
        self.aside.map(|(node, _)| node)
    }

    /// Returns the nodes that are sick or set aside.
    pub(super) fn nodes(&self) -> BTreeSet<NodeId> {
        self.since_ms.keys().copied().chain(self.set_aside()).collect()
    }

    /// Returns whether healthy replicas can serve all ranges of a node. One that is stopping hands them over by itself.
    fn is_spare(&self, facts: &Facts<'_>, node: NodeId) -> bool {
        let (sick, mut own) = (self.nodes(), facts.assignments().filter(|range| range.has_replica(node)));
        let are_all_sick = facts.eligible_nodes().iter().all(|other| sick.contains(other));
        !facts.leases.is_stopping(node) && !are_all_sick && own.all(|range| facts.can_do_without(range.record, &sick))
    }

    pub(super) fn warnings(&self, now_ms: u64) -> Vec<String> {
        let warning = |node| match self.set_aside() == Some(node) {
            true => format!(
                "node {node} is set aside, because its disk has stopped taking writes; it returns by itself when the disk works. \
                 Repair or enlarge the disk, or replace the node"
            ),
            false => format!(
                "the disk of node {node} takes no writes, so stored writes to its ranges fail. It cannot be set aside while another \
                 node is, or while its ranges lack healthy replicas. Repair or enlarge the disk"
            ),
        };
        let is_decided = |node: &NodeId| self.since_ms.get(node).is_none_or(|since_ms| now_ms >= since_ms + CONFIRM_MS);
        self.nodes().into_iter().filter(is_decided).map(warning).collect()
    }
}

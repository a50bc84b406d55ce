//! Sets aside a node whose disk takes no writes, so that its ranges fail over as after a crash (rule R6, decisions 52 and 59).

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::NodeId;

use super::{
    contact::Contact,
    facts::{Facts, absence_timeout_ms},
};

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
    spells: BTreeMap<NodeId, Spell>,
}

/// The times at which a node was set aside, until it has been well for `rehome_after_s`.
#[derive(Clone, Copy, Debug)]
struct Spell {
    first_ms: u64,
    last_ms: u64,
    has_relapsed: bool,
}

impl SickDisks {
    /// Takes the nodes' reports, and decides which node is set aside. A node returns only if it `has_room` for its planned ranges.
    pub(super) fn observe(&mut self, facts: &Facts<'_>, contact: &Contact, has_room: impl Fn(NodeId) -> bool) {
        let (now_ms, known, before) = (facts.now_ms, std::mem::take(&mut self.since_ms), self.set_aside());
        let sick = contact.disks.iter().filter(|(_, report)| report.is_sick).map(|(node, _)| *node);
        self.since_ms = sick.map(|node| (node, known.get(&node).copied().unwrap_or(now_ms))).collect();
        self.returns.retain(|_, (_, at_ms)| now_ms < *at_ms + MEMORY_MS);
        if let Some((node, sick_ms)) = self.aside {
            let sick_ms = if self.since_ms.contains_key(&node) { now_ms } else { sick_ms };
            let relapses = self.returns.get(&node).map_or(0, |(count, _)| *count);
            let is_cured =
                now_ms >= sick_ms + (HEALTHY_MIN_MS << relapses.min(16)).min(HEALTHY_MAX_MS) && has_room(node);
            if is_cured {
                self.returns.insert(node, (relapses + 1, now_ms));
            }
            self.aside = (!is_cured && self.is_spare(facts, node)).then_some((node, sick_ms));
        }
        if self.aside.is_none() {
            let mut confirmed = self.since_ms.iter().filter(|(_, since_ms)| now_ms >= **since_ms + CONFIRM_MS);
            self.aside = confirmed.find(|(node, _)| self.is_spare(facts, **node)).map(|(node, _)| (*node, now_ms));
        }
        let timeout_ms = rehome_after_ms(facts);
        self.spells.retain(|node, spell| {
            facts.state.maintenance.is_none() && (before == Some(*node) || now_ms - spell.last_ms <= timeout_ms)
        });
        if let Some(node) = self.set_aside() {
            let go_on = |spell: &mut Spell| {
                (spell.last_ms, spell.has_relapsed) = (now_ms, spell.has_relapsed || before != Some(node))
            };
            self.spells.entry(node).and_modify(go_on).or_insert(Spell {
                first_ms: now_ms,
                last_ms: now_ms,
                has_relapsed: false,
            });
        }
    }

    /// Returns the nodes that have fallen sick again after a return, and were first set aside `rehome_after_s` ago. Their short
    /// returns must not put off the repair of their ranges.
    pub(super) fn relapsing(&self, facts: &Facts<'_>) -> BTreeSet<NodeId> {
        let is_relapsing =
            |spell: &Spell| spell.has_relapsed && facts.now_ms - spell.first_ms >= rehome_after_ms(facts);
        self.spells.iter().filter(|(_, spell)| is_relapsing(spell)).map(|(node, _)| *node).collect()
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
                "node {node} is quarantined, because its disk has stopped taking writes; it returns by itself when the disk works \
                 and has room for its ranges. Repair or enlarge the disk, or replace the node"
            ),
            false => format!(
                "the disk of node {node} takes no writes, so stored writes to its ranges fail. It cannot be quarantined while another \
                 node is, or while its ranges lack healthy replicas. Repair or enlarge the disk"
            ),
        };
        let is_decided = |node: &NodeId| self.since_ms.get(node).is_none_or(|since_ms| now_ms >= since_ms + CONFIRM_MS);
        self.nodes().into_iter().filter(is_decided).map(warning).collect()
    }
}

fn rehome_after_ms(facts: &Facts<'_>) -> u64 {
    absence_timeout_ms(facts.state, facts.state.settings.rehome_after_s)
}

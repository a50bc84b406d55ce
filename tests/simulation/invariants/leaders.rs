//! In each term, a majority follows at most one leader. In scenarios where the leader always reaches a majority, no new
//! term begins.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{NodeId, wire::NodeStatus};

use crate::{determinism::now_ms, world::World};

#[derive(Default)]
pub(super) struct Invariant {
    /// For each term, the followers of each leader.
    followed: BTreeMap<u64, BTreeMap<NodeId, BTreeSet<NodeId>>>,
    /// In scenarios whose leader must never change, that leader's Raft term. Any later term is a violation.
    lasting: Option<u64>,
}

impl Invariant {
    pub(super) fn check(&mut self, world: &World) -> Vec<String> {
        let mut found = Vec::new();
        if world.control.host().is_some() {
            return found;
        }
        let statuses =
            world.nodes.iter().filter_map(|machine| Some((machine.id, machine.process.as_ref()?.control.status())));
        let statuses: Vec<(NodeId, NodeStatus)> = statuses.collect();
        // A follower's status may already name a new leader but still show the old term. So count a follower only if
        // the named leader itself reports that it leads in that term.
        let leads = |id: NodeId, term| {
            statuses.iter().any(|(of, status)| (*of, status.leader, status.term) == (id, Some(id), term))
        };
        for (id, status) in &statuses {
            let is_heard = |leader: &NodeId| status.voters.contains(id) && leads(*leader, status.term);
            let Some(leader) = status.leader.filter(is_heard) else { continue };
            let followed = self.followed.entry(status.term).or_default();
            if !followed.entry(leader).or_default().insert(*id) {
                continue;
            }
            world.trace.log(now_ms(), "follows", &(id, leader, status.term));
            let has_led = |followers: &&BTreeSet<NodeId>| followers.len() > status.voters.len() / 2;
            if followed.values().filter(has_led).count() > 1 {
                found.push(format!("{} term {} had two leaders: {followed:?}", now_ms(), status.term));
            }
        }
        if world.scenario.keeps_leader && world.serves_since.is_some() {
            let newest = self.followed.keys().next_back().copied().unwrap_or_default();
            if newest > *self.lasting.get_or_insert(newest) {
                found.push(format!("{} term {newest} began though the leader was heard", now_ms()));
            }
        }
        found
    }
}

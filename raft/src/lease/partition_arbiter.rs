//! Arbitrates between nodes that both reach the leader but not each other: one of them loses its lease, or their writes would stall.
//!
//! The loser keeps its replicas, like any node without a lease (rule L9). A range drops it only when a write needs that.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{NodeId, cluster::ClusterState};

use super::account::Accounts;

/// For each node, the nodes that it cannot reach and shares a range with.
type Reports = BTreeMap<NodeId, BTreeSet<NodeId>>;

/// Decides which nodes get no lease.
#[derive(Clone, Debug, Default)]
pub(super) struct PartitionArbiter {
    /// The nodes that would lose by the present reports.
    suspects: BTreeSet<NodeId>,
    /// Since when the suspects have been the same.
    since_ms: u64,
    victims: BTreeSet<NodeId>,
}

impl PartitionArbiter {
    /// Whether the node gets no lease.
    pub(super) fn is_victim(&self, node: NodeId) -> bool {
        self.victims.contains(&node)
    }

    /// Decides anew. Suspects become victims after a sixth of a lease, in which every node can say whom it cannot reach, and only by
    /// reports that were repeated in that time: the last report of a node that has crashed stands until its lease ends. A victim is
    /// released as soon as no report involves it.
    pub(super) fn judge(&mut self, accounts: &Accounts, state: &ClusterState, now_ms: u64, lease_ms: u64) {
        let mut reports = self.reports(accounts, state, now_ms);
        // A victim has no lease that would end with it.
        reports.retain(|by, _| accounts.get(by).is_some_and(|account| now_ms < account.reported_ms + lease_ms));
        self.victims.retain(|id| reports.iter().any(|(by, of)| of.contains(id) || (by == id && !of.is_empty())));
        let suspects = self.choose(&reports);
        if suspects != self.suspects {
            (self.suspects, self.since_ms) = (suspects, now_ms);
        }
        reports.retain(|by, _| accounts.get(by).is_some_and(|account| account.reported_ms > self.since_ms));
        if now_ms < self.since_ms + lease_ms / 6 || self.choose(&reports) != self.suspects {
            return;
        }
        for victim in self.suspects.difference(&self.victims) {
            tracing::warn!(node.id = victim.0, ?reports, "nodes cannot reach each other; this one loses its lease");
        }
        self.victims.clone_from(&self.suspects);
    }

    /// The present victims stay, unless fewer would do: a node that is cut off from all others may report them one by one.
    fn choose(&self, reports: &Reports) -> BTreeSet<NodeId> {
        let (kept, anew) = (losers(reports, self.victims.clone()), losers(reports, BTreeSet::new()));
        if anew.len() < kept.len() { anew } else { kept }
    }

    /// Only nodes with a lease count, and those that have none because they are victims.
    fn reports(&self, accounts: &Accounts, state: &ClusterState, now_ms: u64) -> Reports {
        let holds = |id: NodeId| accounts.get(&id).is_some_and(|account| account.holds(now_ms));
        let counts = |id: NodeId| holds(id) || self.is_victim(id);
        let shared = |by: NodeId, of: &BTreeSet<NodeId>| -> BTreeSet<NodeId> {
            let is_in_conflict = |of: &NodeId| counts(*of) && (holds(by) || holds(*of));
            of.iter().copied().filter(is_in_conflict).filter(|of| share_a_range(state, by, *of)).collect()
        };
        let reporting = accounts.iter().filter(|(id, account)| counts(**id) && !account.unreachable.is_empty());
        reporting.map(|(id, account)| (*id, shared(*id, &account.unreachable))).collect()
    }
}

/// Adds to `losers` until no report is left between the other nodes.
fn losers(reports: &Reports, mut losers: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    loop {
        let left = reports.iter().filter(|(by, _)| !losers.contains(by)).map(|(by, of)| (*by, of - &losers));
        match loser(&left.collect()) {
            Some(next) => losers.insert(next),
            None => return losers,
        };
    }
}

/// The first node whose lease must end, if any: the most reported one.
///
/// `reports` holds, of nodes with a lease, which others with a lease each of them cannot reach. Of a node that reports and
/// one that is reported the latter goes if at least as many report it as the former reports; else the reporter seems to be
/// the one that is cut off. Where two report each other and both would go by that, the higher id does.
fn loser(reports: &Reports) -> Option<NodeId> {
    let reported = |id: NodeId| reports.values().filter(|of| of.contains(&id)).count();
    let reporting = |id: NodeId| reports.get(&id).map_or(0, BTreeSet::len);
    let goes = |by: NodeId, of: NodeId| if reported(of) >= reporting(by) { of } else { by };
    let pairs = reports.iter().flat_map(|(by, all)| all.iter().map(move |of| (*by, *of)));
    let losers = pairs.map(|(by, of)| {
        let is_mutual = reports.get(&of).is_some_and(|back| back.contains(&by));
        match (goes(by, of), goes(of, by)) {
            (one, other) if is_mutual && one != other => by.max(of),
            (one, _) => one,
        }
    });
    losers.max_by_key(|id| (reported(*id), *id))
}

fn share_a_range(state: &ClusterState, one: NodeId, other: NodeId) -> bool {
    state.ranges.iter().any(|record| {
        let has = |id: NodeId| record.in_sync.iter().any(|member| member.node == id);
        has(one) && has(other)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `1:23` says that node 1 cannot reach the nodes 2 and 3.
    fn of(text: &str) -> Option<u64> {
        let id = |c: char| NodeId(c.to_digit(10).unwrap().into());
        let reports = text.split_whitespace().map(|word| {
            let (by, all) = word.split_once(':').unwrap();
            (id(by.chars().next().unwrap()), all.chars().map(id).collect())
        });
        loser(&reports.collect()).map(|id| id.0)
    }

    #[test]
    fn who_is_cut_off_goes() {
        let table = [
            ("nobody reports", "1: 2:", None),
            ("one is reported", "1:2", Some(2)),
            ("a pair: the higher id", "1:2 2:1", Some(2)),
            ("all but one report it, and it reports all", "1:3 2:3 3:12", Some(3)),
            ("it cannot be reached and does not notice", "1:3 2:3", Some(3)),
            ("it reaches nobody, and nobody notices", "1:23", Some(1)),
            ("whatever the ids", "1:23 2:1 3:1", Some(1)),
            ("two pairs: the higher id first", "1:2 2:1 3:4 4:3", Some(4)),
            ("the most reported first", "1:45 2:4 3:4 4:1 5:", Some(4)),
        ];
        for (name, text, expected) in table {
            assert_eq!(of(text), expected, "{name}");
        }
    }
}

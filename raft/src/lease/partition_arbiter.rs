//! Arbitrates between nodes that both reach the leader but not each other. One of them, the *victim*, loses its lease,
//! because writes to the ranges that they share would otherwise stall.
//!
//! The victim keeps its replicas, like any node without a lease. A range excludes it only when a request has to wait
//! for it (rule L9).

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{NodeId, cluster::ClusterState};

use super::account::Accounts;

/// For each node, the nodes that it cannot reach and shares a range with.
type Reports = BTreeMap<NodeId, BTreeSet<NodeId>>;

/// Chooses the nodes that get no lease because of a partition between nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct PartitionArbiter {
    /// The nodes that will become victims if the current reports persist.
    suspects: BTreeSet<NodeId>,
    /// The time at which `suspects` last changed.
    since_ms: u64,
    victims: BTreeSet<NodeId>,
}

impl PartitionArbiter {
    /// Returns whether the node is refused a lease because of a partition.
    pub(super) fn is_victim(&self, node: NodeId) -> bool {
        self.victims.contains(&node)
    }

    /// Updates the victims from the nodes' current reports of unreachable peers.
    ///
    /// Suspects become victims only after a sixth of a lease, which gives every node time to report. The reports must
    /// also have been repeated in that time, because the last report of a crashed node remains until its lease ends. A
    /// victim is released as soon as no report involves it.
    pub(super) fn update(&mut self, accounts: &Accounts, state: &ClusterState, now_ms: u64, lease_ms: u64) {
        let mut reports = self.reports(accounts, state, now_ms);
        // Ignore reports of unreachable peers that are older than one lease duration. A node that is refused its lease
        // still has its reports counted, so if it crashed, its last report would otherwise count forever.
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
            tracing::warn!(
                node.id = victim.0,
                ?reports,
                "some nodes cannot reach each other, so the named node loses its lease; check the network between them"
            );
        }
        self.victims.clone_from(&self.suspects);
    }

    /// Returns the nodes that should lose their lease. The current victims are kept unless a smaller set of victims
    /// resolves all reports. For example, a node that is cut off from all others may report them one by one. They
    /// become victims at first, until the reports show that this one node is the better choice.
    fn choose(&self, reports: &Reports) -> BTreeSet<NodeId> {
        let (kept, from_scratch) = (losers(reports, self.victims.clone()), losers(reports, BTreeSet::new()));
        if from_scratch.len() < kept.len() { from_scratch } else { kept }
    }

    /// Collects the reports of unreachable peers between nodes that share a range. A report counts if one of the two
    /// nodes holds a lease, and the other either holds one too or is being refused one by this arbiter.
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

/// Adds nodes to `losers` until no report remains between the other nodes.
fn losers(reports: &Reports, mut losers: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    loop {
        let left = reports.iter().filter(|(by, _)| !losers.contains(by)).map(|(by, of)| (*by, of - &losers));
        match loser(&left.collect()) {
            Some(next) => losers.insert(next),
            None => return losers,
        };
    }
}

/// Returns the next node that must lose its lease, or `None` if there are no reports.
///
/// Each report "A cannot reach B" has a loser. A loses if it reports more nodes than there are nodes that report B,
/// because A is then probably the one that is cut off. Otherwise B loses. If two nodes report each other and their
/// reports disagree on the loser, the higher id loses. Among these losers, the most reported node is returned.
fn loser(reports: &Reports) -> Option<NodeId> {
    let reported = |id: NodeId| reports.values().filter(|of| of.contains(&id)).count();
    let reporting = |id: NodeId| reports.get(&id).map_or(0, BTreeSet::len);
    let loser_of = |by: NodeId, of: NodeId| if reported(of) >= reporting(by) { of } else { by };
    let pairs = reports.iter().flat_map(|(by, all)| all.iter().map(move |of| (*by, *of)));
    let losers = pairs.map(|(by, of)| {
        let is_mutual = reports.get(&of).is_some_and(|back| back.contains(&by));
        match (loser_of(by, of), loser_of(of, by)) {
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

    /// Returns the loser of the reports in `text`, where `1:23` means that node 1 cannot reach nodes 2 and 3.
    fn of(text: &str) -> Option<u64> {
        let id = |c: char| NodeId(c.to_digit(10).unwrap().into());
        let reports = text.split_whitespace().map(|word| {
            let (by, all) = word.split_once(':').unwrap();
            (id(by.chars().next().unwrap()), all.chars().map(id).collect())
        });
        loser(&reports.collect()).map(|id| id.0)
    }

    #[test]
    fn the_node_that_is_cut_off_loses() {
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

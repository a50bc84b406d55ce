//! Decides which routers may turn unready because they cannot reach a serving node (decision 45).
//!
//! Every node decides from the same reports, and a router steps aside only if no node that it reaches objects.
//! The reports also tell the leader which `arrivals` should not become primaries yet.

mod arrivals;

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::ClusterState,
    wire::{ProbeReply, RouterReach},
};

use self::arrivals::Arrivals;

/// A report counts for this many milliseconds, which allows for one lost probe.
const FRESH_MS: u64 = 2_200;

/// The most routers whose reports are kept.
const ROUTERS_MAX: usize = 1_024;

/// One node's knowledge of the routers' links.
#[derive(Debug, Default)]
pub(crate) struct RouterBoard {
    /// The latest report of each router, with the time of its arrival.
    reports: BTreeMap<u64, (RouterReach, u64)>,
    /// The routers that miss this node according to the other nodes, and the time at which those last said so.
    missing_me: (BTreeSet<u64>, u64),
    arrivals: Arrivals,
}

impl RouterBoard {
    /// Records a router's report, and returns the verdict on that router.
    pub(crate) fn judge(
        &mut self,
        report: RouterReach,
        now_ms: u64,
        is_primary: impl Fn(NodeId) -> bool,
    ) -> ProbeReply {
        let asker = report.router;
        self.reports.retain(|router, (_, at_ms)| *router != asker && now_ms < *at_ms + FRESH_MS);
        if self.reports.len() < ROUTERS_MAX {
            self.reports.insert(asker, (report, now_ms));
        }
        let reports = || self.fresh(now_ms).filter(|report| report.is_ready);
        let mut missed: BTreeSet<NodeId> = reports().flat_map(|report| &report.unreached).copied().collect();
        missed.retain(|node| {
            let is_seen_serving = |by: &RouterReach| !by.unreached.contains(node) && !by.without_lease.contains(node);
            reports().any(is_seen_serving) || is_primary(*node)
        });
        let (healthy, cut_off): (Vec<_>, Vec<_>) = reports().partition(|report| report.unreached.is_disjoint(&missed));
        let cut_off: BTreeSet<u64> = cut_off.iter().map(|report| report.router).collect();
        // A healthy router reaches every serving node, so it has heard of all routers that are cut off.
        let is_ready_here = |router: &u64| self.reports.get(router).is_some_and(|(report, _)| report.is_ready);
        let elsewhere = healthy.iter().flat_map(|report| &report.cut_off).filter(|router| !is_ready_here(router));
        let candidates: BTreeSet<u64> = elsewhere.chain(&cut_off).copied().collect();
        let places = if healthy.is_empty() { 0 } else { (healthy.len() + candidates.len()) / 2 };
        let may_step_aside = cut_off.contains(&asker) && candidates.range(..asker).count() < places;
        ProbeReply { cut_off, may_step_aside, ..ProbeReply::default() }
    }

    /// Returns the routers that miss `node`. That node cannot learn of them otherwise.
    pub(crate) fn routers_missing(&self, node: NodeId, now_ms: u64) -> BTreeSet<u64> {
        self.fresh(now_ms).filter(|report| report.unreached.contains(&node)).map(|report| report.router).collect()
    }

    /// Records the routers that miss this node according to the other nodes.
    pub(crate) fn record_missing_me(&mut self, routers: BTreeSet<u64>, now_ms: u64) {
        self.missing_me = (routers, now_ms);
    }

    /// Returns the nodes that some router has just failed to reach. They can include this node, whose id is `me`.
    pub(crate) fn unreached(&self, me: Option<NodeId>, now_ms: u64) -> BTreeSet<NodeId> {
        let (routers, at_ms) = &self.missing_me;
        let is_missed = !routers.is_empty() && now_ms < at_ms + FRESH_MS;
        let reported = self.fresh(now_ms).flat_map(|report| &report.unreached).copied();
        reported.chain(me.filter(|_| is_missed)).collect()
    }

    /// Returns the nodes that have just started at an address which the routers may not reach yet.
    pub(crate) fn awaited(&mut self, state: &ClusterState, me: Option<NodeId>, now_ms: u64) -> BTreeSet<NodeId> {
        let unreached = self.unreached(me, now_ms);
        self.arrivals.awaited(state, &unreached, now_ms)
    }

    fn fresh(&self, now_ms: u64) -> impl Iterator<Item = &RouterReach> {
        self.reports.values().filter(move |(_, at_ms)| now_ms < at_ms + FRESH_MS).map(|(report, _)| report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes 1 and 2 are primaries, and node 3 has no range.
    fn is_primary(node: NodeId) -> bool {
        node.0 < 3
    }

    fn missing(nodes: &[u64]) -> RouterReach {
        RouterReach { is_ready: true, unreached: nodes.iter().copied().map(NodeId).collect(), ..RouterReach::default() }
    }

    /// Numbers the routers from 1, and returns those that may step aside once all have reported.
    fn aside(reports: &[RouterReach]) -> Vec<u64> {
        let mut board = RouterBoard::default();
        let mut round = || {
            let numbered = (1..).zip(reports).map(|(router, report)| RouterReach { router, ..report.clone() });
            numbered
                .filter(|report| board.judge(report.clone(), 0, is_primary).may_step_aside)
                .map(|report| report.router)
                .collect::<Vec<_>>()
        };
        round();
        round()
    }

    #[test]
    fn a_router_steps_aside_only_for_a_ready_one_that_reaches_every_serving_node() {
        assert_eq!(aside(&[missing(&[]), missing(&[1])]), [2]);
        assert_eq!(aside(&[missing(&[3]), missing(&[1, 3])]), [2], "a node that is down does not count");
        assert_eq!(aside(&[missing(&[]), missing(&[3])]), [2], "a clear needs every lease holder");
        for other in [missing(&[1]), missing(&[2]), RouterReach { is_ready: false, ..missing(&[]) }] {
            assert!(aside(&[other, missing(&[1])]).is_empty());
        }
        assert!(aside(&[RouterReach { without_lease: [NodeId(3)].into(), ..missing(&[]) }, missing(&[3])]).is_empty());
    }

    #[test]
    fn at_most_half_of_the_routers_step_aside() {
        assert_eq!(aside(&[missing(&[]), missing(&[1]), missing(&[2])]), [2]);
        assert_eq!(aside(&[missing(&[]), missing(&[1]), missing(&[1]), missing(&[1])]), [2, 3]);
        let has_heard_of_another = RouterReach { cut_off: [0].into(), ..missing(&[]) };
        assert!(aside(&[has_heard_of_another, missing(&[1])]).is_empty());
    }

    #[test]
    fn a_node_is_unreached_while_any_router_misses_it_even_one_that_is_not_ready() {
        let (mut board, me) = (RouterBoard::default(), Some(NodeId(1)));
        board.judge(RouterReach { router: 1, ..missing(&[]) }, 0, is_primary);
        assert!(board.unreached(me, 0).is_empty());
        board.judge(RouterReach { router: 2, is_ready: false, ..missing(&[3]) }, 0, is_primary);
        assert_eq!(board.unreached(me, 0), [NodeId(3)].into());
        assert!(board.unreached(me, FRESH_MS).is_empty());
    }

    #[test]
    fn a_node_learns_from_its_peers_that_a_router_misses_it() {
        let (mut peer, mut own) = (RouterBoard::default(), RouterBoard::default());
        peer.judge(missing(&[3]), 0, is_primary);
        for (me, is_missed) in [(NodeId(2), false), (NodeId(3), true)] {
            own.record_missing_me(peer.routers_missing(me, 0), 0);
            assert_eq!(own.unreached(Some(me), 0).contains(&me), is_missed);
            assert!(own.unreached(Some(me), FRESH_MS).is_empty());
        }
    }

    #[test]
    fn an_old_report_does_not_count() {
        let mut board = RouterBoard::default();
        board.judge(RouterReach { router: 1, ..missing(&[]) }, 0, is_primary);
        assert!(board.judge(missing(&[1]), FRESH_MS - 1, is_primary).may_step_aside);
        assert!(!board.judge(missing(&[1]), FRESH_MS, is_primary).may_step_aside);
    }
}

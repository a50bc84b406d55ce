//! Decides which routers may turn unready because they cannot reach a serving node (decision 45).
//!
//! Every node decides from the same reports, and a router steps aside only if no node that it reaches objects.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    wire::{ProbeReply, RouterReach},
};

/// A report counts for this many milliseconds, which allows for one lost probe.
const FRESH_MS: u64 = 2_200;

/// The most routers whose reports are kept.
const ROUTERS_MAX: usize = 1_024;

/// The latest report of each router that is otherwise ready, with the time of its arrival.
#[derive(Debug, Default)]
pub(crate) struct RouterBoard(BTreeMap<u64, (RouterReach, u64)>);

impl RouterBoard {
    /// Records a router's report, and returns the verdict on that router.
    pub(crate) fn judge(
        &mut self,
        report: RouterReach,
        now_ms: u64,
        is_primary: impl Fn(NodeId) -> bool,
    ) -> ProbeReply {
        let asker = report.router;
        self.0.retain(|router, (_, at_ms)| *router != asker && now_ms < *at_ms + FRESH_MS);
        if report.is_ready && self.0.len() < ROUTERS_MAX {
            self.0.insert(asker, (report, now_ms));
        }
        let reports = || self.0.values().map(|(report, _)| report);
        let mut missed: BTreeSet<NodeId> = reports().flat_map(|report| &report.unreached).copied().collect();
        missed.retain(|node| {
            let is_seen_serving = |by: &RouterReach| !by.unreached.contains(node) && !by.without_lease.contains(node);
            reports().any(is_seen_serving) || is_primary(*node)
        });
        let (healthy, cut_off): (Vec<_>, Vec<_>) = reports().partition(|report| report.unreached.is_disjoint(&missed));
        let cut_off: BTreeSet<u64> = cut_off.iter().map(|report| report.router).collect();
        // A healthy router reaches every serving node, so it has heard of all routers that are cut off.
        let elsewhere = healthy.iter().flat_map(|report| &report.cut_off).filter(|router| !self.0.contains_key(router));
        let candidates: BTreeSet<u64> = elsewhere.chain(&cut_off).copied().collect();
        let places = if healthy.is_empty() { 0 } else { (healthy.len() + candidates.len()) / 2 };
        let may_step_aside = cut_off.contains(&asker) && candidates.range(..asker).count() < places;
        ProbeReply { cut_off, may_step_aside, ..ProbeReply::default() }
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
    fn an_old_report_does_not_count() {
        let mut board = RouterBoard::default();
        board.judge(RouterReach { router: 1, ..missing(&[]) }, 0, is_primary);
        assert!(board.judge(missing(&[1]), FRESH_MS - 1, is_primary).may_step_aside);
        assert!(!board.judge(missing(&[1]), FRESH_MS, is_primary).may_step_aside);
    }
}

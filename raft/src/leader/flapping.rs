//! Sets aside a node that loses its lease again and again, because every lapse pauses the writes to its ranges (decision 45).
//!
//! Such a node gets no lease, and so keeps only the ranges that get no writes (rule L9).
//! A node that has restarted since its last lapse has nothing to keep. It is filled again, and only gets no primaries.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{Incarnation, NodeId};

use super::facts::Facts;
use crate::lease::Standing;

/// The number of lapses that cost no extra wait.
const FREE_LAPSES: u64 = 2;

/// Each further lapse adds this many milliseconds to the time for which the node must be steady, up to the maximum.
const STEADY_STEP_MS: u64 = 10_000;
const STEADY_MAX_MS: u64 = 30_000;

/// The lapses of a node are forgotten once it has had none for this many milliseconds.
const MEMORY_MS: u64 = 60_000;

/// The longest time for which a node is set aside even if it never becomes steady, because its ranges lack a replica.
/// It then keeps them for as long again.
const ASIDE_MAX_MS: u64 = 120_000;

/// The recent lapses that one leader has seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Flapping(BTreeMap<NodeId, Lapses>);

#[derive(Clone, Debug, Default)]
struct Lapses {
    count: u64,
    last_ms: u64,
    /// The incarnation that serves or waits for its lease and has not announced a stop, and the time since which it does.
    steady: Option<(Incarnation, u64)>,
    /// The incarnation that had the last lapse, for as long as no other one has started.
    lapsed: Option<Incarnation>,
    aside_since_ms: Option<u64>,
    exempt_until_ms: u64,
}

impl Flapping {
    /// Counts the lapses since the last call. Those in maintenance mode are expected, and the mode ends every wait.
    pub(super) fn observe(&mut self, facts: &Facts<'_>, asking: &BTreeSet<NodeId>) {
        self.0.retain(|node, _| facts.state.maintenance.is_none() && facts.leases.nodes.contains_key(node));
        for (node, standing) in &facts.leases.nodes {
            self.0.entry(*node).or_default().observe(standing, asking.contains(node), facts.now_ms);
        }
    }

    /// Returns the nodes that are set aside. There are none if most nodes flap, because the cause is then not theirs.
    pub(super) fn nodes(&self) -> BTreeSet<NodeId> {
        let aside = self.0.iter().filter(|(_, lapses)| lapses.aside_since_ms.is_some());
        let aside: BTreeSet<_> = aside.map(|(node, _)| *node).collect();
        let others = self.0.values().filter(|lapses| lapses.aside_since_ms.is_none() && lapses.steady.is_some());
        if aside.len() <= others.count() { aside } else { BTreeSet::new() }
    }

    /// Returns the nodes that are set aside and still have their replicas. If one that has restarted were not filled either,
    /// its ranges would depend on a single other node even without any write.
    pub(super) fn without_fills(&self) -> BTreeSet<NodeId> {
        self.nodes().into_iter().filter(|node| self.0[node].lapsed.is_some()).collect()
    }

    /// Returns the nodes that get no fills, and that no range needs to serve or to accept writes.
    pub(super) fn kept_away(&self, facts: &Facts<'_>) -> BTreeSet<NodeId> {
        let aside = self.without_fills();
        let is_spare = |node: &NodeId| {
            let mut own = facts.assignments().filter(|range| range.has_replica(*node) || range.wanted.contains(node));
            !facts.leases.is_stopping(*node) && own.all(|range| facts.can_do_without(range.record, &aside))
        };
        aside.iter().copied().filter(is_spare).collect()
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let warning = |node| {
            format!(
                "node {node} keeps losing its lease, so it becomes a primary again only after it has been steady for up to {} s; check \
             its network and its machine, or `ringhold cluster drain {node}`",
                STEADY_MAX_MS / 1_000
            )
        };
        self.nodes().into_iter().map(warning).collect()
    }
}

impl Lapses {
    fn observe(&mut self, standing: &Standing, is_asking: bool, now_ms: u64) {
        if self.aside_since_ms.take_if(|since_ms| now_ms >= *since_ms + ASIDE_MAX_MS).is_some() {
            (self.exempt_until_ms, self.steady) = (now_ms + ASIDE_MAX_MS, None);
        }
        // A node that stays down is not flapping.
        self.aside_since_ms.take_if(|_| now_ms >= self.last_ms + MEMORY_MS);
        if standing.is_stopping {
            self.steady = None;
            return;
        }
        let is_waiting = is_asking && self.aside_since_ms.is_some();
        let is_absent = !standing.may_hold && !is_waiting;
        let ended = self.steady.take_if(|(incarnation, _)| is_absent || *incarnation != standing.incarnation);
        self.lapsed =
            ended.map(|(incarnation, _)| incarnation).or(self.lapsed).filter(|of| *of == standing.incarnation);
        if ended.is_some() {
            self.count = if now_ms < self.last_ms + MEMORY_MS { self.count + 1 } else { 1 };
            self.last_ms = now_ms;
            if self.count > FREE_LAPSES && now_ms >= self.exempt_until_ms {
                self.aside_since_ms.get_or_insert(now_ms);
            }
        }
        if standing.holds || is_waiting {
            let (_, since_ms) = *self.steady.get_or_insert((standing.incarnation, now_ms));
            let needed_ms = (self.count.saturating_sub(FREE_LAPSES) * STEADY_STEP_MS).min(STEADY_MAX_MS);
            // The node has no lease yet when its wait ends, which must not count as a lapse.
            if self.aside_since_ms.take_if(|_| now_ms >= since_ms + needed_ms).is_some() {
                self.steady = None;
            }
        }
    }
}

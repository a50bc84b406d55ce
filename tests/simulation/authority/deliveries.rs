//! Delays the delivery of new cluster states to each node. As with a Raft log, states arrive in order and none is lost.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use ringhold_model::{NodeId, cluster::ClusterState};

/// The cluster states that are in flight to each node.
pub(super) struct Deliveries {
    /// The minimum and maximum delay for each node. Nodes that are not listed have no delay.
    late_ms: BTreeMap<NodeId, (u64, u64)>,
    /// Each node's states with their arrival times, in order. The first one may already have arrived.
    in_flight: BTreeMap<NodeId, VecDeque<(u64, Arc<ClusterState>)>>,
    newest: Arc<ClusterState>,
    /// The nodes that receive no state until the given time.
    withheld: BTreeMap<NodeId, u64>,
}

impl Deliveries {
    pub(super) fn new(late_ms: BTreeMap<NodeId, (u64, u64)>) -> Self {
        Self { late_ms, in_flight: BTreeMap::new(), newest: Arc::default(), withheld: BTreeMap::new() }
    }

    /// Schedules the delivery of a state that was committed at `now_ms` to every node.
    pub(super) fn schedule(&mut self, now_ms: u64, state: &Arc<ClusterState>, mut draw: impl FnMut((u64, u64)) -> u64) {
        self.newest = Arc::clone(state);
        for (node, range_ms) in &self.late_ms {
            let in_flight = self.in_flight.entry(*node).or_default();
            let at_ms = in_flight.back().map_or(0, |(at, _)| *at).max(now_ms + draw(*range_ms));
            in_flight.push_back((at_ms, Arc::clone(state)));
            while in_flight.get(1).is_some_and(|(at, _)| *at <= now_ms) {
                in_flight.pop_front();
            }
        }
    }

    pub(super) fn withhold(&mut self, node: NodeId, until_ms: u64) {
        self.withheld.insert(node, until_ms);
    }

    /// Returns the newest state that has reached `node`, if its index is above `since`. Otherwise returns the time of
    /// the next arrival, if any state is in flight.
    pub(super) fn heard(&self, node: NodeId, since: u64, now_ms: u64) -> Result<Arc<ClusterState>, Option<u64>> {
        if let Some(until_ms) = self.withheld.get(&node).filter(|until_ms| now_ms < **until_ms) {
            return Err(Some(*until_ms));
        }
        let Some(in_flight) = self.in_flight.get(&node) else {
            return Some(Arc::clone(&self.newest)).filter(|state| state.applied > since).ok_or(None);
        };
        let newer = in_flight.iter().filter(|(_, state)| state.applied > since);
        let (there, coming): (Vec<_>, Vec<_>) = newer.partition(|(at, _)| *at <= now_ms);
        there.last().map(|(_, state)| Arc::clone(state)).ok_or_else(|| coming.first().map(|(at, _)| *at))
    }
}

//! A range must not be reset if one of its members has been reachable throughout the last `reset_after_s` (rule L7). In
//! particular, a paused leader must not cause the loss of data that live nodes still have.

use std::collections::BTreeMap;

use ringhold_model::{
    NodeId, RangeId,
    cluster::{ClusterState, RangeRecord},
};

use crate::{determinism::now_ms, machines::NodeMachine, world::World};

/// The nodes that the leader could grant a lease, and each range's record at the last check.
#[derive(Default)]
pub(super) struct Invariant {
    reached: BTreeMap<NodeId, Reached>,
    records: BTreeMap<RangeId, RangeRecord>,
    /// The index of the last log entry that was checked.
    applied: u64,
}

/// A running node that can reach the control plane: all other nodes with real Raft, or else the simulated authority.
struct Reached {
    /// The last committed log index at the time when the node became reachable. The node must catch up to this index
    /// before it can get a lease.
    missed: u64,
    /// The time at which the node had caught up with the log entries that it missed while unreachable, or `None` if it
    /// has not yet. It cannot be granted a lease before that (rule L5).
    well_since_ms: Option<u64>,
}

impl Invariant {
    pub(super) fn check(&mut self, world: &World) -> Vec<String> {
        for machine in &world.nodes {
            let process = machine.process.as_ref().filter(|process| process.control.incarnation().is_some());
            let Some(process) = process.filter(|_| is_heard(world, machine)) else {
                self.reached.remove(&machine.id);
                continue;
            };
            let missed = world.state().applied;
            let reached = self.reached.entry(machine.id).or_insert(Reached { missed, well_since_ms: None });
            let acts = process.node.engine().is_some_and(|engine| engine.applied_index() >= reached.missed);
            reached.well_since_ms = reached.well_since_ms.or_else(|| acts.then(now_ms));
        }
        // Check every state since the last check, not only the newest. Two entries that commit at the same instant can
        // each remove one of a range's two replicas, and the newest state would hide which was last.
        let states = world.states_since(self.applied);
        self.applied = states.last().map_or(self.applied, |state| state.applied);
        let timeout_ms = u64::from(world.scenario.reset_after_s) * 1_000;
        states.iter().flat_map(|state| self.begun_again(state, timeout_ms)).collect()
    }

    fn begun_again(&mut self, state: &ClusterState, timeout_ms: u64) -> Vec<String> {
        let mut found = Vec::new();
        for (at, record) in state.ranges.iter().enumerate() {
            let range = RangeId(at as u16);
            let before = self.records.insert(range, record.clone()).unwrap_or_else(|| record.clone());
            if before.resets == record.resets {
                continue;
            }
            let is_well = |node: &NodeId| self.well_since_ms(node).is_some_and(|since| since + timeout_ms < now_ms());
            let well: Vec<NodeId> = before.in_sync.iter().map(|member| member.node).filter(is_well).collect();
            if !well.is_empty() {
                found.push(format!("{} {range:?} began again although {well:?} held it", now_ms()));
            }
        }
        found
    }

    fn well_since_ms(&self, node: &NodeId) -> Option<u64> {
        self.reached.get(node)?.well_since_ms
    }
}

/// Returns whether a node is healthy and reachable. With real Raft, moderately slow links count as reachable. With the
/// simulated authority they do not, because those runs use shorter leases.
fn is_heard(world: &World, machine: &NodeMachine) -> bool {
    let (near, net) = (machine.host, &world.net);
    let is_fine = match world.control.host() {
        Some(far) => net.is_fine(near, far) && net.is_fine(far, near),
        None => {
            world.nodes.iter().all(|other| net.is_tolerated(near, other.host) && net.is_tolerated(other.host, near))
        }
    };
    is_fine && world.hosts.is_fine(near)
}

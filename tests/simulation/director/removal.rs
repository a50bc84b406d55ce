//! Removes the leader by force, and kills it permanently during the change of voters.

use rand::RngExt as _;
use ringhold_model::cluster::{Command, NodeState};

use super::{Director, Ending};
use crate::{machines::NodeMachine, world::World};

/// The latency of the slowed link from the leader to one of its two followers. It makes that follower receive each Raft
/// membership change later than the other follower.
const LATE_MS: (u64, u64) = (100, 200);
/// How long the link stays slow, which is longer than the change of voters takes.
const SLOW_MS: (u64, u64) = (3_000, 4_000);

impl Director {
    /// Slows the leader's link to one node and removes the leader by force. Does nothing if a node has already been
    /// removed.
    pub(super) fn remove_leader(&mut self, world: &World) {
        let Some(leader) = world.nodes.iter().find(|machine| Some(machine.host) == world.leader_host()) else { return };
        if std::mem::replace(&mut self.has_removed, true) {
            return;
        }
        let others: Vec<_> = world.nodes.iter().filter(|machine| machine.id != leader.id).collect();
        let (late, late_ms) = (others[self.random.random_range(0..others.len())].host, self.draw(LATE_MS));
        world.net.set_latency(leader.host, late, Some((late_ms, late_ms)));
        self.later(SLOW_MS, Ending::RestoreLink(leader.host, late));
        world.submit(Command::RemoveNode { node: leader.id, force: true });
    }

    /// Kills the removed leader as soon as another node has received the Raft membership entry that ends the joint
    /// configuration. The leader's messages that are still in flight on the slow link are lost.
    pub(super) fn kill_removed_node(&mut self, world: &mut World) {
        let runs_on =
            |machine: &NodeMachine| self.has_removed && machine.process.is_some() && is_removed(world, machine);
        let Some(at) = world.nodes.iter().position(runs_on) else { return };
        let others = || world.nodes.iter().filter(|machine| machine.id != world.nodes[at].id);
        let mut processes = others().filter_map(|machine| machine.process.as_ref());
        if processes.any(|process| process.control.status().voters.len() == 1) {
            others().for_each(|machine| world.net.set_cut(world.nodes[at].host, machine.host, true));
            world.crash_node(at, false);
        }
    }
}

pub(super) fn is_removed(world: &World, machine: &NodeMachine) -> bool {
    world.state().nodes.get(&machine.id).is_some_and(|node| node.state == NodeState::Gone)
}

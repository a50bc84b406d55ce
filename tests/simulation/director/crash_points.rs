//! Kills nodes right before or right after a write of their Raft store.

use rand::RngExt as _;
use ringhold_model::cluster::Command;
use ringhold_rpc::Deadline;

use super::{DOWN_MS, Director, Ending};
use crate::{control::COMMAND_TIMEOUT, determinism::now_ms, hosts::HostId, strike::both_ways, world::World};

impl Director {
    /// Sets the scenario's crash point on some nodes, including nodes that are down now.
    pub(super) fn set_crash_points(&mut self, world: &World) {
        for machine in world.nodes.iter().filter(|_| self.random.random_bool(0.6)) {
            machine.disk.set_crash_point(world.scenario.crash_point);
        }
    }

    /// Kills the nodes that have reached their crash point, and starts them again soon.
    pub(super) fn crash_frozen_nodes(&mut self, world: &mut World) {
        for at in 0..world.nodes.len() {
            let machine = &world.nodes[at];
            if machine.process.is_some() && machine.disk.is_frozen() {
                world.trace.log(now_ms(), "reaches", &(machine.id, world.scenario.crash_point));
                world.crash_node(at, true);
                self.later(DOWN_MS, Ending::Start(at));
            }
        }
    }

    /// Cuts the leader off from the other nodes, and has it append an entry that it cannot commit.
    pub(super) fn depose(&mut self, world: &World) {
        let Some(leader) = world.nodes.iter().find(|machine| Some(machine.host) == world.leader_host()) else { return };
        let Some(control) = leader.process.as_ref().map(|process| process.control.clone()) else { return };
        let others: Vec<HostId> =
            world.nodes.iter().map(|node| node.host).filter(|host| *host != leader.host).collect();
        self.cut(world, &both_ways(&[leader.host], &others));
        let command = Command::SetWeight { node: leader.id, weight: None };
        world
            .hosts
            .spawn(leader.host, async move { drop(control.propose(command, Deadline::after(COMMAND_TIMEOUT)).await) });
    }
}

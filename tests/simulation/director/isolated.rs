//! Isolates a node from the other nodes while routers can still reach it, and sometimes leaves one router able to reach
//! only that node. The node receives no new states, and its link to the leader heals first. If the scenario has leader
//! changes, one happens during the isolation.

use rand::RngExt as _;

use super::{Director, Ending};
use crate::{control::Control, determinism::now_ms, hosts::HostId, scenario::Trouble, strike::both_ways, world::World};

impl Director {
    pub(super) fn isolate(&mut self, world: &World) {
        let machine = &world.nodes[self.random.random_range(0..world.nodes.len())];
        let range_ms = self.lasts_ms();
        let until_ms = self.until(range_ms);
        let within_ms = now_ms()..=until_ms;
        let here = [machine.host];
        let nodes = world.nodes.iter().map(|node| node.host).filter(|host| *host != machine.host);
        let (leader, others): (Vec<HostId>, Vec<HostId>) =
            nodes.chain(world.control.host()).partition(|host| world.leader_host() == Some(*host));
        self.cut_until(world, &both_ways(&here, &others), until_ms);
        let heard_ms = self.random.random_range(within_ms.clone());
        self.cut_until(world, &both_ways(&here, &leader), heard_ms);
        if let Some(router) = world.routers.last().filter(|_| self.random.random_bool(0.5)) {
            self.cut_until(world, &both_ways(&[router.host], &[leader, others].concat()), until_ms);
        }
        if let Control::Authority(authority, _) = &world.control {
            authority.withhold_states(machine.id, until_ms);
        }
        if self.troubles.contains(&Trouble::LeaderChange) {
            self.endings.push((self.random.random_range(within_ms), Ending::ChangeLeader));
        }
    }
}

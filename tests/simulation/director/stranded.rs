//! Cuts one node and all routers off from the rest of the cluster. The node accepts writes until its lease ends, and its
//! ranges fail over without them. Its links heal before those of the routers, so the replicas receive the effects of
//! the old epoch before a retry can use the same sequence numbers in the new one.

use super::Director;
use crate::{hosts::HostId, net::RETRANSMIT_MS, strike::both_ways, world::World};

impl Director {
    pub(super) fn strand(&mut self, world: &World) {
        let nodes: Vec<HostId> = world.nodes.iter().map(|node| node.host).collect();
        let routers: Vec<HostId> = world.routers.iter().map(|router| router.host).collect();
        let stranded = self.any(&nodes);
        let others: Vec<HostId> =
            nodes.into_iter().filter(|host| *host != stranded).chain(world.control.host()).collect();
        let range_ms = self.lasts_ms();
        let until_ms = self.until(range_ms);
        self.cut_until(world, &both_ways(&[stranded], &others), until_ms);
        self.cut_until(world, &both_ways(&routers, &others), until_ms + RETRANSMIT_MS);
    }
}

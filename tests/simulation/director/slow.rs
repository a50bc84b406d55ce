//! Grey failures: links, processors and disks that are slow or partly broken, without a crash.

use rand::RngExt as _;

use super::{Director, Ending, LONG_MS};
use crate::{control::Control, hosts::HostId, net::TOLERATED_MS, world::World};

/// The one-way latency of most slow links, which the cluster must tolerate. `FAR_LINK_MS` is for the rare slower links.
const LINK_MS: (u64, u64) = (20, TOLERATED_MS);
const FAR_LINK_MS: (u64, u64) = (TOLERATED_MS, 800);
/// The delay before each turn of a host with a slow processor.
const LATE_MS: (u64, u64) = (5, 200);
/// The duration of a stall of a node's disk.
const SYNC_MS: (u64, u64) = (200, 10_000);
/// The duration of a disk stall in the authority, which stands in for Raft. It is short, because with real Raft a
/// longer stall would make the nodes elect another leader.
const COMMIT_MS: (u64, u64) = (200, 1_500);

impl Director {
    /// Slows one link, the links to one host, or all links between nodes. It randomly picks one or both directions, and
    /// a constant or varying latency.
    pub(super) fn slow_links(&mut self, world: &World, (one, other): (HostId, HostId)) {
        let range_ms = if self.is_one_by_one || self.random.random_bool(0.8) { LINK_MS } else { FAR_LINK_MS };
        let most = self.draw(range_ms);
        let least = if self.random.random_bool(0.5) { most } else { most / 10 };
        let nodes: Vec<HostId> = world.nodes.iter().map(|node| node.host).collect();
        let links: Vec<(HostId, HostId)> = match self.random.random_range(0..4) {
            0 => nodes.iter().flat_map(|from| nodes.iter().map(|to| (*from, *to))).collect(),
            1 => nodes.iter().map(|from| (*from, one)).collect(),
            _ => vec![(one, other)],
        };
        let is_both_ways = self.random.random_bool(0.5);
        let back = links.iter().filter(|_| is_both_ways).map(|(from, to)| (*to, *from));
        let until_ms = self.until(LONG_MS);
        for (from, to) in links.iter().copied().chain(back).filter(|(from, to)| from != to) {
            world.net.set_latency(from, to, Some((least, most)));
            self.endings.push((until_ms, Ending::RestoreLink(from, to)));
        }
    }

    /// Slows a host's processor, as if other processes kept it busy.
    pub(super) fn slow_processor(&mut self, world: &mut World, host: HostId) {
        let late_ms = self.draw(LATE_MS);
        world.hosts.set_late_ms(host, late_ms);
        self.later(LONG_MS, Ending::RestoreProcessor(host));
    }

    /// Cuts all links to a host, or all links from it.
    pub(super) fn deafen(&mut self, world: &World, host: HostId) {
        let others = world.all_hosts().into_iter().filter(|other| *other != host);
        let is_deaf = self.random.random_bool(0.5);
        let directions = others.map(|other| if is_deaf { (other, host) } else { (host, other) });
        self.cut(world, &directions.collect::<Vec<_>>());
    }

    /// Stalls the disk of a random node, or of the authority.
    pub(super) fn slow_disk(&mut self, world: &World) {
        let disk = world.control.host().is_none().then(|| self.random.random_range(0..world.nodes.len()));
        set_stalled(world, disk, true);
        self.later(if disk.is_some() { SYNC_MS } else { COMMIT_MS }, Ending::UnstallDisk(disk));
    }
}

pub(super) fn set_stalled(world: &World, disk: Option<usize>, is_stalled: bool) {
    match (&world.control, disk) {
        (Control::Authority(authority, _), _) => authority.set_stalled(is_stalled),
        (Control::Members(_), Some(at)) => world.nodes[at].disk.set_stalled(is_stalled),
        (Control::Members(_), None) => {}
    }
}

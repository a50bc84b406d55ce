//! Adds the links to the cluster status, and tells a node that is down from one that is starting, or that only this router
//! cannot reach.

use ringhold_model::{NodeId, wire::LinkReport};

use crate::endpoints::cluster::response::{ClusterLink, ClusterResponse};

/// Another node must have reached a node this many milliseconds after the router last did. After a crash, the two differ by
/// up to one probe and the wait for the reports.
const LEAD_MIN_MS: u64 = 2_500;

impl ClusterResponse {
    /// Adds the router's `own` links and those that the nodes have reported.
    pub(crate) fn with_links(mut self, own: &[LinkReport], reports: &[(NodeId, Option<Vec<LinkReport>>)]) -> Self {
        let of_nodes =
            || reports.iter().flat_map(|(from, links)| links.iter().flatten().map(|link| (Some(from.0), link)));
        let is_cut_off = |here: &&LinkReport| {
            let mut elsewhere = of_nodes().filter(|(_, link)| link.node == here.node && link.round_trip_us.is_some());
            self.nodes.iter().any(|node| node.id == here.node.0 && !node.is_alive)
                && elsewhere.any(|(_, link)| link.silent_ms + LEAD_MIN_MS < here.silent_ms)
        };
        self.unreachable_from_router = own.iter().filter(is_cut_off).map(|link| link.node.0).collect();
        let responds = |id: &u64| reports.iter().any(|(node, links)| node.0 == *id && links.is_some());
        let down = self.nodes.iter().filter(|node| node.state == "down").map(|node| node.id);
        self.starting = down.filter(responds).collect();
        let row = |(from, link): (Option<u64>, &LinkReport)| ClusterLink {
            from,
            to: link.node.0,
            round_trip_ms: link.round_trip_us.map(|micros| micros as f64 / 1_000.0),
        };
        self.links = own.iter().map(|link| (None, link)).chain(of_nodes()).map(row).collect();
        self
    }
}

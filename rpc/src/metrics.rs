//! The Prometheus metrics that nodes and routers have in common.

use std::sync::atomic::AtomicU64;

use prometheus_client::{
    metrics::{counter::ConstCounter, family::Family, gauge::Gauge},
    registry::{Registry, Unit},
};

use crate::{log_drops, probes::Probes};

type Peer = [(&'static str, u64); 1];

/// Registers the current state of this process's links and of its log.
pub fn register(registry: &mut Registry, probes: &Probes) {
    let (reachable, round_trips) = (Family::<Peer, Gauge>::default(), Family::<Peer, Gauge<f64, AtomicU64>>::default());
    for link in probes.links() {
        let peer = [("peer", link.node.0)];
        reachable.get_or_create(&peer).set(link.round_trip_us.is_some().into());
        if let Some(micros) = link.round_trip_us {
            round_trips.get_or_create(&peer).set(micros as f64 / 1e6);
        }
    }
    registry.register("ringhold_peer_reachable", "1 if the node responded to this process's last probe", reachable);
    let help = "Mean round trip of this process's recent probes of the node";
    registry.register_with_unit("ringhold_peer_round_trip", help, Unit::Seconds, round_trips);
    let help = "Log lines dropped because standard error did not keep up";
    registry.register("ringhold_log_lines_dropped", help, ConstCounter::new(log_drops::total()));
}

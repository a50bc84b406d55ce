//! Warnings about reservations that the nodes cannot keep in full.

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Reservation},
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::{NodeStats, SpaceStats},
};

use super::Cache;

/// One of a node's two limits.
struct Limit {
    name: &'static str,
    max: u64,
    reserved: fn(&Reservation) -> u64,
    /// The amount that a node holds of a namespace, replicas included.
    held: fn(&SpaceStats) -> u64,
}

impl Cache {
    /// One warning for each limit that wins over the reservations.
    pub fn reservation_warnings(&self, nodes: &[(NodeId, Option<NodeStats>)]) -> Vec<String> {
        let view = self.dispatcher.view.load();
        let overbookings = view.state.overbookings().into_iter();
        let overbooked = overbookings.map(|overbooking| format!("reserved items can be evicted: {overbooking}"));
        let (config, _) = view.state.config_of(view.namespace(DEFAULT_NAMESPACE).unwrap_or_default(), Backend::Memory);
        let limits = [
            Limit {
                name: "max_memory",
                max: config.max_memory,
                reserved: |reservation| reservation.memory,
                held: |space| space.bytes + space.copy_bytes,
            },
            Limit {
                name: "max_items",
                max: config.max_items,
                reserved: |reservation| reservation.items,
                held: |space| space.items + space.copy_items,
            },
        ];
        overbooked.chain(limits.iter().filter_map(|limit| limit.filled(&view.state, nodes))).collect()
    }
}

impl Limit {
    /// A namespace that reserves only items can fill half of the memory, and the other way round. Admission cannot foresee that.
    fn filled(&self, state: &ClusterState, nodes: &[(NodeId, Option<NodeStats>)]) -> Option<String> {
        // The nodes evict down to half of the limit, so the warning has to begin a little below it.
        let threshold = self.max / 2 - self.max / 40;
        let is_filled = |stats: &NodeStats| {
            let in_memory = stats.spaces.iter().filter(|space| space.backend == Backend::Memory);
            let (mut sum, mut has_unforeseen) = (0, false);
            for (space, reservation) in
                in_memory.filter_map(|space| Some((space, state.reservations.get(&space.namespace)?)))
            {
                sum += (self.held)(space);
                has_unforeseen |= (self.reserved)(reservation) == 0 && (self.held)(space) > 0;
            }
            self.max != 0 && has_unforeseen && sum >= threshold
        };
        let (node, _) = nodes.iter().find(|(_, stats)| stats.as_ref().is_some_and(is_filled))?;
        let name = self.name;
        Some(format!(
            "reserved items can be evicted: namespaces with reservations fill half of {name} on node {node}; raise {name} or add nodes"
        ))
    }
}

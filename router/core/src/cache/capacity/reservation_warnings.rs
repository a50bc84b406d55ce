//! Warns about reservations that the nodes cannot fully honour.

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Reservation},
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::{NodeStats, SpaceStats},
};

use crate::cache::Cache;

/// A node's `max_items` or `max_memory` limit.
struct Limit {
    name: &'static str,
    max: u64,
    reserved: fn(&Reservation) -> u64,
    /// Returns the amount that a node holds of a namespace, replicas included.
    held: fn(&SpaceStats) -> u64,
}

impl Cache {
    /// Returns one warning for each limit that can force the eviction of reserved items.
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
    /// Returns a warning if namespaces with reservations fill half of this limit on some node, beyond which their items
    /// are no longer protected. The check at reservation time cannot prevent this: a namespace that reserves only items
    /// may use any amount of memory, and vice versa.
    fn filled(&self, state: &ClusterState, nodes: &[(NodeId, Option<NodeStats>)]) -> Option<String> {
        // Nodes evict reserved items as soon as those use more than half of the limit. Their usage therefore hovers
        // around half, and the warning must start slightly below that.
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

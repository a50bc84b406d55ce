//! Warns when `max_items` is reached while most memory is free, because the resulting evictions would otherwise be
//! puzzling.

use ringhold_model::{
    NamespaceId, NodeId,
    cluster::Field,
    config::Backend,
    key::DEFAULT_NAMESPACE,
    stats::Room,
    wire::{NodeStats, SpaceStats},
};

use crate::cache::Cache;

impl Cache {
    /// Returns a warning if a node is limited by `max_items` although it has much free memory, and another if the same
    /// holds for the namespace's own limits.
    pub fn warnings(&self, nodes: &[(NodeId, Option<NodeStats>)], namespace: Option<NamespaceId>) -> Vec<String> {
        let view = self.dispatcher.view.load();
        let default = view.namespace(DEFAULT_NAMESPACE).unwrap_or_default();
        let (limits, _) = view.state.config_of(default, Backend::Memory);
        let whole = |stats: &NodeStats| Room {
            items: stats.total_records,
            bytes: stats.total_bytes,
            max_items: limits.max_items,
            max_bytes: limits.max_memory,
        };
        let first = |room: &dyn Fn(&NodeStats) -> Option<Room>| {
            let mut rooms = nodes.iter().filter_map(|(node, stats)| Some((node, room(stats.as_ref()?)?)));
            rooms.find(|(_, room)| room.is_short_of_items())
        };
        let mut warnings = Vec::new();
        warnings.extend(first(&|stats| Some(whole(stats))).map(|(node, room)| format!("node {node} is {room}")));
        let has_own = |id: &NamespaceId| *id != default && view.state.sets(*id, Backend::Memory, Field::MaxItems);
        if let Some(id) = namespace.filter(has_own) {
            let own = |stats: &NodeStats| {
                stats.spaces.iter().find(|space| (space.namespace, space.backend) == (id, Backend::Memory)).map(room_of)
            };
            warnings.extend(first(&own).map(|(node, room)| format!("the namespace is {room} on node {node}")));
        }
        warnings
    }
}

fn room_of(space: &SpaceStats) -> Room {
    Room {
        items: space.items + space.copy_items,
        bytes: space.bytes + space.copy_bytes,
        max_items: space.max_items,
        max_bytes: space.max_memory,
    }
}

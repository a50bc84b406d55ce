//! Maintenance mode, in which the cluster expects nodes to stop and to return.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::state::ClusterState;
use crate::ids::{Incarnation, NodeId};

/// The state of maintenance mode while it is on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    /// The seconds until the mode ends. The leader counts them down, so time without a leader does not count.
    pub seconds_left: u32,
    /// The log index of the entry that last changed `seconds_left`.
    pub counted_at: u64,
    /// The incarnations that are stopping or have stopped with all their replicas saved.
    pub(super) saving: BTreeMap<NodeId, Incarnation>,
}

impl Maintenance {
    /// The duration for a request that names none.
    pub const DEFAULT_SECONDS: u32 = 3_600;
}

impl ClusterState {
    /// Returns whether a stopping node saves all its replicas, so that they need no evacuation.
    pub fn saves_replicas(&self, id: NodeId) -> bool {
        let saving = self.maintenance.as_ref().and_then(|maintenance| maintenance.saving.get(&id));
        saving.is_some() && saving == self.nodes.get(&id).and_then(|node| node.incarnation.as_ref())
    }
}

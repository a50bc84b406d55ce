//! Lets restarted nodes learn from the leader which other members are there (rule C10).

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, RangeRecord},
};
use serde::{Deserialize, Serialize};

use crate::{lease::Leases, leasing::now_ms};

/// Other restarted nodes rely on a node for this many milliseconds after its last request.
const RELIED_ON_MS: u64 = 1_500;

/// The leader keeps a node's ranges for this many milliseconds after its last request, which covers the commit of its start.
const AWAITED_MS: u64 = 10_000;

/// The body of `Method::Presence`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct PresenceRequest {
    /// The caller's boot count.
    pub(crate) boot: u64,
    /// The milliseconds since the caller's process began.
    pub(crate) uptime_ms: u64,
    /// False if the caller's start may fail, so that nobody should rely on it.
    pub(crate) can_start: bool,
}

/// The nodes that are there, as the leader sees them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Presence {
    /// The leader's applied index. In an older state, a serving node may still be listed in ranges that it has left.
    pub(crate) applied: u64,
    /// The nodes that have renewed their lease since the caller's process began.
    pub(crate) serving: BTreeSet<NodeId>,
    /// The restarted nodes that have not started yet.
    returned: BTreeSet<NodeId>,
}

impl Presence {
    /// Returns whether a member has the range in memory.
    pub(crate) fn is_served(&self, record: &RangeRecord) -> bool {
        record.in_sync.iter().any(|member| self.serving.contains(&member.node))
    }

    pub(crate) fn has_returned(&self, node: NodeId) -> bool {
        self.returned.contains(&node)
    }

    /// Returns the members that `me` must wait for before it may leave the range.
    pub(crate) fn awaited(&self, record: &RangeRecord, me: NodeId) -> impl Iterator<Item = NodeId> {
        let members = record.in_sync.iter().map(|member| member.node);
        members.filter(move |node| *node != me && !self.has_returned(*node) && !self.is_served(record))
    }
}

/// The last request of each restarted node to this leader: the node's boot count, and the time on the lease clock.
#[derive(Default)]
pub(crate) struct Returns(Mutex<BTreeMap<NodeId, (u64, u64)>>);

impl Returns {
    /// Records a node's request, and responds to it.
    pub(crate) fn respond(
        &self,
        node: NodeId,
        request: PresenceRequest,
        state: &ClusterState,
        leases: &Leases,
    ) -> Presence {
        if request.can_start {
            self.0.lock().insert(node, (request.boot, now_ms()));
        }
        // A lease outlasts a crash, so an older renewal may come from a node that died together with the caller.
        let serving = leases
            .nodes
            .iter()
            .filter(|(id, standing)| **id != node && standing.holds && standing.since_ms < request.uptime_ms);
        Presence {
            applied: state.applied,
            serving: serving.map(|(id, _)| *id).collect(),
            returned: self.within(RELIED_ON_MS, state),
        }
    }

    /// Returns the restarted nodes whose ranges must not be reset.
    pub(crate) fn awaited(&self, state: &ClusterState) -> BTreeSet<NodeId> {
        self.within(AWAITED_MS, state)
    }

    fn within(&self, age_ms: u64, state: &ClusterState) -> BTreeSet<NodeId> {
        let mut returns = self.0.lock();
        returns.retain(|id, (boot, _)| state.nodes.get(id).is_some_and(|node| node.boot < *boot));
        returns.iter().filter(|(_, (_, at_ms))| now_ms() < at_ms + age_ms).map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{MembershipId, cluster::Member};

    use super::*;

    fn awaited(members: &[u64], serving: &[u64], returned: &[u64]) -> Vec<u64> {
        let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
        let in_sync = members.iter().map(|id| Member { node: NodeId(*id), membership: MembershipId(1) }).collect();
        let presence = Presence { applied: 0, serving: ids(serving), returned: ids(returned) };
        presence.awaited(&RangeRecord { in_sync, ..RangeRecord::default() }, NodeId(1)).map(|id| id.0).collect()
    }

    #[test]
    fn a_node_waits_unless_one_member_serves_or_all_have_returned() {
        assert_eq!(awaited(&[1], &[], &[]), [0; 0]);
        assert_eq!(awaited(&[1, 2], &[3], &[4]), [2]);
        assert_eq!(awaited(&[1, 2, 3], &[2], &[]), [0; 0]);
        assert_eq!(awaited(&[1, 2, 3], &[], &[2]), [3]);
        assert_eq!(awaited(&[1, 2, 3], &[], &[2, 3]), [0; 0]);
    }
}

//! The ranges that a stopping node still has to hand over, and those that would be lost if it exited now.

use std::{collections::BTreeSet, fmt};

use ringhold_model::{
    NodeId, RangeId,
    cluster::{ClusterState, RangeRecord},
};

use super::peers::Status;

/// Counts the ranges in which this node cannot retire its replica yet, by reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Burden {
    /// Ranges whose primary is this node, and that another member can take over.
    primaries: usize,
    /// Ranges whose primary is this node, and whose other members are all stopping or down.
    last_replicas: usize,
    /// Ranges whose primary is another stopping node. This node inherits them if that node exits without handing them
    /// over.
    of_stopping: usize,
    /// Ranges whose primary seems to be down.
    of_down: usize,
}

impl Burden {
    pub(super) const NONE: Self = Self { primaries: 0, last_replicas: 0, of_stopping: 0, of_down: 0 };

    pub(super) fn of(state: &ClusterState, me: NodeId, status: impl Fn(NodeId) -> Status) -> Self {
        let mut burden = Self::NONE;
        for (_, record) in replicas(state, me) {
            match record.primary.filter(|primary| *primary != me).map(&status) {
                None if has_successor(record, me, &status) => burden.primaries += 1,
                None => burden.last_replicas += 1,
                Some(Status::Staying) => {}
                Some(Status::Stopping) => burden.of_stopping += 1,
                Some(Status::WithoutLease | Status::Down) => burden.of_down += 1,
            }
        }
        burden
    }

    /// Returns the part that remains for a node that saves all its replicas.
    pub(super) const fn primaries_only(self) -> Self {
        Self { primaries: self.primaries, ..Self::NONE }
    }

    /// Returns whether all remaining ranges are waiting for other stopping nodes to hand them over.
    pub(super) fn depends_on_stopping_nodes_only(self) -> bool {
        self.of_stopping > 0 && Self { of_stopping: 0, ..self } == Self::NONE
    }
}

impl fmt::Display for Burden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { primaries, last_replicas, of_stopping, of_down } = self;
        let others = of_stopping + of_down;
        write!(
            f,
            "{primaries} ranges to hand over, {last_replicas} to be copied first, {others} whose primary is down or stopping"
        )
    }
}

/// Returns the ranges that this node holds and that have no replica on a node that stays.
pub(super) fn last_replicas(state: &ClusterState, me: NodeId, status: impl Fn(NodeId) -> Status) -> BTreeSet<RangeId> {
    replicas(state, me).filter(|(_, record)| !has_successor(record, me, &status)).map(|(range, _)| range).collect()
}

pub(super) fn holds_replicas(state: &ClusterState, node: NodeId) -> bool {
    replicas(state, node).next().is_some()
}

/// Returns the ranges in which `node` is an in-sync member.
pub(super) fn replicas(state: &ClusterState, node: NodeId) -> impl Iterator<Item = (RangeId, &RangeRecord)> {
    let ranges = (0..=u16::MAX).map(RangeId).zip(&state.ranges);
    ranges.filter(move |(_, record)| record.in_sync.iter().any(|member| member.node == node))
}

fn has_successor(record: &RangeRecord, me: NodeId, status: impl Fn(NodeId) -> Status) -> bool {
    record.in_sync.iter().any(|member| member.node != me && status(member.node) == Status::Staying)
}

#[cfg(test)]
mod tests {
    use ringhold_model::{MembershipId, cluster::Member};

    use super::*;

    #[test]
    fn a_replica_is_a_burden_until_its_primary_is_a_node_that_stays() {
        let status = |id: NodeId| match id.0 {
            3 => Status::Down,
            4 => Status::Stopping,
            _ => Status::Staying,
        };
        // Each case lists a range's in-sync members (primary first), the expected `Burden` of node 1, and whether node
        // 1 has the last replica.
        for (in_sync, [primaries, last, of_stopping, of_down], is_last) in [
            (&[1, 2][..], [1, 0, 0, 0], false),
            (&[1, 3, 2], [1, 0, 0, 0], false),
            (&[1], [0, 1, 0, 0], true),
            (&[1, 3], [0, 1, 0, 0], true),
            (&[1, 4], [0, 1, 0, 0], true),
            (&[2, 1], [0, 0, 0, 0], false),
            (&[4, 1], [0, 0, 1, 0], true),
            (&[3, 1], [0, 0, 0, 1], true),
            (&[3, 1, 2], [0, 0, 0, 1], false),
            (&[3, 4], [0, 0, 0, 0], false),
        ] {
            let member = |id: &u64| Member { node: NodeId(*id), membership: MembershipId(1) };
            let mut state = ClusterState::default();
            state.ranges.push(RangeRecord {
                primary: Some(NodeId(in_sync[0])),
                in_sync: in_sync.iter().map(member).collect(),
                ..RangeRecord::default()
            });
            let expected = Burden { primaries, last_replicas: last, of_stopping, of_down };
            assert_eq!(Burden::of(&state, NodeId(1), status), expected, "{in_sync:?}");
            assert_eq!(!last_replicas(&state, NodeId(1), status).is_empty(), is_last, "{in_sync:?}");
        }
    }
}

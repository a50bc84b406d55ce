//! Decides when a node with an empty data folder may replace the node that is registered at its address.
//!
//! Usually both are the same machine. But where addresses are assigned dynamically, the registered node may be starting
//! elsewhere, with saved ranges that its replacement would destroy.

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, RangeRecord, Rejection},
};

use super::standing::Leases;

/// The milliseconds that a running node gets to announce its new address to the leader.
const ANNOUNCE_MS: u64 = 5_000;

/// The attempts of a new node to replace a registered one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replacement {
    /// The registered node.
    pub(crate) node: NodeId,
    /// Whether that node has announced another address than its registered one.
    pub(crate) has_moved: bool,
    /// The milliseconds since the first attempt.
    pub(crate) waited_ms: u64,
}

/// Rejects a replacement for now if it could destroy data. The new node retries.
pub(crate) fn check_replacement(
    replacement: Replacement,
    leases: &Leases,
    state: &ClusterState,
) -> Result<(), Rejection> {
    let Replacement { node, has_moved, waited_ms } = replacement;
    let refuse = |why: &str| Err(Rejection::BadNode(format!("its address is registered for node {node}, which {why}")));
    if leases.may_hold(node) {
        return refuse("may still be running");
    }
    // A lease outlasts its node, so another member counts only if it has renewed its own since then.
    let is_outlived_by = |other: NodeId| {
        leases.stays(other) && leases.down_ms(node).is_none_or(|down_ms| leases.nodes[&other].since_ms <= down_ms)
    };
    let is_endangered = |record: &&RangeRecord| {
        record.in_sync.iter().any(|member| member.node == node)
            && !record.in_sync.iter().any(|member| is_outlived_by(member.node))
    };
    let most_members = state.ranges.iter().filter(is_endangered).map(|record| record.in_sync.len()).max();
    match most_members {
        _ if has_moved && (most_members.is_some() || waited_ms < ANNOUNCE_MS) => {
            refuse("is starting at another address")
        }
        // Either of the absent members may be the one that has lost its folder.
        Some(2..) => {
            refuse("shares ranges with other nodes that are down; start those nodes, or remove the ones that are lost")
        }
        Some(_) if waited_ms < ANNOUNCE_MS => {
            refuse("has the last replica of some ranges, and gets a few seconds to return")
        }
        _ => Ok(()),
    }
}

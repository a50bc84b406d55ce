//! Identifies the commands that remove a node from its ranges without its consent. The node's lease must end before
//! such a command is proposed, and must not be renewed until it is applied (rules L1, L4 and L9).
//!
//! These commands do not need that wait:
//!
//! - `Handover`, because the new primary needs the old primary's promise (rule C2).
//! - `Removed`, because the replica has itself declared that it no longer serves (rule C3).
//! - `CancelPending` and `CancelMoves`, because a pending replica serves nothing.
//! - `NodeStart`, because the lock on the data folder proves that the previous incarnation is dead.

use std::collections::BTreeSet;

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Command, NodeState},
};

/// Returns the nodes that `command` would remove from ranges without their consent, if it were applied to `state`.
pub fn taken_from(command: &Command, state: &ClusterState) -> BTreeSet<NodeId> {
    match command.plain() {
        Command::NodeDown { node, .. } | Command::RemoveNode { node, .. } | Command::RemoveReplaced { node, .. } => {
            BTreeSet::from([*node])
        }
        Command::Exclude { changes } => changes.iter().map(|change| change.member.node).collect(),
        Command::Reset { restarts } => {
            let records = restarts.iter().filter_map(|step| state.range(step.range));
            records.flat_map(|record| &record.in_sync).map(|member| member.node).collect()
        }
        Command::Register { birth, addresses, .. } => replaced(state, *birth, &addresses.rpc),
        _ => BTreeSet::new(),
    }
}

/// Returns the nodes that a registering node replaces: those that have the same address but another data folder.
fn replaced(state: &ClusterState, birth: u64, rpc: &str) -> BTreeSet<NodeId> {
    if state.nodes.values().any(|node| node.birth == birth) {
        return BTreeSet::new();
    }
    let lives_there = state.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone && node.addresses.rpc == rpc);
    lives_there.map(|(id, _)| *id).collect()
}

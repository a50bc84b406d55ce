//! Reduces a cluster state to a single node.

use ringhold_model::{
    NodeId,
    cluster::{
        ClusterState, Command, Node, NodeState, Outcome, Proposal, Rejection, RequestId, ValueKey, ValueKeys,
        WEIGHT_PLAIN,
    },
};

/// Restarts the node `id` with the boot count `boot`, and removes all other nodes. It applies ordinary commands, so
/// that their ranges are handled as in a running cluster. All data in memory is lost, including that of `id`.
pub(super) fn remove_other_nodes(state: &mut ClusterState, id: NodeId, boot: u64) -> Result<(), Rejection> {
    let node = state.nodes.get(&id).ok_or(Rejection::UnknownNode(id))?;
    let start = Command::NodeStart {
        node: id,
        birth: node.birth,
        boot,
        addresses: node.addresses.clone(),
        zone: node.zone.clone(),
        weight: if node.weight == 0 { WEIGHT_PLAIN } else { node.weight },
    };
    let (is_leaving, is_idle) = (node.state == NodeState::Leaving, node.set_weight == Some(0));
    // `NodeStart` is rejected if the node's encryption keys do not match the cluster's, so first record the keys that
    // are in use. The real process reports its own keys when it starts.
    if let Some(keys) = keys_in_use(state) {
        let reported = Command::NoteValueKeys { node: id, birth: node.birth, keys: ValueKeys { boot, keys } };
        apply(state, reported)?;
    }
    apply(state, start)?;
    if is_leaving {
        apply(state, Command::Drain { node: id, cancel: true })?;
    }
    if is_idle {
        apply(state, Command::SetWeight { node: id, weight: None })?;
    }
    let others = state.nodes.iter().filter(|(other, node)| **other != id && node.state != NodeState::Gone);
    for other in others.map(|(other, _)| *other).collect::<Vec<_>>() {
        apply(state, Command::RemoveNode { node: other, force: true })?;
    }
    Ok(())
}

/// Returns the encryption keys of any node that was running. They are compatible with those of all other nodes.
fn keys_in_use(state: &ClusterState) -> Option<Vec<ValueKey>> {
    let reported =
        |(id, node): (&NodeId, &Node)| state.value_keys.get(id).filter(|reported| reported.boot == node.boot);
    state.nodes.iter().filter_map(reported).map(|reported| reported.keys.clone()).find(|keys| !keys.is_empty())
}

pub(super) fn apply(state: &mut ClusterState, command: Command) -> Outcome {
    state.apply(state.applied + 1, &Proposal { request: RequestId::default(), command })
}

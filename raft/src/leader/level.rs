//! Raises the cluster's feature level when the last node has been upgraded.

use ringhold_model::{
    FeatureLevel,
    cluster::{ClusterState, Command, NodeState},
};

use crate::leasing::Levels;

/// Returns the command that raises the feature level to the highest one that all nodes support, if that is above the
/// current level.
///
/// A node that is down counts too, because it may return with its old release. A node that has never started does not
/// count, so a new cluster begins at the level of its first leader.
pub(super) fn rise(state: &ClusterState, known: &Levels, level_max: FeatureLevel) -> Option<Command> {
    let mut level = level_max.min(FeatureLevel::CURRENT);
    let mut nodes = Vec::new();
    for (id, node) in state.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone) {
        let Some(incarnation) = node.incarnation else { continue };
        let (run, of_node) = known.get(id).filter(|(run, _)| incarnation == *run)?;
        level = level.min(*of_node);
        nodes.push((*id, *run));
    }
    (level > state.level).then_some(Command::RaiseLevel { level, nodes })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ringhold_model::{
        Incarnation, NodeId,
        cluster::{Addresses, Node},
    };

    use super::*;

    fn state() -> ClusterState {
        let node = |id: u64, state| {
            let node = Node {
                birth: id,
                boot: 1,
                incarnation: Some(Incarnation(10 + id)),
                addresses: Addresses::default(),
                zone: String::new(),
                weight: 100,
                state,
                touched_at: 0,
                set_weight: None,
            };
            (NodeId(id), node)
        };
        let mut nodes = [1, 2, 3, 4].map(|id| node(id, NodeState::Active));
        (nodes[1].1.state, nodes[2].1.state) = (NodeState::Leaving, NodeState::Gone);
        nodes[3].1.incarnation = None;
        let mut state = ClusterState::default();
        state.nodes = BTreeMap::from(nodes);
        state
    }

    fn known(levels: &[(u64, u64, u8)]) -> Levels {
        levels.iter().map(|(id, run, level)| (NodeId(*id), (Incarnation(*run), FeatureLevel(*level)))).collect()
    }

    #[test]
    fn the_level_rises_when_every_node_that_is_not_gone_can_do_more() {
        let rise = |state: &ClusterState, known: &Levels| rise(state, known, FeatureLevel::CURRENT);
        let mut state = state();
        let nodes = vec![(NodeId(1), Incarnation(11)), (NodeId(2), Incarnation(12))];
        let raised = |level| Some(Command::RaiseLevel { level, nodes: nodes.clone() });
        assert_eq!(rise(&state, &known(&[(1, 11, 1), (2, 12, 1)])), raised(FeatureLevel(1)));
        let newest = raised(FeatureLevel::CURRENT);
        assert_eq!(rise(&state, &known(&[(1, 11, 9), (2, 12, 9)])), newest, "no more than this program knows");
        for (why, levels) in [
            ("one is old", known(&[(1, 11, 1), (2, 12, 0)])),
            ("one was not heard", known(&[(1, 11, 1)])),
            ("one has started again since", known(&[(1, 11, 1), (2, 2, 1)])),
        ] {
            assert_eq!(rise(&state, &levels), None, "{why}");
        }
        state.level = FeatureLevel(1);
        assert_eq!(rise(&state, &known(&[(1, 11, 1), (2, 12, 1)])), None, "it is there already");
    }
}

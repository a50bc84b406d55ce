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
/// count, so a new cluster begins at the level of its first leader. Once a new cluster `has_waited` for its founders, neither does one
/// that has not reported its level.
pub(super) fn rise(state: &ClusterState, known: &Levels, level_max: FeatureLevel, has_waited: bool) -> Option<Command> {
    let mut level = level_max.min(FeatureLevel::CURRENT);
    let mut nodes = Vec::new();
    for (id, node) in state.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone) {
        let Some(incarnation) = node.incarnation else { continue };
        match known.get(id).filter(|(run, _)| incarnation == *run) {
            Some((_, of_node)) => level = level.min(*of_node),
            None if has_waited && state.plan.is_none() => {}
            None => return None,
        }
        nodes.push((*id, incarnation));
    }
    (level > state.level).then_some(Command::RaiseLevel { level, nodes })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ringhold_model::{
        Incarnation, NodeId,
        cluster::{Addresses, Node, Plan},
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
        let rise = |state: &ClusterState, known: &Levels| rise(state, known, FeatureLevel::CURRENT, false);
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

    #[test]
    fn a_silent_node_is_left_out_only_of_a_new_cluster_that_has_waited() {
        let (mut state, known) = (state(), known(&[(1, 11, 1)]));
        let nodes = vec![(NodeId(1), Incarnation(11)), (NodeId(2), Incarnation(12))];
        let raised = Command::RaiseLevel { level: FeatureLevel(1), nodes };
        assert_eq!(rise(&state, &known, FeatureLevel::CURRENT, true), Some(raised));
        state.plan = Some(Plan { id: 1, owners: Vec::new(), absent: [].into() });
        assert_eq!(rise(&state, &known, FeatureLevel::CURRENT, true), None);
    }
}

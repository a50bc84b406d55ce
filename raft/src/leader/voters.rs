//! Pure functions that choose the next change to the Raft membership, so that it follows the nodes in the cluster
//! state.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, NodeState},
};

/// The Raft membership as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Members {
    /// The voters. During joint consensus, this is the new set.
    pub(super) voters: BTreeSet<NodeId>,
    /// The members that receive the log but are not in `voters`.
    pub(super) learners: BTreeSet<NodeId>,
    /// Whether the membership is in joint consensus, because a change is in progress or was interrupted.
    pub(super) is_joint: bool,
    /// The learners and voters that are alive, are not stopping, and have nearly the whole log.
    pub(super) caught_up: BTreeSet<NodeId>,
    /// The voters that have been down for so long that their replicas are restored elsewhere.
    pub(super) absent: BTreeSet<NodeId>,
    /// The voters that have reported that they are shutting down. They may have exited since.
    pub(super) stopping: BTreeSet<NodeId>,
    /// The voters that certainly hold no lease.
    pub(super) down: BTreeSet<NodeId>,
    /// The current leader.
    pub(super) leader: NodeId,
}

/// The leader's next change to the Raft membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Propose `Form` from the founding membership, because the cluster state is not initialised yet.
    Form,
    /// Start replicating the log to this node.
    AddLearner(NodeId),
    /// Make these nodes the voters, in one membership change.
    Voters(BTreeSet<NodeId>),
    /// Drop these learners, which were removed from the cluster.
    Forget(BTreeSet<NodeId>),
}

/// Returns the next step, or `None` if the membership needs no change.
///
/// Only `Gone` nodes leave the membership. A node that stays down becomes a learner, so that it gets the log when it
/// returns.
pub(super) fn next_step(state: &ClusterState, members: &Members) -> Option<Step> {
    if !state.is_formed() {
        return Some(Step::Form);
    }
    if members.is_joint {
        return Some(Step::Voters(members.voters.clone()));
    }
    let is_known = |id: &NodeId| members.voters.contains(id) || members.learners.contains(id);
    let living = |id: &NodeId| state.nodes.get(id).is_some_and(|node| node.state != NodeState::Gone);
    if let Some(id) = state.nodes.keys().find(|id| living(id) && !is_known(id)) {
        return Some(Step::AddLearner(*id));
    }
    let voters = staying_voters(state, members).or_else(|| better_voters(state, members));
    if let Some(voters) = voters.or_else(|| spread_voters(state, members)) {
        return Some(Step::Voters(voters));
    }
    let gone: BTreeSet<NodeId> = members.learners.iter().filter(|id| !living(id)).copied().collect();
    (!gone.is_empty()).then_some(Step::Forget(gone))
}

/// Moves the votes to nodes that stay if a voter stops while another one is stopping or down, because they may never
/// return. That needs three nodes that stay. In maintenance mode all nodes are expected back, so no vote moves.
fn staying_voters(state: &ClusterState, members: &Members) -> Option<BTreeSet<NodeId>> {
    let missing = &members.stopping | &members.down;
    if state.maintenance.is_some() || members.stopping.is_empty() || missing.len() < 2 {
        return None;
    }
    let is_member = |id: &NodeId| state.nodes.get(id).is_some_and(|node| node.state != NodeState::Gone);
    let mut staying: Vec<NodeId> = members.caught_up.iter().copied().filter(is_member).collect();
    let size = [members.voters.len().max(3), 3].into_iter().find(|size| staying.len() >= *size)?;
    // The leader keeps its vote. The others are chosen by zone, with present voters before learners.
    let leader = staying.extract_if(.., |id| *id == members.leader).collect();
    staying.sort_by_key(|id| !members.voters.contains(id));
    Some(choose(state, leader, staying, Vec::new(), size))
}

/// Returns a better set of 1, 3 or 5 voters, if there is one. There are never two voters, which would be less available
/// than one.
///
/// - The set grows when enough active nodes have caught up with the log.
/// - A voter that is removed, draining or absent is swapped for a caught-up learner, in one change.
/// - Without such a learner, five voters shrink to three if one is removed or absent. Three voters shrink to one,
///   preferably the leader, if one is removed and at most two active or joining nodes remain.
/// - In all other cases the voter keeps its vote.
fn better_voters(state: &ClusterState, members: &Members) -> Option<BTreeSet<NodeId>> {
    let is = |id: &NodeId, wanted: NodeState| state.nodes.get(id).is_some_and(|node| node.state == wanted);
    let active = state.nodes.values().filter(|node| node.state == NodeState::Active).count();
    let joining = state.nodes.values().filter(|node| node.state == NodeState::Joining).count();
    let kept = members.voters.iter().filter(|id| state.nodes.contains_key(id) && !is(id, NodeState::Gone));
    let (absent, present): (Vec<NodeId>, Vec<NodeId>) = kept.copied().partition(|id| members.absent.contains(id));
    let (mut leaving, mut staying): (Vec<NodeId>, Vec<NodeId>) =
        present.into_iter().partition(|id| is(id, NodeState::Leaving));
    // When the set shrinks, it keeps the leader, and prefers live voters to those that have just failed.
    staying.sort_by_key(|id| (*id != members.leader, !members.caught_up.contains(id)));
    let learners = members.learners.iter().filter(|id| members.caught_up.contains(id) && is(id, NodeState::Active));
    let mut candidates: Vec<NodeId> = learners.copied().collect();
    let now = members.voters.len();
    let wanted = match active {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    };
    let available = staying.len() + leaving.len() + candidates.len();
    let has_gone = staying.len() + leaving.len() + absent.len() < now;
    let living = staying.iter().chain(&candidates).filter(|id| members.caught_up.contains(id)).count();
    let size = if wanted > now && available >= wanted {
        wanted
    } else if available >= now {
        now
    } else if now == 5 && living >= 3 {
        // Shrink from five voters to three. The leader keeps its vote, and the other live voters become the first
        // candidates for the two remaining places, which are chosen by zone.
        let others = staying.extract_if(.., |id| *id != members.leader);
        candidates.splice(0..0, others.filter(|id| members.caught_up.contains(id)));
        3
    } else if now == 5 && has_gone && available + absent.len() >= 3 {
        3
    } else if has_gone && active + joining < 3 {
        // If the leader is not staying, the sole voter must be a live node that has caught up with the log. That node
        // becomes the next leader.
        let successor = staying.iter().find(|id| members.caught_up.contains(id));
        let stays = staying.iter().find(|id| **id == members.leader);
        return stays.or(successor).map(|id| BTreeSet::from([*id]));
    } else if available + absent.len() >= now {
        now
    } else {
        return None;
    };
    leaving.extend(absent);
    Some(choose(state, staying, candidates, leaving, size)).filter(|voters| *voters != members.voters)
}

/// Moves one vote to a zone that has at least two votes fewer than the voter's own, if there is such a pair of nodes.
///
/// A vote moves only while all voters are up, and only to an active learner that has caught up. The leader keeps its
/// vote. Each move makes the spread more even, so the moves come to an end.
fn spread_voters(state: &ClusterState, members: &Members) -> Option<BTreeSet<NodeId>> {
    if !members.voters.is_subset(&members.caught_up) {
        return None;
    }
    let votes = |id: &&NodeId| votes_in_zone_of(state, &members.voters, **id);
    let is_active = |id: &&NodeId| state.nodes.get(id).is_some_and(|node| node.state == NodeState::Active);
    let from = members.voters.iter().filter(|id| **id != members.leader).max_by_key(votes)?;
    let to = members.learners.intersection(&members.caught_up).filter(is_active).min_by_key(votes)?;
    let others = members.voters.iter().filter(|id| *id != from);
    (votes(&from) >= votes(&to) + 2).then(|| others.chain([to]).copied().collect())
}

/// Counts the voters in the zone of a node. The nodes without a zone form one zone, as they do for placement.
fn votes_in_zone_of(state: &ClusterState, voters: &BTreeSet<NodeId>, node: NodeId) -> usize {
    let zone = |id: &NodeId| state.nodes.get(id).map_or("", |node| node.zone.as_str());
    voters.iter().filter(|id| zone(id) == zone(&node)).count()
}

/// Picks `size` voters: first from `staying`, then from `candidates`, and last from `leaving`. Among the candidates,
/// the first from the zone with the fewest votes is preferred.
fn choose(
    state: &ClusterState,
    staying: Vec<NodeId>,
    mut candidates: Vec<NodeId>,
    leaving: Vec<NodeId>,
    size: usize,
) -> BTreeSet<NodeId> {
    let mut voters: BTreeSet<NodeId> = staying.into_iter().take(size).collect();
    while voters.len() < size && !candidates.is_empty() {
        let at = (0..candidates.len()).min_by_key(|at| votes_in_zone_of(state, &voters, candidates[*at])).unwrap_or(0);
        voters.insert(candidates.remove(at));
    }
    let missing = size - voters.len();
    voters.extend(leaving.into_iter().take(missing));
    voters
}

/// Returns the nodes whose log is at most `lag_max` entries behind the index `last`.
pub(super) fn caught_up(matched: &BTreeMap<u64, Option<u64>>, last: u64, lag_max: u64) -> BTreeSet<NodeId> {
    matched
        .iter()
        .filter(|(_, index)| index.is_some_and(|index| index + lag_max >= last))
        .map(|(id, _)| NodeId(*id))
        .collect()
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        ClusterId,
        cluster::{Addresses, Node},
    };

    use super::*;

    fn ids(text: &str) -> BTreeSet<NodeId> {
        text.split_whitespace().map(|id| NodeId(id.parse().unwrap())).collect()
    }

    fn state(active: &str, gone: &str) -> ClusterState {
        let node = |state| Node {
            birth: 1,
            boot: 1,
            incarnation: None,
            addresses: Addresses::default(),
            zone: String::new(),
            weight: 100,
            state,
            touched_at: 0,
            set_weight: None,
        };
        let mut state = ClusterState::default();
        state.cluster = ClusterId(1);
        state.range_bits = 4;
        state.nodes.extend(ids(active).into_iter().map(|id| (id, node(NodeState::Active))));
        state.nodes.extend(ids(gone).into_iter().map(|id| (id, node(NodeState::Gone))));
        state
    }

    fn leaving(mut state: ClusterState, ids_: &str) -> ClusterState {
        for id in ids(ids_) {
            state.nodes.get_mut(&id).unwrap().state = NodeState::Leaving;
        }
        state
    }

    fn members(voters: &str, learners: &str) -> Members {
        let (voters, learners) = (ids(voters), ids(learners));
        let caught_up = voters.union(&learners).copied().collect();
        let leader = voters.first().copied().unwrap_or_default();
        Members { voters, learners, caught_up, leader, ..Members::default() }
    }

    #[test]
    fn votes_leave_stopping_nodes_only_if_two_voters_are_missing_and_three_nodes_stay() {
        let table = [
            ("one stops", "6", "5", "", None),
            ("two have crashed", "6", "", "4 5", None),
            ("two stop", "", "4 5", "", Some("1 2 3")),
            ("one stops, and one is down", "", "1", "3", Some("2 4 5")),
            ("three of six stop", "6", "1 2 3", "", Some("4 5 6")),
            ("five stay", "6 7", "4 5", "", Some("1 2 3 6 7")),
            ("only two stay", "", "3 4 5", "", None),
        ];
        for (name, learners, stopping, down, expected) in table {
            let mut state = state(&format!("1 2 3 4 5 {learners}"), "");
            let mut members = Members { stopping: ids(stopping), down: ids(down), ..members("1 2 3 4 5", learners) };
            members.caught_up = &members.caught_up - &(&members.stopping | &members.down);
            assert_eq!(next_step(&state, &members), expected.map(|voters| Step::Voters(ids(voters))), "{name}");
            state.maintenance = Some(ringhold_model::cluster::Maintenance::default());
            assert_eq!(next_step(&state, &members), None, "{name}, in maintenance");
        }
    }

    #[test]
    fn replacing_a_wiped_voter_does_not_leave_a_single_voter_meanwhile() {
        let mut state = state("1 2 4", "3");
        state.nodes.get_mut(&NodeId(4)).unwrap().state = NodeState::Joining;
        assert_eq!(next_step(&state, &members("1 2 3", "4")), None);
    }

    #[test]
    fn the_membership_follows_the_nodes() {
        let voters = |text: &str| Some(Step::Voters(ids(text)));
        let table = [
            ("nothing to do", state("1 2 3", ""), members("1 2 3", ""), None),
            ("a second node only learns", state("1 2", ""), members("1", "2"), None),
            ("a third makes three voters", state("1 2 3", ""), members("1", "2 3"), voters("1 2 3")),
            ("a fourth only learns", state("1 2 3 4", ""), members("1 2 3", "4"), None),
            ("a fifth makes five", state("1 2 3 4 5", ""), members("1 2 3", "4 5"), voters("1 2 3 4 5")),
            (
                "an unknown node gets the log",
                state("1 2 3 4", ""),
                members("1 2 3", ""),
                Some(Step::AddLearner(NodeId(4))),
            ),
            ("a gone voter is swapped", state("1 2 4", "3"), members("1 2 3", "4"), voters("1 2 4")),
            ("none to swap, so it stays", state("1 2 3 4", "5 6"), members("1 2 3 5 6", "4"), voters("1 2 3")),
            ("two are left, so one votes", state("1 2", "3"), members("1 2 3", ""), voters("1")),
            ("two are left, and the leader is gone", state("2 3", "1"), members("1 2 3", ""), voters("2")),
            ("one is left", state("1", "2 3"), members("1 2 3", ""), voters("1")),
            ("five shrink to three", state("1 2 3 4", "5"), members("1 2 3 4 5", ""), voters("1 2 3")),
            ("a gone learner is forgotten", state("1 2 3", "4"), members("1 2 3", "4"), Some(Step::Forget(ids("4")))),
            ("one that leaves is swapped", leaving(state("1 2 3 4", ""), "2"), members("1 2 3", "4"), voters("1 3 4")),
            ("none to swap, so it serves on", leaving(state("1 2 3", ""), "2"), members("1 2 3", ""), None),
            ("the only voter leaves", leaving(state("1 2", ""), "1"), members("1", "2"), voters("2")),
            (
                "two leave, one can be swapped",
                leaving(state("1 2 3 4", ""), "1 2"),
                members("1 2 3", "4"),
                voters("1 3 4"),
            ),
            ("the gone go first", leaving(state("1 2 4", "3"), "2"), members("1 2 3", "4"), voters("1 2 4")),
            ("growing without it", leaving(state("1 2 3 4", ""), "1"), members("1", "2 3 4"), voters("2 3 4")),
        ];
        for (name, state, members, expected) in table {
            assert_eq!(next_step(&state, &members), expected, "{name}");
        }
    }

    #[test]
    fn absent_nodes_lose_their_votes_down_to_three_voters() {
        // The columns are: all nodes, voters, learners, absent nodes, nodes that have just failed, and the expected
        // voters.
        for (name, [active, voters, learners, absent, failed, expected]) in [
            ("two of five", ["1 2 3 4 5", "1 2 3 4 5", "", "2 4", "", "1 3 5"]),
            ("one of five", ["1 2 3 4 5", "1 2 3 4 5", "", "3", "", "1 2 4"]),
            ("living nodes are kept", ["1 2 3 4 5", "1 2 3 4 5", "", "5", "2", "1 3 4"]),
            ("a learner takes the vote", ["1 2 3 4 5 6", "1 2 3 4 5", "6", "2", "", "1 3 4 5 6"]),
            ("one of three is swapped", ["1 2 3 4", "1 2 3", "4", "3", "", "1 2 4"]),
            ("three stay three", ["1 2 3", "1 2 3", "", "3", "", ""]),
            ("a short failure changes nothing", ["1 2 3 4 5", "1 2 3 4 5", "", "", "4 5", ""]),
            ("one return is not enough for five", ["1 2 3 4 5", "1 2 3", "4 5", "5", "", ""]),
            ("both return", ["1 2 3 4 5", "1 2 3", "4 5", "", "", "1 2 3 4 5"]),
        ] {
            let mut members = Members { absent: ids(absent), ..members(voters, learners) };
            members.caught_up = &(&members.caught_up - &members.absent) - &ids(failed);
            assert_eq!(better_voters(&state(active, ""), &members).unwrap_or_default(), ids(expected), "{name}");
        }
    }

    #[test]
    fn a_learner_that_lags_is_not_promoted() {
        let mut members = members("1", "2 3");
        members.caught_up = ids("1 2");
        assert_eq!(better_voters(&state("1 2 3", ""), &members), None);
        let matched = BTreeMap::from([(1, Some(100)), (2, Some(89)), (3, None), (4, Some(90))]);
        assert_eq!(caught_up(&matched, 100, 10), ids("1 4"));
    }

    #[test]
    fn an_interrupted_change_is_finished_before_anything_else() {
        let mut members = members("1 2 4", "3");
        members.is_joint = true;
        assert_eq!(next_step(&state("1 2 4 5", "3"), &members), Some(Step::Voters(ids("1 2 4"))));
    }

    #[test]
    fn a_missing_voter_comes_from_another_zone_if_it_can() {
        let mut state = state("1 2 3 4", "");
        for (id, zone) in [(1, "a"), (2, "a"), (3, "b"), (4, "c")] {
            state.nodes.get_mut(&NodeId(id)).unwrap().zone = zone.to_owned();
        }
        assert_eq!(better_voters(&state, &members("1", "2 3 4")), Some(ids("1 3 4")));
    }

    #[test]
    fn the_three_voters_that_remain_of_five_are_spread_over_zones() {
        let mut state = state("1 2 3 4 5", "");
        for (id, zone) in [(1, "a"), (2, "a"), (3, "b"), (4, "c"), (5, "c")] {
            state.nodes.get_mut(&NodeId(id)).unwrap().zone = zone.to_owned();
        }
        let members = Members { absent: ids("5"), ..members("1 2 3 4 5", "") };
        assert_eq!(better_voters(&state, &members), Some(ids("1 3 4")));
    }

    /// Returns a state with one active node for each letter, which is its zone.
    fn zoned(zones: &str) -> ClusterState {
        let mut state = state(&(1..=zones.len()).map(|id| format!("{id} ")).collect::<String>(), "");
        state.nodes.values_mut().zip(zones.chars()).for_each(|(node, zone)| node.zone = zone.into());
        state
    }

    #[test]
    fn a_vote_moves_only_if_that_is_safe_and_improves_the_spread() {
        let step = |zones, lagging| {
            let mut members = members("1 2 3 4 5", "6 7");
            members.caught_up = &members.caught_up - &ids(lagging);
            next_step(&zoned(zones), &members)
        };
        assert_eq!(step("abcaabc", ""), Some(Step::Voters(ids("1 2 3 4 6"))));
        assert_eq!(step("abcaabc", "6"), Some(Step::Voters(ids("1 2 3 4 7"))));
        assert_eq!(step("abcaabc", "6 7"), None, "no learner has caught up");
        assert_eq!(step("abcaabc", "2"), None, "a voter is down");
        assert_eq!(step("abcabcc", ""), None, "the spread would not improve");
        assert_eq!(
            next_step(&leaving(zoned("abcaab"), "6"), &members("1 2 3 4 5", "6")),
            None,
            "the learner is draining"
        );
        let led_by_last = Members { leader: NodeId(5), ..members("1 2 3 4 5", "6") };
        assert_eq!(next_step(&zoned("abcaab"), &led_by_last), Some(Step::Voters(ids("1 2 3 5 6"))));
    }

    #[test]
    fn no_zone_keeps_a_majority_in_any_order_of_joining() {
        for order in 0..3_usize.pow(7) {
            let zones: String = (0..7).map(|at| ["a", "b", "c"][order / 3_usize.pow(at) % 3]).collect();
            let mut members = members("1", "");
            for joined in 2..=zones.len() {
                let state = zoned(&zones[..joined]);
                members.learners.insert(NodeId(joined as u64));
                members.caught_up.insert(NodeId(joined as u64));
                for steps in 0.. {
                    let Some(Step::Voters(voters)) = next_step(&state, &members) else { break };
                    assert!(steps < 4, "the votes of {zones} keep moving");
                    (members.learners, members.voters) = (&members.caught_up - &voters, voters);
                }
                let minority = members.voters.len() / 2;
                let places: usize = "abc".chars().map(|zone| zones[..joined].matches(zone).count().min(minority)).sum();
                let most = members.voters.iter().map(|id| votes_in_zone_of(&state, &members.voters, *id)).max();
                assert_eq!(most <= Some(minority), places >= members.voters.len(), "{joined} nodes of {zones}");
            }
        }
    }

    #[test]
    fn an_unformed_state_is_formed_first() {
        assert_eq!(next_step(&ClusterState::default(), &members("1 2 3", "")), Some(Step::Form));
    }
}

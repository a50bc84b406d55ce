//! Tests of when a node that has just joined replaces one that is missing.

use ringhold_model::{
    Incarnation, MembershipId, NodeId,
    cluster::{Command, Maintenance, Member, NodeState, Plan},
};

use super::world::{PLANNED, World};
use crate::leader::plan::Planner;

/// Returns a cluster whose plan includes the nodes 1 to 4, and which the nodes from 5 to `last` have just joined.
fn joined(last: u64) -> World {
    let mut world = World::of(last, &"12>12 23>23 34>34 41>41 ".repeat(4));
    (world.state.applied, world.state.nodes_changed_at) = (PLANNED + 1, PLANNED + 1);
    (5..=last).for_each(|id| world.node(id).incarnation = Some(Incarnation(PLANNED + 1)));
    world
}

/// Stores the plan that is due, and returns the nodes that it leaves out.
fn replan(planner: &mut Planner, world: &mut World) -> Option<Vec<u64>> {
    let Command::SetPlan { owners, absent, .. } = planner.new_plan(&world.facts())? else { unreachable!() };
    world.state.applied += 1;
    let left_out = absent.iter().map(|id| id.0).collect();
    world.state.plan = Some(Plan { id: world.state.applied, owners, absent });
    Some(left_out)
}

#[test]
fn a_newcomer_gets_exactly_the_replicas_of_a_node_that_is_down_or_stopping() {
    let troubles: [fn(&mut World); 2] = [|world| world.dies(3, 0), |world| world.standing(3).is_stopping = true];
    for trouble in troubles {
        let (mut world, mut planner) = (joined(5), Planner::default());
        let mut expected = world.state.plan.clone().unwrap().owners;
        expected.iter_mut().flatten().filter(|id| id.0 == 3).for_each(|id| *id = NodeId(5));
        trouble(&mut world);
        assert_eq!(replan(&mut planner, &mut world), Some(vec![3]));
        assert_eq!(world.state.plan.as_ref().unwrap().owners, expected);
        assert_eq!(replan(&mut planner, &mut world), None);
        assert_eq!(replan(&mut Planner::default(), &mut world), None, "a new leader keeps the plan");
    }
}

#[test]
fn a_newcomer_replaces_one_node_and_prefers_its_own_zone() {
    let (mut world, mut planner) = (joined(5), Planner::default());
    [3, 5].into_iter().for_each(|id| world.node(id).zone = "c".into());
    [1, 3].into_iter().for_each(|id| world.dies(id, 0));
    assert_eq!(replan(&mut planner, &mut world), Some(vec![3]));
    assert_eq!(replan(&mut planner, &mut world), None, "node 1 may still return");

    let mut world = joined(6);
    [1, 3].into_iter().for_each(|id| world.dies(id, 0));
    assert_eq!(replan(&mut Planner::default(), &mut world), Some(vec![1, 3]));
}

#[test]
fn a_join_waits_until_every_node_has_renewed_or_lost_its_lease() {
    let (mut world, mut planner) = (joined(5), Planner::default());
    world.standing(3).since_ms = 300;
    assert_eq!(replan(&mut planner, &mut world), None, "node 3 may have crashed");
    world.now_ms += 1_300;
    world.dies(3, 100);
    world.standing(1).since_ms = 200;
    assert_eq!(replan(&mut planner, &mut world), None, "node 1 may have crashed after it");
    world.standing(1).since_ms = 0;
    assert_eq!(replan(&mut planner, &mut world), Some(vec![3]));

    let (mut world, mut planner) = (joined(5), Planner::default());
    world.is_silent(3);
    assert_eq!(replan(&mut planner, &mut world), None);
    world.now_ms += 5_000;
    assert_eq!(replan(&mut planner, &mut world), Some(vec![]), "the wait has a limit");
}

#[test]
fn a_node_is_a_newcomer_only_until_it_is_filled() {
    for (is_filled, expected) in [(false, Some(vec![3])), (true, None)] {
        let (mut world, mut planner) = (joined(5), Planner::default());
        assert_eq!(replan(&mut planner, &mut world), Some(vec![]), "all nodes are up");
        if is_filled {
            let member = Member { node: NodeId(5), membership: MembershipId(PLANNED) };
            world.state.ranges.iter_mut().for_each(|record| record.in_sync.push(member));
        }
        world.standing(3).is_stopping = true;
        assert_eq!(replan(&mut planner, &mut world), None, "it still runs");
        world.dies(3, 0);
        assert_eq!(replan(&mut planner, &mut world), expected);
    }
}

#[test]
fn a_node_that_is_down_keeps_its_place_unless_a_new_one_can_take_it() {
    type Case = (&'static str, fn(&mut World));
    let cases: [Case; 4] = [
        ("maintenance mode is on", |world| world.state.maintenance = Some(Maintenance::default())),
        ("the new node has no weight", |world| world.node(5).weight = 0),
        ("the node has only restarted", |world| world.state.plan.as_mut().unwrap().owners[0][1] = NodeId(5)),
        ("it replaces a wiped node", |world| {
            world.node(1).state = NodeState::Gone;
            world.node(5).addresses = world.node(1).addresses.clone();
        }),
    ];
    for (name, prepare) in cases {
        let mut world = joined(5);
        world.dies(3, 0);
        prepare(&mut world);
        assert_eq!(replan(&mut Planner::default(), &mut world), Some(vec![]), "{name}");
    }
}

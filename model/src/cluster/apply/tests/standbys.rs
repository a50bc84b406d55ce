//! Tests of standbys. Nodes 1 and 2 hold range 0, and nodes 3 and 1 hold range 2.

use crate::{
    cluster::{
        Command, Rejection, Reply,
        world::{World, addresses, nodes},
    },
    ids::{NodeId, RangeId},
};

fn come_back(world: &mut World, (id, boot): (u64, u64), serving: &[u64]) {
    let (addresses, serving) = (addresses(&format!("n{id}")), nodes(serving));
    let (node, birth, zone) = (NodeId(id), 100 + id, String::new());
    world.apply(Command::NodeReturn { node, birth, boot, addresses, zone, weight: 100, saved: None, serving }).unwrap();
}

/// Returns a cluster in which node 1 has restarted while node 3 serves and node 2 is late.
fn waiting() -> World {
    let mut world = World::replicated(3, 2);
    come_back(&mut world, (1, 2), &[3]);
    world
}

fn standbys(world: &World, range: u16) -> Vec<u64> {
    world.state.standbys(RangeId(range)).iter().map(|member| member.node.0).collect()
}

#[test]
fn a_node_stands_by_only_where_nobody_serves_and_the_members_must_wait_for_it() {
    let mut world = waiting();
    assert_eq!((world.in_sync(0), standbys(&world, 0)), (vec![2], vec![1]));
    assert_eq!((world.in_sync(2), standbys(&world, 2)), (vec![3], vec![]));
    let members = |node| world.state.replicated_layout(RangeId(0), NodeId(node)).unwrap().in_sync.len();
    assert_eq!((members(2), members(1)), (2, 1));

    come_back(&mut world, (1, 3), &[3]);
    assert_eq!(standbys(&world, 0), [1], "another crash does not touch its rows");
    world.start(1, 4).unwrap();
    assert_eq!(standbys(&world, 0), [0; 0], "it no longer vouches for its rows");
}

#[test]
fn a_standby_restores_a_range_whose_last_member_is_lost_or_lacks_rows() {
    let losses: [fn(&mut World); 4] = [
        |world| drop(world.apply(Command::Reset { restarts: vec![world.restart(0, 1)] })),
        |world| drop(world.apply(Command::RemoveNode { node: NodeId(2), force: false })),
        |world| drop(world.start(2, 2)),
        |world| drop(world.register(7, "n2")),
    ];
    for lose in losses {
        let mut world = waiting();
        let standby = world.state.standbys(RangeId(0)).to_vec();
        lose(&mut world);
        assert_eq!((&world.range(0).in_sync, world.range(0).resets, standbys(&world, 0)), (&standby, 1, vec![]));
    }
}

#[test]
fn the_rows_of_a_standby_are_void_once_a_member_may_have_served_alone() {
    let returns: [fn(&mut World); 3] = [
        |world| come_back(world, (2, 2), &[1, 3]),
        |world| drop(world.apply(Command::AddPending { moves: vec![world.step(0, 3)] })),
        |world| {
            let changes = world.state.standby_releases(NodeId(2)).collect();
            assert_eq!(world.apply(Command::Removed { changes }), Ok(Reply::Moved(2)));
        },
    ];
    for serve in returns {
        let mut world = waiting();
        serve(&mut world);
        assert_eq!((world.in_sync(0), standbys(&world, 0)), (vec![2], vec![]));
        world.apply(Command::Reset { restarts: vec![world.restart(0, 1)] }).unwrap();
        assert_eq!(world.range(0).in_sync[0].membership.0, world.state.applied);
    }
}

#[test]
fn the_only_standby_is_not_removed_without_force() {
    let mut world = waiting();
    let rejection = world.refused(Command::RemoveNode { node: NodeId(1), force: false });
    assert_eq!(rejection, Rejection::LastCopies { node: NodeId(1), ranges: 2 });
}

#[test]
fn other_standbys_stay_when_one_gets_the_range() {
    let mut world = World::replicated(3, 3);
    come_back(&mut world, (1, 2), &[]);
    come_back(&mut world, (2, 2), &[]);
    world.start(3, 2).unwrap();
    assert_eq!((world.in_sync(0), standbys(&world, 0)), (vec![1], vec![2]));
}

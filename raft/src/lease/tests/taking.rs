//! Tests of which commands must wait for the end of which nodes' leases.

use ringhold_model::{
    Epoch, Incarnation, MembershipId, NodeId, RangeId,
    cluster::{Addresses, Change, Command, Member, Move, NodeState, Restart},
};

use super::world::{LEASE, World};
use crate::lease::taken_from;

fn change(range: u16, node: u64) -> Change {
    let member = Member { node: NodeId(node), membership: MembershipId(1) };
    Change { range: RangeId(range), epoch: Epoch(1), member }
}

#[test]
fn removals_without_consent_wait_for_the_end_of_the_lease() {
    let mut world = World::new();
    world.range(&[2, 3]);
    world.range(&[1]);
    world.node(3).state = NodeState::Gone;
    let step = |range| Move { range: RangeId(range), epoch: Epoch(1), to: NodeId(1) };
    let restart = |Move { range, epoch, to }: Move| Restart { range, epoch, to, members: Vec::new() };
    let register = |birth, rpc: &str| Command::Register {
        birth,
        addresses: Addresses { rpc: rpc.to_owned(), health: String::new() },
        zone: String::new(),
        weight: 100,
    };
    let down = Command::NodeDown { node: NodeId(2), incarnation: Incarnation(2), alive: Vec::new() };
    let table = [
        ("down", down, vec![2]),
        ("replaced", Command::RemoveReplaced { node: NodeId(1), incarnation: None }, vec![1]),
        ("removed", Command::RemoveNode { node: NodeId(1), force: false }, vec![1]),
        (
            "begins again",
            Command::Reset { restarts: [0, 1, 9].map(|range| restart(step(range))).to_vec() },
            vec![1, 2, 3],
        ),
        ("excluded", Command::Exclude { changes: vec![change(0, 3), change(9, 2)] }, vec![2, 3]),
        ("went by its own word", Command::Removed { changes: vec![change(0, 3)] }, vec![]),
        ("handed over: with its promise", Command::Handover { moves: vec![step(0)] }, vec![]),
        ("lost its disk", register(77, "n2:1"), vec![2]),
        ("asks again", register(2, "n2:1"), vec![]),
        ("is new", register(77, "n9:1"), vec![]),
        ("takes the place of one that is gone", register(77, "n3:1"), vec![]),
    ];
    for (name, command, expected) in table {
        let taken: Vec<u64> = taken_from(&command, &world.state).into_iter().map(|id| id.0).collect();
        assert_eq!(taken, expected, "{name}");
    }
}

#[test]
fn a_live_node_has_the_last_replica_if_the_other_members_are_away() {
    let mut world = World::settled();
    world.range(&[1, 2]);
    world.range(&[2, 3]);
    world.range(&[2]);
    world.pass_with(2 * LEASE, &[1, 2]);
    let last = |world: &World, node| world.leases().last_living(NodeId(node), &world.state);
    assert_eq!([1, 2, 3].map(|node| last(&world, node)), [0, 2, 0], "3 is away, and has nothing that counts");
    world.pass_with(LEASE / 2, &[1, 2, 3]);
    assert_eq!([1, 2, 3].map(|node| last(&world, node)), [0, 1, 0]);
}

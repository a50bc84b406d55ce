use crate::{
    cluster::{
        Change, Command, Move, Reply,
        world::{World, member},
    },
    ids::{Epoch, FeatureLevel, MembershipId, NodeId, RangeId},
};

/// Asserts that exactly `made` of the per-range changes in `command` take effect, and that applying the command again
/// changes nothing.
fn assert_makes(world: &mut World, command: &Command, made: u32) {
    assert_eq!(world.apply(command.clone()), Ok(Reply::Moved(made)));
    let before = world.state.clone();
    assert_eq!(world.apply(command.clone()), Ok(Reply::Moved(0)), "{command:?} once more");
    world.state.applied = before.applied;
    assert_eq!(world.state, before);
}

fn earlier(wanted: Move) -> Move {
    Move { epoch: Epoch(wanted.epoch.0 - 1), ..wanted }
}

#[test]
fn a_replica_is_added_filled_and_retired_without_a_new_epoch() {
    let mut world = World::serving(3);
    let epoch = world.range(0).epoch;
    let moves = vec![world.step(0, 2)];
    assert_makes(&mut world, &Command::AddPending { moves }, 1);
    let pending = world.range(0).pending.unwrap();
    assert_eq!((pending.node, world.in_sync(0)), (NodeId(2), vec![1]));

    let changes = vec![world.change(0, 2)];
    assert_makes(&mut world, &Command::Promote { changes }, 1);
    assert_eq!((world.range(0).in_sync[1], world.range(0).pending), (pending, None), "the same membership");

    let changes = vec![world.change(0, 2)];
    assert_makes(&mut world, &Command::Removed { changes }, 1);
    assert_eq!((world.in_sync(0), world.range(0).epoch, world.range(0).primary), (vec![1], epoch, Some(NodeId(1))));
}

#[test]
fn only_an_active_node_that_is_no_member_is_added_and_one_at_a_time() {
    let mut world = World::replicated(4, 2);
    world.state.level = FeatureLevel(3);
    world.register(900, "n9").unwrap();
    world.apply(Command::Drain { node: NodeId(4), cancel: false }).unwrap();
    let unknown = Move { range: RangeId(9), epoch: world.range(0).epoch, to: NodeId(3) };
    let moves = vec![
        earlier(world.step(0, 3)),
        world.step(0, 1), // Ignored: node 1 is the primary.
        world.step(0, 2), // Ignored: node 2 is already a replica.
        world.step(0, 4), // Ignored: node 4 is draining.
        world.step(0, 5), // Ignored: node 5 has not started.
        world.step(0, 9), // Ignored: node 9 does not exist.
        unknown,
        world.step(0, 3), // This step is applied.
        world.step(0, 3), // Ignored: the previous step made node 3 pending.
        world.step(1, 1), // This step is applied.
        world.step(1, 4), // Ignored: range 1 already has a pending member.
    ];
    assert_makes(&mut world, &Command::AddPending { moves }, 2);
    assert_eq!(world.range(0).pending.unwrap().node, NodeId(3));
    assert_eq!(world.range(1).pending.unwrap().node, NodeId(1));
}

#[test]
fn nothing_happens_to_ranges_that_were_never_assigned() {
    let mut world = World::started(2);
    let moves = vec![world.step(0, 1)];
    assert_makes(&mut world, &Command::AddPending { moves: moves.clone() }, 0);
    assert_makes(&mut world, &Command::Handover { moves }, 0);
    let restarts = vec![world.restart(0, 1)];
    assert_makes(&mut world, &Command::Reset { restarts }, 0);
}

/// Returns variants of `good` that each have one wrong field.
fn near_misses(good: Change) -> Vec<Change> {
    let member = good.member;
    vec![
        Change { epoch: Epoch(good.epoch.0 - 1), ..good },
        Change { epoch: Epoch(good.epoch.0 + 1), ..good },
        Change { range: RangeId(9), ..good },
        Change {
            member: crate::cluster::Member { membership: MembershipId(member.membership.0 - 1), ..member },
            ..good
        },
        Change { member: crate::cluster::Member { node: NodeId(member.node.0 + 1), ..member }, ..good },
    ]
}

#[test]
fn cancelling_and_promoting_need_the_very_membership() {
    let mut world = World::serving(3);
    world.apply(Command::AddPending { moves: vec![world.step(0, 2)] }).unwrap();
    let good = world.change(0, 2);
    assert_makes(&mut world, &Command::CancelPending { changes: near_misses(good) }, 0);
    assert_makes(&mut world, &Command::Promote { changes: near_misses(good) }, 0);

    let mut cancelled = world.clone();
    assert_makes(&mut cancelled, &Command::CancelPending { changes: vec![good] }, 1);
    assert_eq!(cancelled.range(0).pending, None);
    assert_makes(&mut cancelled, &Command::Promote { changes: vec![good] }, 0);

    assert_makes(&mut world, &Command::Promote { changes: vec![good] }, 1);
    assert_makes(&mut world, &Command::CancelPending { changes: vec![good] }, 0);
    assert_eq!(world.in_sync(0), [1, 2]);
}

/// The two commands that remove a single replica: `Removed` after it has stopped serving, and `Exclude` when it is
/// unreachable.
const ENDS: [fn(Vec<Change>) -> Command; 2] =
    [|changes| Command::Removed { changes }, |changes| Command::Exclude { changes }];

#[test]
fn a_replica_that_rejoined_is_not_removed_by_a_step_for_its_earlier_membership() {
    for end in ENDS {
        let mut world = World::serving(3);
        world.fill(0, 2);
        let earlier = world.change(0, 2);
        assert_makes(&mut world, &end(vec![earlier]), 1);
        world.fill(0, 2);
        assert_makes(&mut world, &end(vec![earlier]), 0);
        assert_eq!(world.in_sync(0), [1, 2]);
    }
}

#[test]
fn neither_the_primary_nor_a_pending_replica_is_removed() {
    for end in ENDS {
        let mut world = World::replicated(3, 2);
        world.apply(Command::AddPending { moves: vec![world.step(0, 3)] }).unwrap();
        let changes = vec![world.change(0, 1), world.change(0, 3)];
        assert_makes(&mut world, &end(changes), 0);
        let changes = near_misses(world.change(0, 2));
        assert_makes(&mut world, &end(changes), 0);
        let changes = vec![world.change(0, 2), world.change(0, 1)];
        assert_makes(&mut world, &end(changes), 1);
        assert_eq!(world.in_sync(0), [1], "the last member stays");
    }
}

#[test]
fn a_member_that_leads_by_now_is_not_excluded() {
    let mut world = World::replicated(3, 2);
    let copy = world.change(0, 2);
    world.apply(Command::Handover { moves: vec![world.step(0, 2)] }).unwrap();
    let changes = vec![copy, world.change(0, 2)];
    assert_makes(&mut world, &Command::Exclude { changes }, 0);
    assert_eq!(world.in_sync(0), [1, 2]);
}

#[test]
fn a_handover_is_a_new_epoch_of_the_same_members_without_a_pending_one() {
    let mut world = World::replicated(3, 2);
    world.apply(Command::AddPending { moves: vec![world.step(0, 3)] }).unwrap();
    let members = world.range(0).in_sync.clone();
    let index = world.state.applied + 1;
    let moves = vec![
        earlier(world.step(0, 2)),
        world.step(0, 1), // Ignored: node 1 is already the primary.
        world.step(0, 3), // Ignored: node 3 is only pending.
        world.step(0, 9), // Ignored: node 9 does not exist.
        world.step(0, 2), // This step is applied.
        world.step(1, 3), // This step is applied.
        world.step(0, 1), // Ignored: the handover to node 2 ended this epoch.
    ];
    assert_makes(&mut world, &Command::Handover { moves }, 2);
    let record = world.range(0);
    assert_eq!((record.epoch, record.primary, record.resets), (Epoch(index), Some(NodeId(2)), 0));
    assert_eq!((&record.in_sync, record.pending), (&members, None));
    assert_eq!(world.range(1).primary, Some(NodeId(3)));
}

#[test]
fn each_step_touches_those_whose_role_it_changes() {
    let mut world = World::replicated(4, 2);
    let index = world.state.applied;
    let touched = |world: &World| -> Vec<u64> {
        let nodes = world.state.nodes.iter().filter(|(_, node)| node.touched_at == world.state.applied);
        nodes.map(|(id, _)| id.0).collect()
    };
    assert_eq!(touched(&world), [1, 2, 3, 4], "the first plan");
    world.apply(Command::AddPending { moves: vec![world.step(0, 3)] }).unwrap();
    assert_eq!(touched(&world), [3]);
    world.apply(Command::Promote { changes: vec![world.change(0, 3)] }).unwrap();
    assert_eq!(touched(&world), [3]);
    world.apply(Command::Handover { moves: vec![world.step(0, 2)] }).unwrap();
    assert_eq!(touched(&world), [1, 2], "3 stays a copy");
    world.apply(Command::Removed { changes: vec![world.change(0, 1)] }).unwrap();
    assert_eq!(touched(&world), [1]);
    world.apply(Command::Reset { restarts: vec![world.restart(0, 2)] }).unwrap();
    assert_eq!(touched(&world), [2, 3], "2 begins anew, 3 is no member any more");
    assert_eq!(world.range(0).in_sync, [member(2, world.state.applied)]);
    assert_eq!(world.state.nodes[&NodeId(4)].touched_at, index);
}

#[test]
fn a_draining_node_may_get_a_replica_from_feature_level_4_on() {
    let mut world = World::replicated(4, 2);
    world.state.level = FeatureLevel(4);
    world.apply(Command::Drain { node: NodeId(4), cancel: false }).unwrap();
    let moves = vec![world.step(0, 4)];
    assert_makes(&mut world, &Command::AddPending { moves }, 1);
}

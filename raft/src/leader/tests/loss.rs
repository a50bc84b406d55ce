//! Tests of how the leader handles nodes that are down and ranges that have lost all replicas.

use ringhold_model::{
    Epoch, Incarnation, MembershipId, NodeId, RangeId,
    cluster::{Change, Command, Member, Restart},
};

use super::world::{PLANNED, World, changes};
use crate::leader::loss::{downs, exclusions, resets};
use crate::leader::{Contact, urgent};

/// Returns the ranges that the leader would reset, each as `range:new primary`.
fn due_resets(world: &World) -> Vec<String> {
    let restarts = resets(&world.facts(), &Contact::default());
    let of_now =
        |restart: &Restart| world.state.range(restart.range).is_some_and(|record| record.in_sync == restart.members);
    assert!(restarts.iter().all(of_now), "{restarts:?}");
    restarts.iter().map(|restart| format!("{}:{}", restart.range, restart.to)).collect()
}

/// Returns the node of each `NodeDown` that is due, with the nodes that the command lists as alive.
fn down(world: &World) -> Vec<(u64, Vec<u64>)> {
    let read = |command| match command {
        Command::NodeDown { node, incarnation, alive } => {
            assert_eq!(world.state.nodes[&node].incarnation, Some(incarnation));
            (node.0, alive.into_iter().map(|(id, _)| id.0).collect())
        }
        other => panic!("{other:?}"),
    };
    downs(&world.facts()).into_iter().map(read).collect()
}

#[test]
fn a_down_node_leaves_the_ranges_that_have_another_live_member() {
    type Change = fn(&mut World);
    let table: [(&str, &str, Change, &[u64]); 9] = [
        ("all live", "12>12", |_| (), &[]),
        ("another has a copy", "12>12", |world| world.dies(2, 30_000), &[2]),
        ("it is the primary", "12>12", |world| world.dies(1, 30_000), &[1]),
        ("it has the only copy", "12>2", |world| world.dies(2, 30_000), &[]),
        ("it is being filled", "12>1+2", |world| world.dies(2, 30_000), &[2]),
        ("it is nothing to any range", "12>12", |world| world.dies(3, 30_000), &[]),
        ("the other is down as well", "12>12", |world| [1, 2].iter().for_each(|id| world.dies(*id, 30_000)), &[]),
        ("it may live", "12>12", |world| world.is_silent(2), &[]),
        (
            "another process of it began",
            "12>12",
            |world| {
                world.dies(2, 30_000);
                world.node(2).incarnation = Some(Incarnation(99));
            },
            &[],
        ),
    ];
    for (name, range, change, expected) in table {
        let mut world = World::of(3, range);
        change(&mut world);
        let found = down(&world);
        assert_eq!(found.iter().map(|(id, _)| *id).collect::<Vec<_>>(), expected, "{name}");
        assert!(found.iter().all(|(id, alive)| alive.contains(&3) && !alive.contains(id)), "{name}: {found:?}");
    }
}

#[test]
fn an_away_node_stays_a_member_until_the_reset_timeout() {
    type Change = fn(&mut World);
    let table: [(&str, Change, &[u64]); 6] = [
        ("just away", |world| world.dies(2, 0), &[]),
        ("for long", |world| world.dies(2, 29_999), &[]),
        ("for too long", |world| world.dies(2, 30_000), &[2]),
        (
            "copies are to be restored before",
            |world| {
                world.dies(2, 5_000);
                world.state.settings.rehome_after_s = 5;
            },
            &[2],
        ),
        (
            "the plan leaves it out: this leader is new",
            |world| {
                world.dies(2, 0);
                world.state.plan.as_mut().unwrap().absent.insert(NodeId(2));
            },
            &[2],
        ),
        (
            "others cannot reach it",
            |world| {
                world.dies(2, 0);
                world.standing(2).is_cut_off = true;
            },
            &[],
        ),
    ];
    for (name, change, expected) in table {
        let mut world = World::of(3, "12>12");
        change(&mut world);
        assert_eq!(down(&world).iter().map(|(id, _)| *id).collect::<Vec<_>>(), expected, "{name}");
    }
}

#[test]
fn a_cut_off_node_with_the_last_living_replica_of_a_range_leaves_the_others_to_get_its_lease_back() {
    let mut world = World::of(3, "12>12 23>23");
    world.dies(2, 0);
    world.standing(2).is_cut_off = true;
    assert!(down(&world).is_empty());
    world.dies(3, 100);
    world.standing(1).since_ms = 1_200;
    assert!(down(&world).is_empty(), "node 1 holds a lease, but may have died soon after node 3");
    world.standing(1).since_ms = 50;
    assert_eq!(down(&world).iter().map(|(id, _)| *id).collect::<Vec<_>>(), [2]);
}

#[test]
fn a_new_leader_waits_for_the_leases_of_earlier_ones() {
    let mut world = World::of(3, "12>12 12>3");
    world.dies(2, 0);
    world.dies(3, 40_000);
    world.leases.may_remove = false;
    assert!(down(&world).is_empty());
    assert!(resets(&world.facts(), &Contact::default()).is_empty());
}

#[test]
fn ranges_without_a_living_member_begin_again_after_a_while() {
    type Change = fn(&mut World);
    let table: [(&str, &str, Change, &[&str]); 8] = [
        ("not yet", "31>3", |world| world.dies(3, 29_999), &[]),
        ("at the first living owner", "31>3", |world| world.dies(3, 30_000), &["0:1"]),
        ("nobody of the plan lives", "3>3 3>3", |world| world.dies(3, 30_000), &["0:1", "1:2"]),
        ("a member may live", "12>31", |world| world.dies(3, 30_000), &[]),
        (
            "the last one has been down for too short",
            "12>31",
            |world| {
                world.dies(3, 30_000);
                world.dies(1, 5_000);
            },
            &[],
        ),
        (
            "the owner stops",
            "31>3",
            |world| {
                world.dies(3, 30_000);
                world.standing(1).is_stopping = true;
            },
            &["0:2"],
        ),
        (
            "the time is a setting",
            "31>3",
            |world| {
                world.dies(3, 5_000);
                world.state.settings.reset_after_s = 5;
            },
            &["0:1"],
        ),
        ("nobody is there to begin", "31>3", |world| (1..=3).for_each(|id| world.dies(id, 30_000)), &[]),
    ];
    for (name, ranges, change, expected) in table {
        let mut world = World::of(3, ranges);
        change(&mut world);
        assert_eq!(due_resets(&world), expected, "{name}");
    }
}

#[test]
fn a_member_that_never_started_is_waited_for_as_long_as_the_leader_leads() {
    let mut world = World::of(3, "31>3");
    world.leases.nodes.remove(&NodeId(3));
    world.leases.led_ms = 29_000;
    assert!(resets(&world.facts(), &Contact::default()).is_empty());
    world.leases.led_ms = 30_000;
    assert_eq!(due_resets(&world), ["0:1"]);
}

#[test]
fn a_range_goes_on_without_a_member_that_surely_has_no_lease_and_its_primary_waits_for() {
    type Edit = fn(&mut World, &mut Change);
    let table: [(&str, Edit, &[&str]); 7] = [
        ("its lease ended", |_, _| (), &["0:2"]),
        ("its lease may run", |world, _| world.standing(2).may_hold = true, &[]),
        ("the primary has died, too", |world, _| world.is_silent(1), &[]),
        ("of a former epoch", |_, change| change.epoch = Epoch(PLANNED - 1), &[]),
        ("of a former membership", |_, change| change.member.membership = MembershipId(PLANNED - 1), &[]),
        ("of a range that another leads", |_, change| change.range = RangeId(1), &[]),
        ("of no range", |_, change| change.range = RangeId(9), &[]),
    ];
    for (name, edit, expected) in table {
        let mut world = World::of(3, "12>12 32>32");
        world.dies(2, 0);
        let member = Member { node: NodeId(2), membership: MembershipId(PLANNED) };
        let mut change = Change { range: RangeId(0), epoch: Epoch(PLANNED), member };
        edit(&mut world, &mut change);
        world.standing(1).waits_for = vec![change];
        assert_eq!(changes(&exclusions(&world.facts())), expected, "{name}");
    }
}

#[test]
fn one_command_excludes_the_members_on_all_down_nodes() {
    let mut world = World::of(3, "12>12 13>13");
    let change = |range, node| {
        let member = Member { node: NodeId(node), membership: MembershipId(PLANNED) };
        Change { range: RangeId(range), epoch: Epoch(PLANNED), member }
    };
    let changes = vec![change(0, 2), change(1, 3)];
    world.dies(2, 0);
    world.dies(3, 0);
    world.standing(1).waits_for.clone_from(&changes);
    assert_eq!(urgent(&world.facts()), [Command::Exclude { changes }]);
}

#[test]
fn a_late_member_is_removed_and_the_ranges_of_a_returned_one_are_not_reset() {
    let mut world = World::of(3, "12>12 1>1 2>2 3>3");
    let mut losses = |down_ms, returned: &[u64]| {
        world.dies(1, down_ms);
        world.dies(2, down_ms);
        let due = crate::Duties::default().due_with(
            &world.facts(),
            &Contact { returned: returned.iter().copied().map(NodeId).collect(), ..Contact::default() },
        );
        let describe = |command| match command {
            Command::NodeDown { node, alive, .. } => vec![format!("{node} leaves to {}", alive[0].0)],
            Command::Reset { restarts } => restarts.iter().map(|restart| format!("reset {}", restart.range)).collect(),
            _ => Vec::new(),
        };
        due.into_iter().flat_map(describe).collect::<Vec<_>>()
    };
    assert_eq!(losses(29_999, &[1]), [""; 0]);
    assert_eq!(losses(30_000, &[1]), ["2 leaves to 1", "reset 2"]);
    assert_eq!(losses(30_000, &[1, 2]), [""; 0]);
    assert_eq!(losses(30_000, &[]), ["reset 0", "reset 1", "reset 2"]);
}

#[test]
fn a_lost_range_goes_to_its_standby_and_waits_for_one_that_restarts() {
    let mut world = World::of(3, "12>12");
    let (node, record) = (NodeId(2), world.node(2).clone());
    let (birth, boot, addresses, zone) = (record.birth, record.boot + 1, record.addresses, record.zone);
    let command =
        Command::NodeReturn { node, birth, boot, addresses, zone, weight: 100, saved: None, serving: Vec::new() };
    let proposal = ringhold_model::cluster::Proposal { request: Default::default(), command };
    world.state.apply(world.state.applied + 1, &proposal).unwrap();
    world.node(2).incarnation = record.incarnation;
    world.dies(1, 30_000);
    assert_eq!(due_resets(&world), ["0:2"]);
    world.dies(2, 0);
    assert_eq!(due_resets(&world), [""; 0]);
    world.dies(2, 30_000);
    assert_eq!(due_resets(&world), ["0:3"]);
}

#[test]
fn a_range_waits_ten_times_as_long_for_a_member_that_responds() {
    let resets_and_warnings = |down_ms, silent_ms| {
        let mut world = World::of(3, "12>12");
        world.dies(1, down_ms);
        world.dies(2, down_ms);
        let silences = [(NodeId(2), std::time::Duration::from_millis(silent_ms))].into();
        let contact = Contact { silences, ..Contact::default() };
        (resets(&world.facts(), &contact).len(), contact.warnings(&world.facts()).len())
    };
    assert_eq!(resets_and_warnings(30_000, 31_000), (1, 0));
    assert_eq!(resets_and_warnings(299_999, 500), (0, 1));
    assert_eq!(resets_and_warnings(100_000, 29_999), (0, 0), "an operator may be restarting it");
    assert_eq!(resets_and_warnings(300_000, 500), (1, 1));
}

//! Tests of the partition arbiter: which of two nodes that cannot reach each other loses its lease, and when it is
//! released.

use ringhold_model::{NodeId, wire::LeaseRefusal};

use super::world::{LEASE, World};

/// The time that the partition arbiter waits before it refuses a reported node its lease, plus 50 ms for the leader's
/// next check.
const ARBITRATION_MS: u64 = LEASE / 6 + 50;

/// Returns a world in which nodes 2 and 3 share a range and have reported each other as unreachable.
fn cut() -> World {
    let mut world = World::settled();
    world.range(&[2, 3]);
    world.pass_with(LEASE, &[1, 2, 3]);
    report_twice(&mut world, &[(2, &[3]), (3, &[2])]);
    world
}

/// Sends each node's report of unreachable peers twice, so that the arbiter acts on the reports.
fn report_twice(world: &mut World, reports: &[(u64, &[u64])]) {
    for _ in 0..2 {
        for (by, unreachable) in reports {
            world.renew_reporting(*by, unreachable).unwrap();
        }
        world.pass(ARBITRATION_MS / 2);
    }
}

#[test]
fn the_last_report_of_a_crashed_node_costs_nobody_a_lease() {
    let mut world = World::settled();
    world.range(&[2, 3]);
    world.renew_reporting(2, &[3]).unwrap();
    world.pass(100);
    // Node 2 reported node 3 as unreachable and then crashed. Node 3 now reports node 2, and must keep its lease,
    // because node 2 never repeats its report.
    for _ in 0..15 {
        assert_eq!(world.renew_reporting(3, &[2]), Ok(()));
        world.pass(100);
    }
}

#[test]
fn the_last_report_of_a_dead_victim_expires() {
    let mut world = World::settled();
    world.range(&[1, 3]);
    world.range(&[2, 3]);
    world.pass_with(LEASE, &[1, 2, 3]);
    report_twice(&mut world, &[(3, &[1, 2])]);
    assert!(world.leases().nodes[&NodeId(3)].is_cut_off);
    world.pass_with(LEASE, &[1, 2]);
    assert!(!world.leases().nodes[&NodeId(3)].is_cut_off, "it would stand in the way of later arbitrations");
}

#[test]
fn a_wrong_victim_is_released_when_its_reporter_turns_out_to_be_cut_off() {
    let mut world = World::settled();
    world.range(&[1, 3]);
    world.range(&[2, 3]);
    world.pass_with(LEASE, &[1, 2, 3]);
    report_twice(&mut world, &[(3, &[2])]);
    assert_eq!(world.renew(2), Err(LeaseRefusal::Leaving));
    report_twice(&mut world, &[(3, &[1, 2]), (1, &[])]);
    assert_eq!((world.renew(2), world.renew_reporting(3, &[1, 2])), (Ok(()), Err(LeaseRefusal::Leaving)));
}

#[test]
fn the_victim_loses_its_lease_is_removed_and_comes_back() {
    let mut world = cut();
    for _ in 0..11 {
        assert_eq!(world.renew_reporting(3, &[2]), Err(LeaseRefusal::Leaving));
        world.renew_reporting(2, &[3]).unwrap();
        world.pass(100);
    }
    assert!(!world.leases().holds(NodeId(3)));
    let taking = world.take_from(3).expect("its lease ended");
    let index = world.entry();
    world.book.placed(taking, index);
    world.state.ranges[0].in_sync.truncate(1);
    world.node(3).touched_at = index;
    assert_eq!(world.renew_at_index(3, index - 1), Err(LeaseRefusal::Behind(index)));
    assert_eq!(world.renew_reporting(3, &[2]), Ok(()), "they share nothing any more");
}

#[test]
fn the_victim_is_spared_when_nobody_reports_it_any_more() {
    let mut world = cut();
    assert_eq!(world.renew_reporting(3, &[]), Err(LeaseRefusal::Leaving), "2 still says so");
    world.renew_reporting(2, &[]).unwrap();
    world.look();
    world.renew(3).unwrap();
}

#[test]
fn reports_about_nodes_that_share_nothing_or_hold_no_lease_do_nothing() {
    let mut world = World::settled();
    world.range(&[2, 3]);
    world.renew_reporting(1, &[2]).unwrap();
    world.renew_reporting(2, &[3]).unwrap();
    world.pass(ARBITRATION_MS);
    assert_eq!(world.renew_reporting(2, &[3]), Ok(()), "1 and 2 share no range");
    assert_eq!(world.renew(3), Ok(()), "3 held no lease: its removal is on its way anyway");
    report_twice(&mut world, &[(2, &[3])]);
    assert_eq!(world.renew(3), Err(LeaseRefusal::Leaving), "now it does");
}

#[test]
fn everyone_is_heard_before_anyone_goes() {
    let mut world = World::settled();
    world.range(&[1, 3]);
    world.range(&[2, 3]);
    world.pass_with(LEASE, &[1, 2, 3]);
    world.renew_reporting(3, &[2]).unwrap();
    world.pass(ARBITRATION_MS - 100);
    world.renew_reporting(3, &[1, 2]).unwrap();
    world.renew_reporting(2, &[3]).unwrap();
    world.renew_reporting(1, &[3]).unwrap();
    world.pass(ARBITRATION_MS - 100);
    assert_eq!(world.renew_reporting(2, &[3]), Ok(()));
    assert_eq!(world.renew_reporting(3, &[1, 2]), Ok(()), "not yet");
    world.pass(100);
    assert_eq!(world.renew_reporting(3, &[1, 2]), Err(LeaseRefusal::Leaving));
    assert_eq!(world.renew_reporting(2, &[3]), Ok(()));
}

#[test]
fn a_reporter_that_is_cut_off_itself_stays_the_victim_without_a_lease() {
    let mut world = World::settled();
    world.range(&[1, 3]);
    world.range(&[2, 3]);
    world.pass_with(LEASE, &[1, 2, 3]);
    report_twice(&mut world, &[(3, &[1, 2])]);
    for _ in 0..20 {
        assert_eq!(world.renew_reporting(3, &[1, 2]), Err(LeaseRefusal::Leaving));
        world.pass_with(100, &[1, 2]);
    }
    assert!(world.take_from(3).is_ok());
}

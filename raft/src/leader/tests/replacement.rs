//! Tests of when a node with an empty data folder replaces the node that is registered at its address.

use ringhold_model::NodeId;

use super::world::World;
use crate::lease::{Replacement, check_replacement};

#[test]
fn a_matching_address_destroys_no_replica_that_may_be_the_last() {
    let table = [
        ("it is running", "12>12", None, false, false),
        ("its ranges have a live replica", "12>12", Some(0), false, true),
        ("it is starting elsewhere", "12>12", Some(0), true, false),
        ("it is loading a last replica elsewhere", "1>1", Some(600_000), true, false),
        ("it may be about to announce itself", "1>1", Some(1_000), false, false),
        ("it has not announced itself", "1>1", Some(5_000), false, true),
        ("the other replica is down too", "13>13", Some(600_000), false, false),
    ];
    for (name, ranges, waited_ms, has_moved, is_replaced) in table {
        let mut world = World::of(3, ranges);
        world.dies(3, 600_000);
        if waited_ms.is_some() {
            world.dies(1, 600_000);
        }
        let replacement = Replacement { node: NodeId(1), has_moved, waited_ms: waited_ms.unwrap_or(600_000) };
        assert_eq!(check_replacement(replacement, &world.leases, &world.state).is_ok(), is_replaced, "{name}");
    }
}

#[test]
fn a_replica_that_is_stopping_or_may_have_died_too_allows_no_replacement() {
    for (is_stopping, since_ms, is_replaced) in [(false, 100, true), (true, 100, false), (false, 101, false)] {
        let mut world = World::of(3, "12>12");
        world.dies(1, 100);
        let other = world.standing(2);
        (other.is_stopping, other.since_ms) = (is_stopping, since_ms);
        let replacement = Replacement { node: NodeId(1), has_moved: false, waited_ms: 0 };
        assert_eq!(check_replacement(replacement, &world.leases, &world.state).is_ok(), is_replaced);
    }
}

//! Tests of which ranges the leader hands over, and to which nodes.

use ringhold_model::NodeId;

use super::world::{World, steps};
use crate::leader::primaries::{balancing_handovers, urgent_handovers};

#[test]
fn ranges_go_to_the_first_owner_once_all_living_owners_are_in_sync() {
    type Change = fn(&mut World);
    let table: [(&str, &str, Change, &[&str]); 12] = [
        ("as planned", "12>12", |_| (), &[]),
        ("the other way round", "21>12", |_| (), &["0:2"]),
        ("from a node that leaves", "23>123", |world| world.leaves(1), &["0:2"]),
        ("from a node that leaves, not yet complete", "23>12", |world| world.leaves(1), &[]),
        ("an owner is missing", "23>12", |_| (), &[]),
        ("an owner is missing and down", "23>12", |world| world.dies(3, 0), &["0:2"]),
        ("somebody is being filled", "21>12+3", |_| (), &[]),
        ("the first is down", "21>12", |world| world.dies(2, 0), &[]),
        ("the first is silent", "21>12", |world| world.is_silent(2), &[]),
        ("the first stops", "21>12", |world| world.standing(2).is_stopping = true, &[]),
        ("the primary is down: its removal comes first", "21>12", |world| world.dies(1, 0), &[]),
        ("paused", "21>12", |world| world.state.settings.moves_paused = true, &[]),
    ];
    for (name, range, change, expected) in table {
        let mut world = World::of(3, range);
        change(&mut world);
        assert_eq!(steps(&balancing_handovers(&world.facts())), expected, "{name}");
    }
}

#[test]
fn an_away_node_loses_its_primaries_and_stays_a_member() {
    type Change = fn(&mut World);
    let table: [(&str, &str, Change, &[&str]); 6] = [
        ("to the first of the plan that lives", "32>123", |_| (), &["0:3"]),
        ("nobody has a copy", "12>1", |_| (), &[]),
        ("the copy is away, too", "12>12", |world| world.dies(2, 0), &[]),
        ("the copy stops", "12>12", |world| world.standing(2).is_stopping = true, &["0:2"]),
        ("rather to one that stays", "12>123", |world| world.standing(2).is_stopping = true, &["0:3"]),
        ("it is taken out of its ranges instead", "12>12", |world| world.dies(1, 30_000), &[]),
    ];
    for (name, range, change, expected) in table {
        let mut world = World::of(3, range);
        world.dies(1, 0);
        change(&mut world);
        assert_eq!(steps(&urgent_handovers(&world.facts())), expected, "{name}");
    }
}

#[test]
fn a_former_leader_that_nobody_hears_is_relieved_before_its_lease_surely_ended() {
    type Change = fn(&mut World);
    let table: [(&str, &str, Change, &[&str]); 4] = [
        ("nobody has a lease of the new one yet", "12>12", |_| (), &["0:2"]),
        ("the copy has not asked for one either", "12>12", |world| world.standing(2).has_asked = false, &[]),
        ("it asked for one", "12>12", |world| world.leases.missing = None, &[]),
        ("another does not lead", "21>21", |_| (), &[]),
    ];
    for (name, range, change, expected) in table {
        let mut world = World::of(3, range);
        (1..=3).for_each(|id| world.is_silent(id));
        (world.leases.may_remove, world.leases.missing) = (false, Some(NodeId(1)));
        change(&mut world);
        assert_eq!(steps(&urgent_handovers(&world.facts())), expected, "{name}");
    }
}

#[test]
fn a_stopping_node_hands_over_its_primaries() {
    type Change = fn(&mut World);
    let table: [(&str, &str, Change, &[&str]); 8] = [
        ("to the first of the plan", "32>123 12>2", |_| (), &["0:3"]),
        ("to another member if the plan's has no copy", "31>12", |_| (), &["0:2"]),
        ("nobody has a copy", "12>1+2", |_| (), &[]),
        ("it is no primary", "12>21", |_| (), &[]),
        ("the copy is down", "12>12", |world| world.dies(2, 0), &[]),
        ("the copy stops, too", "12>123", |world| world.standing(2).is_stopping = true, &["0:3"]),
        ("also to a node that leaves", "12>12", |world| world.leaves(2), &["0:2"]),
        ("also when moves are paused", "12>12", |world| world.state.settings.moves_paused = true, &["0:2"]),
    ];
    for (name, ranges, change, expected) in table {
        let mut world = World::of(3, ranges);
        world.standing(1).is_stopping = true;
        change(&mut world);
        assert_eq!(steps(&urgent_handovers(&world.facts())), expected, "{name}");
    }
}

//! Tests which of the nodes' cache settings take effect.

use super::{
    covering::{DEFAULT, set, values},
    founding::raise,
};
use crate::{
    cluster::{
        Command, Field, StartSettings, ValueKey, ValueKeys,
        world::{World, form},
    },
    config::Backend,
    ids::{FeatureLevel, NodeId},
};

const ENCRYPTING: &[(Field, u64)] = &[(Field::Encryption, 1)];

/// Returns a cluster of two nodes that was formed at `level`. They have not reported their settings.
fn formed_at(level: FeatureLevel) -> World {
    let mut world = World::unformed();
    world.apply(form(2)).unwrap();
    raise(&mut world, level);
    for node in 1..=2 {
        world.start(node, 1).unwrap();
    }
    world.plan(vec![vec![NodeId(1)]; 4]).unwrap();
    world
}

fn report(world: &mut World, node: u64, boot: u64, settings: &[(Field, u64)]) {
    let start = StartSettings { boot, values: settings.iter().copied().collect() };
    world.apply(Command::NoteSettings { node: NodeId(node), birth: 100 + node, start, at_ms: 0 }).unwrap();
}

fn restart(world: &mut World, node: u64, has_key: bool, settings: &[(Field, u64)]) {
    let boot = world.state.nodes[&NodeId(node)].boot + 1;
    if has_key {
        let keys = ValueKeys { boot, keys: vec![ValueKey { id: String::new(), mark: 1 }] };
        world.apply(Command::NoteValueKeys { node: NodeId(node), birth: 100 + node, keys }).unwrap();
    }
    report(world, node, boot, settings);
    world.start(node, boot).unwrap();
}

#[test]
fn only_a_value_that_differs_from_the_same_nodes_previous_start_counts() {
    let mut world = formed_at(FeatureLevel::V8);
    for (node, value, expected, why) in [
        (1, Some(5), 10_000, "the first start only records"),
        (2, None, 10_000, "nothing is given"),
        (1, Some(5), 10_000, "nothing has changed"),
        (1, Some(6), 6, "the value has changed"),
        (2, Some(7), 7, "the value was added"),
        (1, Some(6), 7, "a restart undoes nothing"),
        (2, None, 7, "the setting was removed"),
    ] {
        restart(&mut world, node, false, value.map(|value| (Field::MaxItems, value)).as_slice());
        assert_eq!(values(&world, DEFAULT, Field::MaxItems), [expected; 5], "{why}");
    }
    report(&mut world, 1, 1, &[(Field::MaxItems, 1)]);
    assert_eq!(values(&world, DEFAULT, Field::MaxItems), [7; 5], "a delayed report is ignored");
    let newest = world.state.history.newest_first().next().unwrap();
    assert_eq!((&*newest.caller.who, &*newest.message), ("node 2", "CACHE_MAX_ITEMS"));
}

#[test]
fn a_field_that_was_set_through_the_api_stays_until_it_is_unset() {
    for (level, backend) in
        [(FeatureLevel::V7, None), (FeatureLevel::V8, None), (FeatureLevel::V8, Some(Backend::Memory))]
    {
        let mut world = formed_at(level);
        set(&mut world, DEFAULT, backend, Field::MaxItems, Some(3));
        raise(&mut world, FeatureLevel::V8);
        restart(&mut world, 1, false, &[]);
        restart(&mut world, 1, false, &[(Field::MaxItems, 5), (Field::DefaultTtl, 5)]);
        assert_eq!([Field::MaxItems, Field::DefaultTtl].map(|field| values(&world, DEFAULT, field)[0]), [3, 5]);
        set(&mut world, DEFAULT, backend, Field::MaxItems, None);
        restart(&mut world, 1, false, &[(Field::MaxItems, 6)]);
        assert_eq!(values(&world, DEFAULT, Field::MaxItems)[0], 6);
    }
}

#[test]
fn a_value_that_the_cluster_rejects_does_not_hold_up_the_others() {
    let mut world = formed_at(FeatureLevel::V8);
    restart(&mut world, 1, false, &[]);
    restart(&mut world, 1, false, &[(Field::CleanupInterval, 0), (Field::DefaultTtl, 5)]);
    assert_eq!([Field::CleanupInterval, Field::DefaultTtl].map(|field| values(&world, DEFAULT, field)[0]), [300, 5]);
}

#[test]
fn encryption_counts_at_a_first_start_and_begins_once_all_nodes_have_the_key() {
    let mut world = formed_at(FeatureLevel::V8);
    // The seed's request for a configuration names this field, and turns nothing off.
    set(&mut world, DEFAULT, Some(Backend::Memory), Field::Encryption, Some(0));
    restart(&mut world, 1, true, ENCRYPTING);
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [0; 5]);
    assert_eq!(world.state.encryption_obstacle().as_deref(), Some("node 2 has no key"));
    restart(&mut world, 2, true, &[]);
    assert_eq!(
        (values(&world, DEFAULT, Field::Encryption), world.state.environment.awaits_encryption),
        (vec![1; 5], false)
    );
}

#[test]
fn encryption_begins_when_the_node_without_a_key_is_removed() {
    let mut world = formed_at(FeatureLevel::V8);
    restart(&mut world, 1, true, ENCRYPTING);
    world.apply(Command::RemoveNode { node: NodeId(2), force: true }).unwrap();
    assert!(world.state.can_begin_encryption());
    report(&mut world, 1, 2, ENCRYPTING);
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [1; 5]);
}

#[test]
fn encryption_that_the_api_has_turned_off_or_called_off_stays_off() {
    for (second_has_key, value) in [(true, Some(0)), (true, None), (false, Some(0))] {
        let mut world = formed_at(FeatureLevel::V8);
        restart(&mut world, 2, second_has_key, &[]);
        restart(&mut world, 1, true, ENCRYPTING);
        set(&mut world, DEFAULT, None, Field::Encryption, value);
        (1..=2).for_each(|node| restart(&mut world, node, true, ENCRYPTING));
        assert_eq!(values(&world, DEFAULT, Field::Encryption), [0; 5]);
    }
}

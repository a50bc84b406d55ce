//! Tests namespace reservations on a single node.

use ringhold_model::{
    NamespaceId,
    cluster::{ConfigRecord, Reservation},
    config::{Backend, CacheConfig, Strategy},
    wire::Fault,
};

use super::{
    policies::check_lists,
    rig::{DEFAULT, LISTS, New, OTHER, Rig, unlimited, value_only},
};
use crate::{Options, Outcome};

const THIRD: NamespaceId = NamespaceId(3);

fn rig(strategy: Strategy, max_items: u64, max_memory: u64) -> Rig {
    let config = CacheConfig { strategy, max_items, max_memory, ..unlimited() };
    let mut rig = Rig::with(Options { shards: 8, charge: value_only, ..Options::new(5) }, config);
    let third = rig.state.namespaces[&OTHER].clone();
    rig.state.namespaces.insert(THIRD, third);
    rig.apply();
    rig
}

fn reserve(rig: &mut Rig, namespace: NamespaceId, items: u64, memory: u64) {
    rig.state.reservations.insert(namespace, Reservation { memory, items });
    rig.apply();
}

/// Writes `count` new items of `bytes` each.
fn write(rig: &mut Rig, namespace: NamespaceId, count: u64, bytes: usize) {
    rig.namespace = namespace;
    for _ in 0..count {
        rig.put(&format!("k{}", rig.n), &vec![b'1'; bytes]);
    }
}

fn items(rig: &mut Rig, namespace: NamespaceId) -> u64 {
    rig.namespace = namespace;
    rig.stats().items
}

#[test]
fn under_every_strategy_a_namespace_within_its_reservation_loses_nothing() {
    for strategy in LISTS {
        for (reserved, flooding) in [(OTHER, DEFAULT), (DEFAULT, OTHER)] {
            for (max_items, max_memory) in [(200, 0), (0, 2_000)] {
                let mut rig = rig(strategy, max_items, max_memory);
                write(&mut rig, reserved, 50, 10);
                reserve(&mut rig, reserved, max_items / 2, max_memory / 2);
                write(&mut rig, flooding, 300, 10);
                write(&mut rig, reserved, 50, 10);
                write(&mut rig, flooding, 600, 10);
                assert_eq!((items(&mut rig, reserved), items(&mut rig, flooding)), (100, 100), "{strategy}");
                check_lists(&rig);
            }
        }
    }
}

#[test]
fn under_every_strategy_the_excess_is_evicted_and_everything_once_the_reservation_ends() {
    for strategy in LISTS {
        let mut rig = rig(strategy, 200, 0);
        reserve(&mut rig, OTHER, 40, 0);
        write(&mut rig, OTHER, 150, 10);
        write(&mut rig, DEFAULT, 2_000, 10);
        assert_eq!(items(&mut rig, OTHER), 40, "{strategy}");
        rig.state.reservations.clear();
        rig.apply();
        write(&mut rig, DEFAULT, 2_000, 10);
        assert_eq!(items(&mut rig, OTHER), 0, "{strategy}");
        check_lists(&rig);
    }
}

#[test]
fn a_reservation_of_items_gets_no_more_than_half_of_the_memory() {
    let mut rig = rig(Strategy::Lru, 1_000, 10_000);
    reserve(&mut rig, OTHER, 400, 0);
    reserve(&mut rig, THIRD, 20, 0);
    write(&mut rig, THIRD, 20, 10);
    write(&mut rig, OTHER, 98, 100);
    write(&mut rig, DEFAULT, 300, 100);
    assert_eq!([THIRD, OTHER, DEFAULT].map(|namespace| items(&mut rig, namespace)), [20, 48, 50]);
}

#[test]
fn where_reservations_no_longer_fit_the_limit_wins_and_the_largest_gives_first() {
    let mut rig = rig(Strategy::Lru, 200, 0);
    reserve(&mut rig, OTHER, 180, 0);
    reserve(&mut rig, THIRD, 10, 0);
    write(&mut rig, THIRD, 10, 10);
    write(&mut rig, OTHER, 180, 10);
    write(&mut rig, DEFAULT, 500, 10);
    assert_eq!([THIRD, OTHER, DEFAULT].map(|namespace| items(&mut rig, namespace)), [10, 100, 90]);
}

#[test]
fn a_lowered_limit_spares_a_reservation_but_the_namespaces_own_limit_does_not() {
    let mut rig = rig(Strategy::Lru, 1_000, 0);
    reserve(&mut rig, OTHER, 50, 0);
    write(&mut rig, OTHER, 50, 10);
    write(&mut rig, DEFAULT, 500, 10);
    rig.state.configs.get_mut(&(DEFAULT, Backend::Memory)).unwrap().config.max_items = 100;
    rig.apply();
    rig.settle();
    assert_eq!((items(&mut rig, OTHER), rig.stats().max_items), (50, 100), "it reports the limit that it inherits");
    let config = CacheConfig { max_items: 20, ..unlimited() };
    rig.state.configs.insert((OTHER, Backend::Memory), ConfigRecord { config, version: 99 });
    rig.apply();
    rig.settle();
    assert_eq!((items(&mut rig, OTHER), rig.stats().max_items), (20, 20));
    check_lists(&rig);
}

#[test]
fn an_item_that_does_not_fit_beside_the_reservations_is_refused_and_evicts_nothing() {
    let mut rig = rig(Strategy::Lru, 0, 1_000);
    reserve(&mut rig, OTHER, 0, 400);
    write(&mut rig, OTHER, 40, 10);
    write(&mut rig, DEFAULT, 10, 10);
    let outcome = rig.set("large", &New::value(&[b'1'; 601]));
    assert!(matches!(outcome, Outcome::Failed(Fault::TooLarge { bytes: 601, max: 600 })), "{outcome:?}");
    assert_eq!(items(&mut rig, DEFAULT), 10);
    rig.put("large", &[b'1'; 600]);
}

#[test]
fn an_item_that_does_not_fit_beside_its_own_protected_namespace_evicts_nothing() {
    let mut rig = rig(Strategy::Lru, 0, 1_000);
    reserve(&mut rig, OTHER, 0, 400);
    (0..6).for_each(|n| rig.put(&format!("page{n}"), &[b'1'; 100]));
    rig.namespace = OTHER;
    (0..4).for_each(|n| rig.put(&format!("session{n}"), &[b'1'; 100]));
    let outcome = rig.set("large", &New::value(&[b'1'; 700]));
    assert!(matches!(outcome, Outcome::Failed(Fault::TooLarge { bytes: 700, max: 600 })), "{outcome:?}");
    rig.namespace = DEFAULT;
    assert_eq!(rig.stats().items, 6);

    // The same value does fit as an overwrite, because the room of the replaced item is reused.
    rig.namespace = OTHER;
    rig.put("session0", &[b'1'; 700]);
}

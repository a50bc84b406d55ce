//! Tests eviction for full replicas: expired items go first, and a namespace within its reservation loses nothing.

use ringhold_model::{
    NamespaceId, NodeId, RouterId,
    cluster::{Command, Quota},
    config::{Backend, CacheConfig, Strategy},
    key::key_hash,
    wire::{Action, Fault, PointOp, PointRequest, Ttl},
};

use super::{
    calm::settled,
    log::{Log, NODES},
    world::World,
};
use crate::{
    Outcome,
    tests::rig::{LISTS, New, unlimited},
};

/// Returns a cluster with two replicas of each range, its reserved namespace, and another namespace.
fn world(config: CacheConfig, range_bits: u8, reserved_items: u64) -> (World, NamespaceId, NamespaceId) {
    let mut world = World::of(Log::new(config.clone(), 2, false, range_bits), config, 300);
    let [pages, sessions] = world.log.namespaces();
    let (quota, reserved_items) = (Quota::default(), Some(reserved_items));
    let command = Command::SetQuotaAndReservation { namespace: sessions, quota, reserved_memory: None, reserved_items };
    world.log.propose(command).unwrap();
    world.apply_state_on_all();
    world.deliver_all();
    (world, sessions, pages)
}

/// Stores an item at its primary, and retries as a router does.
fn store(world: &mut World, namespace: NamespaceId, key: &str, new: &New<'_>) {
    let state = world.log.now().clone();
    let hash = key_hash(state.hash_seed, namespace, key);
    let record = state.range(state.range_of(hash)).unwrap();
    let NodeId(primary) = record.primary.unwrap();
    for _ in 0..8 {
        let n = world.n();
        let ops = vec![PointOp { hash, epoch: record.epoch, key, action: Action::Set { n, record: new.record() } }];
        let (backend, router) = (Backend::Memory, RouterId(1));
        let request =
            PointRequest { view: 0, namespace, backend, router, lowest_open: n, retry: false, any_copy: false, ops };
        let executed = world.nodes[primary as usize - 1].engine.execute(&request, world.now());
        world.deliver_all();
        (0..2).for_each(|_| world.nudge_all());
        match settled(executed) {
            Outcome::Stored { .. } => return,
            Outcome::Failed(Fault::MakingRoom) => world.mono_ms += 1_000,
            other => panic!("{key}: {other:?}"),
        }
    }
    panic!("there is no room for {key}");
}

fn fill(world: &mut World, namespace: NamespaceId, count: u64, bytes: usize) {
    for _ in 0..count {
        store(world, namespace, &format!("k{}", world.step), &New::value(&vec![b'1'; bytes]));
    }
    world.check_limits();
}

/// Returns a namespace's total items at the primaries, and at the other replicas.
fn held(world: &World, namespace: NamespaceId) -> (u64, u64) {
    let spaces = (0..NODES).flat_map(|at| world.nodes[at].engine.counts(Some(namespace), world.now()).spaces);
    spaces.fold((0, 0), |sum, space| (sum.0 + space.items, sum.1 + space.copy_items))
}

#[test]
fn a_full_reservation_survives_on_primaries_and_replicas_under_every_strategy() {
    // Cover both cases of eviction for a full replica. With few ranges, the primary finds victims in the range that is
    // being written. With many, it has to take them from other ranges.
    for (strategy, range_bits) in LISTS.into_iter().flat_map(|strategy| [(strategy, 2), (strategy, 5)]) {
        let (mut world, sessions, pages) =
            world(CacheConfig { strategy, max_items: 200, ..unlimited() }, range_bits, 100);
        fill(&mut world, sessions, 100, 1);
        fill(&mut world, pages, 500, 1);
        assert_eq!(held(&world, sessions), (100, 100), "{strategy}, {range_bits} bits");
    }
}

#[test]
fn the_excess_is_evicted_down_to_the_reservation_and_its_slack() {
    let (mut world, sessions, pages) = world(CacheConfig { max_items: 600, ..unlimited() }, 5, 150);
    fill(&mut world, sessions, 600, 1);
    fill(&mut world, pages, 1_500, 1);
    // Each of the three nodes has a share of 50 reserved items, and may exceed it by four standard deviations. So it
    // keeps n items while n - 4 * sqrt(n) is at most 50, which gives fewer than 90.
    let (items, replicas) = held(&world, sessions);
    assert!((150..=3 * 90).contains(&items) && replicas == items, "{items} items, {replicas} replicas");
}

#[test]
fn a_reservation_survives_the_loss_of_a_node() {
    let (mut world, sessions, pages) = world(CacheConfig { max_items: 200, ..unlimited() }, 5, 100);
    fill(&mut world, sessions, 100, 1);
    fill(&mut world, pages, 200, 1);
    world.down(0);
    world.apply_state_on_all();
    world.deliver_all();
    fill(&mut world, pages, 500, 1);
    let led = |at: usize| world.nodes[at].engine.counts(Some(sessions), world.now()).spaces[0].items;
    assert_eq!(led(1) + led(2), 100);
}

#[test]
fn a_node_that_is_full_of_reserved_replicas_gets_room_from_their_primaries() {
    // The node at index 1 will replicate both ranges and lead neither, so reserved items fill it. Each primary holds
    // only half as many. They fit into half of its memory, so it would normally protect them.
    let config = CacheConfig { max_memory: 20_000, ..unlimited() };
    let (mut world, sessions, pages) = world(config, 1, 1_000);
    world.hand_over(1, 2);
    world.apply_state_on_all();
    world.deliver_all();
    fill(&mut world, sessions, 100, 50);
    fill(&mut world, pages, 4, 2_000);
    assert_eq!(held(&world, pages), (4, 4));
}

#[test]
fn expired_items_go_first_when_a_replica_asks_for_room() {
    let config = CacheConfig { strategy: Strategy::Fifo, max_items: 20, ..unlimited() };
    let (mut world, _, pages) = world(config, 1, 0);
    world.hand_over(1, 2);
    world.apply_state_on_all();
    world.deliver_all();
    // Only the node at index 1, which replicates both ranges, becomes full.
    for (n, range) in (0..10).flat_map(|n| [(n, 0), (n, 1)]) {
        let ttl = if n == 9 { Ttl::Millis(50) } else { Ttl::Never };
        let key = world.key_in(range, n);
        store(&mut world, pages, &key, &New { ttl, ..New::value(b"1") });
    }
    world.mono_ms += 50;
    let key = world.key_in(0, 10);
    store(&mut world, pages, &key, &New::value(b"1"));
    assert_eq!(world.get(0, &world.key_in(0, 0)), Ok(Some("1".into())));
}

//! Tests that idle namespaces take no part of the shards, and no time in the evictions of other namespaces.

use std::sync::Arc;

use ringhold_model::{
    NamespaceId,
    cluster::{ConfigRecord, Namespace, Reservation},
    config::{Backend, CacheConfig, Strategy},
};

use super::rig::{DEFAULT, OTHER, Rig, unlimited};

/// The id of the first namespace that `add_teams` creates.
const TEAM: u64 = 10;

fn searched_pools(rig: &Rig) -> usize {
    rig.engine.view.load().evictable(&rig.engine.shared).len()
}

#[test]
fn settings_create_no_spaces_and_still_bind_a_request_with_an_older_view() {
    let mut rig = Rig::new(unlimited());
    let before = rig.engine.view.load().space(OTHER, Backend::Memory).unwrap().clone();
    rig.state.namespaces.get_mut(&OTHER).unwrap().quota.max_items = 100;
    rig.apply();
    rig.configure(OTHER, CacheConfig { strategy: Strategy::Fifo, max_items: 10, ..unlimited() });
    let pool = rig.engine.view.load().space(OTHER, Backend::Memory).unwrap().pool.clone();
    for shard in &rig.engine.shards {
        let mut shard = shard.lock();
        assert_eq!(shard.spaces.iter().flatten().count(), 0);
        let space = shard.space(&rig.engine.shared, &before);
        assert!(space.allowance.is_some() && space.strategy == Strategy::Fifo && Arc::ptr_eq(&space.pool, &pool));
    }
}

#[test]
fn evictions_search_a_pool_only_while_it_has_records() {
    let mut rig = Rig::new(CacheConfig { max_items: 3, ..unlimited() });
    rig.configure(OTHER, CacheConfig { max_items: 2, ..unlimited() });
    assert_eq!(searched_pools(&rig), 1);
    rig.namespace = OTHER;
    rig.put("oldest", b"1");
    assert_eq!((searched_pools(&rig), rig.engine.used_namespaces()), (2, [OTHER].into()));
    rig.namespace = DEFAULT;
    ["a", "b", "c"].into_iter().for_each(|key| rig.put(key, b"1"));
    assert_eq!((searched_pools(&rig), rig.stats().items), (1, 3));
}

#[test]
fn a_namespace_gets_a_pool_only_when_its_eviction_settings_differ_from_the_nodes() {
    let config = CacheConfig { max_items: 3, ..unlimited() };
    let mut rig = Rig::new(config.clone());
    rig.configure(OTHER, CacheConfig { default_ttl: 600, ..config });
    rig.namespace = OTHER;
    rig.put("a", b"1");
    assert_eq!(searched_pools(&rig), 1);
    rig.configure(DEFAULT, unlimited());
    ["b", "c", "d"].into_iter().for_each(|key| rig.put(key, b"1"));
    assert_eq!((rig.stats().items, rig.peek("a")), (3, None));
}

/// Adds namespaces with their own limit and policy, or with a reservation if there is no policy.
fn add_teams(rig: &mut Rig, teams: u64, strategy: Option<Strategy>) -> Vec<NamespaceId> {
    let ids: Vec<_> = (TEAM..TEAM + teams).map(NamespaceId).collect();
    for &id in &ids {
        let namespace = Namespace { name: format!("team{}", id.0), ..rig.state.namespaces[&OTHER].clone() };
        rig.state.namespaces.insert(id, namespace);
        if let Some(strategy) = strategy {
            let config = CacheConfig { strategy, max_items: 100_000, ..unlimited() };
            rig.state.configs.insert((id, Backend::Memory), ConfigRecord { config, version: 1 });
        } else {
            rig.state.reservations.insert(id, Reservation { memory: 0, items: 5 });
        }
    }
    rig.apply();
    ids
}

fn write_new(rig: &mut Rig, namespace: NamespaceId, keys: u64) {
    rig.namespace = namespace;
    (0..keys).for_each(|_| rig.put(&rig.n.to_string(), b"1"));
}

fn shortlisted_pools(rig: &Rig) -> Option<usize> {
    let (view, shared) = (rig.engine.view.load(), &rig.engine.shared);
    view.evictable_of(&view.shortlist(shared), shared).map(|pools| pools.len())
}

#[test]
fn evictions_skip_idle_pools_with_records_until_they_change() {
    use Strategy::{Fifo, Lfu, Lru, S3Fifo, Sieve};
    for (strategy, own) in [(Lru, Some(Lru)), (Lru, Some(Fifo)), (Lfu, Some(Lfu)), (Sieve, Some(Sieve)), (S3Fifo, None)]
    {
        let mut rig = Rig::new(CacheConfig { strategy, max_items: 1_000, ..unlimited() });
        let teams = add_teams(&mut rig, 20, own);
        write_new(&mut rig, DEFAULT, 940);
        teams.iter().for_each(|team| write_new(&mut rig, *team, 3));
        write_new(&mut rig, DEFAULT, 100);
        assert_eq!(shortlisted_pools(&rig), Some(1), "{strategy} beside {own:?}");
        write_new(&mut rig, teams[0], 3);
        assert_eq!(shortlisted_pools(&rig), Some(2), "{strategy} beside {own:?}");
    }
}

#[test]
fn lru_stays_exact_across_pools_that_fall_idle_and_wake() {
    let mut rig = Rig::new(CacheConfig { max_items: 600, ..unlimited() });
    let teams = add_teams(&mut rig, 8, Some(Strategy::Lru));
    let mut order = std::collections::VecDeque::new();
    for n in 0..8_000 {
        rig.namespace = if n % 97 == 0 { teams[n % teams.len()] } else { DEFAULT };
        rig.put(&n.to_string(), b"1");
        order.push_back((rig.namespace, n.to_string()));
        if order.len() > 600 {
            let (namespace, key) = order.pop_front().unwrap();
            rig.namespace = namespace;
            assert_eq!(rig.peek(&key), None, "write {n}");
        }
        let (namespace, key) = order.remove(n * 7_919 % order.len()).unwrap();
        rig.namespace = namespace;
        assert!(rig.get(&key).is_some(), "write {n}");
        order.push_back((namespace, key));
    }
}

#[test]
fn idle_pools_are_evicted_from_while_their_list_is_the_fullest_together() {
    let mut rig = Rig::new(CacheConfig { max_items: 1_000, ..unlimited() });
    let teams = add_teams(&mut rig, 20, Some(Strategy::Fifo));
    teams.iter().for_each(|team| write_new(&mut rig, *team, 40));
    write_new(&mut rig, DEFAULT, 500);
    assert_eq!(rig.stats().items, 500);
}

//! Tests that idle namespaces take no part of the shards, and no time in the evictions of other namespaces.

use std::sync::Arc;

use ringhold_model::config::{Backend, CacheConfig, Strategy};

use super::rig::{DEFAULT, OTHER, Rig, unlimited};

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

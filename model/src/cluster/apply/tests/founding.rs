//! Tests what sets a cluster that is formed at feature level 7 apart from an upgraded one.

use crate::{
    cluster::{
        ClusterState, Command, Field,
        world::{World, form},
    },
    config::{Backend, CacheConfig, LfuAging},
    ids::{FeatureLevel, NamespaceId, NodeId},
};

const DEFAULT: NamespaceId = NamespaceId(1);

pub(super) fn formed(founding: CacheConfig) -> World {
    let (mut world, mut command) = (World { state: ClusterState::default() }, form(1));
    if let Command::Form { config, default_backend, .. } = &mut command {
        (*default_backend, *config) = (founding.backend, founding);
    }
    world.apply(command).unwrap();
    world
}

pub(super) fn raise(world: &mut World, level: FeatureLevel) {
    let nodes = world.state.nodes.iter().filter_map(|(id, node)| Some((*id, node.incarnation?))).collect();
    world.apply(Command::RaiseLevel { level, nodes }).unwrap();
    assert_eq!(world.state.level, level);
}

fn for_all() -> CacheConfig {
    CacheConfig { default_ttl: 60, compression_enabled: true, lfu_aging: LfuAging::Dynamic, ..CacheConfig::default() }
}

#[test]
fn a_new_cluster_extends_its_settings_but_not_its_limits_to_all_backends() {
    let all = CacheConfig { encryption_enabled: true, ..for_all() };
    let mut world = formed(CacheConfig { backend: Backend::File, max_items: 5, ..all.clone() });
    raise(&mut world, FeatureLevel::V7);
    for &backend in Backend::ALL {
        let max_items = if backend == Backend::File { 5 } else { all.max_items };
        assert_eq!(world.state.config_of(DEFAULT, backend).0, CacheConfig { backend, max_items, ..all.clone() });
    }
    assert_eq!(world.state.default_of(Field::LfuAging), LfuAging::Dynamic as u64);
    world.apply(Command::NoteBackendUse { backend: Backend::Redis }).unwrap();
    assert_eq!(world.state.unused_backends, [Backend::Memcached, Backend::Database, Backend::File].into());
}

#[test]
fn an_upgraded_cluster_keeps_its_configuration_and_counts_every_backend_as_used() {
    let mut world = formed(for_all());
    let configs = world.state.configs.clone();
    raise(&mut world, FeatureLevel(6));
    world.start(1, 1).unwrap();
    world.plan(vec![vec![NodeId(1)]; 4]).unwrap();
    raise(&mut world, FeatureLevel::V7);
    assert_eq!((&world.state.configs, world.state.unused_backends.len()), (&configs, 0));
    assert_eq!(world.state.default_of(Field::LfuAging), LfuAging::None as u64);
}

#[test]
fn a_node_without_a_key_is_told_which_backends_still_encrypt() {
    let mut world = formed(CacheConfig { encryption_enabled: true, ..for_all() });
    raise(&mut world, FeatureLevel::V7);
    world.apply(Command::PutConfig { namespace: DEFAULT, config: for_all() }).unwrap();
    let refusal = world.start(1, 1).unwrap_err().to_string();
    assert!(refusal.ends_with("--backend NAME` for redis, memcached, database, file"), "{refusal}");
}

//! Tests the fields that cover all backends, in new and in upgraded clusters.

use super::founding::{formed, raise};
use crate::{
    cluster::{
        ClusterState, Command, Field, Owner, Purpose, Reply, ValueKey, ValueKeys, differences, fingerprint,
        world::World,
    },
    config::{Backend, CacheConfig},
    document::{Document, Format, export},
    ids::{FeatureLevel, NamespaceId, NodeId},
};

pub(super) const DEFAULT: NamespaceId = NamespaceId(1);

/// Returns a serving cluster of one node with an encryption key, which was formed at `level`.
fn serving(level: FeatureLevel, founding: CacheConfig) -> World {
    let mut world = formed(founding);
    raise(&mut world, level);
    let keys = ValueKeys { boot: 1, keys: vec![ValueKey { id: String::new(), mark: 1 }] };
    world.apply(Command::NoteValueKeys { node: NodeId(1), birth: 101, keys }).unwrap();
    world.start(1, 1).unwrap();
    world.plan(vec![vec![NodeId(1)]; 4]).unwrap();
    world
}

fn unlimited() -> CacheConfig {
    CacheConfig { max_items: 0, ..CacheConfig::default() }
}

/// Returns a field's value on memory, Redis, memcached, the database and files.
pub(super) fn values(world: &World, id: NamespaceId, field: Field) -> Vec<u64> {
    Backend::ALL.iter().map(|backend| field.in_config(&world.state.config_of(id, *backend).0)).collect()
}

/// Sets or unsets a field as a request does that names this backend, or none.
pub(super) fn set(world: &mut World, id: NamespaceId, backend: Option<Backend>, field: Field, value: Option<u64>) {
    let command = match backend {
        Some(backend) => Command::patch(id, backend, &[(field, value)]),
        None => {
            let edits = world.state.covering_edits(id, Backend::Memory, &[(field, value)]);
            Command::Configure { edits, expected: None, purpose: Purpose::Apply, message: String::new() }
        }
    };
    world.apply(command).unwrap();
}

fn shop(world: &mut World) -> NamespaceId {
    let Ok(Reply::Namespace(id)) = world.apply(Command::CreateNamespace { name: "shop".into() }) else { panic!() };
    id
}

/// Applies a document as a router does, and returns the number of changes.
fn apply(world: &mut World, text: &str, prune: bool) -> usize {
    let mut desired = Document::parse(text).unwrap().desired;
    world.state.fill_in_defaults(&mut desired, prune);
    world.state.resolve_inheritance(&mut desired, prune);
    let changes = differences(&world.state.configuration(), &desired, prune);
    let edits = world.state.edits(&changes);
    world.apply(Command::Configure { edits, expected: None, purpose: Purpose::Apply, message: String::new() }).unwrap();
    changes.len()
}

fn effective(state: &ClusterState) -> Vec<CacheConfig> {
    let spaces = state.namespaces.keys().flat_map(|id| Backend::ALL.iter().map(move |backend| (*id, *backend)));
    spaces.map(|(id, backend)| state.config_of(id, backend).0).collect()
}

#[test]
fn the_nearest_value_wins() {
    let mut world = serving(FeatureLevel::V8, unlimited());
    let shop = shop(&mut world);
    assert_eq!(values(&world, shop, Field::MaxItems), [0; 5]);
    set(&mut world, DEFAULT, Some(Backend::File), Field::MaxItems, Some(10_000));
    set(&mut world, DEFAULT, Some(Backend::Memory), Field::MaxItems, Some(3));
    assert_eq!(values(&world, shop, Field::MaxItems), [3, 0, 0, 0, 10_000]);
    set(&mut world, DEFAULT, None, Field::MaxItems, Some(5));
    assert_eq!(values(&world, shop, Field::MaxItems), [5, 5, 5, 5, 10_000], "the default backend gives up its own");
    set(&mut world, shop, Some(Backend::Redis), Field::MaxItems, Some(8));
    set(&mut world, shop, None, Field::MaxItems, Some(7));
    assert_eq!(values(&world, shop, Field::MaxItems), [7, 8, 7, 7, 7]);
    set(&mut world, shop, None, Field::MaxItems, None);
    set(&mut world, DEFAULT, Some(Backend::File), Field::MaxItems, None);
    assert_eq!(values(&world, shop, Field::MaxItems), [5, 8, 5, 5, 5]);
    assert_eq!(world.state.configs.keys().filter(|(id, _)| *id == shop).count(), 1);
    set(&mut world, shop, None, Field::DefaultTtl, Some(1));
    world.apply(Command::RemoveNamespace { namespace: shop }).unwrap();
}

#[test]
fn only_a_limit_gives_a_namespace_its_own_room_on_other_backends() {
    let mut world = serving(FeatureLevel::V8, unlimited());
    let shop = shop(&mut world);
    set(&mut world, shop, None, Field::DefaultTtl, Some(5));
    assert!(!world.state.has_own_limits(shop, Backend::File));
    set(&mut world, shop, None, Field::MaxItems, Some(5));
    assert!(world.state.has_own_limits(shop, Backend::File));
}

#[test]
fn encryption_in_memory_covers_the_backends_that_have_no_value() {
    let mut world = serving(FeatureLevel::V8, unlimited());
    set(&mut world, DEFAULT, Some(Backend::Redis), Field::Encryption, Some(1));
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [0, 1, 0, 0, 0]);
    let document =
        "namespaces: {default: {backends: {memory: {encryption_enabled: true}, file: {encryption_enabled: false}}}}";
    apply(&mut world, document, true);
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [1, 1, 1, 1, 0]);
}

/// Returns a cluster at level 7 that has used Redis, and encrypts in memory only.
fn released() -> World {
    let mut world = serving(FeatureLevel::V7, CacheConfig { default_ttl: 60, ..unlimited() });
    world.apply(Command::NoteBackendUse { backend: Backend::Redis }).unwrap();
    set(&mut world, DEFAULT, None, Field::Encryption, Some(1));
    set(&mut world, DEFAULT, None, Field::MaxMemory, Some(1_000));
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [1, 0, 0, 0, 0]);
    world
}

#[test]
fn an_upgrade_spreads_encryption_and_leaves_backends_with_items_their_limits_and_ttl() {
    let mut world = released();
    raise(&mut world, FeatureLevel::V8);
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [1; 5]);
    assert_eq!(values(&world, DEFAULT, Field::MaxItems), [0, 10_000, 0, 10_000, 10_000]);
    set(&mut world, DEFAULT, None, Field::DefaultTtl, Some(5));
    assert_eq!(values(&world, DEFAULT, Field::DefaultTtl), [5, 60, 5, 60, 60]);
    set(&mut world, DEFAULT, None, Field::Encryption, Some(0));
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [0; 5]);
}

#[test]
fn an_upgrade_takes_encryption_from_no_backend() {
    let mut world = serving(FeatureLevel::V7, CacheConfig { backend: Backend::File, ..unlimited() });
    let shop = shop(&mut world);
    set(&mut world, DEFAULT, Some(Backend::Redis), Field::Encryption, Some(1));
    set(&mut world, shop, Some(Backend::File), Field::Encryption, Some(1));
    raise(&mut world, FeatureLevel::V8);
    assert_eq!(values(&world, DEFAULT, Field::Encryption), [0, 1, 0, 0, 0]);
    assert_eq!(values(&world, shop, Field::Encryption), [1; 5]);
}

#[test]
fn a_revision_from_before_the_upgrade_is_rolled_back_exactly() {
    let mut world = serving(FeatureLevel::V7, unlimited());
    set(&mut world, DEFAULT, None, Field::MaxMemory, Some(512));
    let (then, number) = (effective(&world.state), world.state.history.number_at(u64::MAX));
    set(&mut world, DEFAULT, None, Field::MaxItems, Some(9));
    raise(&mut world, FeatureLevel::V8);
    set(&mut world, DEFAULT, None, Field::DefaultTtl, Some(9));
    let changes =
        differences(&world.state.configuration(), &world.state.configuration_at(number).unwrap().desired(), true);
    let (edits, purpose) = (world.state.edits(&changes), Purpose::Rollback(number));
    world.apply(Command::Configure { edits, expected: None, purpose, message: String::new() }).unwrap();
    assert_eq!(effective(&world.state), then);
}

#[test]
fn exports_from_before_and_after_an_upgrade_change_nothing_and_apply_elsewhere() {
    let mut world = serving(FeatureLevel::V7, CacheConfig { default_ttl: 60, max_memory: 1_000, ..unlimited() });
    for backend in [Backend::Redis, Backend::Memcached] {
        world.apply(Command::NoteBackendUse { backend }).unwrap();
    }
    // Release 0.6.0 wrote such a size without its unit.
    let old = export(&world.state, Format::Yaml).replace("1000B", "1000");
    raise(&mut world, FeatureLevel::V8);
    let shop = shop(&mut world);
    set(&mut world, shop, None, Field::Compression, Some(0));
    let new = export(&world.state, Format::Yaml);
    assert_eq!((apply(&mut world, &old, false), apply(&mut world, &new, true)), (0, 0));
    assert!(Document::parse(&new.replace("1000B", "1000")).is_err());

    let mut other = serving(FeatureLevel::V8, CacheConfig::default());
    self::shop(&mut other);
    set(&mut other, DEFAULT, Some(Backend::Memory), Field::MaxItems, Some(3));
    apply(&mut other, &new, false);
    assert_eq!(effective(&other.state), effective(&world.state));
}

#[test]
fn the_condition_of_a_router_at_level_7_holds_until_the_value_changes() {
    let mut world = serving(FeatureLevel::V8, unlimited());
    let change = |seen| Command::Configure {
        edits: vec![(Owner::Space(DEFAULT, Backend::Memory), vec![(Field::MaxItems, Some(5))])],
        expected: Some(fingerprint([Some(seen)].into_iter())),
        purpose: Purpose::Apply,
        message: String::new(),
    };
    assert!(world.apply(change(1)).is_err());
    assert!(world.apply(change(0)).is_ok());
}

//! Tests of the admission of reservations.

use crate::{
    cluster::{
        Caller, Command, Quota, Rejection, Reply, Reservation,
        world::{World, nodes},
    },
    config::{Backend, CacheConfig, ConfigPatch},
    ids::{FeatureLevel, NamespaceId},
};

fn namespace(world: &mut World, name: &str) -> NamespaceId {
    match world.apply(Command::CreateNamespace { name: name.into() }) {
        Ok(Reply::Namespace(id)) => id,
        other => panic!("{other:?}"),
    }
}

fn reserve(namespace: NamespaceId, reserved_memory: Option<u64>, reserved_items: Option<u64>) -> Command {
    let quota = Quota { max_value_size: reserved_items.unwrap_or(0), ..Quota::default() };
    Command::SetQuotaAndReservation { namespace, quota, reserved_memory, reserved_items }
}

fn limit_items(world: &World, max_items: u64) -> Command {
    let patch = ConfigPatch { max_items: Some(max_items), ..ConfigPatch::default() };
    Command::PatchConfig {
        namespace: world.default_namespace(),
        backend: Backend::Memory,
        patch,
        default_backend: None,
    }
}

fn audited(command: Command) -> Command {
    command.audited(Caller { who: "w".into(), request_id: "r".into(), at_ms: 5 })
}

#[test]
fn together_they_get_half_of_either_limit_of_the_fullest_node() {
    // Each node holds two thirds of the keys and is limited to 10,000 items and 100 MiB. Reservations may use half of a
    // node, which comes to 7,500 items and 75 MiB across the cluster.
    let mut world = World::replicated(3, 2);
    let (a, b) = (namespace(&mut world, "a"), namespace(&mut world, "b"));
    world.apply(reserve(a, Some(75 << 20), Some(7_000))).unwrap();
    world.apply(reserve(b, None, Some(500))).unwrap();
    for (command, field) in
        [(reserve(b, None, Some(501)), "7501 reserved_items"), (reserve(b, Some(1), None), "reserved_memory")]
    {
        let rejection = world.refused(command);
        assert!(matches!(&rejection, Rejection::BadConfig(text) if text.contains(field)), "{rejection}");
    }
    world.refused(reserve(b, None, Some(u64::MAX)));
    world.plan([[1, 2], [1, 3], [1, 2], [1, 3]].iter().map(|owners| nodes(owners)).collect()).unwrap();
    assert_eq!(world.state.overbookings()[1].available, 5_000, "node 1 holds every key");
}

#[test]
fn figures_that_are_left_out_stay_and_all_go_with_the_namespace() {
    let mut world = World::replicated(3, 2);
    let a = namespace(&mut world, "a");
    world.apply(reserve(a, Some(9), Some(7))).unwrap();
    world.apply(Command::SetQuota { namespace: a, quota: Quota::default() }).unwrap();
    world.apply(reserve(a, None, Some(8))).unwrap();
    assert_eq!(world.state.reservations[&a], Reservation { memory: 9, items: 8 });
    world.apply(reserve(a, Some(0), Some(0))).unwrap();
    assert!(world.state.reservations.is_empty());
    world.apply(reserve(a, None, Some(8))).unwrap();
    world.apply(Command::RemoveNamespace { namespace: a }).unwrap();
    assert!(world.state.reservations.is_empty());
    assert_eq!(world.refused(reserve(a, None, Some(8))), Rejection::UnknownNamespace);
}

#[test]
fn a_limit_cannot_be_lowered_below_what_is_reserved() {
    let mut world = World::replicated(3, 2);
    let a = namespace(&mut world, "a");
    world.apply(reserve(a, None, Some(3_000))).unwrap();
    world.apply(limit_items(&world, 4_000)).unwrap();
    world.refused(limit_items(&world, 3_999));
    let config = CacheConfig { max_items: 10, ..CacheConfig::default() };
    world.refused(Command::PutConfig { namespace: world.default_namespace(), config: config.clone() });
    world.apply(Command::PutConfig { namespace: a, config }).expect("a namespace's own limit is not the node's");
    world.apply(limit_items(&world, 0)).expect("0 is no limit");
}

#[test]
fn a_rejected_patch_leaves_the_default_backend_unchanged() {
    let mut world = World::replicated(3, 2);
    world.state.level = FeatureLevel(4);
    let a = namespace(&mut world, "a");
    world.apply(reserve(a, None, Some(3_000))).unwrap();
    let (namespace, before) = (world.default_namespace(), world.state.default_backend);
    let patch = ConfigPatch { max_items: Some(10), ..ConfigPatch::default() };
    world.refused(Command::PatchConfig {
        namespace,
        backend: Backend::Memory,
        patch,
        default_backend: Some(Backend::File),
    });
    assert_eq!(world.state.default_backend, before);
}

#[test]
fn after_the_loss_of_a_node_only_changes_for_the_worse_are_refused() {
    let mut world = World::replicated(3, 2);
    let a = namespace(&mut world, "a");
    world.apply(reserve(a, None, Some(7_500))).unwrap();
    assert_eq!(world.state.overbookings(), []);
    world.plan(vec![nodes(&[1, 2]); 4]).unwrap();
    assert_eq!(world.state.overbookings().len(), 1);
    world.apply(reserve(a, Some(1_000), Some(7_000))).unwrap();
    world.apply(limit_items(&world, 11_000)).unwrap();
    world.refused(reserve(a, None, Some(7_001)));
    world.refused(limit_items(&world, 10_999));
}

#[test]
fn the_command_keeps_its_bytes() {
    let command = reserve(NamespaceId(6), Some(300), None);
    assert_eq!(postcard::to_vec(&command).unwrap(), [29, 6, 0, 0, 0, 0, 1, 0xac, 2, 0], "logs hold these bytes");
}

#[test]
fn the_audit_log_names_the_figures_only_when_all_nodes_know_them() {
    let last_fields = |world: &World| -> Vec<String> {
        world.state.audit.page(u64::MAX, 1)[0].changes.iter().map(|change| change.field.clone()).collect()
    };
    let mut world = World::replicated(3, 2);
    let (a, b) = (namespace(&mut world, "a"), namespace(&mut world, "b"));
    world.apply(audited(reserve(a, Some(9), None))).unwrap();
    assert_eq!(last_fields(&world), ["reserved_memory"]);
    world.state.level = FeatureLevel(2);
    world.apply(audited(Command::RemoveNamespace { namespace: b })).unwrap();
    assert_eq!(last_fields(&world).len(), 4);
}

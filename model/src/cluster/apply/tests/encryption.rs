use crate::{
    cluster::{Command, Rejection, Reply, ValueKey, ValueKeys, world::World},
    config::{Backend, CacheConfig, ConfigPatch},
    ids::NodeId,
};

/// Returns the command with which a node reports its encryption keys. `a1` stands for a key with the id `a` and the
/// fingerprint 1.
fn report_keys(node: u64, boot: u64, keys: &[&str]) -> Command {
    let key = |text: &&str| ValueKey { id: text[..1].to_owned(), mark: text[1..].parse().unwrap() };
    let keys = ValueKeys { boot, keys: keys.iter().map(key).collect() };
    Command::NoteValueKeys { node: NodeId(node), birth: 100 + node, keys }
}

fn encryption(world: &World, is_on: bool) -> Command {
    let patch = ConfigPatch { encryption_enabled: Some(is_on), ..ConfigPatch::default() };
    Command::PatchConfig {
        namespace: world.default_namespace(),
        backend: Backend::Memory,
        patch,
        default_backend: None,
    }
}

/// Returns a cluster with one started node for each list of encryption keys.
fn started(keys: &[&[&str]]) -> World {
    let mut world = World::formed(keys.len() as u64);
    for (id, keys) in (1..).zip(keys) {
        if !keys.is_empty() {
            assert_eq!(world.apply(report_keys(id, 1, keys)), Ok(Reply::Done));
        }
        world.start(id, 1).unwrap();
    }
    world
}

#[test]
fn encryption_is_turned_on_only_if_every_node_reads_what_the_others_write() {
    for (keys, fault) in [
        (&[&["a1"][..], &["a1"]][..], None),
        (&[&["a1", "b2"], &["b2", "a1"]], None),
        (&[&["a1", "b2"], &["a1"]], None),
        (&[&[], &[]], Some("node 1 has no key")),
        (&[&["a1"], &[]], Some("node 2 has no key")),
        (&[&["a1"], &["b2"]], Some("node 2 lacks the key `a` that node 1 writes with")),
        (&[&["a1"], &["b2", "a1"]], Some("node 1 lacks the key `b` that node 2 writes with")),
        (&[&["a1"], &["a2"]], Some("the key `a` of node 2 is another one than that of node 1")),
    ] {
        let mut world = started(keys);
        let turn_on = encryption(&world, true);
        match fault {
            None => assert!(world.apply(turn_on).is_ok(), "{keys:?}"),
            Some(fault) => {
                let Rejection::BadConfig(text) = world.refused(turn_on) else { panic!("{keys:?}") };
                assert!(text.contains(fault) && text.contains("CACHE_ENCRYPTION_KEY"), "{text}");
                let config = CacheConfig { encryption_enabled: true, ..CacheConfig::default() };
                let put = Command::PutConfig { namespace: world.default_namespace(), config };
                assert!(matches!(world.refused(put), Rejection::BadConfig(_)));
            }
        }
    }
}

#[test]
fn a_node_with_incompatible_encryption_keys_does_not_start() {
    let mut world = started(&[&["a1"], &["a1"]]);
    let turn_on = encryption(&world, true);
    world.apply(turn_on).unwrap();
    let refusal = |world: &mut World, boot| match world.start(2, boot) {
        Err(Rejection::BadNode(text)) => text,
        other => panic!("{other:?}"),
    };
    assert!(refusal(&mut world, 2).contains("node 2 has no key"), "what its former process said does not count");
    world.apply(report_keys(2, 3, &["b2"])).unwrap();
    assert!(refusal(&mut world, 3).contains("node 1 lacks the key `b` that node 2 writes with"));
    world.state.plan = Some(crate::cluster::Plan { id: 1, owners: Vec::new(), absent: [crate::NodeId(1)].into() });
    let refused = world.state.check_start(crate::NodeId(2), 3).unwrap_err();
    assert!(refused.to_string().contains("`ringhold cluster remove 1`"), "{refused}");
    world.state.plan = None;
    world.apply(report_keys(2, 4, &["a1", "b2"])).unwrap();
    world.apply(report_keys(2, 1, &["c3"])).unwrap();
    assert!(world.start(2, 4).is_ok());
    let items = ConfigPatch { max_items: Some(5), ..ConfigPatch::default() };
    let namespace = world.default_namespace();
    let patch = Command::PatchConfig { namespace, backend: Backend::Memory, patch: items, default_backend: None };
    assert!(world.apply(patch).is_ok());
    let turn_off = encryption(&world, false);
    world.apply(turn_off).unwrap();
    assert!(world.start(2, 5).is_ok(), "without encryption nobody needs a key");
}

#[test]
fn keys_change_one_node_after_the_other_and_all_at_once() {
    let mut world = started(&[&["a1"], &["a1"]]);
    let turn_on = encryption(&world, true);
    world.apply(turn_on).unwrap();
    let rounds: [(u64, &[&str]); 3] = [(2, &["a1", "b2"]), (3, &["b2", "a1"]), (4, &["b2"])];
    for (boot, keys) in rounds {
        for node in [1, 2] {
            world.apply(report_keys(node, boot, keys)).unwrap();
            assert!(world.start(node, boot).is_ok(), "node {node} with {keys:?}");
        }
    }
    // Both nodes restart with only a new key, which cannot decrypt the old key's values. So node 1 may not start until
    // node 2 has reported the new key too.
    world.apply(report_keys(1, 5, &["c3"])).unwrap();
    assert!(world.start(1, 5).is_err());
    world.apply(report_keys(2, 5, &["c3"])).unwrap();
    assert!(world.start(1, 5).is_ok() && world.start(2, 5).is_ok());
}

use std::collections::BTreeSet;

use super::*;
use crate::{
    cluster::{
        AccessCommand, AccessKey, Addresses, Change, KeySecret, Member, Move, Rejection, Reply, Restart, Scopes,
        SecretHash, Seed, SettingsPatch, world::World,
    },
    config::{Backend, CacheConfig, ConfigPatch, LfuAging, Strategy},
    ids::{ClusterId, Epoch, Incarnation, KeyId, MembershipId, NamespaceId, NodeId, RangeId},
};

/// The encoding of [`first_commands`] by builds of level 0. Old Raft logs contain these bytes, so they must never
/// change.
const GOLDEN: &str = concat!(
    "0003040501010703613a3103613a32000080808032904e901cac0200000000010703613a3103613a32017a6402010702",
    "03613a3103613a32017a6403010101080102040102050105017406060706000806000080808032904e901cac02000000",
    "0906000101010101020103010401000100010001000a010205010b010205010b0c010205010b0d010205010b0e010c01",
    "020d0f0102050101010b1001030102010101e8070107010911010112010113010128140600151606000e170009016b01",
    "01000101740102612a050106010701010101010101010101010101010101010101010101010101010101010101010101",
    "081701090202020202020202020202020202020202020202020202020202020202020202081702091703010907",
);

/// Returns one example of every command of level 0.
fn first_commands() -> Vec<Command> {
    let (node, namespace, backend) = (NodeId(1), NamespaceId(6), Backend::Memory);
    let addresses = Addresses { rpc: "a:1".into(), health: "a:2".into() };
    let config = CacheConfig { lfu_aging: LfuAging::None, ..CacheConfig::default() };
    let member = Member { node, membership: MembershipId(11) };
    let moves = vec![Move { range: RangeId(2), epoch: Epoch(5), to: node }];
    let changes = vec![Change { range: RangeId(2), epoch: Epoch(5), member }];
    let restarts = vec![Restart { range: RangeId(2), epoch: Epoch(5), to: node, members: vec![member] }];
    let patch = ConfigPatch {
        strategy: Some(Strategy::Lfu),
        max_memory: Some(1),
        max_items: Some(2),
        default_ttl: Some(3),
        cleanup_interval: Some(4),
        compression_enabled: Some(false),
        encryption_enabled: Some(false),
        lfu_aging: Some(LfuAging::None),
    };
    let settings = SettingsPatch {
        replication_factor: Some(3),
        min_in_sync: Some(2),
        moves_paused: Some(true),
        fill_bytes_per_s: Some(1_000),
        rehome_after_s: Some(7),
        reset_after_s: Some(9),
    };
    let key = AccessKey {
        name: "k".into(),
        scopes: Scopes { read: true, write: true, admin: false },
        namespaces: vec!["t".into()],
        patterns: vec!["a*".into()],
        created_at_ms: 5,
        expires_at_ms: Some(6),
        last_used_ms: Some(7),
        secrets: vec![KeySecret { hash: SecretHash([1; 32]), ends_at_ms: Some(8) }],
    };
    let id = KeyId(9);
    vec![
        Command::Form {
            cluster: ClusterId(3),
            hash_seed: 4,
            range_bits: 5,
            seeds: vec![Seed { id: node, birth: 7, addresses: addresses.clone() }],
            config: config.clone(),
            default_backend: backend,
        },
        Command::Register { birth: 7, addresses: addresses.clone(), zone: "z".into(), weight: 100 },
        Command::NodeStart { node, birth: 7, boot: 2, addresses, zone: "z".into(), weight: 100 },
        Command::SetPlan { owners: vec![vec![node]], computed_at: 8, absent: BTreeSet::from([NodeId(2)]) },
        Command::Handover { moves: moves.clone() },
        Command::CreateNamespace { name: "t".into() },
        Command::RemoveNamespace { namespace },
        Command::Clear { namespace, backend },
        Command::PutConfig { namespace, config },
        Command::PatchConfig { namespace, backend, patch, default_backend: Some(backend) },
        Command::AddPending { moves },
        Command::CancelPending { changes: changes.clone() },
        Command::Promote { changes: changes.clone() },
        Command::Removed { changes },
        Command::NodeDown { node, incarnation: Incarnation(12), alive: vec![(NodeId(2), Incarnation(13))] },
        Command::Reset { restarts },
        Command::PatchSettings { patch: settings },
        Command::Drain { node, cancel: true },
        Command::RemoveNode { node, force: true },
        Command::SetWeight { node, weight: Some(40) },
        Command::Silence { namespace, backend },
        Command::CancelMoves,
        Command::EndSilence { namespace, backend, since: 14 },
        Command::Access(AccessCommand::Put { id, key }),
        Command::Access(AccessCommand::Rotate { id, hash: SecretHash([2; 32]), old_ends_at_ms: 8 }),
        Command::Access(AccessCommand::Revoke { id }),
        Command::Access(AccessCommand::NoteUses { uses: vec![(id, 7)] }),
    ]
}

#[test]
fn commands_of_the_first_level_keep_their_bytes() {
    let written: Vec<u8> = first_commands().iter().flat_map(|command| postcard::to_vec(command).unwrap()).collect();
    let hex: String = written.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, GOLDEN, "logs and nodes of the last release hold these bytes: add a command instead");
}

#[test]
fn the_level_rises_only_while_the_nodes_are_those_that_were_asked() {
    let mut world = World::started(2);
    world.state.level = FeatureLevel(0);
    let nodes = |world: &World| vec![(NodeId(1), world.incarnation_of(1)), (NodeId(2), world.incarnation_of(2))];
    let raise = |level, nodes| Command::RaiseLevel { level: FeatureLevel(level), nodes };
    let before = nodes(&world);
    world.start(2, 2).unwrap();
    assert_eq!(world.apply(raise(1, before)), Ok(Reply::Moved(0)), "one has started again, maybe as an older release");
    assert_eq!(world.apply(raise(1, nodes(&world)[..1].to_vec())), Ok(Reply::Moved(0)), "one was not asked");
    assert_eq!(world.state.level, FeatureLevel(0));
    assert_eq!(world.apply(raise(1, nodes(&world))), Ok(Reply::Moved(1)));
    assert_eq!(world.apply(raise(0, nodes(&world))), Ok(Reply::Moved(0)), "it never falls");
    assert_eq!(world.state.level, FeatureLevel(1));
}

/// An old log can hold commands that the state machine of their release has rejected.
#[test]
fn a_replay_rejects_a_policy_of_a_later_level() {
    let mut world = World::started(1);
    let config = CacheConfig { strategy: Strategy::Gdsf, ..CacheConfig::default() };
    let command = Command::PutConfig { namespace: world.default_namespace(), config };
    world.state.level = FeatureLevel(1);
    assert!(matches!(world.refused(command.clone()), Rejection::BadConfig(_)));
    world.state.level = FeatureLevel(2);
    assert!(world.apply(command).is_ok());
}

#[test]
fn a_replay_rejects_the_options_of_a_later_level() {
    let mut world = World::started(1);
    let (namespace, memory, database) = (world.default_namespace(), Backend::Memory, Backend::Database);
    let patch = |backend, patch, default_backend| Command::PatchConfig { namespace, backend, patch, default_backend };
    let compressed = ConfigPatch { compression_enabled: Some(true), ..ConfigPatch::default() };
    let through = CacheConfig { strategy: Strategy::WriteThrough, ..CacheConfig::default() };
    let new = [
        patch(memory, compressed, None),
        patch(database, ConfigPatch { max_items: Some(3), ..ConfigPatch::default() }, None),
        patch(memory, ConfigPatch::default(), Some(database)),
        Command::PutConfig { namespace, config: through },
        Command::PutConfig { namespace, config: CacheConfig { backend: database, ..CacheConfig::default() } },
        Command::Clear { namespace, backend: database },
        Command::Silence { namespace, backend: database },
    ];
    world.state.level = FeatureLevel(0);
    for command in &new {
        let rejection = world.refused(command.clone());
        assert!(matches!(&rejection, Rejection::BadConfig(_)), "{command:?}: {rejection}");
    }
    world.state.level = FeatureLevel(2);
    for command in new {
        assert!(world.apply(command.clone()).is_ok(), "{command:?}");
    }
}

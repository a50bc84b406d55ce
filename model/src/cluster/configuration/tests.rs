use proptest::{prelude::*, sample::select};

use super::*;
use crate::{
    cluster::{Caller, Command, Outcome, Proposal, Rejection, RequestId, Seed, SettingsPatch},
    config::{CacheConfig, ConfigPatch},
    document::{Document, Format, export},
    ids::{ClusterId, FeatureLevel, NodeId},
    wire::{decode, encode},
};

const NAMES: [&str; 4] = ["default", "shop", "no", "1.0"];

fn run(state: &mut ClusterState, command: Command) -> Outcome {
    let outcome = state.apply(state.applied + 1, &Proposal { request: RequestId::default(), command });
    assert_eq!(state.broken_invariants(), Vec::<String>::new());
    outcome
}

fn cluster() -> ClusterState {
    let mut state = ClusterState::default();
    let seeds = vec![Seed { id: NodeId(1), birth: 1, addresses: Default::default() }];
    let (config, default_backend) = (CacheConfig::default(), Backend::Memory);
    run(
        &mut state,
        Command::Form { cluster: ClusterId(1), hash_seed: 1, range_bits: 1, seeds, config, default_backend },
    )
    .unwrap();
    state.level = FeatureLevel(4);
    for name in NAMES {
        run(&mut state, Command::CreateNamespace { name: name.into() }).unwrap();
    }
    state
}

fn command(state: &ClusterState, desired: &Desired, prune: bool) -> Command {
    let changes = differences(&state.configuration(), desired, prune);
    let expected = Some(fingerprint(changes.iter().map(|change| change.before)));
    Command::Configure { edits: state.edits(&changes), expected, purpose: Purpose::Apply, message: String::new() }
}

fn applying(state: &ClusterState, text: &str) -> Command {
    command(state, &Document::parse(text).unwrap().desired, false)
}

fn apply(state: &mut ClusterState, text: &str) -> Outcome {
    run(state, applying(state, text))
}

fn in_memory(namespace: &str, fields: &str) -> String {
    format!("namespaces: {{{namespace}: {{backends: {{memory: {{{fields}}}}}}}}}")
}

fn shop(state: &ClusterState) -> (NamespaceId, [u64; 2]) {
    let id = state.namespace_id("shop").unwrap();
    let (config, _) = state.config_of(id, Backend::Memory);
    (id, [config.max_items, config.default_ttl])
}

fn notify(state: &mut ClusterState, name: &str, flags: &str) {
    let (namespace, flags) = (state.namespace_id(name).unwrap(), flags.parse().unwrap());
    run(
        state,
        Command::SetNotifications { namespace, flags }.audited(Caller { who: name.into(), ..Caller::default() }),
    )
    .unwrap();
}

fn patch_config(namespace: NamespaceId, max_items: u64) -> Command {
    let patch = ConfigPatch { max_items: Some(max_items), ..ConfigPatch::default() };
    Command::PatchConfig { namespace, backend: Backend::Memory, patch, default_backend: None }
}

#[test]
fn a_namespace_follows_the_fields_that_it_has_not_set() {
    let mut state = cluster();
    let (default, (id, _)) = (state.namespace_id("default").unwrap(), shop(&state));
    apply(&mut state, &in_memory("shop", "default_ttl: 3600")).unwrap();
    apply(&mut state, &in_memory("default", "max_items: 7, default_ttl: 8")).unwrap();
    assert_eq!(shop(&state).1, [7, 3_600]);
    assert_eq!(state.config_of(id, Backend::Memory).1, state.applied, "the version follows too");
    run(&mut state, patch_config(default, 9)).unwrap();
    assert_eq!(shop(&state).1, [9, 3_600], "an older router's change is inherited");
    run(&mut state, patch_config(id, 10)).unwrap();
    run(&mut state, Command::PutConfig { namespace: default, config: CacheConfig::default() }).unwrap();
    assert_eq!(shop(&state).1, [10, 3_600]);
    apply(&mut state, &in_memory("shop", "default_ttl: null, max_items: null")).unwrap();
    assert!(!state.configs.contains_key(&(id, Backend::Memory)));
}

#[test]
fn the_earlier_commands_set_every_field_and_unset_undoes_that() {
    let mut state = cluster();
    let (id, _) = shop(&state);
    run(&mut state, patch_config(id, 5)).unwrap();
    apply(&mut state, &in_memory("default", "default_ttl: 8")).unwrap();
    assert_eq!(shop(&state).1, [5, 3_600]);
    apply(&mut state, &in_memory("shop", "default_ttl: null")).unwrap();
    assert_eq!(shop(&state).1, [5, 8]);
    run(&mut state, Command::PutConfig { namespace: id, config: CacheConfig::default() }).unwrap();
    assert_eq!(shop(&state).1, [10_000, 3_600]);
}

#[test]
fn only_the_result_of_a_document_must_be_valid_and_a_rejected_one_changes_nothing() {
    let mut state = cluster();
    let reserving = |limit| {
        format!(
            "namespaces: {{shop: {{quota: {{reserved_items: 9000}}}}, default: {{backends: {{memory: {{max_items: {limit}}}}}}}}}"
        )
    };
    for text in [reserving(11_000), "cluster: {min_in_sync: 3}\n".to_owned() + &reserving(0)] {
        apply(&mut state, &text).unwrap_err();
        assert!(state.configuration().is_empty() && state.history.is_empty(), "{text}");
    }
    apply(&mut state, &reserving(18_000)).unwrap();
}

#[test]
fn a_change_is_rejected_only_if_a_field_that_it_depends_on_has_changed() {
    let mut state = cluster();
    let [first, same_field, other_field] =
        ["max_items: 1", "max_items: 2", "default_ttl: 3"].map(|fields| applying(&state, &in_memory("shop", fields)));
    let (id, _) = shop(&state);
    let guarded = patch_config(id, 4).guarded(Guard::new(&state, &[Owner::Space(id, Backend::Memory)], |_| true));
    run(&mut state, first).unwrap();
    assert_eq!(
        [run(&mut state, same_field), run(&mut state, guarded)],
        [Err(Rejection::Outdated), Err(Rejection::Outdated)]
    );
    run(&mut state, other_field).unwrap();
    assert_eq!(shop(&state).1, [1, 3]);
}

#[test]
fn edits_out_of_range_or_in_the_wrong_place_are_rejected() {
    let mut state = cluster();
    let space = Owner::Space(shop(&state).0, Backend::Memory);
    for (owner, field, value) in
        [(space, Field::Strategy, 99), (space, Field::MinInSync, 1), (Owner::Cluster, Field::ReplicationFactor, 257)]
    {
        let edits = vec![(owner, vec![(field, Some(value))])];
        let outcome = run(
            &mut state,
            Command::Configure { edits, expected: None, purpose: Purpose::Apply, message: String::new() },
        );
        assert!(matches!(outcome, Err(Rejection::BadConfig(_))), "{field:?}: {outcome:?}");
    }
}

#[test]
fn tenants_push_out_no_other_revisions_and_a_rollback_across_their_gap_is_exact() {
    let mut state = cluster();
    notify(&mut state, "no", "Ex");
    apply(&mut state, &in_memory("default", "max_items: 1")).unwrap();
    let then = state.configuration();
    (0..1_000).for_each(|round| notify(&mut state, "shop", ["KA", "El", "Eg"][round % 3]));
    let numbers: Vec<_> = state.history.newest_first().map(|revision| revision.number).collect();
    assert_eq!((numbers.len(), &numbers[98..]), (TENANT_REVISIONS_MAX + 1, &[904, 2, 1][..]));
    assert_eq!(state.configuration_at(2), Some(Past { configuration: then, is_exact: true }));
    assert_eq!(
        [500, 903, 1_003].map(|number| state.configuration_at(number).map(|past| past.is_exact)),
        [Some(false), Some(true), None]
    );
    assert_eq!(state.without_memory().history, History::default(), "routers do not get the history");
}

#[test]
fn the_history_is_bounded_by_count_and_by_size() {
    let setting = Setting { owner: Owner::Namespace("a-tenant-name".into()), field: Field::QuotaItems };
    for (fields, kept) in [(1, REVISIONS_MAX..=REVISIONS_MAX), (5_000, 100..=120)] {
        let differences = vec![Difference { setting: setting.clone(), before: None, after: Some(1 << 30) }; fields];
        let mut history = History::default();
        (0..210).for_each(|_| history.append(Revision { differences: differences.clone(), ..Revision::default() }));
        let count = history.newest_first().len();
        assert!(kept.contains(&count) && history.oldest() == 210 - count as u64, "{count}");
        assert!(encode(&history).unwrap().len() <= HISTORY_BYTES_MAX);
    }
}

#[test]
fn nothing_is_recorded_before_all_nodes_can_do_the_same() {
    let mut state = cluster();
    state.level = FeatureLevel(3);
    notify(&mut state, "shop", "Ex");
    assert!(state.history.is_empty());
}

#[test]
fn the_stored_form_of_the_commands_and_the_history_is_fixed() {
    let hex = |bytes: Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let mut state = cluster();
    let guard = Guard::new(&state, &[Owner::Cluster], |field| field == Field::MinInSync);
    let command = applying(&state, &in_memory("shop", "strategy: sieve, lfu_aging: dynamic")).guarded(guard);
    assert_eq!(decode::<Command>(&encode(&command).unwrap()).as_ref(), Ok(&command));
    run(&mut state, command.clone()).unwrap();
    let stored = [hex(encode(&command).unwrap()), hex(encode(&(&state.own_fields, &state.history)).unwrap())];
    assert_eq!(
        stored,
        [
            "21000000010002e892cabadccc9ad3d0012001020300020f0108160101019d93c783c9e3c9aba0010100",
            "010300020f160101060000000c636f6e6669672e6170706c79000002020473686f70000f000108020473686f7000160001010000"
        ]
    );
}

#[derive(Clone, Debug)]
enum Step {
    Apply(Desired, bool),
    Rollback(prop::sample::Index),
    Freeze(&'static str, u64),
    Pause(bool),
    Remove,
}

fn desired_setting() -> impl Strategy<Value = (Setting, Option<u64>)> {
    let backends = select(&[Backend::Memory, Backend::File][..]);
    (select(Field::ALL), select(&NAMES[..]), backends, prop::option::weighted(0.8, 0..20_u64)).prop_map(
        |(field, name, backend, value)| {
            let owner = match field.section() {
                Section::Cluster => Owner::Cluster,
                Section::Namespace | Section::Quota => Owner::Namespace(name.to_owned()),
                Section::Cache => Owner::Space(name.to_owned(), backend),
            };
            let (least, most) = field.range().into_inner();
            let valid = |value: u64| {
                if value == 0 { field.built_in() } else { least + (value * value * 8) % (most - least + 1) }
            };
            (Setting { owner, field }, value.map(valid))
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    let desired = prop::collection::vec(desired_setting(), 0..12).prop_map(Desired::from_iter);
    prop_oneof![
        6 => (desired, prop::bool::weighted(0.2)).prop_map(|(desired, prune)| Step::Apply(desired, prune)),
        3 => any::<prop::sample::Index>().prop_map(Step::Rollback),
        1 => (select(&NAMES[..]), 0..3_u64).prop_map(|(name, limit)| Step::Freeze(name, limit * 50_000)),
        1 => any::<bool>().prop_map(Step::Pause),
        1 => Just(Step::Remove),
    ]
}

/// Reads a setting's effective value from the structures that the data plane reads.
fn in_force(state: &ClusterState, setting: &Setting) -> u64 {
    let id = |name: &String| state.namespace_id(name).unwrap();
    match &setting.owner {
        Owner::Space(name, backend) => setting.field.in_config(&state.config_of(id(name), *backend).0),
        owner => state.own_value(owner.map(id), setting.field).unwrap_or_else(|| setting.field.built_in()),
    }
}

proptest! {
    #[test]
    fn after_any_applies_and_rollbacks_the_last_document_is_in_force(steps in prop::collection::vec(step(), 1..25)) {
        let mut state = ClusterState { level: FeatureLevel::CURRENT, ..cluster() };
        let mut exports = vec![export(&state, Format::Yaml)];
        for step in steps {
            let before = state.configuration();
            match step {
                Step::Apply(desired, prune) => {
                    let command = command(&state, &desired, prune);
                    if run(&mut state, command).is_err() {
                        prop_assert_eq!(state.configuration(), before);
                        continue;
                    }
                    for (setting, value) in &desired {
                        let parent = Setting { owner: setting.owner.map(|_| "default".to_owned()), field: setting.field };
                        let expected = setting.resolved(*value).unwrap_or_else(|| in_force(&state, &parent));
                        prop_assert_eq!(in_force(&state, setting), expected, "{}", setting);
                    }
                    let after = state.configuration();
                    for (setting, value) in before.iter().filter(|(setting, _)| !desired.contains_key(setting)) {
                        let stays = !prune || setting.field.is_temporary();
                        prop_assert_eq!(after.get(setting), stays.then_some(value), "{}", setting);
                    }
                }
                Step::Rollback(choice) => {
                    let number = choice.index(exports.len());
                    let command = command(&state, &state.configuration_at(number as u64).unwrap().desired(), true);
                    if run(&mut state, command).is_ok() {
                        prop_assert_eq!(&export(&state, Format::Yaml), &exports[number]);
                    }
                }
                Step::Freeze(name, limit) => {
                    let namespace = state.namespace_id(name).unwrap();
                    let _ = run(&mut state, patch_config(namespace, limit));
                }
                Step::Pause(paused) => {
                    let patch = SettingsPatch { moves_paused: Some(paused), ..SettingsPatch::default() };
                    run(&mut state, Command::PatchSettings { patch }).unwrap();
                }
                Step::Remove => {
                    let (namespace, _) = shop(&state);
                    run(&mut state, Command::RemoveNamespace { namespace }).unwrap();
                    run(&mut state, Command::CreateNamespace { name: "shop".into() }).unwrap();
                }
            }
            if state.configuration() != before {
                exports.push(export(&state, Format::Yaml));
            }
            prop_assert_eq!(state.history.number_at(u64::MAX) + 1, exports.len() as u64, "one revision for each change");
            for format in [Format::Yaml, Format::Json] {
                let exported = Document::parse(&export(&state, format)).unwrap();
                prop_assert_eq!(differences(&state.configuration(), &exported.desired, true), vec![]);
            }
        }
        prop_assert_eq!(ClusterState::from_bytes(&state.to_bytes().unwrap()), Ok(state));
    }
}

#[test]
fn the_audit_log_names_the_fields_of_a_document_once_all_nodes_do() {
    let audited = |level, text: &str| {
        let mut state = cluster();
        state.level = level;
        let apply = command(&state, &Document::parse(text).unwrap().desired, false);
        run(&mut state, apply.audited(Caller::default())).unwrap();
        let changes = state.audit.page(u64::MAX, 1)[0].changes.clone();
        let line = |one: crate::cluster::FieldChange| {
            format!("{} {} > {}", one.field, one.before.unwrap_or_default(), one.after.unwrap_or_default())
        };
        changes.into_iter().map(line).collect::<Vec<_>>()
    };
    let small = "namespaces: {shop: {read_from: nearest, backends: {memory: {max_items: 77}}}}";
    assert_eq!(audited(FeatureLevel(4), small), ["revision 0 > 1"]);
    assert_eq!(
        audited(FeatureLevel(5), small)[1..],
        ["namespaces.shop.read_from primary > nearest", "namespaces.shop.backends.memory.max_items inherited > 77"]
    );
    let fields = "{max_items: 7, max_memory: 1gb, default_ttl: 7, cleanup_interval: 7}";
    let large = format!(
        "x-a: &a {{backends: {{memory: &f {fields}, file: *f}}}}\nnamespaces: {{default: *a, shop: *a, no: *a}}"
    );
    assert_eq!(audited(FeatureLevel(5), &large)[21..], ["other_fields  > 4"]);
}

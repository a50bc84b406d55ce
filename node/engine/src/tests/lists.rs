//! Tests lists on one node: encryption, and waiting for a key.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Waker},
};

use ringhold_model::{
    Epoch,
    config::{Backend, CacheConfig},
    value::Kind,
    wire::{Action, Fault, KeyWaitRequest, NewRecord},
};

use super::{
    holds::{packed, program, replies},
    rig::{EPOCH, ME, Rig, unlimited},
};
use crate::{
    Commit, Options, Outcome,
    seal::{Keys, Sealer, Settings},
};

fn run(rig: &mut Rig, key: &str, commands: &str) -> String {
    let n = rig.next();
    replies(rig.run(key, Action::Run { n, program: program(&packed(commands)), when: Vec::new() })).unwrap()
}

fn set_list(rig: &mut Rig, key: &str, json: &str) -> Outcome {
    let (n, value) = (rig.next(), Kind::Sequence.from_json(json.as_bytes()).unwrap());
    rig.run(key, Action::Set { n, record: NewRecord::new(&value, Kind::Sequence) })
}

fn wait(rig: &Rig, key: &str) -> Result<Option<Commit>, Fault> {
    let (namespace, hash) = (rig.namespace, rig.hash(key));
    rig.engine.key_wait(&KeyWaitRequest { view: 0, namespace, hash, epoch: EPOCH, key, kind: Kind::Sequence }, rig.now)
}

fn is_woken(wait: &mut Commit) -> bool {
    Pin::new(wait).poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

#[test]
fn elements_are_encrypted_however_they_are_written() {
    let keys = Keys::parse(&format!("1:{}", "ab".repeat(32))).unwrap();
    let sealer = Arc::new(Sealer::new(&Settings { keys, ..Settings::default() }).unwrap());
    let config = CacheConfig { encryption_enabled: true, ..unlimited() };
    let mut rig = Rig::with(Options { sealer, ..Options::new(5) }, config);
    set_list(&mut rig, "l", r#"["secret1","secret2"]"#);
    run(&mut rig, "l", "lpush l secret3; linsert l after secret1 secret4; lset l -1 secret5; rpoplpush l l");
    assert_eq!(run(&mut rig, "l", "lpos l secret4; lindex l 0"), ":3 $7 secret5");
    let Outcome::Hit(mut item) = rig.run("l", Action::Get) else { panic!("the list exists") };
    assert!(!item.block.structure().unwrap().value().windows(6).any(|part| part == b"secret"));
    rig.engine.open((rig.namespace, Backend::Memory), &mut item).unwrap();
    assert_eq!(*item.full().json(), *br#"["secret5","secret3","secret1","secret4"]"#);
}

#[test]
fn a_wait_is_woken_by_its_key_and_ends_only_with_a_live_list() {
    let mut rig = Rig::new(unlimited());
    let mut first = wait(&rig, "l").unwrap().unwrap();
    run(&mut rig, "other", "rpush other a");
    run(&mut rig, "l", "blpop l 0");
    assert!(!is_woken(&mut first));
    run(&mut rig, "l", "set l text");
    assert!(is_woken(&mut first));
    let mut second = wait(&rig, "l").unwrap().expect("a string is no list");
    run(&mut rig, "l", "del l; rpush l a; pexpire l 10");
    assert!(is_woken(&mut second) && wait(&rig, "l").unwrap().is_none());
    rig.advance(10);
    assert!(wait(&rig, "l").unwrap().is_some());
}

#[test]
fn a_wait_ends_with_the_epoch_of_its_range() {
    let mut rig = Rig::new(unlimited());
    let mut waiting = wait(&rig, "l").unwrap().unwrap();
    let range = usize::from(rig.range_of("l").0);
    assert_eq!(rig.state.ranges[range].primary, Some(ME));
    rig.state.ranges[range].epoch = Epoch(EPOCH.0 + 1);
    rig.apply();
    assert!(is_woken(&mut waiting));
    assert!(matches!(wait(&rig, "l"), Err(Fault::WrongEpoch { .. })));
}

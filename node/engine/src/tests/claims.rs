//! Tests stampede protection: a key has at most one valid claim, and any relevant change ends it.

use std::task::{Context, Poll, Waker};

use ringhold_model::{
    Epoch, NamespaceId, Version,
    config::Backend,
    wire::{Action, Condition, Conflict, Fault, NewRecord, PointOp, Ttl},
};

use super::rig::{EPOCH, New, OTHER, Rig, unlimited};
use crate::{Commit, Options, Outcome, RecordLocation};

const LEASE_MS: u64 = 1_000;

fn claim(rig: &mut Rig, key: &str, seen: Option<Version>) -> Outcome {
    let n = rig.next();
    rig.run(key, Action::Claim { n, seen, lease_ms: LEASE_MS })
}

/// Claims a key, asserts that the claim was granted, and returns its token.
fn own(rig: &mut Rig, key: &str) -> Version {
    match claim(rig, key, None) {
        Outcome::Claimed { token, is_own: true } => token,
        other => panic!("{other:?}"),
    }
}

fn stores(rig: &mut Rig, key: &str, token: Version, tags: &[&str]) -> bool {
    let when = vec![Condition::OneOf(vec![token])];
    let record = NewRecord { when, tags: tags.to_vec(), ..New::value(b"1").record() };
    let n = rig.next();
    match rig.run(key, Action::Set { n, record }) {
        Outcome::Stored { .. } => true,
        Outcome::Conflict(Conflict::Unmet { at: 0, .. }) => false,
        other => panic!("{other:?}"),
    }
}

fn end(rig: &Rig, key: &str, token: Version) -> Option<Commit> {
    let location = RecordLocation { namespace: rig.namespace, backend: Backend::Memory, hash: rig.hash(key) };
    rig.engine.claim_end(location, token, rig.now).map(|(end, _)| end)
}

fn is_over(end: &mut Commit) -> bool {
    matches!(std::pin::Pin::new(end).poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(_))
}

/// A named action that may affect a claimed key.
type Change = (&'static str, Box<dyn Fn(&mut Rig)>);

#[test]
fn one_caller_loads_and_stores_once() {
    let mut rig = Rig::new(unlimited());
    let sent = Action::Claim { n: 1, seen: None, lease_ms: LEASE_MS };
    let Outcome::Claimed { token, is_own: true } = rig.send(rig.op("a", sent.clone()), false, 1) else { panic!() };
    let again = rig.send(rig.op("a", sent), true, 1);
    assert!(matches!(again, Outcome::Claimed { token: same, is_own: true } if same == token), "{again:?}");
    rig.n = 1;
    let other = claim(&mut rig, "a", None);
    assert!(matches!(other, Outcome::Claimed { token: same, is_own: false } if same == token), "{other:?}");
    let mut waits = [end(&rig, "a", token).unwrap(), end(&rig, "a", token).unwrap()];
    assert!(!waits.iter_mut().any(is_over));
    let b = own(&mut rig, "b");
    assert!(!stores(&mut rig, "b", token, &[]), "each key has its own");
    assert!(stores(&mut rig, "b", b, &[]));
    assert!(!waits.iter_mut().any(is_over));
    assert!(stores(&mut rig, "a", token, &[]));
    assert!(waits.iter_mut().all(is_over));
    assert!(end(&rig, "a", token).is_none());
    assert!(!stores(&mut rig, "a", token, &[]), "only once");
}

#[test]
fn an_existing_item_can_be_claimed_only_with_its_version() {
    let mut rig = Rig::new(unlimited());
    rig.put("a", b"1");
    let Outcome::Hit(item) = rig.run("a", Action::Peek) else { panic!() };
    let version = item.info().version;
    for seen in [None, Some(Version { seq: version.seq + 1, ..version })] {
        let refused = claim(&mut rig, "a", seen);
        let expected = Conflict::Unmet { at: 0, version: Some(version) };
        assert!(matches!(refused, Outcome::Conflict(conflict) if conflict == expected), "{refused:?}");
    }
    let Outcome::Claimed { token, is_own: true } = claim(&mut rig, "a", Some(version)) else { panic!() };
    assert!(stores(&mut rig, "a", token, &[]));
}

#[test]
fn a_claim_expires() {
    let mut rig = Rig::new(unlimited());
    let first = own(&mut rig, "a");
    rig.advance(LEASE_MS - 1);
    assert!(matches!(claim(&mut rig, "a", None), Outcome::Claimed { is_own: false, .. }));
    rig.advance(1);
    assert!(!stores(&mut rig, "a", first, &[]));
    let second = own(&mut rig, "a");
    assert!(!stores(&mut rig, "a", first, &[]));
    assert!(stores(&mut rig, "a", second, &[]));
}

#[test]
fn a_token_is_refused_after_any_change_that_concerns_it() {
    let write = |action: fn(u64) -> Action<'static>| {
        move |rig: &mut Rig| {
            let n = rig.next();
            rig.run("a:1", action(n));
        }
    };
    let record = || New::value(b"2").record();
    let changes: [Change; 9] = [
        ("set", Box::new(|rig| rig.put("a:1", b"2"))),
        ("incr", Box::new(write(|n| Action::Increment { n, by: 1, initial: 0, record: New::value(b"0").record() }))),
        (
            "getset",
            Box::new(move |rig| {
                let n = rig.next();
                rig.run("a:1", Action::Swap { n, record: record() });
            }),
        ),
        (
            "set and delete",
            Box::new(|rig| {
                rig.put("a:1", b"2");
                assert!(rig.delete("a:1"));
            }),
        ),
        ("delete of nothing", Box::new(|rig| assert!(!rig.delete("a:1")))),
        ("pattern", Box::new(|rig| assert_eq!(rig.remove(Some("a:*"), &[]), 0))),
        ("pattern and tag", Box::new(|rig| assert_eq!(rig.remove(Some("*"), &["t"]), 0))),
        ("clear", Box::new(|rig| assert_eq!(rig.clear(), 0))),
        (
            "another primary meanwhile",
            Box::new(|rig| {
                let range = usize::from(rig.range_of("a:1").0);
                rig.state.ranges[range].epoch = Epoch(EPOCH.0 + 1);
                rig.apply();
            }),
        ),
    ];
    for (name, change) in changes {
        let mut rig = Rig::new(unlimited());
        let token = own(&mut rig, "a:1");
        let mut end = end(&rig, "a:1", token).unwrap();
        change(&mut rig);
        assert!(is_over(&mut end), "{name}: those who wait look again");
        let op = rig.op(
            "a:1",
            Action::Set {
                n: 99,
                record: NewRecord { when: vec![Condition::OneOf(vec![token])], ..New::value(b"1").record() },
            },
        );
        let epoch = rig.state.ranges[usize::from(rig.range_of("a:1").0)].epoch;
        let refused = rig.send(PointOp { epoch, ..op }, false, 99);
        assert!(matches!(refused, Outcome::Conflict(Conflict::Unmet { at: 0, .. })), "{name}: {refused:?}");
    }
}

#[test]
fn unrelated_changes_leave_a_token_valid() {
    let mut rig = Rig::new(unlimited());
    let a = own(&mut rig, "a");
    rig.put("c", b"1");
    rig.delete("d");
    rig.remove(Some("c*"), &["t"]);
    rig.remove(None, &["u"]);
    let n = rig.next();
    let refused = rig.run("a", Action::Touch { n, ttl: Ttl::Never, when: vec![Condition::Present] });
    assert!(matches!(refused, Outcome::Conflict(_)), "{refused:?}");
    assert!(!stores(&mut rig, "a", a, &["s", "u"]), "its tag was invalidated while it was loaded");
    assert!(!stores(&mut rig, "a", a, &["t"]));
    assert!(stores(&mut rig, "a", a, &["s"]));
}

#[test]
fn a_claim_survives_100_000_unrelated_invalidations() {
    let mut rig = Rig::with(Options { shards: 1, ..Options::new(1) }, unlimited());
    let (tagged, untagged) = (own(&mut rig, "tagged"), own(&mut rig, "untagged"));
    for n in 0..100_000 {
        rig.remove(None, &[&format!("product:{n}")]);
    }
    rig.engine.step(rig.now);
    assert!(matches!(claim(&mut rig, "tagged", None), Outcome::Claimed { is_own: false, .. }));
    for tag in ["product:0", "product:50000", "product:99999"] {
        assert!(!stores(&mut rig, "tagged", tagged, &["report", tag]), "{tag}");
    }
    let later = own(&mut rig, "later");
    assert!(stores(&mut rig, "later", later, &["product:0", "product:99999"]));
    assert!(stores(&mut rig, "tagged", tagged, &["report"]) && stores(&mut rig, "untagged", untagged, &[]));
}

#[test]
fn a_loader_that_gives_up_makes_way_at_once() {
    let mut rig = Rig::new(unlimited());
    let token = own(&mut rig, "a");
    let give_up = |rig: &mut Rig| {
        let n = rig.next();
        rig.run("a", Action::Delete { n, when: vec![Condition::OneOf(vec![token])] })
    };
    assert!(matches!(give_up(&mut rig), Outcome::Deleted { found: false }));
    own(&mut rig, "a");
    assert!(matches!(give_up(&mut rig), Outcome::Conflict(_)), "the next one is not his to end");
}

#[test]
fn every_token_holds_and_each_namespace_has_a_share_of_the_table() {
    let mut rig = Rig::with(Options { shards: 1, ..Options::new(5) }, unlimited());
    let record = rig.state.namespaces[&OTHER].clone();
    rig.state.namespaces.extend((3..=6).map(|id| (NamespaceId(id), record.clone())));
    rig.apply();
    let mut given = Vec::new();
    for id in 1..=6 {
        rig.namespace = NamespaceId(id);
        let tokens: Vec<Version> = (0..1_100)
            .map_while(|n| match claim(&mut rig, &format!("k{n}"), None) {
                Outcome::Claimed { token, is_own: true } => Some(token),
                Outcome::Failed(Fault::TooManyLeases) => None,
                other => panic!("{other:?}"),
            })
            .collect();
        given.push(tokens);
    }
    assert_eq!(given.iter().map(Vec::len).collect::<Vec<_>>(), [1_024, 1_024, 1_024, 1_024, 32, 32]);
    assert!(matches!(claim(&mut rig, "k0", None), Outcome::Claimed { is_own: false, .. }), "waiting needs no place");
    for id in [1, 6] {
        rig.namespace = NamespaceId(id);
        let tokens = &given[id as usize - 1];
        assert!(tokens.iter().enumerate().all(|(n, token)| stores(&mut rig, &format!("k{n}"), *token, &[])));
    }
    rig.advance(LEASE_MS);
    rig.namespace = OTHER;
    let token = own(&mut rig, "late");
    assert!(stores(&mut rig, "late", token, &[]), "expired leases make room");
}

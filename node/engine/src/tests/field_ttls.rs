//! Tests the TTLs of hash fields on one node: what reads and writes see, and how expired fields are freed.

use std::{sync::Arc, task::Poll};

use ringhold_model::{
    config::{Backend, CacheConfig},
    members::{Deadline, Member, append, append_deadlines, members},
    value::Kind,
    wire::{Action, ChangesRequest, ChangesStart, Edit, Fault, NewRecord, Pick, Step},
};

use super::{
    holds::{packed, program, replies, run, step},
    rig::{LISTS, New, Rig, unlimited},
};
use crate::{
    Options, Outcome, WalkLimits,
    seal::{Keys, Sealer, Settings},
};

/// Encodes a hash whose field `n` expires `n + 1` milliseconds after `now_ms`.
pub(super) fn staggered(fields: u64, now_ms: u64) -> Vec<u8> {
    let (names, mut value): (Vec<_>, _) = ((0..fields).map(|at| at.to_string()).collect(), Vec::new());
    names.iter().for_each(|name| append(&mut value, Member { name: name.as_bytes(), value: b"v" }));
    let deadlines = names.iter().zip(now_ms + 1..).map(|(name, at_ms)| Deadline { name: name.as_bytes(), at_ms });
    append_deadlines(&mut value, deadlines);
    value
}

fn store(rig: &mut Rig, key: &str, value: &[u8]) -> Outcome {
    let n = rig.next();
    rig.run(key, Action::Set { n, record: NewRecord::new(value, Kind::Hash) })
}

/// Returns the number of fields in memory, including expired ones.
fn stored_fields(rig: &Rig, key: &str) -> u64 {
    let (hash, number) =
        (rig.hash(key), rig.engine.view.load().space(rig.namespace, Backend::Memory).map(|it| it.number));
    let shard = rig.engine.shard_of(hash).lock();
    let at = number.and_then(|number| shard.find(number, hash, key.as_bytes()));
    at.and_then(|at| shard.slots.get(at).block().structure()).map_or(0, |hash| hash.len())
}

#[test]
fn expired_fields_are_freed_and_reported_without_being_read() {
    for strategy in LISTS {
        let mut rig = Rig::new(CacheConfig { strategy, ..unlimited() });
        run(&mut rig, "h", "hsetex h px 10 fields 1 a 1; hsetex h px 20 fields 1 b 2; expire h 99").unwrap();
        let stamp = rig.state.feed_index();
        let request = ChangesRequest { namespace: "default".into(), reader: 1, stamp, start: ChangesStart::End };
        rig.engine.open_changes(&request, rig.now).unwrap();
        let start = rig.engine.end_of_changes("default").unwrap().first;
        for (ms, fields) in [(9, 2), (1, 1), (9, 1), (1, 0)] {
            rig.advance(ms);
            rig.settle();
            assert_eq!(stored_fields(&rig, "h"), fields);
        }
        assert_eq!(rig.engine.occupancy(), (0, 0));
        let Poll::Ready(Ok(Some(page))) = rig.engine.poll_changes(&request, Some(start), None, rig.now) else {
            panic!()
        };
        let names = page.entries.iter().flat_map(|(_, event)| event.names.iter().map(|name| name.as_str()));
        assert_eq!(names.collect::<Vec<_>>(), ["hexpired", "hexpired", "del"]);
    }
}

#[test]
fn nothing_sees_an_expired_field_before_the_sweep() {
    let expired = || {
        let mut rig = Rig::new(unlimited());
        run(&mut rig, "some", "hsetex some px 10 fields 1 a 1; hset some b 2").unwrap();
        run(&mut rig, "all", "hsetex all px 10 fields 2 a 1 b 2").unwrap();
        rig.advance(10);
        rig
    };
    let query = packed("hlen some; hrandfield some -2; hscan some 0; hget some a");
    let seen = replies(expired().run("some", Action::Query(program(&query))));
    assert_eq!(seen.as_deref(), Ok(":1 *2 $1 b $1 b *2 $1 0 *2 $1 b $1 2 $-1"));
    assert!(matches!(expired().run("all", Action::Pick(Pick::Nothing)), Outcome::Miss));
    let rig = expired();
    let [item] = &rig.page(None, 0, 9).items[..] else { panic!("only one hash is left") };
    assert_eq!(members(&item.block.structure().unwrap().value()).count(), 1);
    assert_eq!(rig.engine.count(&rig.selection(None), rig.now, WalkLimits::whole(&|| false)).unwrap().total, 1);

    let edit = Edit { put: vec![Member { name: b"a", value: b"1" }], ..Edit::new(Kind::Hash) };
    assert!(matches!(expired().run("some", Action::Edit { n: 9, edit }), Outcome::Edited { added: 1, length: 2, .. }));
    assert!(matches!(expired().set("all", &New { if_absent: true, ..New::value(b"1") }), Outcome::Stored { .. }));
    assert!(!expired().delete("all"));
    assert_eq!(run(&mut expired(), "some", "hincrby some a 5; httl some fields 1 a").as_deref(), Ok(":5 *1 :-1"));
}

#[test]
fn a_sweep_of_a_large_hash_removes_only_due_fields_and_a_bounded_number_per_step() {
    let mut rig = Rig::new(unlimited());
    let value = staggered(100_000, rig.now.wall_ms);
    store(&mut rig, "h", &value);
    let (_, bytes) = rig.engine.occupancy();
    for gone in 1..=2_000 {
        rig.advance(1);
        assert!(!rig.engine.step(rig.now));
        assert_eq!(stored_fields(&rig, "h"), 100_000 - gone);
    }
    rig.advance(8_000);
    assert!(rig.engine.step(rig.now) && stored_fields(&rig, "h") > 96_000);
    rig.settle();
    assert!(stored_fields(&rig, "h") == 90_000 && rig.engine.occupancy().1 < bytes * 95 / 100);
    rig.advance(50_000);
    assert_eq!(run(&mut rig, "h", "hlen h; hpttl h fields 2 59999 60000").as_deref(), Ok(":40000 *2 :-2 :1"));
    rig.advance(40_000);
    assert!(!rig.engine.step(rig.now), "a hash whose fields have all expired is removed at once");
    assert_eq!(rig.engine.occupancy(), (0, 0));
}

#[test]
fn the_fields_of_a_held_hash_expire_after_the_transaction() {
    let mut rig = Rig::new(unlimited());
    run(&mut rig, "h", "hsetex h px 10 fields 2 a 1 b 2").unwrap();
    step(&mut rig, 1, "h", true, Step::Hold);
    rig.advance(10);
    rig.settle();
    assert!(matches!(rig.run("h", Action::Get), Outcome::Failed(Fault::Held)), "the transaction may keep a field");
    let persist = packed("hpersist h fields 1 a");
    assert_eq!(replies(step(&mut rig, 1, "h", false, Step::Run(program(&persist)))).as_deref(), Ok("*1 :1"));
    assert!(matches!(step(&mut rig, 1, "h", false, Step::Commit), Outcome::Committed { has_written: true, .. }));
    rig.settle();
    assert_eq!(stored_fields(&rig, "h"), 1);
}

#[test]
fn a_copy_of_an_encrypted_and_compressed_hash_keeps_its_deadlines() {
    let keys = Keys::parse(&format!("1:{}", "ab".repeat(32))).unwrap();
    let sealer = Arc::new(Sealer::new(&Settings { keys, threshold: 10 }).unwrap());
    let config = CacheConfig { encryption_enabled: true, compression_enabled: true, ..unlimited() };
    let (mut rig, long) = (Rig::with(Options { sealer, ..Options::new(5) }, config), "v".repeat(300));
    run(&mut rig, "h", &format!("hset h a {long} b 2; hpexpire h 50 fields 1 a")).unwrap();
    let Outcome::Hit(mut item) = rig.run("h", Action::Get) else { panic!("it is there") };
    rig.engine.open((rig.namespace, Backend::Memory), &mut item).unwrap();
    store(&mut rig, "copy", item.full().value);
    assert_eq!(run(&mut rig, "copy", "hpttl copy fields 2 a b; hget copy a"), Ok(format!("*2 :50 :-1 $300 {long}")));
}

//! Tests hashes and sets: their edits, their reads and their memory charges.

use std::{collections::BTreeMap, sync::Arc};

use proptest::prelude::*;
use ringhold_model::{
    config::{self, CacheConfig},
    members::{Member, Score, append, place},
    value::Kind,
    wire::{Action, Bound, Condition, Conflict, Edit, Fault, Found, NewRecord, Pick, Span, Ttl},
};

use super::rig::{New, Rig, unlimited};
use crate::{
    Options, Outcome,
    seal::{Keys, Sealer, Settings},
};

/// The reference model of a structure: its members' values by name.
type Members = BTreeMap<Vec<u8>, Vec<u8>>;

fn edit<'a>(kind: Kind, remove: &'a [Vec<u8>], put: &'a Members) -> Edit<'a> {
    let put = put.iter().map(|(name, value)| Member { name, value }).collect();
    Edit { remove: remove.iter().map(Vec::as_slice).collect(), put, ..Edit::new(kind) }
}

fn change(rig: &mut Rig, key: &str, edit: Edit<'_>) -> Outcome {
    let n = rig.next();
    rig.run(key, Action::Edit { n, edit })
}

/// Reads from a structure and passes the result to `inspect`. Returns `None` if the key is missing.
fn pick<T>(rig: &Rig, key: &str, pick: Pick<'_>, inspect: impl FnOnce(Found<'_>) -> T) -> Option<T> {
    match rig.run(key, Action::Pick(pick)) {
        Outcome::Hit(item) => Some(inspect(Found::read(item.full().value).expect("it is a structure"))),
        Outcome::Miss => None,
        other => panic!("{other:?}"),
    }
}

fn names(found: Found<'_>) -> Vec<Vec<u8>> {
    found.members.iter().flatten().map(|member| member.name.to_vec()).collect()
}

fn score(score: f64) -> Vec<u8> {
    Score::new(score).unwrap().to_bytes().to_vec()
}

fn set_of(names: impl IntoIterator<Item = u32>) -> Members {
    names.into_iter().map(|name| (name.to_string().into_bytes(), Vec::new())).collect()
}

/// Asserts that every kind of read of a structure agrees with the model.
fn compare(rig: &Rig, key: &str, kind: Kind, model: &Members) {
    let length = model.len() as u64;
    let count = pick(rig, key, Pick::Count, |found| found.length);
    assert_eq!(count, (length > 0).then_some(length));
    if model.is_empty() {
        return;
    }
    let mut ordered: Vec<&Vec<u8>> = model.keys().collect();
    ordered.sort_by_key(|name| (place(name), *name));
    let (mut walked, mut next) = (Vec::new(), Some(0));
    while let Some(place) = next {
        let (page, after) = pick(rig, key, Pick::From { place, members_max: 7 }, |found| (found.next, names(found)))
            .map(|(next, names)| (names, next))
            .unwrap();
        assert!(page.len() <= 7 && !page.is_empty());
        walked.extend(page);
        next = after;
    }
    assert!(walked.iter().eq(ordered.iter().copied()));
    let asked: Vec<&[u8]> = model.keys().map(Vec::as_slice).chain([&b"nobody"[..]]).collect();
    pick(rig, key, Pick::Named(asked), |found| {
        assert_eq!(found.members.last(), Some(&None));
        assert!(
            found
                .members
                .iter()
                .flatten()
                .map(|one| (one.name, one.value))
                .eq(model.iter().map(|(name, value)| (&name[..], &value[..])))
        );
    });
    pick(rig, key, Pick::At(vec![0, length - 1, length]), |found| {
        let at = |at: usize| found.members[at].map(|member| member.name);
        assert_eq!((at(0), at(1), at(2)), (Some(&ordered[0][..]), ordered.last().map(|name| &name[..]), at(0)));
    });
    if kind == Kind::SortedSet {
        compare_order(rig, key, model);
    }
}

fn compare_order(rig: &Rig, key: &str, model: &Members) {
    let mut ordered: Vec<(&Vec<u8>, &Vec<u8>)> = model.iter().map(|(name, score)| (score, name)).collect();
    ordered.sort();
    let part = |span: Span<'_>, is_reverse, skip, members_max| {
        let asked = Pick::Ordered { span, is_reverse, skip, members_max };
        pick(rig, key, asked, |found| (found.before, found.matches, names(found))).unwrap()
    };
    let expected = |is_reverse: bool, from: usize, to: usize| -> Vec<Vec<u8>> {
        let mut all: Vec<Vec<u8>> = ordered.iter().map(|(_, name)| (*name).clone()).collect();
        if is_reverse {
            all.reverse();
        }
        all[from.min(to)..to].to_vec()
    };
    let length = model.len();
    for is_reverse in [false, true] {
        assert_eq!(part(Span::Positions(0, -1), is_reverse, 0, u64::MAX).2, expected(is_reverse, 0, length));
        assert_eq!(part(Span::Positions(1, 2), is_reverse, 0, 9).2, expected(is_reverse, length.min(1), length.min(3)));
        assert_eq!(
            part(Span::Positions(-2, 99), is_reverse, 1, 9).2,
            expected(is_reverse, (length - 1).max(1), length)
        );
        let (middle, name) = ordered[length / 2];
        let edge: [u8; 8] = middle[..].try_into().unwrap();
        let below = ordered.iter().filter(|(score, _)| *score < middle).count();
        let upto = ordered.iter().filter(|(score, _)| *score <= middle).count();
        for (min, max, from, to) in [
            (Bound::Included(edge), Bound::Open, below, length),
            (Bound::Excluded(edge), Bound::Open, upto, length),
            (Bound::Open, Bound::Included(edge), 0, upto),
            (Bound::Open, Bound::Excluded(edge), 0, below),
        ] {
            let before = if is_reverse { length - to } else { from };
            let (position, matches, names) = part(Span::Scores(min, max), is_reverse, 0, u64::MAX);
            assert_eq!((position, matches), (before as u64, (to - from) as u64));
            assert_eq!(names, expected(is_reverse, before, before + to - from));
        }
        let rank = if is_reverse { length - 1 - length / 2 } else { length / 2 };
        assert_eq!(part(Span::Member(name), is_reverse, 0, 1), (rank as u64, 1, vec![name.clone()]));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]
    #[test]
    fn a_structure_is_what_its_edits_made_of_it(
        kind in prop::sample::select(vec![Kind::Hash, Kind::Set, Kind::SortedSet]),
        edits in prop::collection::vec(
            (prop::collection::vec(0..90u8, 0..9), prop::collection::vec((0..90u8, 0..5u8), 0..20)), 1..30),
    ) {
        let (mut rig, mut model) = (Rig::new(unlimited()), Members::new());
        for (remove, put) in edits {
            let name = |name: u8| vec![b'0' + name % 10; usize::from(name) / 10];
            let remove: Vec<Vec<u8>> = remove.into_iter().map(name).collect();
            let value = |value: u8| match kind {
                Kind::Hash => vec![value; usize::from(value) * 300],
                Kind::Set => Vec::new(),
                _ => score(f64::from(value) - 2.0),
            };
            let put: Members = put.into_iter().map(|(one, of)| (name(one), value(of))).collect();
            let (was, mut counts) = (model.clone(), (0, 0, 0));
            counts.2 = remove.iter().filter(|name| model.remove(*name).is_some()).count() as u32;
            for (name, value) in &put {
                match model.insert(name.clone(), value.clone()) {
                    None => counts.0 += 1,
                    Some(former) => counts.1 += u32::from(former != *value),
                }
            }
            match change(&mut rig, "key", edit(kind, &remove, &put)) {
                Outcome::Miss => prop_assert!(was.is_empty() && model.is_empty()),
                Outcome::Edited { added, changed, removed, length, copies, .. } => {
                    prop_assert_eq!((added, changed, removed), counts);
                    prop_assert_eq!((length as usize, copies), (model.len(), 1));
                }
                other => panic!("{other:?}"),
            }
            compare(&rig, "key", kind, &model);
        }
        let whole: usize = model.iter().map(|(name, value)| Member { name, value }.bytes()).sum();
        prop_assert!(rig.stats().bytes >= whole as u64);
        rig.delete("key");
        prop_assert_eq!(rig.stats().bytes, 0);
    }
}

#[test]
fn names_say_which_members_of_a_sorted_set_are_meant() {
    let bound = |name: &'static str| Bound::Included(name.as_bytes());
    for (scores, min, max, expected) in [
        ([0.0; 4], bound("b"), bound("c"), 1..3),
        ([0.0; 4], Bound::Excluded(b"b"), Bound::Open, 2..4),
        // With these scores, the members are still in alphabetical order, so ranges of names work as with equal scores.
        ([1.0, 2.0, 3.0, 4.0], bound("b"), bound("c"), 1..3),
        ([1.0, 2.0, 3.0, 4.0], Bound::Open, Bound::Excluded(b"b"), 0..1),
        ([1.0, 2.0, 3.0, 4.0], bound("x"), Bound::Open, 4..4),
        // With these scores, the members are in the order d, c, b, a, so a range from "b" to "c" finds nothing.
        ([4.0, 3.0, 2.0, 1.0], bound("b"), bound("c"), 0..0),
        ([4.0, 3.0, 2.0, 1.0], Bound::Open, Bound::Open, 0..4),
    ] {
        let mut rig = Rig::new(unlimited());
        let members = ["a", "b", "c", "d"].into_iter().zip(scores);
        let members = members.map(|(name, of)| (name.as_bytes().to_vec(), score(of))).collect();
        change(&mut rig, "sorted", edit(Kind::SortedSet, &[], &members));
        let asked = Pick::Ordered { span: Span::Names(min, max), is_reverse: false, skip: 0, members_max: 9 };
        let found = pick(&rig, "sorted", asked, |found| (found.before, found.matches));
        assert_eq!(found, Some((expected.start, expected.end - expected.start)), "{scores:?}, {min:?} to {max:?}");
    }
}

#[test]
fn an_edit_that_is_retried_is_done_once() {
    let mut rig = Rig::new(unlimited());
    let (first, second) = (set_of([1]), set_of([1, 2]));
    let op = |rig: &Rig, n, put| rig.send(rig.op("tag", Action::Edit { n, edit: edit(Kind::Set, &[], put) }), true, 1);
    let first_outcome = format!("{:?}", op(&rig, 1, &first));
    assert!(matches!(op(&rig, 2, &second), Outcome::Edited { added: 1, length: 2, .. }));
    assert_eq!(format!("{:?}", op(&rig, 1, &first)), first_outcome);
    rig.n = 5;
    compare(&rig, "tag", Kind::Set, &second);
}

#[test]
fn a_structure_keeps_its_time_to_live_and_goes_with_its_last_member() {
    let mut rig = Rig::new(CacheConfig { default_ttl: 1, ..unlimited() });
    let (members, names) = (set_of([1, 2]), [b"1".to_vec(), b"2".to_vec()]);
    change(&mut rig, "tag", edit(Kind::Set, &[], &members));
    rig.advance(5_000);
    compare(&rig, "tag", Kind::Set, &members);
    let n = rig.next();
    rig.run("tag", Action::Touch { n, ttl: Ttl::Millis(100), when: vec![] });
    rig.advance(60);
    assert!(matches!(
        change(&mut rig, "tag", edit(Kind::Set, &names[..1], &Members::new())),
        Outcome::Edited { removed: 1, length: 1, .. }
    ));
    let Outcome::Hit(item) = rig.run("tag", Action::Pick(Pick::Count)) else { panic!("it lives on") };
    assert_eq!(item.ttl_ms, Some(40));
    let ttl = Edit { ttl: Some(Ttl::Never), ..edit(Kind::Set, &[], &members) };
    change(&mut rig, "tag", ttl);
    rig.advance(60);
    compare(&rig, "tag", Kind::Set, &members);
    assert!(matches!(
        change(&mut rig, "tag", edit(Kind::Set, &names, &Members::new())),
        Outcome::Edited { removed: 2, length: 0, .. }
    ));
    assert!(matches!(change(&mut rig, "tag", edit(Kind::Set, &names, &Members::new())), Outcome::Miss));
    assert_eq!((rig.stats().items, rig.stats().bytes), (0, 0));
}

#[test]
fn an_edit_obeys_conditions_and_kinds() {
    let mut rig = Rig::new(unlimited());
    rig.put("text", b"1");
    let members = set_of([1]);
    let refused = change(&mut rig, "text", edit(Kind::Set, &[], &members));
    assert!(matches!(refused, Outcome::Conflict(Conflict::OtherKind { .. })), "{refused:?}");
    let Outcome::Edited { version, .. } = change(&mut rig, "tag", edit(Kind::Set, &[], &members)) else { panic!() };
    for kind in [Kind::Hash, Kind::SortedSet] {
        let refused = change(&mut rig, "tag", edit(kind, &[b"1".to_vec()], &Members::new()));
        assert!(matches!(refused, Outcome::Conflict(Conflict::OtherKind { version: there }) if there == version));
    }
    let n = rig.next();
    let record = New::value(b"1").record();
    let refused = rig.run("tag", Action::Increment { n, by: 1, initial: 0, record });
    assert!(matches!(refused, Outcome::Conflict(Conflict::OtherKind { .. })), "{refused:?}");
    let other = set_of([2]);
    let when = |versions| Edit { when: vec![Condition::OneOf(versions)], ..edit(Kind::Set, &[], &other) };
    assert!(matches!(change(&mut rig, "tag", when(vec![])), Outcome::Conflict(Conflict::Unmet { at: 0, .. })));
    assert!(matches!(change(&mut rig, "tag", when(vec![version])), Outcome::Edited { added: 1, length: 2, .. }));
    let Outcome::Hit(item) = rig.run("text", Action::Pick(Pick::Count)) else { panic!("it is there") };
    assert_eq!((item.full().value, item.data_type()), (&b""[..], Kind::Json), "only what it is");
    let wrong = Edit { put: vec![Member { name: b"a", value: b"1" }], ..Edit::new(Kind::Set) };
    assert!(matches!(change(&mut rig, "new", wrong), Outcome::Failed(Fault::Malformed)));
}

#[test]
fn a_structure_is_stored_and_read_as_a_whole() {
    let mut rig = Rig::new(unlimited());
    let mut value = Vec::new();
    for (name, number) in [("b", 2.0), ("a", 7.0), ("a", 1.0)] {
        append(&mut value, Member { name: name.as_bytes(), value: &score(number) });
    }
    let n = rig.next();
    rig.run("scores", Action::Set { n, record: NewRecord::new(&value, Kind::SortedSet) });
    let model: Members = [(b"a".to_vec(), score(1.0)), (b"b".to_vec(), score(2.0))].into();
    compare(&rig, "scores", Kind::SortedSet, &model);
    let Outcome::Hit(mut item) = rig.run("scores", Action::Get) else { panic!("it is there") };
    rig.engine.open((rig.namespace, ringhold_model::config::Backend::Memory), &mut item).unwrap();
    assert_eq!(item.full().json(), &br#"{"a":1,"b":2}"#[..]);
    assert_eq!(item.full().size, item.full().value.len() as u64);
    let n = rig.next();
    let refused = rig.run("bad", Action::Set { n, record: NewRecord::new(b"\xff", Kind::Hash) });
    assert!(matches!(refused, Outcome::Failed(Fault::Malformed)), "{refused:?}");
}

#[test]
fn the_values_of_a_hash_are_encrypted_one_by_one() {
    let keys = Keys::parse(&format!("1:{}", "ab".repeat(32))).unwrap();
    let sealer = Arc::new(Sealer::new(&Settings { keys, ..Settings::default() }).unwrap());
    let config = CacheConfig { encryption_enabled: true, ..unlimited() };
    let mut rig = Rig::with(Options { sealer, ..Options::new(5) }, config);
    let secrets: Members = [(b"a".to_vec(), b"secret".to_vec()), (b"b".to_vec(), b"\x0e".to_vec())].into();
    change(&mut rig, "hash", edit(Kind::Hash, &[], &secrets));
    let Outcome::Hit(mut item) = rig.run("hash", Action::Get) else { panic!("it is there") };
    let kept = item.block.structure().unwrap().value();
    assert!(kept.len() > 60 && !kept.windows(6).any(|part| part == b"secret"));
    compare(&rig, "hash", Kind::Hash, &secrets);
    rig.engine.open((rig.namespace, config::Backend::Memory), &mut item).unwrap();
    let n = rig.next();
    rig.run("copy", Action::Set { n, record: NewRecord::new(item.full().value, Kind::Hash) });
    compare(&rig, "copy", Kind::Hash, &secrets);
}

#[test]
fn structures_without_a_time_to_live_are_evicted_last() {
    for strategy in super::rig::LISTS {
        let mut rig = Rig::new(CacheConfig { strategy, max_items: 10, ..unlimited() });
        for tag in ["first", "second"] {
            change(&mut rig, tag, edit(Kind::Set, &[], &set_of([1])));
        }
        let members = set_of([1]);
        let short = Edit { ttl: Some(Ttl::Millis(100_000)), ..edit(Kind::Set, &[], &members) };
        change(&mut rig, "short", short);
        for at in 0..100 {
            rig.put(&format!("item {at}"), b"1");
        }
        let is_there = |rig: &Rig, key| pick(rig, key, Pick::Count, |found| found.length).is_some();
        assert!(is_there(&rig, "first") && is_there(&rig, "second"), "{strategy}");
        // The set with a TTL is evicted like any other item, except that W-TinyLFU may keep the oldest items.
        assert!(strategy == config::Strategy::WTinyLfu || !is_there(&rig, "short"), "{strategy}");
        // Structures without a TTL are still evicted when nothing else is left.
        for at in 0..30 {
            change(&mut rig, &format!("tag {at}"), edit(Kind::Set, &[], &set_of([1])));
        }
        assert!(rig.stats().items <= 10 && !is_there(&rig, "first"), "{strategy}");
    }
}

//! Tests of the prefix index, of walks in steps, and of the work that they do.

use std::{cell::Cell, collections::BTreeSet};

use proptest::prelude::*;
use ringhold_model::{
    config::CacheConfig,
    key::key_text,
    pattern::Pattern,
    wire::{Action, FirstKeysRequest, RemoveRequest, ScanContent, ScanRequest, Ttl},
};

use super::rig::{DEFAULT, New, OTHER, Rig, unlimited};
use crate::{Compaction, FirstKeys, Options, WalkLimits, records::visits, walks::indexing::UNUSED_MS_MAX};

/// Returns an engine with the keys `user:N:0` to `user:N:9`.
fn users(shards: usize, keys: usize) -> Rig {
    let mut rig = Rig::with(Options { shards, ..Options::new(4) }, unlimited());
    (0..keys).for_each(|n| rig.put(&user(n), b"1"));
    rig
}

fn user(n: usize) -> String {
    format!("user:{}:{}", n / 10, n % 10)
}

fn count(rig: &Rig, pattern: &str) -> u64 {
    rig.engine
        .count(&rig.selection(Some(pattern)), rig.now, WalkLimits::whole(&|| false))
        .expect("the namespace is there")
        .total
}

fn first(rig: &Rig, pattern: &str, keys_max: u32, is_counted: bool) -> FirstKeys {
    let request = FirstKeysRequest { selection: rig.selection(Some(pattern)), keys_max };
    let first = rig.engine.first_keys(&request, is_counted, rig.now, WalkLimits::whole(&|| false));
    first.expect("the namespace is there")
}

fn build_index(rig: &Rig) {
    count(rig, "nothing*");
    rig.settle();
    assert!(rig.engine.prefix_index_bytes() > 0);
}

/// Returns a key whose parts are the digits of `n`. Many are binary, or prefixes of others.
fn odd_key(mut n: usize) -> String {
    const PARTS: [&[u8]; 8] =
        [b"a", b"b", b"a long common part:", "é".as_bytes(), b"%", b"\x10", b"\xff", "\u{fffd}".as_bytes()];
    let mut key = Vec::new();
    while n > 0 {
        key.extend(PARTS[(n - 1) % PARTS.len()]);
        n = (n - 1) / PARTS.len();
    }
    key_text(&key).into()
}

/// Compares every kind of read with the matches among all keys, and returns their number.
fn check_against_a_scan(rig: &Rig, all: &[String], text: &str, size: u32) -> u64 {
    let pattern = Pattern::parse(text).expect("it is not empty");
    let mut expected: Vec<&str> = all.iter().map(String::as_str).filter(|key| pattern.matches(key)).collect();
    let total = expected.len() as u64;
    assert_eq!(rig.keys(Some(text), size), expected, "{text:?}");
    assert_eq!(count(rig, text), total, "{text:?}");
    expected.sort_unstable();
    expected.truncate(size as usize);
    for is_counted in [true, false] {
        let first = first(rig, text, size, is_counted);
        assert_eq!(first.keys.iter().map(|key| &**key).collect::<Vec<_>>(), expected, "{text:?}");
        let least = if is_counted { total } else { expected.len() as u64 };
        assert!((least..=total).contains(&first.total), "{text:?}: {} of {total}", first.total);
    }
    total
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn the_index_gives_the_answer_of_a_scan(
        rounds in prop::collection::vec(
            (0..7, 0..4_000usize, 1..60u32, "(a|b|a long|é|%|\u{10}|\u{fffd}){0,3}(\\*|\\*|\\*a|\\?\\*|b)"),
            16,
        ),
    ) {
        let mut rig = users(2, 0);
        (0..2_500).for_each(|n| rig.put(&odd_key(n), b"1"));
        build_index(&rig);
        for (change, from, size, pattern) in rounds {
            let keys = (from..from + 900).map(odd_key);
            match change {
                0 | 1 => keys.for_each(|key| rig.put(&key, b"2")),
                2 => keys.for_each(|key| _ = rig.delete(&key)),
                3 => keys.for_each(|key| _ = rig.set(&key, &New { ttl: Ttl::Millis(15), ..New::value(b"3") })),
                4 => {
                    rig.namespace = OTHER;
                    keys.for_each(|key| rig.put(&key, b"4"));
                    rig.namespace = DEFAULT;
                }
                _ => {
                    rig.settle();
                    let engines = [&rig.engine];
                    let mut compaction = Compaction::new(&engines, 0, 0);
                    while compaction.step() {}
                }
            }
            rig.advance(10);
            let all = rig.keys(None, 10_000);
            check_against_a_scan(&rig, &all, "*", 100 + size);
            let matches = check_against_a_scan(&rig, &all, &pattern, size);
            if pattern != "*" {
                prop_assert_eq!((rig.remove(Some(&pattern), &[]), count(&rig, &pattern)), (matches, 0));
            }
        }
    }
}

#[test]
fn a_prefix_costs_what_it_matches_once_its_index_is_built_beside_writes() {
    let mut rig = users(2, 20_000);
    assert_eq!(count(&rig, "*:3"), 2_000);
    rig.settle();
    assert_eq!(rig.engine.prefix_index_bytes(), 0, "a scan needs no index");
    assert_eq!(count(&rig, "user:77:*"), 10);
    let mut steps = 0;
    while rig.engine.step(rig.now) {
        for n in 10_000 + steps * 100..10_100 + steps * 100 {
            assert!(rig.delete(&user(n)));
            rig.put(&format!("new:{n}"), b"1");
        }
        steps += 1;
    }
    assert!(steps >= 3 && rig.engine.prefix_index_bytes() <= 12 * 20_000, "{steps} steps");
    assert_eq!((count(&rig, "new:*"), count(&rig, "user:100?:*")), (100 * steps as u64, 0));
    let costs = [
        visits::count(|| assert_eq!(count(&rig, "user:77:*"), 10)),
        visits::count(|| assert_eq!(count(&rig, "user:77:7"), 1)),
        visits::count(|| assert_eq!(rig.keys(Some("user:77:*"), 100).len(), 10)),
        visits::count(|| assert_eq!(first(&rig, "user:77:*", 5, true).total, 10)),
        visits::count(|| assert_eq!(first(&rig, "user:*", 5, false).keys.len(), 5)),
        visits::count(|| assert_eq!(first(&rig, "*", 5, true).total, 20_000)),
        visits::count(|| assert_eq!(rig.page(Some("user:*"), 0, 10).items.len(), 10)),
        visits::count(|| assert_eq!(rig.remove(Some("user:77:*"), &[]), 10)),
    ];
    assert!(costs.iter().all(|cost| *cost < 1_500), "{costs:?}");
}

#[test]
fn a_shard_without_a_match_costs_a_binary_search() {
    const SHARDS: usize = 8;
    let rig = users(SHARDS, 8_000);
    build_index(&rig);
    // The first search sorts the leaves.
    assert_eq!(count(&rig, "user:77:x*"), 0);
    let costs = [
        visits::count(|| assert_eq!(count(&rig, "user:77:x*"), 0)),
        visits::count(|| assert_eq!(first(&rig, "user:77:x*", 5, true).total, 0)),
        visits::count(|| assert_eq!(rig.remove(Some("user:77:x*"), &[]), 0)),
    ];
    assert!(costs.iter().all(|cost| *cost as usize <= 12 * SHARDS), "{costs:?}");
}

#[test]
fn each_key_is_found_while_writes_and_searches_alternate_in_its_leaf() {
    const KEYS: usize = 1_201;
    let mut rig = users(1, 600);
    build_index(&rig);
    let mut stored: BTreeSet<usize> = (0..600).collect();
    for n in (0..3 * KEYS).map(|step| step * 389 % KEYS) {
        assert_eq!(count(&rig, &format!("{}*", user(n))), u64::from(stored.contains(&n)), "{n}");
        if stored.insert(n) {
            rig.put(&user(n), b"1");
            assert_eq!(count(&rig, &user(n)), 1, "{n}");
        } else {
            assert!(stored.remove(&n) && rig.delete(&user(n)));
        }
    }
}

#[test]
fn searches_without_a_match_keep_the_index() {
    let mut rig = users(1, 1_000);
    build_index(&rig);
    for _ in 0..3 {
        rig.advance(UNUSED_MS_MAX / 2);
        (0..1_000).for_each(|n| rig.put(&user(n), b"1"));
        assert_eq!(count(&rig, "nothing*"), 0);
        rig.settle();
        assert!(rig.engine.prefix_index_bytes() > 0);
    }
}

#[test]
fn a_key_is_counted_once_although_leaves_are_merged_during_the_search() {
    let rig = users(1, 6_000);
    build_index(&rig);
    // Between two leaves, this deletes nine in ten of the keys around the cursor.
    let (locks, n) = (Cell::new(0), Cell::new(rig.n));
    let thin_out = || {
        locks.set(locks.get() + 1);
        for key in (1_000..2_000).filter(|n| locks.get() == 5 && n % 10 != 0).map(user) {
            n.set(n.get() + 1);
            rig.send(rig.op(&key, Action::Delete { n: n.get(), when: Vec::new() }), false, n.get());
        }
        false
    };
    assert_eq!(
        rig.engine.count(&rig.selection(Some("user:1*:0")), rig.now, WalkLimits::whole(&thin_out)).unwrap().total,
        111
    );
    assert_eq!(count(&rig, "*"), 5_100);
}

#[test]
fn a_removal_through_the_index_takes_stale_records_too() {
    let mut rig = users(1, 1_000);
    build_index(&rig);
    rig.set("stale", &New { ttl: Ttl::ThenStale { ttl_ms: Some(10), stale_ms: 1_000 }, ..New::value(b"1") });
    rig.advance(10);
    rig.settle();
    assert_eq!((count(&rig, "st*"), rig.engine.occupancy().0), (0, 1_001));
    assert_eq!((rig.remove(Some("st*"), &[]), rig.engine.occupancy().0), (0, 1_000));
}

#[test]
fn an_index_counts_against_the_limit_until_it_is_dropped() {
    let mut rig = users(2, 4_000);
    let max_memory = rig.engine.occupancy().1;
    rig.configure(DEFAULT, CacheConfig { max_memory, ..unlimited() });
    let ends: [fn(&mut Rig); 3] = [
        |rig| rig.advance(UNUSED_MS_MAX),
        |rig| _ = rig.remove(Some("user:*:[!0]"), &[]) + rig.remove(Some("user:???:0"), &[]),
        |rig| _ = rig.clear(),
    ];
    for end in ends {
        (0..4_000).for_each(|n| rig.put(&user(n), b"1"));
        build_index(&rig);
        let ((items, bytes), index) = (rig.engine.occupancy(), rig.engine.prefix_index_bytes());
        assert!(bytes <= max_memory && items > 3_500 && index >= 4 * items, "{items} items, {bytes} and {index} bytes");
        assert_eq!(bytes, rig.stats().bytes + index);
        end(&mut rig);
        rig.settle();
        assert_eq!((rig.engine.prefix_index_bytes(), rig.engine.occupancy().1), (0, rig.stats().bytes));
    }
}

#[test]
fn a_page_skips_the_ranges_that_were_not_requested() {
    let rig = users(1, 4_000);
    let mut selection = rig.selection(None);
    selection.ranges.drain(..15);
    let request = ScanRequest { selection, from_hash: 0, records_max: 10, bytes_max: 999, content: ScanContent::Info };
    let cost =
        visits::count(|| assert_eq!(rig.engine.scan(&request, None, rig.now, &|| false).unwrap().items.len(), 10));
    assert!(cost < 200, "{cost}");
}

#[test]
fn the_steps_of_a_walk_add_up_to_the_whole() {
    let rig = users(2, 18_000);
    let limits = WalkLimits::step(&|| false, &|| true);
    let (mut selection, mut totals) = (rig.selection(Some("*:3")), Vec::new());
    while !selection.ranges.is_empty() {
        let count = rig.engine.count(&selection, rig.now, limits).unwrap();
        selection.ranges.retain(|wanted| !count.done.contains(&wanted.range));
        totals.push(count.total);
    }
    assert_eq!((totals.len(), totals.iter().sum::<u64>()), (2, 1_800));
    let (mut request, mut removed) =
        (RemoveRequest { selection: rig.selection(Some("*")), tags: Vec::new() }, Vec::new());
    while !request.selection.ranges.is_empty() {
        let removal = rig.engine.remove(None, &request, rig.now, limits).unwrap();
        let occupied: BTreeSet<_> = rig.keys(None, 20_000).iter().map(|key| rig.range_of(key)).collect();
        assert!(removal.done.iter().all(|range| !occupied.contains(range)));
        request.selection.ranges.retain(|wanted| !removal.done.contains(&wanted.range));
        removed.push(removal.removed);
    }
    assert!(removed.len() >= 3 && removed.iter().sum::<u64>() == 18_000, "{removed:?}");
}

#[test]
fn pages_by_tag_cost_their_own_keys() {
    let mut rig = users(2, 0);
    for n in 0..20_000 {
        let tags = [("half", 2), ("some", 25), ("rare", 1_000)].into_iter().filter(|(_, each)| n % each == 0);
        rig.set(&user(n), &New { tags: tags.map(|(tag, _)| tag).collect(), ..New::value(b"1") });
    }
    for (tag, each, records_max) in [("half", 2, 100), ("some", 25, 300), ("rare", 1_000, 7)] {
        let (mut found, mut next) = (Vec::new(), Some(0));
        let visited = visits::count(|| {
            while let Some(from_hash) = next {
                let (selection, content) = (rig.selection(None), ScanContent::Info);
                let request = ScanRequest { selection, from_hash, records_max, bytes_max: u32::MAX, content };
                let page = rig.engine.scan(&request, Some(tag), rig.now, &|| false).unwrap();
                found.extend(page.items.iter().map(|item| item.block.key().to_owned()));
                next = page.next_hash;
            }
        });
        let mut expected: Vec<_> = (0..20_000).step_by(each).map(user).collect();
        expected.sort_by_key(|key| rig.hash(key));
        assert_eq!(found, expected, "{tag}");
        assert!((visited as usize) < 30 * found.len(), "{tag}: {visited}");
    }
}

#[test]
fn a_key_that_is_deleted_and_stored_again_during_a_walk_counts_once() {
    let mut rig = users(1, 5_000);
    let (last, moves) = (Cell::new(rig.next()), Cell::new(0));
    let n = || last.replace(last.get() + 1);
    let set = |key: &str| rig.run(key, Action::Set { n: n(), record: New::value(b"1").record() });
    // The walk calls this between its locks. Another key takes the old slot each time.
    let move_a_key = || {
        let key = user(10 * moves.replace(moves.get() + 1));
        rig.run(&key, Action::Delete { n: n(), when: Vec::new() });
        set(&format!("{key} was here"));
        set(&key);
        false
    };
    let total = rig.engine.count(&rig.selection(Some("*:0")), rig.now, WalkLimits::whole(&move_a_key)).unwrap().total;
    assert_eq!((total, moves.get() > 10), (500, true));
}

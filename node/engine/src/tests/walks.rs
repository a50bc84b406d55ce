//! Tests scans and removals of many records, including under concurrent writes.

use std::{
    cell::Cell,
    collections::HashMap,
    sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::SeqCst},
    thread,
};

use ringhold_model::wire::{
    Action, Fault, FirstKeysRequest, RemoveRequest, ScanContent, ScanRequest, SurveyRequest, TaggedKeysRequest, Ttl,
};

use super::rig::{New, Rig, unlimited};
use crate::{Options, Outcome, WalkLimits};

#[test]
fn a_cursor_walk_gives_each_stable_key_exactly_once_while_others_come_and_go() {
    let mut rig = Rig::new(unlimited());
    let stable: Vec<String> = (0..1_000).map(|at| format!("stable{at}")).collect();
    stable.iter().for_each(|key| rig.put(key, b"1"));
    let (mut seen, mut next, mut round) = (HashMap::<String, u32>::new(), Some(0), 0);
    while let Some(from) = next {
        let page = rig.page(None, from, 37);
        for item in &page.items {
            *seen.entry(item.block.key().to_string()).or_default() += 1;
        }
        next = page.next_hash;
        // Between pages, make the index grow and shrink by inserting and deleting other keys.
        for at in 0..1_500 {
            let key = format!("churn{at}");
            if round % 8 == 0 {
                rig.put(&key, b"2");
            } else if round % 8 == 4 {
                rig.delete(&key);
            }
        }
        round += 1;
    }
    for key in &stable {
        assert_eq!(seen.get(key), Some(&1), "{key}");
    }
    assert!(seen.values().all(|times| *times == 1), "each came and went at one place of the order");
}

#[test]
fn walks_and_writes_run_side_by_side() {
    let mut rig = Rig::new(unlimited());
    for at in 0..1_000 {
        rig.put(&format!("stable{at}"), b"1");
    }
    let (done, written) = (AtomicBool::new(false), AtomicU64::new(10_000));
    let (selection, now) = (rig.selection(Some("stable*")), rig.now);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            while !done.load(SeqCst) {
                let writes = written.fetch_add(1, SeqCst) + 1;
                let key = format!("churn{}", writes % 700);
                let set = Action::Set { n: writes, record: New::value(b"2").record() };
                let action = if writes / 700 % 2 == 0 { set } else { Action::Delete { n: writes, when: Vec::new() } };
                assert!(!matches!(rig.send(rig.op(&key, action), false, writes), Outcome::Failed(_)));
            }
        });
        let mut walks = 0;
        while walks < 30 || (written.load(SeqCst) < 11_000 && !writer.is_finished()) {
            walks += 1;
            let request = ScanRequest {
                selection: selection.clone(),
                from_hash: 0,
                records_max: u32::MAX,
                bytes_max: u32::MAX,
                content: ScanContent::Info,
            };
            assert_eq!(rig.engine.scan(&request, None, now, &|| false).unwrap().items.len(), 1_000);
        }
        done.store(true, SeqCst);
    });
}

/// Returns a stop callback that returns `true` from its `n`th call on.
fn stop_at(n: u32, asked: &Cell<u32>) -> impl Fn() -> bool {
    move || {
        asked.set(asked.get() + 1);
        asked.get() >= n
    }
}

#[test]
fn a_stopped_walk_ends_with_its_current_lock_acquisition() {
    let mut rig = Rig::new(unlimited());
    for at in 0..5_000 {
        rig.put(&format!("key{at}"), b"1");
    }
    let selection = rig.selection(Some("key*"));
    for n in [1, 2, 5] {
        let asked = Cell::new(0);
        let request = FirstKeysRequest { selection: selection.clone(), keys_max: 10 };
        let first = rig.engine.first_keys(&request, true, rig.now, WalkLimits::whole(&stop_at(n, &asked)));
        assert_eq!((first.map(|first| first.total), asked.take()), (Err(Fault::DeadlinePassed), n));
        let count = rig.engine.count(&selection, rig.now, WalkLimits::whole(&stop_at(n, &asked)));
        assert_eq!((count.map(|count| count.total), asked.take()), (Err(Fault::DeadlinePassed), n));
        let request = SurveyRequest { selection: selection.clone(), records_max: u64::MAX };
        let survey = rig.engine.survey(&request, rig.now, &stop_at(n, &asked)).unwrap().survey;
        assert!(asked.take() == n && survey.looked_at <= u64::from(n) * 256, "{}", survey.looked_at);
    }
    assert_eq!(rig.engine.count(&selection, rig.now, WalkLimits::whole(&|| false)).unwrap().total, 5_000);
}

#[test]
fn keys_are_found_by_tag_and_those_of_a_removal_before_it() {
    let mut rig = Rig::new(unlimited());
    for (key, tags) in [("a1", vec!["red"]), ("a2", vec![]), ("b1", vec!["red", "blue"]), ("b2", vec!["blue"])] {
        rig.set(key, &New { tags, ..New::value(b"1") });
    }
    for (pattern, tags, is_union, keys, total) in [
        (None, vec!["red"], false, vec!["a1", "b1"], 2),
        (Some("b*"), vec!["red"], false, vec!["b1"], 1),
        (None, vec!["red", "blue"], true, vec!["a1", "b1"], 3),
        (Some("a*"), vec!["blue"], true, vec!["a1", "a2"], 4),
        (Some("*2"), vec![], true, vec!["a2", "b2"], 2),
        (Some("a*"), vec!["green"], false, vec![], 0),
    ] {
        let request =
            TaggedKeysRequest { selection: rig.selection(pattern), tags: tags.clone(), is_union, keys_max: 2 };
        let found = rig.engine.tagged_keys(&request, rig.now, WalkLimits::whole(&|| false)).unwrap();
        let found_keys: Vec<&str> = found.keys.iter().map(|key| &**key).collect();
        assert_eq!((found_keys, found.total), (keys, total), "{pattern:?} {tags:?}");
    }
    assert_eq!(rig.remove(Some("a*"), &["blue"]), 4, "a preview is what goes");
}

#[test]
fn a_stopped_page_returns_the_hash_to_resume_at() {
    let mut rig = Rig::new(unlimited());
    for at in 0..5_000 {
        rig.put(&format!("key{at}"), b"1");
    }
    let (mut seen, mut next, mut pages) = (0, Some(0), 0);
    while let Some(from_hash) = next {
        let request = ScanRequest {
            selection: rig.selection(Some("key*7")),
            from_hash,
            records_max: 1_000,
            bytes_max: u32::MAX,
            content: ScanContent::Info,
        };
        let page = rig.engine.scan(&request, None, rig.now, &|| true).unwrap();
        assert!(page.items.len() <= 256 && page.next_hash.is_none_or(|next| next > from_hash), "it gets on");
        (seen, next, pages) = (seen + page.items.len(), page.next_hash, pages + 1);
    }
    assert!(seen == 500 && pages > 10, "{seen} in {pages} pages");
}

#[test]
fn a_stopped_removal_reports_the_ranges_that_it_has_finished() {
    let mut rig = Rig::new(unlimited());
    let tagged = New { tags: vec!["red"], ..New::value(b"1") };
    for at in 0..5_000 {
        rig.set(&format!("key{at}"), &tagged);
    }
    let mut left = 5_000;
    for (pattern, tags) in [(Some("*"), vec![]), (None, vec!["red"])] {
        let request = RemoveRequest { selection: rig.selection(pattern), tags };
        let removal =
            rig.engine.remove(None, &request, rig.now, WalkLimits::whole(&stop_at(12, &Cell::new(0)))).unwrap();
        assert!(removal.removed > 0 && removal.removed < 2_000, "{}", removal.removed);
        left -= removal.removed;
        assert!(!removal.done.is_empty() && removal.done.len() < rig.state.ranges.len(), "{:?}", removal.done);
        let mut done = rig.selection(None);
        done.ranges.retain(|wanted| removal.done.contains(&wanted.range));
        assert_eq!(rig.engine.count(&done, rig.now, WalkLimits::whole(&|| false)).unwrap().total, 0);
        assert_eq!(rig.stats().items, left);
    }
    assert_eq!(rig.remove(None, &["red"]), left);
}

/// Applying a cluster state takes a shard's lock once per range. If a walk could relock ahead of waiting threads,
/// applying a state could take longer than a lease lasts.
#[test]
fn a_waiting_thread_gets_a_shard_before_a_walk_locks_it_again() {
    let mut rig = Rig::with(Options { shards: 1, ..Options::new(5) }, unlimited());
    for at in 0..20_000 {
        rig.put(&format!("key{at}"), b"1");
    }
    let (holds, is_over, selection) = (AtomicU32::new(0), AtomicBool::new(false), rig.selection(Some("key*")));
    let hold = || {
        holds.fetch_add(1, SeqCst);
        is_over.load(SeqCst)
    };
    let mut waited: Vec<u32> = thread::scope(|scope| {
        scope.spawn(|| while rig.engine.count(&selection, rig.now, WalkLimits::whole(&hold)).is_ok() {});
        let wait = || {
            let before = holds.load(SeqCst);
            drop(rig.engine.shards[0].lock());
            holds.load(SeqCst) - before
        };
        let waited = (0..301).map(|_| wait()).collect();
        is_over.store(true, SeqCst);
        waited
    });
    waited.sort_unstable();
    assert!(waited[150] <= 2, "half of them waited for more than {} holds", waited[150]);
}

#[test]
fn a_record_that_may_need_a_whole_frame_has_a_page_of_its_own() {
    let mut rig = Rig::new(unlimited());
    for at in 0..500 {
        rig.put(&format!("key{at}"), b"1");
    }
    rig.put("large", &vec![b'1'; 33 << 20]);
    let (mut next, mut lengths) = (Some(0), Vec::new());
    while let Some(from_hash) = next {
        let (selection, content) = (rig.selection(None), ScanContent::Full);
        let request = ScanRequest { selection, from_hash, records_max: 1_000, bytes_max: 4 << 20, content };
        let page = rig.engine.scan(&request, None, rig.now, &|| false).unwrap();
        lengths.push(page.items.len());
        next = page.next_hash;
    }
    assert!(matches!(lengths[..], [before, 1, after] if before + after == 500), "{lengths:?}");
}

#[test]
fn a_page_stops_at_its_bytes_but_has_at_least_one_record() {
    let mut rig = Rig::new(unlimited());
    for at in 0..50 {
        rig.put(&format!("key{at}"), &[b'1'; 1_000]);
    }
    for (bytes_max, expected) in [(0, 1), (1, 1), (1_500, 2), (10_000, 10)] {
        let request = ScanRequest {
            selection: rig.selection(None),
            from_hash: 0,
            records_max: 1_000,
            bytes_max,
            content: ScanContent::Full,
        };
        assert_eq!(rig.engine.scan(&request, None, rig.now, &|| false).unwrap().items.len(), expected, "{bytes_max}");
    }
}

#[test]
fn a_removal_takes_what_matches_either_its_pattern_or_a_tag() {
    let mut rig = Rig::new(unlimited());
    let new = New { tags: vec!["red"], ..New::value(b"1") };
    for at in 0..100 {
        rig.set(&format!("key{at}"), &new);
    }
    assert_eq!(rig.remove(None, &["blue"]), 0);
    assert_eq!(rig.remove(Some("key1"), &["red"]), 100);
    assert_eq!(rig.remove(Some("*"), &["red"]), 0, "repeating is safe");
}

#[test]
fn a_removal_takes_records_that_are_changed_while_it_runs() {
    let mut rig = Rig::new(unlimited());
    rig.set("counter", &New { tags: vec!["red"], ..New::value(b"1") });
    let packed = super::holds::packed("incr counter");
    let increment = |n| Action::Run { n, program: super::holds::program(&packed), when: Vec::new() };
    let next = std::cell::Cell::new(rig.next());
    // This is passed as the removal's stop callback. The engine calls that while it holds no shard lock, so the test
    // can use it to write in the middle of the removal.
    let increment_if_present = || {
        if matches!(rig.send(rig.op("counter", Action::Peek), false, 1), Outcome::Hit(_)) {
            let n = next.replace(next.get() + 1);
            rig.send(rig.op("counter", increment(n)), false, n);
        }
        false
    };
    let request = RemoveRequest { selection: rig.selection(None), tags: vec!["red"] };
    assert_eq!(
        rig.engine.remove(None, &request, rig.now, WalkLimits::whole(&increment_if_present)).unwrap().removed,
        1
    );
}

#[test]
fn a_repeated_purge_returns_the_same_count() {
    let mut rig = Rig::new(unlimited());
    for at in 0..1_000 {
        rig.put(&format!("key{at}"), b"1");
    }
    let generation = ringhold_model::Generation(rig.state.applied + 1);
    let namespace = rig.state.namespaces.get_mut(&rig.namespace).unwrap();
    namespace.generations.insert(ringhold_model::config::Backend::Memory, generation);
    rig.apply();
    assert_eq!(rig.keys(None, 10).len(), 0, "invisible at once");
    rig.put("key1", b"2");
    rig.settle();
    let selection = rig.selection(None);
    for _ in 0..2 {
        let purge = rig.engine.purge(&selection, rig.now, &|| false).unwrap();
        assert_eq!((purge.removed, purge.generation), (1_000, generation));
    }
    assert_eq!(rig.stats().items, 1);
    assert_eq!(rig.peek("key1"), Some(b"2".to_vec()));
    assert_eq!(rig.clear(), 1);
}

/// Runs `walk`, and returns its result and its cost: the number of index buckets that it visited plus the number of
/// expiry sweeps that it ran.
fn with_cost<T>(rig: &Rig, walk: impl FnOnce() -> T) -> (T, u32) {
    rig.engine.shards.iter().for_each(|shard| shard.lock().examined = (0, 0));
    (walk(), rig.engine.shards.iter().map(|shard| shard.lock().examined.1).sum())
}

#[test]
fn the_keys_of_a_tag_and_the_number_of_all_keys_are_found_without_a_walk() {
    let mut rig = Rig::new(unlimited());
    (0..2_000).for_each(|n| rig.put(&format!("plain{n}"), b"1"));
    for (key, ttl) in [("b", Ttl::Never), ("a", Ttl::Never), ("expired", Ttl::Millis(10))] {
        rig.set(key, &New { tags: vec!["t", "u"], ttl, ..New::value(b"1") });
    }
    rig.advance(10);
    let request =
        TaggedKeysRequest { selection: rig.selection(None), tags: vec!["t", "u"], is_union: true, keys_max: 1 };
    let (first, cost) =
        with_cost(&rig, || rig.engine.tagged_keys(&request, rig.now, WalkLimits::whole(&|| false)).unwrap());
    assert_eq!((first.total, first.keys, cost), (2, vec!["a".into()], 0));
    let count =
        |rig: &Rig| rig.engine.count(&rig.selection(None), rig.now, WalkLimits::whole(&|| false)).unwrap().total;
    let (total, cost) = with_cost(&rig, || count(&rig));
    assert!(total == 2_002 && cost <= 8, "{total} keys, {cost} looks");
    let ttl = Ttl::ThenStale { ttl_ms: Some(10), stale_ms: 1_000 };
    rig.set("stale", &New { ttl, ..New::value(b"1") });
    rig.advance(10);
    assert_eq!([count(&rig), count(&rig)], [2_002; 2], "a stale item is kept but not counted");
}

//! Tests the limit of an engine whose container is too small for `max_memory`.

use ringhold_model::{
    Epoch, Version,
    cluster::ConfigRecord,
    config::{Backend, CacheConfig},
    value::{Stub, Tier},
    wire::{Action, PointRequest},
};

use super::rig::{DEFAULT, ME, Rig, record, unlimited};
use crate::{Engine, Loader, MemoryCap, Options};

const CAP: u64 = 100_000;

fn capped() -> Engine {
    Engine::new(Options::new(5)).with_memory_cap(Some(MemoryCap::new(CAP * 3 / 2, CAP)))
}

#[test]
fn the_cap_replaces_only_a_higher_limit() {
    let mut rig = Rig::new(unlimited());
    rig.engine = capped();
    for (max_memory, limit) in [(CAP / 2, CAP / 2), (2 * CAP, CAP), (0, CAP), (CAP * 3 / 2, CAP * 3 / 2)] {
        rig.configure(DEFAULT, CacheConfig { max_memory, ..unlimited() });
        (0..2_000).for_each(|n| rig.put(&n.to_string(), b"1"));
        assert!((limit * 9 / 10..=limit).contains(&rig.engine.occupancy().1), "{max_memory}");
    }
}

#[test]
fn loading_ends_at_the_cap_and_keeps_all_that_was_saved_under_it() {
    for (engine, fits) in [(capped(), true), (Engine::new(Options::new(5)), false)] {
        let mut rig = Rig::new(unlimited());
        rig.engine = engine;
        rig.apply();
        (0..2_000).for_each(|n| rig.put(&n.to_string(), b"1"));
        let mut loader = Loader::new(capped(), &rig.state, ME, 0, rig.now);
        let loaded = rig.engine.save(rig.now, |part| loader.add(part.clone()).ok_or(()));
        assert_eq!((loaded.is_ok(), loader.is_full()), (fits, !fits));
        assert!((CAP * 9 / 10..CAP * 11 / 10).contains(&loader.finish().occupancy().1));
    }
}

/// Returns a capped engine whose backend `file` has no limits.
fn with_files() -> Rig {
    let mut rig = Rig::new(unlimited());
    rig.engine = capped();
    let config = CacheConfig { backend: Backend::File, ..unlimited() };
    rig.state.configs.insert((DEFAULT, Backend::File), ConfigRecord { config, version: 1 });
    rig.apply();
    rig
}

/// Stores items of 1 kB in `file`, and returns the memory that the node's stubs take afterwards, with their number.
fn store_files(rig: &mut Rig, count: u64) -> (u64, u64) {
    for _ in 0..count {
        let n = rig.next();
        let (key, stub) = (
            format!("file:{n}"),
            Stub { stamp: Version { epoch: Epoch(1), seq: n }, size: 1_000, tier: Tier::Backend, field_deadline_ms: 0 },
        );
        let op = rig
            .op(&key, Action::Set { n, record: ringhold_model::wire::NewRecord { form: stub.into(), ..record(&[]) } });
        let request = PointRequest { backend: Backend::File, ..rig.request(op, false, n) };
        rig.engine.execute(&request, rig.now);
        if n.is_multiple_of(50) {
            rig.settle();
        }
    }
    rig.settle();
    let stubs: crate::table::Stubs = rig.engine.shards.iter().map(|shard| shard.lock().stubs).sum();
    (stubs.bytes, stubs.count)
}

#[test]
fn stubs_count_with_their_own_size_and_never_with_their_values_or_limits() {
    let mut rig = with_files();
    (0..2_000).for_each(|n| rig.put(&n.to_string(), b"1"));
    assert!(rig.engine.occupancy().1 > CAP * 9 / 10, "an unlimited backend without items takes nothing");
    let (bytes, count) = store_files(&mut rig, 150);
    assert_eq!(count, 150, "values of more than the cap are all kept");
    assert!((CAP * 9 / 10..=CAP).contains(&(rig.engine.occupancy().1 + bytes)), "{bytes}");
}

#[test]
fn stubs_use_the_room_that_memory_leaves_and_give_half_of_it_back() {
    let mut rig = with_files();
    let (bytes, _) = store_files(&mut rig, 3_000);
    assert!((CAP * 9 / 10..=CAP).contains(&bytes), "{bytes}");
    (0..2_000).for_each(|n| rig.put(&n.to_string(), b"1"));
    let (bytes, _) = store_files(&mut rig, 100);
    assert!(
        [bytes, rig.engine.occupancy().1].iter().all(|bytes| (CAP * 4 / 10..=CAP * 52 / 100).contains(bytes)),
        "{bytes}"
    );
}

#[test]
fn short_values_that_stay_in_memory_count_like_stubs() {
    let mut rig = with_files();
    for n in 1..=3_000 {
        let key = n.to_string();
        let op = rig.op(&key, Action::Set { n, record: record(b"1") });
        rig.engine.execute(&PointRequest { backend: Backend::File, ..rig.request(op, false, n) }, rig.now);
    }
    let (bytes, _) = store_files(&mut rig, 0);
    assert!((CAP * 9 / 10..=CAP).contains(&bytes), "{bytes}");
}

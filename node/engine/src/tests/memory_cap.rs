//! Tests the limit of an engine whose container is too small for `max_memory`.

use ringhold_model::config::CacheConfig;

use super::rig::{DEFAULT, ME, Rig, unlimited};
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
        assert!((limit * 9 / 10..=limit).contains(&rig.engine.held().1), "{max_memory}");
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
        assert!((CAP * 9 / 10..CAP * 11 / 10).contains(&loader.finish().held().1));
    }
}

//! Measures how long the engine takes to apply a cluster state that changes the primary of every range, or the eviction
//! policy. This must take less time than a lease lasts.

use std::time::Instant;

use ringhold_model::{
    Epoch, MembershipId, NodeId,
    cluster::Member,
    config::{Backend, Strategy},
};
use ringhold_node::engine::Now;

use crate::{
    keys,
    ringhold::{ME, NAMESPACE, Ringhold, state},
};

/// The sequence of epochs, each with the node that becomes the primary of all ranges.
const TURNS: [(u64, NodeId); 4] = [(20, NodeId(2)), (30, ME), (40, NodeId(2)), (50, ME)];

/// Prints how long each state change takes with this many items, and how long its remaining background work takes.
pub fn measure(items: u32) {
    let limit = 2 * u64::from(items);
    let cache = Ringhold::new(limit as usize);
    let value = keys::value(0);
    (0..items as usize).for_each(|number| crate::caches::Cache::insert(&cache, &keys::key(number), &value));
    let (engine, mut state) = (cache.engine(), state(limit));
    for (epoch, primary) in TURNS {
        state.applied = epoch;
        for record in &mut state.ranges {
            (record.epoch, record.primary) = (Epoch(epoch), Some(primary));
            record.in_sync.truncate(1);
            record.in_sync.extend((primary != ME).then_some(Member { node: primary, membership: MembershipId(epoch) }));
        }
        let who = if primary == ME { "this node leads all" } else { "another one does" };
        timed(who, || engine.apply_view(&state, ME, Now::default()));
        timed("  in the background", || while engine.step(Now::default()) {});
    }
    for strategy in [Strategy::Fifo, Strategy::Lfu, Strategy::Lru] {
        state.applied += 1;
        let record = state.configs.get_mut(&(NAMESPACE, Backend::Memory)).expect("it has a config");
        record.config.strategy = strategy;
        timed(strategy.as_str(), || engine.apply_view(&state, ME, Now::default()));
        timed("  in the background", || engine.finish_switches());
    }
}

fn timed(what: &str, work: impl FnOnce()) {
    let start = Instant::now();
    work();
    println!("{what}: {} ms", start.elapsed().as_millis());
}

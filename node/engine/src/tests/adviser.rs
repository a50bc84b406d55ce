//! Compares the simulations with real replays of generated traces, and tests `strategy=auto`.

use std::iter::zip;

use ringhold_model::{
    cluster::ConfigRecord,
    config::{Backend, CacheConfig, Strategy},
    wire::{ReadCounts, SIMULATED_POLICIES, SIMULATED_SIZES, Ttl},
};

use super::{
    golden::trace::{Kind, recency, size_of, trace, zipf},
    rig::{LISTS, New, OTHER, Rig, unlimited},
};
use crate::{Options, policy::list_of};

/// The number of requests between two background steps.
const BATCH: usize = 500;

/// A client that stores each item after a miss.
#[derive(Clone, Copy)]
struct Client {
    size_of: fn(u64) -> usize,
    ttl: Ttl,
    /// The client deletes the key instead of reading it in one of this many requests.
    deletes_every: usize,
}

const PLAIN: Client = Client { size_of: |_| 1, ttl: Ttl::Never, deletes_every: usize::MAX };

impl Client {
    /// Replays a trace at one request per millisecond, and returns each batch's reads and misses.
    fn replay(self, rig: &mut Rig, trace: &[u64]) -> Vec<(f64, f64)> {
        let value = [b'1'; 8_192];
        let mut play = |keys: &[u64]| {
            let (mut reads, mut misses) = (0.0, 0.0);
            for (at, key) in keys.iter().enumerate() {
                let name = key.to_string();
                rig.advance(1);
                if (at + 1) % self.deletes_every == 0 {
                    rig.delete(&name);
                    continue;
                }
                reads += 1.0;
                if rig.get(&name).is_none() {
                    misses += 1.0;
                    rig.set(&name, &New { ttl: self.ttl, ..New::value(&value[..(self.size_of)(*key)]) });
                }
            }
            rig.settle();
            rig.engine.finish_switches();
            (reads, misses)
        };
        trace.chunks(BATCH).map(&mut play).collect()
    }

    /// Returns the hit ratio of a real replay, in percent.
    fn hit_rate(self, config: CacheConfig, trace: &[u64]) -> f64 {
        percent(&self.replay(&mut Rig::new(config), trace))
    }
}

fn percent(batches: &[(f64, f64)]) -> f64 {
    let (reads, misses) = batches.iter().fold((0.0, 0.0), |sum, batch| (sum.0 + batch.0, sum.1 + batch.1));
    100.0 - 100.0 * misses / reads
}

fn advised(config: CacheConfig, shards: usize) -> Rig {
    let rig = Rig::with(Options { shards, ..Options::new(5) }, config);
    rig.engine.enable_adviser();
    rig.settle();
    rig
}

fn counts(rig: &Rig) -> ReadCounts {
    rig.engine.simulations(rig.now).counts
}

fn with_items(max_items: u64, strategy: Strategy) -> CacheConfig {
    CacheConfig { max_items, strategy, ..unlimited() }
}

/// Asserts that the predictions after a replay under `config` are within `tolerance` points of real replays.
fn check_predictions(client: Client, config: &CacheConfig, trace: &[u64], tolerance: f64) -> ReadCounts {
    let mut rig = advised(config.clone(), 8);
    let real = percent(&client.replay(&mut rig, trace));
    let counts = counts(&rig);
    let scaled = |limit: u64, factor: f64| (limit as f64 * factor) as u64;
    let policies = SIMULATED_POLICIES.map(|strategy| CacheConfig { strategy, ..config.clone() });
    let sizes = SIMULATED_SIZES.map(|factor| CacheConfig {
        max_items: scaled(config.max_items, factor),
        max_memory: scaled(config.max_memory, factor),
        ..config.clone()
    });
    let predictions = zip(policies, counts.hit_rates_by_policy()).chain(zip(sizes, counts.hit_rates_by_size()));
    for (other, predicted) in predictions.filter(|(other, _)| other != config) {
        // Differences are compared, because the adviser gives less weight to the cold start.
        let (predicted, replayed) = (predicted - counts.hit_rate(), client.hit_rate(other.clone(), trace) - real);
        assert!(
            (predicted - replayed).abs() <= tolerance,
            "{other:?}: predicted {predicted:+.2}, but it is {replayed:+.2}"
        );
    }
    counts
}

#[test]
fn with_all_keys_in_the_sample_each_policy_misses_as_often_as_the_real_one() {
    let client = Client { size_of, ttl: Ttl::Millis(3_000), deletes_every: 20 };
    for strategy in LISTS {
        let mut rig = advised(CacheConfig { max_memory: 400_000, strategy, ..unlimited() }, 1);
        client.replay(&mut rig, &trace(Kind::SkewScan, 1)[..6_000]);
        let counts = counts(&rig);
        assert!(rig.stats().evictions > 500, "{strategy}");
        // The size of W-TinyLFU's window depends on expired items, which the engine frees a little later.
        let tolerance = if strategy == Strategy::WTinyLfu { 10.0 } else { 0.01 };
        assert!((counts.misses - counts.misses_by_size[2]).abs() < tolerance, "{strategy}: {counts:?}");
    }
}

#[test]
fn predictions_follow_value_sizes_ttls_and_deletes() {
    let client = Client { size_of, ttl: Ttl::Millis(3_000), deletes_every: 10 };
    let config = CacheConfig { max_memory: 400_000, ..unlimited() };
    let counts = check_predictions(client, &config, &trace(Kind::Skew, 2)[..12_000], 1.0);
    assert!(counts.hit_rates_by_policy()[4] > counts.hit_rate() + 5.0, "GDSF prefers small items: {counts:?}");
}

#[test]
#[ignore = "large: cargo test-large"]
fn a_sample_of_the_keys_predicts_within_two_points() {
    let counts = check_predictions(PLAIN, &with_items(8_000, Strategy::Lru), &zipf(0.8, 60_000, 70_000, 3), 2.0);
    assert!(counts.sampled_reads < 0.7 * counts.reads, "{counts:?}");
}

#[test]
fn a_clear_empties_the_simulated_caches() {
    let (mut rig, keys) = (advised(with_items(100, Strategy::Lru), 8), Vec::from_iter(0..300));
    for _ in 0..3 {
        PLAIN.replay(&mut rig, &keys);
        rig.clear();
    }
    assert_eq!(counts(&rig).hit_rates_by_size(), [0.0; 5]);
    (0..4).for_each(|_| _ = PLAIN.replay(&mut rig, &keys));
    assert!(counts(&rig).hit_rates_by_size()[4] > 40.0);
}

#[test]
fn items_from_before_the_simulation_count_as_hits() {
    let (mut rig, keys) = (Rig::new(with_items(1_000, Strategy::Lru)), Vec::from_iter(0..400));
    PLAIN.replay(&mut rig, &keys);
    rig.engine.enable_adviser();
    rig.settle();
    (0..2).for_each(|_| _ = PLAIN.replay(&mut rig, &keys));
    assert_eq!(counts(&rig).hit_rates_by_size().map(f64::round), [50.0, 100.0, 100.0, 100.0, 100.0]);
    assert_eq!(counts(&rig).misses_by_policy, [0.0; 5]);
}

#[test]
fn a_namespace_with_a_lower_limit_is_left_out_and_takes_its_room() {
    let mut rig = advised(with_items(1_000, Strategy::Lru), 8);
    rig.state
        .configs
        .insert((OTHER, Backend::Memory), ConfigRecord { config: with_items(600, Strategy::Lru), version: 2 });
    rig.apply();
    let default = std::mem::replace(&mut rig.namespace, OTHER);
    PLAIN.replay(&mut rig, &Vec::from_iter(0..700));
    assert_eq!(counts(&rig), ReadCounts::default());
    rig.namespace = default;
    (0..2).for_each(|_| _ = PLAIN.replay(&mut rig, &Vec::from_iter(0..300)));
    assert_eq!(counts(&rig).hit_rates_by_size().map(f64::round), [0.0, 0.0, 50.0, 50.0, 50.0]);
}

#[test]
fn a_flood_of_events_lowers_the_rate_until_it_is_over() {
    let mut rig = advised(with_items(1_000, Strategy::Lru), 8);
    let keys = Vec::from_iter((0..1_000).map(|key| key.to_string()));
    let sampled_of = |rig: &mut Rig, rounds: usize| {
        let before = counts(rig).sampled_reads;
        (0..rounds).for_each(|_| _ = rig.get_all(&keys));
        counts(rig).sampled_reads - before
    };
    assert_eq!(sampled_of(&mut rig, 60), 16_384.0);
    assert!(sampled_of(&mut rig, 1) < 300.0);
    rig.advance(60_000);
    (0..3).for_each(|_| rig.settle());
    assert!(sampled_of(&mut rig, 1) > 800.0);
}

#[test]
#[ignore = "large: cargo test-large"]
fn auto_follows_a_trace_whose_character_changes() {
    let (frequent, recent) = (zipf(0.9, 20_000, 40_000, 4), recency(450, 40_000, 5));
    let config = |strategy| with_items(500, strategy);
    let mut rig = advised(config(Strategy::Auto), 8);
    let policy = |rig: &Rig| rig.engine.simulations(rig.now).auto_policy;
    let mut batches = PLAIN.replay(&mut rig, &recent);
    let first = policy(&rig);
    assert_eq!(rig.engine.view.load().pools[0].items_of(list_of(first)), 500, "all items have moved");
    batches.extend(PLAIN.replay(&mut rig, &frequent));
    assert_eq!(first, Strategy::Lru);
    assert_ne!(policy(&rig), Strategy::Lru);
    let whole = [recent, frequent].concat();
    for strategy in [Strategy::Lru, Strategy::S3Fifo, Strategy::WTinyLfu] {
        let (auto, fixed) = (percent(&batches), PLAIN.hit_rate(config(strategy), &whole));
        assert!(auto > fixed - 1.0, "{auto:.1} with auto, {fixed:.1} with {strategy}");
    }
}

#[test]
fn an_item_with_the_strategy_auto_follows_its_namespace() {
    let mut rig = Rig::new(with_items(10, Strategy::Fifo));
    rig.set("key", &New { strategy: Some(Strategy::Auto), ..New::value(b"1") });
    assert_eq!(rig.engine.view.load().pools[0].items_of(list_of(Strategy::Fifo)), 1);
}

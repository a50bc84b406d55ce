//! Checks each eviction policy's miss counts on generated traces against reference values, for several numbers of
//! shards.
//!
//! Each request reads a key, and writes it on a miss. Capacities are in items or in bytes, where an item's size depends
//! only on its key. An item that is larger than the capacity is not admitted.

mod aging;
mod expected;
pub(super) mod trace;

use ringhold_model::config::{CacheConfig, Strategy};

use self::{
    expected::{BYTE_CAPACITIES, Expected, FIFO, GDSF, ITEM_CAPACITIES, LFU, LRU, S3FIFO, SIEVE, TRACES},
    trace::{Kind, recency, size_of, trace, zipf},
};
use super::rig::{New, Rig, unlimited, value_only};
use crate::{Options, Outcome};

const SEED: u64 = 20_250_601;

fn misses(trace: &[u64], shards: usize, config: CacheConfig, size_of: impl Fn(u64) -> usize) -> u32 {
    let mut rig = Rig::with(Options { shards, charge: value_only, ..Options::new(8) }, config);
    let (mut misses, value) = (0, [b'1'; 8_192]);
    for key in trace {
        let name = key.to_string();
        if rig.get(&name).is_none() {
            misses += 1;
            let outcome = rig.set(&name, &New::value(&value[..size_of(*key)]));
            assert!(matches!(outcome, Outcome::Stored { .. } | Outcome::Failed(_)), "{outcome:?}");
        }
    }
    misses
}

fn config(strategy: Strategy) -> CacheConfig {
    CacheConfig { strategy, ..unlimited() }
}

fn check(policy: &Expected, shards: usize) {
    let strategy = policy.strategy;
    for (at, (kind, checksum)) in TRACES.into_iter().enumerate() {
        let trace = trace(kind, SEED + at as u64);
        let fold = |sum: u64, key: &u64| sum.wrapping_mul(1_099_511_628_211) ^ key;
        assert_eq!(trace.iter().fold(0, fold), checksum, "{kind:?} is not the trace that the numbers are of");
        for (max_items, expected) in ITEM_CAPACITIES.into_iter().zip(policy.by_items[at]) {
            let config = CacheConfig { max_items, ..config(strategy) };
            let misses = misses(&trace, shards, config, |_| 1);
            assert_eq!(misses, expected, "{strategy}, {kind:?}, {max_items} items, {shards} shards");
        }
        let by_bytes = policy.by_bytes.map_or([0; 4], |by_bytes| by_bytes[at]);
        let numbers = BYTE_CAPACITIES.into_iter().zip(by_bytes).filter(|_| policy.by_bytes.is_some());
        for (max_memory, expected) in numbers {
            let config = CacheConfig { max_memory, ..config(strategy) };
            let misses = misses(&trace, shards, config, size_of);
            assert_eq!(misses, expected, "{strategy}, {kind:?}, {max_memory} bytes, {shards} shards");
        }
    }
}

/// Defines one test for each policy and number of shards.
macro_rules! exact {
    ($($name:ident: $policy:ident, $shards:literal;)+) => {
        $(
            #[test]
            #[ignore = "large: cargo test-large"]
            fn $name() { check(&$policy, $shards); }
        )+
    };
}

exact! {
    lru_is_exact_with_one_shard: LRU, 1;
    lru_is_exact_over_16_shards: LRU, 16;
    lru_is_exact_over_64_shards: LRU, 64;
    lfu_is_exact_with_one_shard: LFU, 1;
    lfu_is_exact_over_16_shards: LFU, 16;
    fifo_is_exact_with_one_shard: FIFO, 1;
    fifo_is_exact_over_16_shards: FIFO, 16;
    sieve_is_exact_with_one_shard: SIEVE, 1;
    sieve_is_exact_over_16_shards: SIEVE, 16;
    s3fifo_is_exact_with_one_shard: S3FIFO, 1;
    s3fifo_is_exact_over_16_shards: S3FIFO, 16;
    gdsf_is_exact_with_one_shard: GDSF, 1;
    gdsf_is_exact_over_16_shards: GDSF, 16;
}

/// Hit ratios in percent from libCacheSim 0.3.5, for a million Zipf requests over 100,000 ids.
///
/// Each row has the exponent, the number of distinct ids, and the ratios of LRU and of W-TinyLFU with a fixed window,
/// at capacities of 1 % and 10 % of the distinct ids. LRU confirms that the traces are comparable.
const ZIPF: [(f64, u64, [f64; 2], [f64; 2]); 2] =
    [(0.8, 96_000, [20.2, 46.1], [31.0, 54.5]), (0.99, 82_000, [47.0, 70.1], [56.6, 75.3])];

#[test]
#[ignore = "large: cargo test-large"]
fn w_tinylfu_hits_as_often_as_in_a_reference_simulator() {
    for (alpha, distinct, lru, w_tinylfu) in ZIPF {
        let trace = zipf(alpha, 100_000, 1_000_000, SEED);
        for (at, max_items) in [distinct / 100, distinct / 10].into_iter().enumerate() {
            for (strategy, expected, shards) in
                [(Strategy::Lru, lru, 16), (Strategy::WTinyLfu, w_tinylfu, 1), (Strategy::WTinyLfu, w_tinylfu, 16)]
            {
                let misses = misses(&trace, shards, CacheConfig { max_items, ..config(strategy) }, |_| 1);
                let hits = 100.0 - 100.0 * f64::from(misses) / trace.len() as f64;
                let off = (hits - expected[at]).abs();
                assert!(off < 1.0, "{strategy}, zipf {alpha}, {max_items} items, {shards} shards: {hits:.2} %");
            }
        }
    }
}

/// Pins W-TinyLFU's miss counts. They come from this implementation and not from a reference, so a failure shows only
/// that the policy has changed. For comparison, LRU misses 29,396, 22,988 and 34,597 times.
#[test]
#[ignore = "large: cargo test-large"]
fn w_tinylfu_keeps_its_numbers() {
    for (kind, at, max_items, expected) in [
        (Kind::Skew, 1, 100, [25_139, 25_217]),
        (Kind::SkewScan, 2, 1_000, [19_737, 19_625]),
        (Kind::Loop, 3, 250, [31_199, 30_579]),
    ] {
        let trace = trace(kind, SEED + at);
        for (shards, expected) in [1, 16].into_iter().zip(expected) {
            let misses = misses(&trace, shards, CacheConfig { max_items, ..config(Strategy::WTinyLfu) }, |_| 1);
            assert_eq!(misses, expected, "{kind:?}, {max_items} items, {shards} shards");
        }
    }
}

#[test]
#[ignore = "large: cargo test-large"]
fn w_tinylfu_widens_its_window_where_recency_pays() {
    let trace = recency(400, 40_000, SEED);
    for shards in [1, 16] {
        let [lru, w_tinylfu] = [Strategy::Lru, Strategy::WTinyLfu]
            .map(|strategy| misses(&trace, shards, CacheConfig { max_items: 600, ..config(strategy) }, |_| 1));
        assert!(w_tinylfu < lru + 1_000, "{shards} shards: {w_tinylfu} misses, against {lru} with LRU");
    }
}

//! Measures the engine's background work and its effect on concurrent reads: expiring a million items in the same
//! second, and scanning a million keys.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Instant,
};

use anyhow::Result;
use ringhold_model::wire::{ScanContent, ScanRequest, Ttl};
use ringhold_node::engine::Now;

use crate::{
    caches::Cache as _,
    keys::{self, Dice, KEYS},
    ringhold::{Ringhold, become_worker},
    work::thread_cpu_ns,
};

const ROUNDS: u64 = 5;
/// The number of keys that the readers use. They never expire.
const READ: usize = 50_000;
/// The number of slots that the engine examines per maintenance step, and per acquisition of a shard's lock.
const LOOKS_PER_STEP: f64 = 4_096.0;
const LOOKS_PER_HOLD: f64 = 160.0;
/// The number of reads in the baseline, which runs without background work.
const READS_ALONE: usize = 500_000;
const FAR: Now = Now { mono_ms: 3_600_000, wall_ms: 1_700_000_000_000 };

pub fn measure() -> Result<()> {
    let cache = Ringhold::new(KEYS + READ);
    let kept: Vec<_> = (0..READ).map(|n| keys::key(KEYS + n)).collect();
    let going: Vec<_> = (0..KEYS).map(keys::key).collect();
    let value = keys::value(0);
    for round in 1..=ROUNDS {
        become_worker(0, round * 10_000_000);
        kept.iter().for_each(|key| cache.insert_for(key, &value, Ttl::Never));
        going.iter().for_each(|key| cache.insert_for(key, &value, Ttl::Millis(60_000)));
        let alone = reads(&cache, &kept, round, true, || {});
        let scanned =
            reads(&cache, &kept, round, false, || println!("scan of {} keys: {:.0} ms", cache.len(), scan(&cache)));
        let mut steps = Vec::new();
        let expiring = reads(&cache, &kept, round, false, || {
            let mut is_more = true;
            while is_more {
                let before = thread_cpu_ns();
                is_more = cache.engine().step(FAR);
                steps.push((thread_cpu_ns() - before) as f64 / 1_000.0 * LOOKS_PER_HOLD / LOOKS_PER_STEP);
            }
        });
        assert_eq!(cache.len(), READ, "all that was due is gone");
        let mean = steps.iter().sum::<f64>() / steps.len() as f64;
        let worst = steps.iter().copied().fold(0.0, f64::max);
        println!(
            "expiry: {} steps; a hold takes {mean:.1} us of processor, in the worst step {worst:.1} us",
            steps.len()
        );
        println!(
            "reads, median and 99.9 %, ns: alone {alone:?}, beside a scan {scanned:?}, beside expiry {expiring:?}"
        );
    }
    Ok(())
}

/// Scans all keys in pages, as a router would, and returns the elapsed milliseconds.
fn scan(cache: &Ringhold) -> f64 {
    let began = Instant::now();
    let (mut next, selection) = (Some(0), cache.everything());
    while let Some(from_hash) = next {
        let selection = selection.clone();
        let content = ScanContent::Info;
        let request = ScanRequest { selection, from_hash, records_max: 1_000, bytes_max: 1 << 20, content };
        next = cache.engine().scan(&request, None, Now { mono_ms: 1, ..FAR }, &|| false).expect("the namespace is there").next_hash;
    }
    began.elapsed().as_secs_f64() * 1_000.0
}

/// Reads random keys while `beside` runs in another thread. Returns the p50 and p99.9 latency in nanoseconds.
fn reads(cache: &Ringhold, kept: &[[u8; 16]], seed: u64, is_alone: bool, beside: impl FnOnce() + Send) -> (u64, u64) {
    let is_over = AtomicBool::new(false);
    let mut times = Vec::new();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            beside();
            is_over.store(true, SeqCst);
        });
        let mut dice = Dice::new(seed);
        // Measure only while the other thread is working, except for the baseline, which does a fixed number of reads.
        while !is_over.load(SeqCst) || times.is_empty() || (is_alone && times.len() < READS_ALONE) {
            let key = &kept[dice.roll() as usize % kept.len()];
            let began = Instant::now();
            assert!(cache.get(key).is_some());
            times.push(began.elapsed().as_nanos() as u64);
        }
    });
    times.sort_unstable();
    (times[times.len() / 2], times[times.len() * 999 / 1000])
}

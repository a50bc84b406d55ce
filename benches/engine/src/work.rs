//! The benchmark's workloads, and the measurement of their cost.

use std::{
    sync::{Arc, Barrier},
    time::Instant,
};

use rustix::time::{ClockId, clock_gettime};

use crate::{
    caches::{Cache, Key, Maker},
    keys::{self, KEYS},
    ringhold::become_worker,
};

/// The number of operations per measurement, summed over all threads.
const OPS: usize = 1_000_000;
/// The thread counts to measure. The threads share the operations.
pub const THREADS: [usize; 3] = [1, 2, 8];
/// The number of keys in one batch.
const BATCH: usize = 100;

/// The cost of one operation, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// The CPU time of all threads, divided by the number of operations.
    pub cpu: f64,
    /// The wall-clock time of the slowest thread, divided by the number of operations.
    pub wall: f64,
}

/// The workloads, in the order in which they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    Fill,
    Get,
    Mix,
    HotKey,
    BatchHot,
    BatchSpread,
    InsertSmall,
    GetSmall,
    MixSmall,
    AsideSmall,
}

impl Work {
    /// The workloads that run after [`Work::Fill`], on a cache that holds all keys.
    const LARGE: &[Self] = &[Self::Get, Self::Mix, Self::HotKey, Self::BatchHot, Self::BatchSpread];
    /// The workloads that run after [`Work::InsertSmall`], on a cache that holds a tenth of the keys.
    const SMALL: &[Self] = &[Self::GetSmall, Self::MixSmall, Self::AsideSmall];

    pub fn title(self) -> &'static str {
        match self {
            Self::Fill => "insert, room for all",
            Self::Get => "get, all hit",
            Self::Mix => "90 get / 10 insert, room for all",
            Self::HotKey => "get of one key by all threads",
            Self::BatchHot => "batch of 100 gets, 100 keys in all, per key",
            Self::BatchSpread => "batch of 100 gets, all keys, per key",
            Self::InsertSmall => "insert, room for 10 %",
            Self::GetSmall => "get, room for 10 %",
            Self::MixSmall => "90 get / 10 insert, room for 10 %",
            Self::AsideSmall => "get, else insert, room for 10 %",
        }
    }

    /// Returns whether this workload's title starts with `row`, and it runs with this many threads. Only the hot-key
    /// workload runs with more than two threads.
    fn is_for(self, threads: usize, row: &str) -> bool {
        self.title().starts_with(row) && (threads <= 2 || self == Self::HotKey)
    }
}

/// The precomputed keys, values and access orders.
pub struct Inputs {
    keys: Vec<Key>,
    values: Vec<Vec<u8>>,
    zipf: Vec<u32>,
    uniform: Vec<u32>,
}

impl Inputs {
    pub fn new() -> Self {
        Self {
            keys: (0..KEYS).map(keys::key).collect(),
            values: (0..8).map(keys::value).collect(),
            zipf: keys::zipf(OPS, 5),
            uniform: keys::shuffled(6),
        }
    }

    fn insert(&self, cache: &dyn Cache, number: u32) {
        cache.insert(&self.keys[number as usize], &self.values[number as usize % 8]);
    }

    fn get(&self, cache: &dyn Cache, number: u32) -> bool {
        cache.get(&self.keys[number as usize]).is_some_and(|length| length >= 96)
    }
}

/// Runs the workloads whose titles begin with `row` on one kind of cache, and calls `report` with each result.
pub fn measure(
    maker: &Maker,
    threads: usize,
    (row, inputs): (&str, &Arc<Inputs>),
    report: &mut impl FnMut(Work, Cost),
) {
    let (name, make) = *maker;
    let mut run = Run { threads, inputs, number: 0 };
    for (first, works, items) in [(Work::Fill, Work::LARGE, KEYS + KEYS / 10), (Work::InsertSmall, Work::SMALL, KEYS / 10)] {
        let works: Vec<Work> = works.iter().copied().filter(|work| work.is_for(threads, row)).collect();
        if works.is_empty() && !first.is_for(threads, row) {
            continue;
        }
        let cache = make(items);
        let cost = run.fill(&cache);
        if first.is_for(threads, row) {
            report(first, cost);
        }
        assert!(items < KEYS || cache.len() > KEYS * 99 / 100, "{name} holds {} of {KEYS}", cache.len());
        for work in works {
            if let Some(cost) = run.one(work, &cache) {
                report(work, cost);
            }
        }
    }
}

struct Run<'a> {
    threads: usize,
    inputs: &'a Arc<Inputs>,
    /// The number of workloads run so far.
    number: u64,
}

impl Run<'_> {
    fn fill(&mut self, cache: &Arc<dyn Cache>) -> Cost {
        self.timed(cache, |inputs, cache, at| {
            inputs.insert(cache, inputs.uniform[at]);
            true
        })
    }

    fn one(&mut self, work: Work, cache: &Arc<dyn Cache>) -> Option<Cost> {
        let batch = |inputs: &Inputs, cache: &dyn Cache, at: usize, spread: bool| {
            if !at.is_multiple_of(BATCH) {
                return true;
            }
            let number = |n: usize| if spread { inputs.uniform[at + n] } else { inputs.uniform[n] };
            let keys: [&Key; BATCH] = std::array::from_fn(|n| &inputs.keys[number(n) as usize]);
            cache.get_many(&keys) == Some(BATCH)
        };
        let cost = match work {
            Work::Fill | Work::InsertSmall => self.fill(cache),
            Work::Get => self.timed(cache, |inputs, cache, at| inputs.get(cache, inputs.zipf[at])),
            Work::HotKey => self.timed(cache, |inputs, cache, _| inputs.get(cache, inputs.zipf[0])),
            Work::BatchHot | Work::BatchSpread => {
                cache.get_many(&[])?;
                self.timed(cache, |inputs, cache, at| batch(inputs, cache, at, work == Work::BatchSpread))
            }
            Work::Mix | Work::MixSmall => self.timed(cache, |inputs, cache, at| {
                if at % 10 == 9 {
                    inputs.insert(cache, inputs.zipf[at]);
                    true
                } else {
                    inputs.get(cache, inputs.zipf[at]) || work == Work::MixSmall
                }
            }),
            Work::GetSmall => self.timed(cache, |inputs, cache, at| {
                std::hint::black_box(inputs.get(cache, inputs.zipf[at]));
                true
            }),
            Work::AsideSmall => self.timed(cache, |inputs, cache, at| {
                if !inputs.get(cache, inputs.zipf[at]) {
                    inputs.insert(cache, inputs.zipf[at]);
                }
                true
            }),
        };
        Some(cost)
    }

    /// Times `op` for every index in `0..OPS`, giving each thread one contiguous block. `op` returns false if it missed
    /// a key that must exist.
    fn timed(&mut self, cache: &Arc<dyn Cache>, op: impl Fn(&Inputs, &dyn Cache, usize) -> bool + Sync) -> Cost {
        self.number += 1;
        let barrier = Barrier::new(self.threads);
        let share = OPS / self.threads;
        let took = std::thread::scope(|scope| {
            let thread = |worker: usize| {
                let (barrier, op, inputs, number) = (&barrier, &op, &**self.inputs, self.number);
                scope.spawn(move || {
                    become_worker(worker as u64, number * OPS as u64);
                    barrier.wait();
                    let (wall, cpu) = (Instant::now(), thread_cpu_ns());
                    let mut misses = 0;
                    for at in worker * share..(worker + 1) * share {
                        misses += usize::from(!op(inputs, &**cache, at));
                    }
                    assert_eq!(misses, 0, "keys that were inserted were not found");
                    (thread_cpu_ns() - cpu, wall.elapsed().as_nanos() as u64)
                })
            };
            let threads: Vec<_> = (0..self.threads).map(thread).collect();
            threads.into_iter().map(|thread| thread.join().expect("a thread found all its keys")).collect::<Vec<_>>()
        });
        let cpu: u64 = took.iter().map(|(cpu, _)| cpu).sum();
        let wall = took.iter().map(|(_, wall)| *wall).max().unwrap_or(0);
        Cost { cpu: cpu as f64 / OPS as f64, wall: wall as f64 / OPS as f64 }
    }
}

/// Returns the CPU time that this thread has used, in nanoseconds.
pub fn thread_cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

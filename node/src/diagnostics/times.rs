//! Latency histograms per operation and space. All nodes use the same bucket bounds, so their histograms merge exactly.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    iter,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_engine::{Engine, Outcome};
use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{Fault, HistogramParts, Operation, OperationTimes},
};

use super::{histogram::Histogram, latency::Latency};
use crate::execution::Job;

/// Number of buckets per doubling of the latency, so that a bucket's bound is at most an eighth above the true value.
const STEPS: u64 = 8;
/// Number of buckets. The last one holds all latencies from about a minute upwards.
const BUCKETS: usize = 192;

type Key = (NamespaceId, Backend);
type Spaces = BTreeMap<Key, Arc<SpaceTimes>>;

thread_local! {
    /// The map that this thread used last. While it is cached, no other map can have its address.
    static CACHED: RefCell<Option<Arc<Spaces>>> = const { RefCell::new(None) };
}

/// The latencies and failure counts of all spaces.
#[derive(Debug)]
pub(crate) struct Times {
    /// The latency of all point requests. `None` if latency tracking is off; operations are counted either way.
    latency: Option<Latency>,
    /// The map is replaced when a space is first used. A request takes the lock only if its thread has an outdated map.
    spaces: Mutex<Arc<Spaces>>,
    /// The address of the current map, or zero while it is empty. Comparing it costs less than loading an `ArcSwap`.
    address: AtomicUsize,
}

/// The counters of one space. They are only statistics, so relaxed ordering is enough.
#[derive(Debug, Default)]
struct SpaceTimes {
    /// One histogram per operation, allocated on first use.
    operations: [OnceLock<Box<Buckets>>; Operation::ALL.len()],
    failed: AtomicU64,
    deferred: AtomicU64,
}

#[derive(Debug, Default)]
struct Buckets {
    count: AtomicU64,
    sum_us: AtomicU64,
    counts: Histogram<STEPS, BUCKETS>,
}

impl Times {
    pub(crate) fn new(is_tracking: bool) -> Self {
        Self { latency: is_tracking.then(Latency::new), spaces: Mutex::default(), address: AtomicUsize::new(0) }
    }

    /// Records an executed point request and its failed operations.
    pub(crate) fn note(&self, engine: &Engine, job: Job, outcomes: &[Outcome]) {
        let took = self.latency.as_ref().map(|latency| {
            let took = job.start.elapsed();
            latency.record(took);
            took
        });
        self.at_space(is_space_of(engine), job.key, |space| {
            space.note(job.operation, took);
            for outcome in outcomes {
                if let Outcome::Failed(fault) = outcome {
                    space.fail(fault);
                }
            }
        });
    }

    /// Records a multi-key call.
    pub(crate) fn note_call(&self, engine: &Engine, job: Job, fault: Option<&Fault>) {
        self.at_space(is_space_of(engine), job.key, |space| match fault {
            None => space.note(job.operation, self.latency.is_some().then(|| job.start.elapsed())),
            Some(fault) => space.fail(fault),
        });
    }

    /// Returns the latency histogram of all point requests, in a form that can be merged across nodes.
    pub(crate) fn latency(&self) -> Option<HistogramParts> {
        self.latency.as_ref().map(Latency::parts)
    }

    /// Returns a space's per-operation histograms, its number of failed operations, and its number of deferred ones
    /// (those that the router retries or runs itself).
    pub(crate) fn of(&self, key: Key) -> (Vec<OperationTimes>, u64, u64) {
        let spaces = self.spaces();
        let Some(space) = spaces.get(&key) else { return Default::default() };
        (space.operations(), space.failed.load(Relaxed), space.deferred.load(Relaxed))
    }

    /// Returns the per-operation histograms, summed over all spaces.
    pub(crate) fn all(&self) -> Vec<OperationTimes> {
        let mut all = ringhold_model::wire::Usage::default();
        for space in self.spaces().values() {
            all.add(&ringhold_model::wire::Usage { operations: space.operations(), ..Default::default() });
        }
        all.operations
    }

    /// Calls `note` with a space's counters, creating them on first use. Does nothing if there is no such space.
    #[inline]
    fn at_space(&self, exists: impl Fn(Key) -> bool, key: Key, note: impl FnOnce(&SpaceTimes)) {
        CACHED.with_borrow_mut(|cached| {
            let current = cached.as_ref().filter(|spaces| Arc::as_ptr(spaces).addr() == self.address.load(Relaxed));
            let space = match current.and_then(|spaces| spaces.get(&key)) {
                None if exists(key) => cached.insert(self.spaces_with(key, &exists)).get(&key),
                space => space,
            };
            if let Some(space) = space {
                note(space);
            }
        });
    }

    /// Returns the current map, after adding `key` to it if necessary.
    #[cold]
    fn spaces_with(&self, key: Key, exists: &dyn Fn(Key) -> bool) -> Arc<Spaces> {
        let mut spaces = self.spaces.lock();
        if !spaces.contains_key(&key) {
            let mut next = Spaces::clone(&spaces);
            // Drop the entries of deleted namespaces, which keeps the map bounded.
            next.retain(|key, _| exists(*key));
            next.insert(key, Arc::default());
            let next = Arc::new(next);
            self.address.store(Arc::as_ptr(&next).addr(), Relaxed);
            *spaces = next;
        }
        spaces.clone()
    }

    fn spaces(&self) -> Arc<Spaces> {
        self.spaces.lock().clone()
    }
}

fn is_space_of(engine: &Engine) -> impl Fn(Key) -> bool {
    |(namespace, backend)| engine.has_space(namespace, backend)
}

impl SpaceTimes {
    fn note(&self, operation: Operation, took: Option<Duration>) {
        let buckets = self.operations[operation as usize].get_or_init(Box::default);
        buckets.count.fetch_add(1, Relaxed);
        if let Some(took) = took {
            buckets.note(took);
        }
    }

    fn fail(&self, fault: &Fault) {
        let is_deferred =
            fault.is_retryable() || matches!(fault, Fault::HoldLost | Fault::RunInRouter | Fault::NotInMemory);
        let counter = if is_deferred { &self.deferred } else { &self.failed };
        counter.fetch_add(1, Relaxed);
    }

    fn operations(&self) -> Vec<OperationTimes> {
        let noted = |(operation, buckets): (&Operation, &OnceLock<Box<Buckets>>)| {
            let buckets = buckets.get()?;
            Some(OperationTimes {
                operation: *operation,
                count: buckets.count.load(Relaxed),
                sum_us: buckets.sum_us.load(Relaxed),
                times_us: buckets.counts.parts(),
            })
        };
        iter::zip(Operation::ALL, &self.operations).filter_map(noted).collect()
    }
}

impl Buckets {
    fn note(&self, time: Duration) {
        let us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.sum_us.fetch_add(us, Relaxed);
        self.counts.record(us);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_those_of_the_buckets_and_at_most_an_eighth_too_long() {
        let (bucket, bound) = (Histogram::<STEPS, BUCKETS>::bucket, Histogram::<STEPS, BUCKETS>::bound);
        assert_eq!((bucket(0), bucket(7), bucket(8), bucket(15), bucket(16)), (0, 7, 8, 15, 16));
        for at in 0..BUCKETS - 1 {
            let bound = bound(at);
            assert_eq!((bucket(bound), bucket(bound + 1)), (at, at + 1), "{bound}");
        }
        for us in (0..60_000_000u64).step_by(9_973) {
            let bound = bound(bucket(us));
            assert!(bound >= us && bound - us <= us / 8, "{us} {bound}");
        }
        assert!(bound(BUCKETS - 2) >= 60_000_000);
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn a_known_space_is_counted_without_the_lock_and_for_the_right_node() {
        let key = (NamespaceId(1), Backend::Memory);
        let fail = |times: &Times| times.at_space(|_| true, key, |space| space.fail(&Fault::Malformed));
        let (first, second) = (Times::new(false), Times::new(false));
        [&first, &second, &first].into_iter().for_each(fail);
        let locked = first.spaces.lock();
        fail(&first);
        drop(locked);
        assert_eq!((first.of(key).1, second.of(key).1), (3, 1));
    }

    #[test]
    fn latencies_are_reported_by_operation_and_failures_as_deferred_or_final() {
        let space = SpaceTimes::default();
        space.note(Operation::Set, None);
        space.note(Operation::Get, Some(Duration::ZERO));
        space.note(Operation::Get, Some(Duration::ZERO));
        space.fail(&Fault::Busy);
        space.fail(&Fault::Malformed);
        space.fail(&Fault::Malformed);
        let told: Vec<_> =
            space.operations().iter().map(|times| (times.operation, times.count, times.times_us.total())).collect();
        assert_eq!(told, [(Operation::Get, 2, 2), (Operation::Set, 1, 0)]);
        assert_eq!((space.failed.load(Relaxed), space.deferred.load(Relaxed)), (2, 1));
    }
}

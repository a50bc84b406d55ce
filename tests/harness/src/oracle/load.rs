//! An open-loop load generator on its own thread: it sends requests at a fixed rate, without waiting for earlier
//! responses.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{
    book::{Book, Names},
    options::{Options, Placement},
    report::Report,
    stats::Class,
    worker::{Op, Pool, perform},
};
use crate::wait;

/// The interval at which the load's thread sends the requests that have become due.
const TICK: Duration = Duration::from_millis(2);
/// A tick that is later than this counts as starvation: the machine is too busy to run the load's thread.
const LATE: Duration = Duration::from_millis(50);
/// The number of `if_absent` writes that race for each contested key.
const CONTENDERS: u32 = 3;
/// Reads of the keys that clients race to create pick among this many of the most recent ones.
const RECENT_RACES: u32 = 100;

/// A load that is sent through a cluster's routers, and the oracle that checks its responses.
#[derive(Debug)]
pub struct Load {
    pub(super) shared: Arc<Shared>,
    running: Option<Running>,
}

#[derive(Debug)]
struct Running {
    stop: CancellationToken,
    thread: JoinHandle<()>,
}

/// The state that the test, the load's thread and its request tasks share.
#[derive(Debug)]
pub(super) struct Shared {
    /// The routers that requests are sent to. Written by the test and read by the load's thread.
    routers: Mutex<Vec<SocketAddr>>,
    pub(super) options: Options,
    pub(super) placement: Placement,
    pub(super) names: Names,
    book: Mutex<Book>,
    /// The number of requests that have become due, including skipped ones. Written by the load's thread; tests wait
    /// for it to grow.
    due: AtomicU64,
}

impl Shared {
    pub(super) fn routers(&self) -> Vec<SocketAddr> {
        self.routers.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Locks the oracle's state. The guard must not be held across an `.await`.
    pub(super) fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Load {
    /// Creates a load without starting it. Requests are spread evenly over `routers`.
    pub fn new(routers: &[SocketAddr], placement: Placement, options: Options) -> Self {
        let (book, names) = (Mutex::new(Book::new(&options, placement)), Names(options.prefix));
        let (routers, due) = (Mutex::new(routers.to_vec()), AtomicU64::new(0));
        Self { shared: Arc::new(Shared { routers, options, placement, names, book, due }), running: None }
    }

    /// Starts the load, or resumes it after [`Load::stop`].
    pub fn start(&mut self) {
        assert!(self.running.is_none(), "it runs already");
        let (shared, stop) = (Arc::clone(&self.shared), CancellationToken::new());
        shared.book().stats.start();
        let stopped = stop.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(run(shared, &stopped));
        });
        self.running = Some(Running { stop, thread });
    }

    /// Sends new requests to these routers, like a reconfigured load balancer. Requests in flight are not affected.
    pub fn route_to(&self, routers: &[SocketAddr]) {
        *self.shared.routers.lock().unwrap_or_else(PoisonError::into_inner) = routers.to_vec();
    }

    /// Waits until `count` more requests have become due.
    pub async fn requests(&self, count: u64) {
        let target = self.shared.due.load(Ordering::Relaxed) + count;
        wait::until("the load to go on", async || (self.shared.due.load(Ordering::Relaxed) >= target).then_some(()))
            .await;
    }

    /// Waits until the load has run for another `time`, measured by the number of requests that become due.
    pub async fn requests_of(&self, time: Duration) {
        self.requests((f64::from(self.shared.options.rate) * time.as_secs_f64()) as u64).await;
    }

    /// Stops sending requests and waits for those in flight.
    pub async fn stop(&mut self) {
        let running = self.running.take().expect("it runs");
        running.stop.cancel();
        wait::until("the last requests to end", async || running.thread.is_finished().then_some(())).await;
        running.thread.join().expect("the load does not panic");
        self.shared.book().stats.stop();
    }

    /// Returns the statistics and violations so far.
    pub fn report(&self) -> Report {
        Report::of(&self.shared.book())
    }

    /// Returns the number of ranges that have currently been unavailable to this class for at least `least`.
    pub fn unavailable_ranges(&self, class: Class, least: Duration) -> usize {
        self.shared.book().stats.unavailable_ranges(class, least)
    }

    /// Forgets the longest periods of unavailability (gaps) measured so far, so that the next fault is measured on its
    /// own.
    pub fn restart_gaps(&self) {
        self.shared.book().stats.restart_gaps();
    }

    /// Tells the oracle that all replicas were lost, so that it expects an empty cache. The load must be stopped.
    pub fn reset(&self) {
        assert!(self.running.is_none(), "the load runs");
        let mut book = self.shared.book();
        book.registers.reset();
        book.counters.reset();
        book.races.reset();
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        if let Some(running) = self.running.take() {
            running.stop.cancel();
            // If the thread panicked, its message has already been printed.
            let _ = running.thread.join();
        }
    }
}

async fn run(shared: Arc<Shared>, stop: &CancellationToken) {
    let options = &shared.options;
    let mut pools: HashMap<SocketAddr, Arc<Pool>> = HashMap::new();
    let mut chooser = Chooser::new(options, shared.due.load(Ordering::Relaxed));
    let (mut tasks, mut issued, begin) = (JoinSet::new(), 0_u64, Instant::now());
    while !stop.is_cancelled() {
        let due = (begin.elapsed().as_secs_f64() * f64::from(options.rate)) as u64;
        let routers = shared.routers();
        while issued < due {
            issued += 1;
            shared.due.fetch_add(1, Ordering::Relaxed);
            if tasks.len() >= options.outstanding_max {
                shared.book().stats.skipped += 1;
                continue;
            }
            let op = chooser.next(&mut shared.book());
            let router = routers[chooser.below(routers.len() as u32) as usize];
            let pool = pools.entry(router).or_insert_with(|| Arc::new(Pool::new(router, options.timeout)));
            let (shared, pool) = (Arc::clone(&shared), Arc::clone(pool));
            tasks.spawn(async move {
                perform(&shared, &pool, op).await;
            });
        }
        while let Some(ended) = tasks.try_join_next() {
            ended.expect("a client does not panic");
        }
        let slept = Instant::now();
        tokio::time::sleep(TICK).await;
        let late = slept.elapsed().saturating_sub(TICK);
        if late > LATE {
            shared.book().stats.starved += late;
        }
    }
    while let Some(ended) = tasks.join_next().await {
        ended.expect("a client does not panic");
    }
}

/// The random generator of the load's operations.
struct Chooser<'o> {
    options: &'o Options,
    random: StdRng,
    /// The number of `if_absent` writes so far.
    attempts: u32,
}

impl<'o> Chooser<'o> {
    /// Creates a generator for a load that has already issued `before` requests. Its `if_absent` races start at a key
    /// that those requests cannot have used.
    fn new(options: &'o Options, before: u64) -> Self {
        let attempts = (before as u32).next_multiple_of(CONTENDERS);
        Self { options, random: StdRng::seed_from_u64(options.seed ^ before), attempts }
    }

    fn below(&mut self, bound: u32) -> u32 {
        self.random.random_range(0..bound)
    }

    fn next(&mut self, book: &mut Book) -> Op {
        let (mix, counters) = (self.options.mix, self.options.counters as u32);
        let chosen = self.below(100);
        if chosen < mix.reads {
            return self.read();
        }
        if chosen < mix.reads + mix.counts && counters > 0 {
            let counter = self.below(counters) as usize;
            return if self.random.random() { Op::Count(counter) } else { Op::ReadCount(counter) };
        }
        if chosen < mix.reads + mix.counts + mix.races {
            return self.race();
        }
        let key = self.register();
        // A register has one writer at a time, so if a write is still in flight, the key is read instead.
        book.registers.begin_write(key).map_or(Op::Read { key, is_strict: false }, Op::Write)
    }

    fn read(&mut self) -> Op {
        Op::Read { key: self.register(), is_strict: self.below(3) == 0 }
    }

    fn register(&mut self) -> u32 {
        let (all, hot) = (self.options.registers as u32, self.options.hot as u32);
        if self.random.random() { self.below(hot.clamp(1, all)) } else { self.below(all) }
    }

    fn race(&mut self) -> Op {
        let current = self.attempts / CONTENDERS;
        if self.random.random() {
            self.attempts += 1;
            return Op::Race(current);
        }
        Op::ReadRace(current - self.below(RECENT_RACES.min(current + 1)))
    }
}

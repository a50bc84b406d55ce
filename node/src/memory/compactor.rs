//! The thread that watches the resident memory and runs compactions.
//!
//! A compaction normally takes a quarter of a core, and a whole one if it falls behind. Many workers can still leave
//! sparse pages faster than that, so they are slowed down when the container is nearly full.

use std::{
    io,
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use ringhold_engine::{Compaction, Engine};
use tokio::{
    runtime,
    sync::watch,
    task::{JoinSet, yield_now},
    time::sleep,
};
use tokio_util::sync::CancellationToken;

use super::{
    ProcessMemory, Resident,
    trigger::{Cause, Sample, Trigger},
};
use crate::base::Base;

/// The interval at which a busy node reads its resident memory.
const CHECK_EVERY: Duration = Duration::from_millis(25);
/// The interval while the resident memory is steady and far from the container's limit. Each wake-up and reading takes
/// tens of microseconds from the requests.
const CHECK_STEADY_EVERY: Duration = Duration::from_millis(100);
/// The resident memory is steady if it has grown by less than this between two readings.
const STEADY_BYTES: u64 = 256 << 10;
/// The time for which a compaction, or a throttled worker, runs between two pauses.
const RUN: Duration = Duration::from_millis(2);
/// A pause lasts this many times as long as the run before it.
const PAUSE_FACTOR: u32 = 3;
/// The longest pause of a throttled worker.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// One node's part in the compactions of its process.
pub(crate) struct Compactor {
    thread: Option<JoinHandle<()>>,
    _throttles: JoinSet<()>,
}

impl Compactor {
    /// Has the node's records compacted until `cancel`.
    pub(crate) fn spawn(
        memory: Arc<ProcessMemory>,
        base: Arc<Base>,
        workers: &[runtime::Handle],
        cancel: CancellationToken,
    ) -> io::Result<Self> {
        let mut throttles = JoinSet::new();
        for worker in workers {
            throttles.spawn_on(throttle(memory.is_throttled.subscribe()), worker);
        }
        let is_first = {
            let mut nodes = memory.nodes.lock();
            nodes.push(Arc::downgrade(&base));
            nodes.len() == 1
        };
        let spawn = || {
            let runtime = runtime::Builder::new_current_thread().enable_time().build()?;
            thread::Builder::new().name("compaction".into()).spawn(move || {
                runtime.block_on(cancel.run_until_cancelled(watch_memory(&memory, &base)));
                memory.is_throttled.send_replace(false);
            })
        };
        Ok(Self { thread: is_first.then(spawn).transpose()?, _throttles: throttles })
    }

    /// Waits for the thread to end after the cancellation.
    pub(crate) fn join(self) -> io::Result<()> {
        self.thread.map_or(Ok(()), JoinHandle::join).map_err(|_| io::Error::other("the compaction thread panicked"))
    }
}

async fn watch_memory(memory: &ProcessMemory, base: &Base) {
    let (mut trigger, mut interval, mut resident) = (Trigger::default(), CHECK_EVERY, 0);
    loop {
        base.pace.next(interval).await;
        let nodes: Vec<_> = memory.nodes.lock().iter().filter_map(Weak::upgrade).collect();
        let engines: Vec<_> = nodes.iter().filter_map(|node| node.engine()).collect();
        // Until a node has joined, the records that it has loaded would look like overhead.
        if engines.len() < nodes.len() {
            continue;
        }
        let start = sample(&engines);
        let is_steady = start.resident < std::mem::replace(&mut resident, start.resident) + STEADY_BYTES;
        interval = if is_steady && !memory.is_critical(resident) { CHECK_STEADY_EVERY } else { CHECK_EVERY };
        let Some(cause) = trigger.check(start) else { continue };
        let moved_bytes = compact(memory, &engines, cause, start).await;
        let end = sample(&engines);
        trigger.note(cause, [start, end], moved_bytes > 0);
        memory.compactions.fetch_add(1, Relaxed);
        memory.compacted_bytes.fetch_add(moved_bytes, Relaxed);
        let elapsed_ms = (end.at - start.at).as_millis() as u64;
        tracing::debug!(start.resident, end.resident, end.charged, moved_bytes, elapsed_ms, "compacted the memory");
    }
}

/// Runs one compaction, and returns the bytes that it has moved.
async fn compact(memory: &ProcessMemory, engines: &[&Engine], cause: Cause, start: Sample) -> u64 {
    let set_throttled = |new| memory.is_throttled.send_if_modified(|old| std::mem::replace(old, new) != new);
    let (mut compaction, mut last) = (Compaction::new(engines, start.resident, start.growth_min() / 2), start);
    while compaction.step() {
        if last.at.elapsed() < RUN {
            continue;
        }
        let is_growing = cause == Cause::Growth || last.resident > start.resident + start.growth_min();
        let is_critical = is_growing && memory.is_critical(last.resident);
        set_throttled(is_critical);
        if is_critical || (is_growing && last.is_urgent()) {
            yield_now().await;
        } else {
            sleep(RUN * PAUSE_FACTOR).await;
        }
        last = sample(engines);
    }
    (memory.purge)();
    set_throttled(false);
    compaction.moved_bytes()
}

fn sample(engines: &[&Engine]) -> Sample {
    let charged = engines.iter().map(|engine| engine.occupancy().1).sum();
    Sample { at: Instant::now(), resident: Resident::now().anonymous, charged }
}

/// Blocks the worker on which it runs for most of the time while `is_throttled` is set. Requests thus need no check of
/// their own, and replicated writes are slowed down too.
async fn throttle(mut is_throttled: watch::Receiver<bool>) {
    while is_throttled.wait_for(|is_throttled| *is_throttled).await.is_ok() {
        let start = Instant::now();
        sleep(RUN).await;
        thread::sleep((start.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX));
    }
}

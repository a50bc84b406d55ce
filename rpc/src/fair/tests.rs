use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{advance, sleep, timeout},
};

use super::{
    congestion::{DELAY_MAX, SHED_AFTER},
    *,
};

const NOISY: Share = Share(1);
const QUIET: Share = Share(2);
const MS: Duration = Duration::from_millis(1);

/// Runs a test on a worker whose clock advances only when the test says so.
fn on_worker<T: Send + 'static>(test: impl Future<Output = T> + Send + 'static) -> T {
    let runtime = worker_runtime(Builder::new_current_thread().enable_all().start_paused(true)).unwrap();
    runtime.block_on(runtime.spawn(test)).unwrap()
}

/// Runs `jobs` pieces of work of this cost, one after the other, and notes each in `order`.
async fn work(share: Share, jobs: usize, cost: Duration, order: Arc<Mutex<Vec<Share>>>) {
    for _ in 0..jobs {
        share.turn(false).await.unwrap();
        order.lock().push(share);
        share.charge(cost);
    }
}

#[test]
fn saturating_shares_get_equal_time_however_many_tasks_they_have() {
    let order = on_worker(async {
        let order = Arc::<Mutex<Vec<Share>>>::default();
        let mut tasks: JoinSet<_> = (0..50).map(|_| work(NOISY, 10, 4 * MS, order.clone())).collect();
        tasks.spawn(work(QUIET, 4_000, MS / 10, order.clone()));
        tasks.join_all().await;
        std::mem::take(&mut *order.lock())
    });
    assert_eq!(order.len(), 4_500);
    // The quiet share needs 400 ms, in which the noisy one gets through a hundred of its jobs.
    let end = order.iter().rposition(|share| *share == QUIET).unwrap();
    let noisy = order[..end].iter().filter(|share| **share == NOISY).count();
    assert!((97..=103).contains(&noisy), "{noisy}");
}

#[test]
fn a_quiet_share_does_not_wait_behind_a_long_queue() {
    on_worker(async {
        let order = Arc::<Mutex<Vec<Share>>>::default();
        let noisy: JoinSet<_> = (0..1_000).map(|_| work(NOISY, 1, MS, order.clone())).collect();
        while order.lock().len() < 100 {
            yield_now().await;
        }
        assert!(!NOISY.may_start());
        assert!(QUIET.may_start());
        noisy.join_all().await;
    });
}

#[test]
fn a_turn_that_is_no_longer_polled_blocks_nobody() {
    on_worker(async {
        NOISY.charge(100 * MS);
        let (mut forgotten, mut dropped) = (NOISY.turn(false), NOISY.turn(false));
        assert!(futures_util::poll!(&mut forgotten).is_pending() && futures_util::poll!(&mut dropped).is_pending());
        drop(dropped);
        assert_eq!(NOISY.turn(false).await, Ok(()));
        // With a paused clock, a sleep ends only if the scheduler has stopped starting rounds.
        sleep(MS).await;
        assert_eq!(forgotten.await, Ok(()));
    });
}

/// Offers `per_ms` jobs of 5 ms each millisecond. Returns for each whether it was served, and how long it waited.
async fn overload(jobs: u32, per_ms: u128, may_shed: bool) -> Vec<(bool, Duration)> {
    let job = move || async move {
        let start = Instant::now();
        let is_served = NOISY.turn(may_shed).await.is_ok();
        let waited = start.elapsed();
        if is_served {
            NOISY.charge(5 * MS);
            // Move the clock without yielding, as real work would.
            let _ = futures_util::poll!(std::pin::pin!(advance(5 * MS)));
        }
        (is_served, waited)
    };
    let (start, mut tasks) = (Instant::now(), JoinSet::new());
    while tasks.len() < jobs as usize {
        while tasks.len() < jobs as usize && tasks.len() as u128 / per_ms <= start.elapsed().as_millis() {
            let (number, job) = (tasks.len(), job());
            tasks.spawn(async move { (number, job.await) });
        }
        yield_now().await;
    }
    let mut results = tasks.join_all().await;
    results.sort_unstable();
    results.into_iter().map(|(_, result)| result).collect()
}

#[test]
fn lasting_overload_is_shed_and_the_rest_is_served_promptly() {
    let results = on_worker(overload(6_000, 1, true));
    let settled = &results[(DELAY_MAX * 2 + SHED_AFTER).as_millis() as usize..];
    let served: Vec<_> = settled.iter().filter(|(is_served, _)| *is_served).collect();
    assert!(served.len() >= settled.len() / 5 * 9 / 10, "the worker stays busy: {}", served.len());
    assert!(served.iter().all(|(_, waited)| *waited <= DELAY_MAX + 20 * MS));
    let at_once = settled.iter().filter(|(is_served, waited)| !is_served && waited.is_zero()).count();
    assert!(at_once > settled.len() / 2, "most refusals come without a wait: {at_once}");
}

#[test]
fn neither_a_burst_nor_patient_work_is_shed() {
    assert!(on_worker(overload(1_000, 1_000, true)).iter().all(|(is_served, _)| *is_served));
    assert!(on_worker(overload(3_000, 1, false)).iter().all(|(is_served, _)| *is_served));
}

#[test]
fn usage_is_reported_once() {
    let reports = on_worker(async {
        NOISY.charge(3 * MS);
        NOISY.measure(advance(MS)).await;
        [(); 2].map(|()| {
            let mut usage = Vec::new();
            take_usage(|share, time| usage.push((share, time)));
            usage.retain(|(_, time)| !time.is_zero());
            usage
        })
    });
    assert_eq!(reports, [vec![(NOISY, 4 * MS)], vec![]]);
}

#[tokio::test(start_paused = true)]
async fn threads_go_to_the_lane_that_has_used_them_least() {
    let (threads, order) = (Threads::new(1, 1), Mutex::new(Vec::new()));
    let job = async |(share, cost): (Share, u32)| {
        let _permit = threads.take(share, 0).await;
        order.lock().push(share.0);
        sleep(cost * MS).await;
    };
    join_all([[(NOISY, 100); 3].as_slice(), &[(QUIET, 30); 5]].concat().into_iter().map(&job)).await;
    assert_eq!(*order.lock(), [1, 2, 2, 2, 2, 1, 2, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_lane_leaves_threads_for_others_and_a_waiter_that_has_gone_takes_none() {
    let threads = Threads::new(3, 2);
    let held = [threads.take(NOISY, 0).await, threads.take(NOISY, 0).await];
    assert!(timeout(MS, threads.take(NOISY, 0)).await.is_err());
    drop(threads.take(NOISY, 1).await);
    drop(held);
    assert_eq!(threads.free(), 3);
}

//! Tests of long removals, their queue and their fences, and of the nodes that a page asks.

use std::time::Duration;

use futures_util::FutureExt;
use ringhold_model::{
    cluster::ClusterState,
    wire::{FenceRequest, Method, RemoveReply, RemoveRequest, ScanContent, ScanReply, ScanRequest, decode, encode},
};
use tokio::{
    join,
    time::{Instant, sleep},
};

use super::{FailedRemoval, Removal, Removed, queue::WAITING_MAX};
use crate::cache::{
    Cache, Filter, Observer, PageRequest, Reason,
    mock_cluster::{Answer, Asked, MockCluster, SPACE, soon, state},
};

const RANGES: usize = 8;
const STEP: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(5);

fn led_by(node: u64) -> ClusterState {
    state(9 + node, &[(node, &[node, 3][..]); RANGES])
}

/// Confirms fences, and removes one record and finishes one range in each step.
fn slowly(asked: &Asked) -> Answer {
    if asked.method != Method::Remove {
        return Answer::Now(encode(&true).unwrap());
    }
    let RemoveRequest { selection, .. } = decode(&asked.body).unwrap();
    Answer::After(STEP, encode(&RemoveReply { view: 0, removed: 1, done: vec![selection.ranges[0].range] }).unwrap())
}

fn start() -> (MockCluster, Cache) {
    let mock = MockCluster::start(led_by(1));
    (1..=4).for_each(|node| mock.script(node, slowly));
    let cache = mock.cache();
    (mock, cache)
}

async fn remove(cache: &Cache, pattern: &str) -> Result<Removed, FailedRemoval> {
    cache.remove_queued(Removal::new(SPACE.0, &[SPACE.1], Some(pattern), &[]), TIMEOUT).await
}

/// Returns whether a removal was acknowledged, and the number of its steps.
async fn outcome(cache: &Cache, pattern: &str) -> (bool, usize) {
    remove(cache, pattern).await.map(|removed| (removed.is_done, removed.count as usize)).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_timeout_bounds_only_the_time_without_progress() {
    let ((mock, cache), observer) = (start(), Observer::default());
    assert_eq!(observer.watch(outcome(&cache, "*a")).await, (true, RANGES));
    let progress = observer.progress();
    assert_eq!([progress.ranges, progress.ranges_total, progress.removed], [RANGES as u64; 3]);
    let began = Instant::now();
    let (stalled, ()) = join!(outcome(&cache, "*a"), async {
        sleep(STEP * 3 / 2).await;
        mock.script(1, |_| Answer::Never);
    });
    assert_eq!(stalled, (false, 2));
    assert!(began.elapsed() < 3 * STEP + TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn waiting_removals_hold_no_fence_and_share_only_a_walk_that_has_not_begun() {
    let (mock, cache) = start();
    // The callers of these three leave at once.
    for pattern in ["*a", "*b", "*c"] {
        assert!(remove(&cache, pattern).now_or_never().is_none());
    }
    sleep(3 * STEP).await;
    let is_fenced = |pattern| {
        mock.asked(1, Method::Fence)
            .iter()
            .any(|it| decode::<FenceRequest<'_>>(&it.body).unwrap().pattern == Some(pattern))
    };
    assert_eq!(["*a", "*b", "*c"].map(is_fenced), [true, true, false]);
    assert_eq!(join!(outcome(&cache, "*a"), outcome(&cache, "*a")), ((true, RANGES), (true, 0)));
    cache.finish_removals(TIMEOUT).await;
    assert_eq!(mock.asked(1, Method::Remove).len(), 4 * RANGES);
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_of_scans_refuses_more_but_delays_no_tag_or_prefix() {
    let ((_mock, cache), began) = (start(), Instant::now());
    for n in 0..WAITING_MAX {
        assert!(remove(&cache, &format!("*{n}")).now_or_never().is_none());
    }
    assert_eq!(remove(&cache, "*more").await.unwrap_err().failure.reason, Reason::Shed);
    let by_tag = cache.remove_queued(Removal::new(SPACE.0, &[SPACE.1], None, &["tag".into()]), TIMEOUT);
    let (by_tag, by_prefix) = join!(by_tag, remove(&cache, "a*"));
    assert!(by_tag.unwrap().is_done && by_prefix.unwrap().is_done && began.elapsed() < STEP * (RANGES as u32 + 1));
}

#[tokio::test(start_paused = true)]
async fn a_walk_whose_fence_has_lapsed_is_repeated_and_never_acknowledged() {
    for (seconds, expected) in [(1..2, (true, RANGES)), (1..4, (true, 2 * RANGES)), (0..999, (false, 5 * RANGES))] {
        let ((mock, cache), began) = (start(), Instant::now());
        mock.script(1, move |asked| match asked.method {
            Method::Fence if seconds.contains(&began.elapsed().as_secs()) => Answer::Never,
            _ => slowly(asked),
        });
        assert_eq!(outcome(&cache, "*a").await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_walk_is_repeated_for_a_primary_that_had_not_confirmed_the_fence() {
    let (mock, cache) = start();
    let (removed, _) = join!(outcome(&cache, "*a"), sleep(STEP * 3 / 2).map(|()| mock.view.offer(led_by(2))));
    assert_eq!(removed, (true, 2 * RANGES));
}

#[tokio::test(start_paused = true)]
async fn a_page_asks_only_for_the_next_ranges_and_passes_a_lost_node() {
    let mock = MockCluster::start(state(9, &[(3, &[1]), (3, &[2]), (3, &[3]), (3, &[2])]));
    for node in 1..=3 {
        mock.script(node, |asked| {
            let ScanRequest { selection, .. } = decode(&asked.body).unwrap();
            let done: Vec<_> = selection.ranges.iter().map(|range| range.range).collect();
            let next_hash = Some((u64::from(done[0].0) << 62) + 7);
            Answer::Now(encode(&ScanReply { view: 0, entries: Vec::new(), next_hash, done }).unwrap())
        });
    }
    let filter = Filter { namespace: SPACE.0, backend: SPACE.1, pattern: None };
    let request = PageRequest { filter, from_hash: 1 << 62, records_max: 10, content: ScanContent::Info };
    let page = mock.cache().page(request, None, soon()).await.unwrap();
    assert_eq!((page.next_hash, page.coverage.is_complete()), (Some((1 << 62) + 7), true));
    assert_eq!([1, 2, 3].map(|node| mock.asked(node, Method::Scan).len()), [0, 1, 0]);
    mock.kill(2);
    let page = mock.cache().page(request, None, soon()).await.unwrap();
    assert_eq!((page.next_hash, page.coverage.is_complete()), (Some((2 << 62) + 7), false));
}

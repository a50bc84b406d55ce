//! Tests of removals that share a fence and a walk, against mock nodes.

use std::time::Duration;

use futures_util::future::join_all;
use ringhold_model::{
    cluster::ClusterState,
    config::Backend,
    wire::{
        Fault, FenceRequest, Method, RemoveReply, RemoveRequest, Selection, Selector, SelectorResult, SharedFenceReply,
        SharedFenceRequest, SharedRemoveReply, SharedRemoveRequest, decode, encode,
    },
};
use tokio::{
    join,
    time::{Instant, sleep},
};

use super::Removal;
use crate::cache::{
    Cache,
    mock_cluster::{Answer, Asked, MockCluster, SPACE, state},
};

const LATENCY: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(5);
/// The number of records that a node removes for a selector that walks alone. In a shared walk, it removes one for each
/// byte of the selector's tag.
const ALONE: u64 = 100;

fn led_by(applied: u64, nodes: [u64; 2]) -> ClusterState {
    state(applied, &[(nodes[0], &[nodes[0], 4]), (nodes[1], &[nodes[1], 4])])
}

/// A node that has used the backend `file`. The tags `held`, `large` and `lapse` meet what they name.
fn respond(asked: &Asked) -> Answer {
    let done = |selection: &Selection<'_>| selection.ranges.iter().map(|range| range.range).collect();
    let encoded = match asked.method {
        Method::SharedFence => {
            let SharedFenceRequest { selectors, .. } = decode(&asked.body).unwrap();
            let is_held = selectors.iter().map(|selector| selector.tags == ["held"]).collect();
            encode(&SharedFenceReply { is_held, backends: vec![Backend::File] })
        }
        Method::SharedRemove => {
            let SharedRemoveRequest { selection, selectors, fence } = decode(&asked.body).unwrap();
            let result = |(Selector { tags, .. }, _): &(Selector<'_>, _)| SelectorResult {
                removed: tags[0].len() as u64,
                is_unfinished: tags == &["large"],
            };
            let has_lapsed = fence.is_some() && selectors.iter().any(|(selector, _)| selector.tags == ["lapse"]);
            let results = selectors.iter().map(result).collect();
            encode(&SharedRemoveReply { view: 0, results, has_lapsed, done: done(&selection) })
        }
        Method::Remove => {
            let RemoveRequest { selection, .. } = decode(&asked.body).unwrap();
            encode(&RemoveReply { view: 0, removed: ALONE, done: done(&selection) })
        }
        _ => encode(&true),
    };
    Answer::After(LATENCY, encoded.unwrap())
}

fn start(state: ClusterState) -> (MockCluster, Cache) {
    let mock = MockCluster::start(state);
    (1..=4).for_each(|node| mock.script(node, respond));
    let cache = mock.cache();
    (mock, cache)
}

/// Returns the count of a removal, which must succeed.
async fn remove(cache: &Cache, backends: &[Backend], tag: &str) -> u64 {
    let removed = cache.remove_queued(Removal::new(SPACE.0, backends, None, &[tag.into()]), TIMEOUT).await.unwrap();
    assert!(removed.is_done, "{tag}");
    removed.count
}

async fn remove_all(cache: &Cache, tags: &[&str]) -> Vec<u64> {
    join_all(tags.iter().map(|tag| remove(cache, &[Backend::Memory], tag))).await
}

/// Returns the backend and the number of selectors of each shared walk at node 1.
fn shared_walks(mock: &MockCluster) -> Vec<(Backend, usize)> {
    let describe = |asked: &Asked| {
        let SharedRemoveRequest { selection, selectors, .. } = decode(&asked.body).unwrap();
        (selection.backend, selectors.len())
    };
    mock.asked(1, Method::SharedRemove).iter().map(describe).collect()
}

#[tokio::test(start_paused = true)]
async fn waiting_removals_share_two_round_trips_and_ask_only_the_backends_that_matter() {
    let ((mock, cache), began) = (start(led_by(9, [1, 2])), Instant::now());
    let tags: Vec<String> = (1..=100).map(|length| "t".repeat(length)).collect();
    let counts = join_all(tags.iter().map(|tag| remove(&cache, Backend::ALL, tag))).await;
    assert!(counts.into_iter().eq((1..=100).map(|length| 4 * length)), "two nodes and two backends");
    assert_eq!(began.elapsed(), 2 * LATENCY);
    let mut walks = shared_walks(&mock);
    walks.sort_by_key(|(backend, selectors)| (*backend != Backend::Memory, *selectors));
    assert_eq!(walks, [(Backend::Memory, 36), (Backend::Memory, 64), (Backend::File, 36), (Backend::File, 64)]);
    sleep(LATENCY).await;
    let calls = [Method::SharedFence, Method::Fence, Method::Remove].map(|method| mock.asked(1, method).len());
    assert_eq!(calls, [2, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_identical_removal_joins_only_until_the_fence_is_sent() {
    let (mock, cache) = start(led_by(9, [1, 2]));
    let late = async {
        sleep(LATENCY / 2).await;
        remove_all(&cache, &["a"]).await
    };
    assert_eq!(join!(remove_all(&cache, &["a", "a"]), late), (vec![2, 0], vec![2]));
    assert_eq!(shared_walks(&mock), [(Backend::Memory, 1); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_held_or_large_removal_starts_again_with_its_count_and_delays_no_other() {
    let ((mock, cache), began) = (start(led_by(9, [1, 2])), Instant::now());
    let small = async { (remove_all(&cache, &["a"]).await, began.elapsed()) };
    let (others, small) = join!(remove_all(&cache, &["held", "large"]), small);
    assert_eq!((others, small), (vec![2 * ALONE, 2 * (5 + ALONE)], (vec![2], 2 * LATENCY)));
    assert_eq!(shared_walks(&mock), [(Backend::Memory, 2)], "the held one removes nothing before its own fence");
}

#[tokio::test(start_paused = true)]
async fn all_removals_start_again_if_the_fence_lapses_or_a_primary_changes() {
    let (mock, cache) = start(led_by(9, [1, 2]));
    assert_eq!(remove_all(&cache, &["a", "lapse"]).await, [2 * (1 + ALONE), 2 * (5 + ALONE)]);
    let failover = async {
        sleep(LATENCY / 2).await;
        mock.view.offer(led_by(10, [1, 3]));
    };
    // The new primary may have used any backend. Only `file` has been walked without a fence.
    let (count, ()) = join!(remove(&cache, Backend::ALL, "a"), failover);
    // It also does not know whether a warm-up has run, so all backends are walked once more.
    let backends = Backend::ALL.len() as u64;
    assert_eq!(count, 2 * (2 + (backends - 1) * ALONE + backends * ALONE));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_removed_behind_a_shared_fence_that_a_primary_has_not_confirmed() {
    let (mock, cache) = start(led_by(9, [1, 2]));
    mock.script(2, |asked| match asked.method {
        Method::SharedFence => Answer::Fault(Fault::Overloaded),
        _ => respond(asked),
    });
    assert_eq!(remove_all(&cache, &["a"]).await, [2 * ALONE]);
    let SharedFenceRequest { id, .. } = decode(&mock.asked(1, Method::SharedFence)[0].body).unwrap();
    let is_its_lift = |asked: &Asked| decode::<FenceRequest<'_>>(&asked.body).is_ok_and(|it| it.lifts && it.id == id);
    assert!(shared_walks(&mock).is_empty() && mock.asked(1, Method::Fence).iter().any(is_its_lift));
}

#[tokio::test(start_paused = true)]
async fn a_stalled_backend_delays_no_removal_from_memory() {
    let ((mock, cache), began) = (start(led_by(9, [1, 2])), Instant::now());
    mock.script(1, |asked| match decode::<SharedRemoveRequest<'_>>(&asked.body) {
        Ok(request) if asked.method == Method::SharedRemove && request.fence.is_none() => Answer::Never,
        _ => respond(asked),
    });
    let stalled = |n: usize| {
        let removal = Removal::new(SPACE.0, Backend::ALL, None, &[n.to_string()]);
        async { cache.remove_queued(removal, TIMEOUT).await.is_ok_and(|removed| removed.is_done) }
    };
    let small = async { (remove_all(&cache, &["a"]).await, began.elapsed()) };
    let (stalled, (counts, elapsed)) = join!(join_all((0..300).map(stalled)), small);
    assert!(!stalled.contains(&true) && counts == [2] && elapsed <= 6 * LATENCY, "{elapsed:?}");
}

#[tokio::test(start_paused = true)]
async fn the_backends_are_walked_again_only_if_a_warm_up_has_read_meanwhile() {
    let both = [Backend::Memory, Backend::File];
    for (backends, age_ms, repeated) in [(&both[..], 5_u64, 2), (&both[..], 100, 0), (&both[..1], 5, 0)] {
        let (mock, cache) = start(led_by(9, [1, 2]));
        mock.script(2, move |asked| match respond(asked) {
            Answer::After(latency, body) if asked.method == Method::SharedRemove => {
                Answer::After(latency, [body, encode(&age_ms).unwrap()].concat())
            }
            answer => answer,
        });
        let count = remove(&cache, backends, "a").await;
        assert_eq!(count, 2 * (backends.len() as u64 + repeated * ALONE), "{backends:?}, {age_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn the_walk_over_the_default_backend_is_the_one_behind_the_fence() {
    let mut state = led_by(9, [1, 2]);
    state.default_backend = Some(Backend::File);
    let (mock, cache) = start(state);
    assert_eq!(remove(&cache, Backend::ALL, "a").await, 4);
    let fenced = mock.asked(1, Method::SharedRemove).into_iter().filter_map(|asked| {
        let SharedRemoveRequest { selection, fence, .. } = decode(&asked.body).unwrap();
        fence.map(|_| selection.backend)
    });
    assert_eq!(fenced.collect::<Vec<_>>(), [Backend::File]);
    assert_eq!(remove(&cache, &[Backend::File], "held").await, 2 * ALONE);
    assert!(mock.asked(1, Method::Fence).iter().any(|asked| !decode::<FenceRequest<'_>>(&asked.body).unwrap().lifts));
}

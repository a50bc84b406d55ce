//! Tests of fan-outs while primaries fail or change.

use std::{collections::BTreeSet, time::Duration};

use ringhold_model::{
    NodeId,
    wire::{CountReply, Fault, Method, NodeStatus, ScanContent, ScanReply, ScanRequest, Selection, decode, encode},
};
use ringhold_rpc::Deadline;
use tokio::time::sleep;

use crate::cache::{
    Reason,
    dispatch::{
        fan_out::Filter,
        mock_cluster::{Answer, Asked, MockCluster, SPACE, soon, state},
        page::PageRequest,
        scan::Total,
    },
};

const FILTER: Filter<'static> = Filter { namespace: SPACE.0, backend: SPACE.1, pattern: None };

/// Responds to a count request with ten records per range.
fn counts(asked: &Asked) -> Answer {
    if asked.method != Method::Count {
        return Answer::Fault(Fault::Malformed);
    }
    let selection: Selection<'_> = decode(&asked.body).unwrap();
    let done: Vec<_> = selection.ranges.iter().map(|range| range.range).collect();
    let reply = CountReply { view: selection.view, total: 10 * done.len() as u64, done };
    Answer::Now(encode(&reply).unwrap())
}

/// Starts a cluster of four ranges: two on node 1 with replicas on node 3, and two on node 2 alone.
fn four() -> MockCluster {
    let mock = MockCluster::start(state(9, &[(3, &[1, 3]), (3, &[1, 3]), (4, &[2]), (4, &[2])]));
    (1..=4).for_each(|node| mock.script(node, counts));
    mock
}

async fn count_with_takeover(mock: &MockCluster) -> Total {
    let count = mock.dispatcher.count(FILTER, soon());
    let takeover = async {
        sleep(Duration::from_millis(2_500)).await;
        mock.view.offer(state(12, &[(12, &[3]), (12, &[3]), (4, &[2]), (4, &[2])]));
    };
    let (total, ()) = tokio::join!(count, takeover);
    total.unwrap()
}

#[tokio::test(start_paused = true)]
async fn ranges_of_a_node_that_died_are_asked_where_they_went() {
    let mock = four();
    mock.kill(1);
    let total = count_with_takeover(&mock).await;
    assert!(total.coverage.is_complete() && total.count == 40, "{total:?}");
    assert_eq!(mock.asked(2, Method::Count).len(), 1, "the others are not asked again");
}

#[tokio::test(start_paused = true)]
async fn ranges_of_a_node_that_fell_silent_are_asked_where_they_went() {
    let mock = four();
    mock.script(1, |_| Answer::Never);
    let total = count_with_takeover(&mock).await;
    assert!(total.coverage.is_complete() && total.count == 40, "{total:?}");
}

#[tokio::test(start_paused = true)]
async fn a_slow_node_that_lost_ranges_but_lives_is_waited_for() {
    let mock = four();
    mock.script(1, |asked| match (asked.method, counts(asked)) {
        (Method::Count, Answer::Now(bytes)) => Answer::After(Duration::from_secs(4), bytes),
        _ => Answer::Fault(Fault::Busy),
    });
    let total = count_with_takeover(&mock).await;
    assert!(total.coverage.is_complete() && total.count == 40, "{total:?}");
    assert_eq!(mock.asked(3, Method::Count).len(), 0, "nothing is counted twice");
}

#[tokio::test(start_paused = true)]
async fn ranges_whose_only_member_died_are_missing_at_once() {
    let mock = four();
    mock.kill(2);
    let deadline = soon();
    let total = mock.dispatcher.count(FILTER, deadline).await.unwrap();
    assert_eq!((total.count, total.coverage.ranges_done), (20, 2));
    assert_eq!(total.coverage.missing, BTreeSet::from([NodeId(2)]));
    assert!(deadline.remaining() > Duration::from_secs(4));
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_failover_ends_before_the_deadline() {
    let mock = four();
    mock.kill(1);
    let deadline = soon();
    let total = mock.dispatcher.count(FILTER, deadline).await.unwrap();
    assert_eq!((total.count, total.coverage.nodes_done(), total.coverage.nodes_total), (20, 1, 2));
    assert!(!deadline.has_passed());
}

#[tokio::test(start_paused = true)]
async fn a_page_without_any_response_is_not_the_end_of_a_scan() {
    let mock = four();
    (1..=4).for_each(|node| mock.kill(node));
    let request = PageRequest { filter: FILTER, from_hash: 0, records_max: 10, content: ScanContent::Full };
    let page = mock.dispatcher.page(request, None, soon()).await;
    assert!(page.is_err(), "{page:?}");
}

#[tokio::test(start_paused = true)]
async fn a_count_without_any_response_fails() {
    let mock = four();
    (1..=4).for_each(|node| mock.script(node, |_| Answer::Never));
    let count = mock.dispatcher.count(FILTER, soon()).await;
    assert_eq!(count.unwrap_err().reason, Reason::NoAnswer);
    let keys = mock.dispatcher.first_keys(FILTER, 10, soon()).await;
    assert_eq!(keys.unwrap_err().reason, Reason::NoAnswer);
    let removed = mock.dispatcher.remove(FILTER, &["tag"], soon()).await.unwrap();
    assert_eq!((removed.count, removed.coverage.ranges_done), (0, 0), "what a removal did is always told");
}

#[tokio::test(start_paused = true)]
async fn a_node_at_its_limit_is_not_asked_again() {
    let mock = four();
    mock.script(1, |_| Answer::Fault(Fault::Overloaded));
    let total = mock.dispatcher.count(FILTER, soon()).await.unwrap();
    assert_eq!((total.count, total.coverage.missing), (20, BTreeSet::from([NodeId(1)])));
    mock.script(2, |_| Answer::Fault(Fault::Overloaded));
    let deadline = soon();
    assert_eq!(mock.dispatcher.count(FILTER, deadline).await.unwrap_err().reason, Reason::NoAnswer);
    assert!(deadline.remaining() > Duration::from_secs(4));
    assert_eq!(mock.asked(1, Method::Count).len(), 2);
}

/// No key matches, and each call scans only 1/256 of the hash space, so the scan cannot finish before the deadline.
#[tokio::test(start_paused = true)]
async fn a_slow_scan_returns_a_short_page_before_the_deadline() {
    let mock = four();
    for node in 1..=2 {
        mock.script(node, |asked| {
            let request: ScanRequest<'_> = decode(&asked.body).unwrap();
            let done = request.selection.ranges.iter().map(|range| range.range).collect();
            let next_hash = request.from_hash.checked_add(1 << 56);
            let reply = ScanReply { view: request.selection.view, entries: Vec::new(), next_hash, done };
            Answer::After(Duration::from_millis(100), encode(&reply).unwrap())
        });
    }
    let request = PageRequest { filter: FILTER, from_hash: 0, records_max: 10, content: ScanContent::Info };
    let deadline = soon();
    let page = mock.cache().whole_page(request, None, deadline).await.unwrap();
    assert_eq!((page.entries.len(), page.next_hash), (0, Some(25 << 56)));
    assert!(deadline.remaining() >= Duration::from_millis(2_400), "there is time to answer");
}

#[tokio::test(start_paused = true)]
async fn a_new_primary_that_is_still_taking_over_gets_the_whole_timeout() {
    let (mock, ready_at) = (four(), tokio::time::Instant::now() + Duration::from_millis(4_500));
    mock.kill(1);
    mock.script(3, move |asked| match tokio::time::Instant::now() < ready_at {
        true => Answer::Fault(Fault::Busy),
        false => counts(asked),
    });
    assert!(count_with_takeover(&mock).await.coverage.is_complete());
}

#[tokio::test(start_paused = true)]
async fn an_election_does_not_use_up_the_wait_for_a_failover() {
    let (mock, deadline) = (four(), Deadline::after(Duration::from_secs(10)));
    let led = NodeStatus::clone(&mock.view.status());
    mock.view.set_status(NodeStatus::default());
    (1..=4).for_each(|node| mock.script(node, |_| Answer::Fault(Fault::NoLease)));
    let election = async {
        sleep(Duration::from_secs(4)).await;
        mock.view.set_status(led);
        sleep(Duration::from_secs(1)).await;
        (1..=4).for_each(|node| mock.script(node, counts));
    };
    let total = tokio::join!(mock.dispatcher.count(FILTER, deadline), election).0.unwrap();
    assert!(total.coverage.is_complete() && total.count == 40, "{total:?}");
}

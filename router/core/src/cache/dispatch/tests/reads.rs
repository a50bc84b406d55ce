//! Tests of which replica a read is sent to, and when it is hedged.

use std::time::Duration;

use futures_util::{FutureExt, future::join_all};
use ringhold_model::wire::{Action, Fault, Method, PointResult};
use ringhold_rpc::Deadline;
use tokio::time::{Instant, advance};

use crate::cache::{
    OwnedOutcome, Reason,
    dispatch::{
        mock_cluster::{Answer, MockCluster, SPACE, alike, each, get, hit, soon, state, succeed, success, value},
        pending::Reads,
    },
};

const MILLI: Duration = Duration::from_millis(1);

/// Starts a cluster with the primary on node 1 and replicas on nodes 2 and 3. Reads of hash 0 try node 2 before node 3.
fn three() -> MockCluster {
    MockCluster::start(alike(9, 3, &[1, 2, 3]))
}

fn silent(mock: &MockCluster, node: u64) {
    mock.script(node, |_| Answer::Never);
}

fn hedges(mock: &MockCluster) -> u64 {
    mock.counters.hedged_reads.get()
}

#[tokio::test(start_paused = true)]
async fn a_slow_read_is_hedged_to_a_replica() {
    let mock = three();
    silent(&mock, 1);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    let asked = mock.asked(2, Method::Point);
    assert!(asked.len() == 1 && asked[0].point().any_copy, "{asked:?}");
    assert_eq!(asked[0].point().ops[0].action, Action::Peek, "one read counts once");
    assert!(mock.points(1) == 1 && !mock.asked(1, Method::Point)[0].point().any_copy);
    assert_eq!((hedges(&mock), mock.counters.replica_reads.get(), mock.points(3)), (1, 1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_read_that_its_node_reports_as_delayed_is_not_hedged() {
    let mock = three();
    mock.script(1, |asked| Answer::Delayed(2_000 * MILLI, each(asked, success)));
    for _ in 0..2 {
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    }
    assert_eq!((mock.points(1), mock.points(2), mock.points(3), hedges(&mock)), (2, 0, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn no_read_is_hedged_when_the_primary_responds_in_time() {
    let mock = three();
    mock.script(1, |asked| Answer::After(3 * MILLI, each(asked, success)));
    for _ in 0..1_000 {
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    }
    assert_eq!((mock.points(1), mock.points(2), mock.points(3), hedges(&mock)), (1_000, 0, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_cannot_serve_a_read_leaves_it_to_the_primary() {
    let mock = three();
    mock.script(1, |asked| Answer::After(300 * MILLI, each(asked, |_| hit("2"))));
    mock.refuse(2, &Fault::NotCommitted);
    mock.refuse(3, &Fault::Busy);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "2");
    assert!(mock.points(1) == 1 && mock.points(2) > 0);
}

#[tokio::test(start_paused = true)]
async fn a_replica_is_retried_while_the_primary_is_silent() {
    let mock = three();
    silent(&mock, 1);
    silent(&mock, 3);
    let mut refusals = 0;
    mock.script(2, move |asked| {
        refusals += 1;
        let is_known = refusals == 4;
        Answer::Now(each(asked, |op| if is_known { success(op) } else { PointResult::Failed(Fault::NotCommitted) }))
    });
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    assert_eq!(mock.points(2), 4);
}

#[tokio::test(start_paused = true)]
async fn a_strict_read_never_goes_to_a_replica() {
    let mock = three();
    let failed = |outcome: OwnedOutcome, reason| match outcome {
        OwnedOutcome::Failed(failure) => assert_eq!(failure.reason, reason),
        other => panic!("{other:?}"),
    };
    silent(&mock, 1);
    failed(mock.get(0, Reads::Strict).await, Reason::DeadlinePassed);
    mock.refuse(1, &Fault::NoLease);
    failed(mock.get(0, Reads::Strict).await, Reason::NoLease);
    mock.kill(1);
    failed(mock.get(0, Reads::Strict).await, Reason::Unavailable);
    let batch = mock.run(vec![get(0), get(1)], Reads::Strict, soon()).await;
    batch.into_iter().for_each(|outcome| failed(outcome, Reason::Unavailable));
    assert_eq!((mock.points(2), mock.points(3)), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn reads_of_a_dead_primary_go_to_a_replica_and_cost_no_budget() {
    let mock = three();
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    mock.kill(1);
    for _ in 0..9 {
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    }
    assert_eq!((mock.points(2), hedges(&mock), mock.counters.exhausted.get()), (9, 0, 0));
    assert!(mock.asked(2, Method::Point).iter().all(|asked| asked.point().ops[0].action == Action::Get));
    assert_eq!((0..100).filter(|_| mock.dispatcher.budget.spend()).count(), 10, "all that can be saved");
}

/// Cuts the link to the primary, and returns enough waiting reads to fill it. Their refusals spend the retry budget.
fn fill_link(mock: &MockCluster) -> Vec<impl Future> {
    mock.network.cut("router", "n1");
    let mut waiting = vec![Box::pin(mock.get(0, Reads::Strict))];
    while waiting.last_mut().unwrap().now_or_never().is_none() {
        waiting.push(Box::pin(mock.get(0, Reads::Strict)));
    }
    waiting
}

fn is_overloaded(outcome: &OwnedOutcome) -> bool {
    matches!(outcome, OwnedOutcome::Failed(failure) if failure.reason == Reason::Overloaded)
}

#[tokio::test(start_paused = true)]
async fn a_read_that_a_full_link_refuses_goes_to_a_replica_except_beside_transactions() {
    let mock = three();
    let _waiting = fill_link(&mock);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    assert_eq!((mock.points(2), hedges(&mock)), (1, 0));
    mock.dispatcher.view.recent_holds.note(SPACE.0);
    assert!(is_overloaded(&mock.get(0, Reads::Fresh).await));
}

#[tokio::test(start_paused = true)]
async fn a_read_that_a_full_link_refuses_fails_at_once_if_no_replica_can_serve_it() {
    let mock = MockCluster::start(alike(9, 3, &[1, 2]));
    mock.refuse(2, &Fault::NotCommitted);
    let _waiting = fill_link(&mock);
    assert!(is_overloaded(&mock.get(0, Reads::Fresh).await));
    assert_eq!(mock.points(2), 1);
}

#[tokio::test(start_paused = true)]
async fn a_read_returns_from_a_silent_replica_when_the_link_to_its_primary_has_room() {
    let mock = MockCluster::start(alike(9, 3, &[1, 2]));
    silent(&mock, 2);
    let waiting = fill_link(&mock);
    let (outcome, ()) = tokio::join!(mock.get(0, Reads::Fresh), async {
        tokio::time::sleep(500 * MILLI).await;
        drop(waiting);
        mock.network.heal("router", "n1");
    });
    assert_eq!(value(&outcome), "1");
}

#[tokio::test(start_paused = true)]
async fn a_primary_without_a_lease_is_left_for_a_replica_until_it_serves_again() {
    let mock = three();
    mock.refuse(1, &Fault::NoLease);
    for _ in 0..20 {
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    }
    assert_eq!((mock.points(1), mock.points(2)), (1, 20), "it is avoided for a while");
    mock.script(1, succeed);
    advance(Duration::from_secs(1)).await;
    for _ in 0..20 {
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    }
    assert_eq!((mock.points(1), mock.points(2)), (21, 20));
}

#[tokio::test(start_paused = true)]
async fn an_avoided_primary_is_still_tried_when_no_replica_can_serve() {
    let mock = three();
    mock.refuse(1, &Fault::NoLease);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    mock.script(1, succeed);
    mock.refuse(2, &Fault::NotCommitted);
    mock.refuse(3, &Fault::NotCommitted);
    while mock.dispatcher.budget.spend() {}
    let deadline = Deadline::after(50 * MILLI);
    assert_eq!(value(&mock.run(vec![get(0)], Reads::Fresh, deadline).await[0]), "1");
}

#[tokio::test(start_paused = true)]
async fn a_silent_primary_is_tried_by_few_reads_only() {
    let mock = three();
    silent(&mock, 1);
    for _ in 0..1_000 {
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
        advance(MILLI).await;
    }
    assert!((2..=6).contains(&mock.points(1)), "{}", mock.points(1));
    assert_eq!(mock.points(2), 1_000);
}

#[tokio::test(start_paused = true)]
async fn reads_beside_transactions_avoid_a_primary_only_once_it_has_stalled() {
    let mock = three();
    silent(&mock, 1);
    // Without transactions, reads are hedged after a few milliseconds, even if there are long gaps between them.
    for _ in 0..2 {
        advance(300 * MILLI).await;
        assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    }
    mock.dispatcher.view.recent_holds.note(SPACE.0);
    let start = Instant::now();
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    assert!(start.elapsed() >= 250 * MILLI, "a replica knows no holds, and was asked after {:?}", start.elapsed());
    let asked = mock.points(1);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    assert_eq!(mock.points(1), asked, "now it has stalled");
}

#[tokio::test(start_paused = true)]
async fn hedges_are_at_most_a_tenth_of_the_requests_and_some_that_were_saved() {
    let mock = three();
    // The response is late enough to trigger a hedge, but not so late that the node counts as failed.
    mock.script(1, |asked| Answer::After(23 * MILLI, each(asked, success)));
    let outcomes = join_all((0..300).map(|_| mock.get(0, Reads::Fresh))).await;
    assert!(outcomes.iter().all(|outcome| value(outcome) == "1"));
    assert_eq!(mock.points(1), 300);
    let extra = mock.points(2) + mock.points(3);
    assert!((10..=40).contains(&extra), "{extra} more calls");
    assert_eq!(hedges(&mock), extra as u64);
    assert!(mock.counters.exhausted.get() > 0);
}

#[tokio::test(start_paused = true)]
async fn a_hedged_batch_pays_for_each_node_that_it_calls() {
    let mock = MockCluster::start(state(9, &[(3, &[1, 2]), (3, &[1, 3])]));
    mock.script(1, |asked| Answer::After(23 * MILLI, each(asked, success)));
    join_all((0..100).map(|_| mock.run(vec![get(0), get(u64::MAX)], Reads::Fresh, soon()))).await;
    assert_eq!(hedges(&mock), 10, "the ten calls that were saved are enough for five batches");
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_is_usual_in_a_busy_cluster_is_no_failure() {
    let mock = three();
    (0..1_000).for_each(|_| mock.dispatcher.latencies(1).record(100 * MILLI));
    while mock.dispatcher.budget.spend() {}
    mock.script(1, |asked| Answer::After(190 * MILLI, each(asked, success)));
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
    assert_eq!(hedges(&mock), 0);
    silent(&mock, 1);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1", "a longer silence still is");
}

#[tokio::test(start_paused = true)]
async fn the_slow_responses_of_one_node_do_not_make_its_pauses_usual() {
    let mock = three();
    (0..1_000).for_each(|n| mock.dispatcher.latencies(1).record(if n % 3 == 0 { 600 * MILLI } else { MILLI }));
    while mock.dispatcher.budget.spend() {}
    mock.script(1, |asked| Answer::After(400 * MILLI, each(asked, success)));
    mock.get(0, Reads::Fresh).await;
    assert_eq!(hedges(&mock), 1);
}

#[tokio::test(start_paused = true)]
async fn a_read_without_budget_is_hedged_when_the_node_turns_out_to_be_silent() {
    let mock = three();
    while mock.dispatcher.budget.spend() {}
    silent(&mock, 1);
    assert_eq!(value(&mock.get(0, Reads::Fresh).await), "1");
}

#[tokio::test(start_paused = true)]
async fn reads_of_a_batch_whose_node_dies_are_answered_by_replicas() {
    let mock = MockCluster::start(state(9, &[(3, &[1, 3, 4]), (4, &[2])]));
    silent(&mock, 1);
    let ops = vec![get(0), get(u64::MAX), get(1), get(2)];
    let batch = mock.run(ops, Reads::Fresh, soon());
    tokio::pin!(batch);
    tokio::select! {
        biased;
        outcomes = &mut batch => panic!("answered already: {outcomes:?}"),
        () = tokio::time::sleep(MILLI) => {}
    }
    mock.kill(1);
    let outcomes = batch.await;
    assert!(outcomes.iter().all(|outcome| value(outcome) == "1"));
    assert_eq!((mock.points(2), hedges(&mock)), (1, 0));
    let replica_calls: Vec<_> = [3, 4].into_iter().flat_map(|node| mock.asked(node, Method::Point)).collect();
    assert!(
        replica_calls.len() == 2 && replica_calls.iter().all(|asked| asked.point().any_copy),
        "a frame a copy: {replica_calls:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn reads_of_a_batch_whose_node_is_silent_are_hedged() {
    let mock = MockCluster::start(state(9, &[(3, &[1, 3, 4]), (4, &[2])]));
    silent(&mock, 1);
    let ops = (0..100).map(get).chain([get(u64::MAX)]).collect();
    let outcomes = mock.run(ops, Reads::Fresh, soon()).await;
    assert!(outcomes.iter().all(|outcome| value(outcome) == "1"));
    assert_eq!((mock.points(1), mock.points(2), hedges(&mock)), (1, 1, 2));
}

#[tokio::test(start_paused = true)]
async fn a_read_that_no_member_can_answer_waits_for_the_new_primary() {
    let mock = three();
    mock.kill(1);
    mock.refuse(2, &Fault::NotCommitted);
    mock.refuse(3, &Fault::NotCommitted);
    let takeover = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        mock.script(3, succeed);
        mock.view.offer(alike(12, 12, &[3, 2]));
    };
    let (outcome, ()) = tokio::join!(mock.get(0, Reads::Fresh), takeover);
    assert_eq!(value(&outcome), "1");
    let asked = mock.asked(3, Method::Point);
    assert!(asked.last().is_some_and(|asked| !asked.point().any_copy), "as the primary");
}

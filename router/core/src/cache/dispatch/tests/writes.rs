//! Tests of how writes are retried across failovers, and when they fail.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use parking_lot::Mutex;
use ringhold_model::{
    Epoch,
    wire::{Action, Fault, Method, PointResult},
};
use tokio::time::sleep;

use crate::cache::{
    Applied, Failure, OwnedOutcome, Reason,
    dispatch::{
        mock_cluster::{Answer, Asked, MockCluster, alike, delete, each, soon, succeed, success},
        pending::Reads,
    },
};

const MILLI: Duration = Duration::from_millis(1);

/// Starts a cluster with the primary on node 1 and a replica on node 2.
fn two() -> MockCluster {
    MockCluster::start(alike(9, 3, &[1, 2]))
}

fn failure(outcome: &OwnedOutcome) -> &Failure {
    let OwnedOutcome::Failed(failure) = outcome else { panic!("not failed: {outcome:?}") };
    failure
}

fn is_done(outcome: &OwnedOutcome) -> bool {
    matches!(outcome, OwnedOutcome::Deleted { found: true })
}

/// Returns the operation id of a call's only operation.
fn id(asked: &Asked) -> u64 {
    match &asked.point().ops[..] {
        [op] => match op.action {
            Action::Delete { n, .. } => n,
            _ => panic!("not a removal"),
        },
        ops => panic!("{} operations", ops.len()),
    }
}

/// Makes node 2 the primary after two seconds.
async fn take_over(mock: &MockCluster) {
    sleep(Duration::from_secs(2)).await;
    mock.view.offer(alike(12, 12, &[2]));
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_primary_is_dead_is_done_by_the_next_one() {
    let mock = two();
    mock.kill(1);
    let (outcome, ()) = tokio::join!(mock.delete(0), take_over(&mock));
    assert!(is_done(&outcome));
    let asked = mock.asked(2, Method::Point);
    assert!(asked.len() == 1 && !asked[0].point().retry, "it never reached the first one");
}

/// If the second attempt were not marked as a retry, the write could be applied twice.
#[tokio::test(start_paused = true)]
async fn a_write_that_the_former_primary_may_have_done_is_a_retry_in_the_present_epoch() {
    let mock = two();
    // The connection is reset while the call is in flight.
    let network = mock.network.clone();
    mock.script(1, move |_| {
        network.reset("router", "n1");
        Answer::Never
    });
    let (outcome, ()) = tokio::join!(mock.delete(0), async {
        sleep(50 * MILLI).await;
        mock.network.cut("router", "n1");
        take_over(&mock).await;
    });
    assert!(is_done(&outcome));
    let (first, second) = (mock.asked(1, Method::Point), mock.asked(2, Method::Point));
    assert!(!first[0].point().retry && second.len() == 1);
    let retry = second[0].point();
    assert_eq!((retry.retry, retry.view, retry.ops[0].epoch), (true, 12, Epoch(12)));
    assert_eq!(id(&first[0]), id(&second[0]));
}

#[tokio::test(start_paused = true)]
async fn a_write_follows_its_range_away_from_a_primary_that_fell_silent() {
    let mock = two();
    mock.script(1, |_| Answer::Never);
    let (outcome, ()) = tokio::join!(mock.delete(0), take_over(&mock));
    assert!(is_done(&outcome));
    let (first, second) = (mock.asked(1, Method::Point), mock.asked(2, Method::Point));
    assert_eq!((first.len(), second.len(), id(&first[0])), (1, 1, id(&second[0])));
    assert!(second[0].point().retry);
}

#[tokio::test(start_paused = true)]
async fn a_write_follows_a_range_that_moved_before_its_response_was_late() {
    let mock = two();
    mock.script(1, |_| Answer::Never);
    let (outcome, ()) = tokio::join!(mock.delete(0), async {
        sleep(5 * MILLI).await;
        mock.view.offer(alike(12, 12, &[2]));
    });
    assert!(is_done(&outcome));
}

#[tokio::test(start_paused = true)]
async fn a_late_response_of_the_former_primary_settles_the_write() {
    let mock = two();
    mock.script(1, |asked| Answer::After(Duration::from_secs(3), each(asked, success)));
    mock.refuse(2, &Fault::Busy);
    let (outcome, ()) = tokio::join!(mock.delete(0), take_over(&mock));
    assert!(is_done(&outcome));
}

/// The new primary executes the write, but responds later than the former primary.
#[tokio::test(start_paused = true)]
async fn a_refusal_of_a_former_primary_does_not_count_once_the_next_one_was_asked() {
    let refusals = [PointResult::Deleted { found: false }, PointResult::Failed(Fault::DeadlinePassed)];
    for refusal in refusals {
        let mock = two();
        let refused = refusal.clone();
        mock.script(1, move |asked| Answer::After(Duration::from_secs(3), each(asked, |_| refused.clone())));
        mock.script(2, |asked| Answer::After(Duration::from_secs(2), each(asked, success)));
        let (outcome, ()) = tokio::join!(mock.delete(0), take_over(&mock));
        assert!(is_done(&outcome), "{refusal:?}: {outcome:?}");
    }
}

/// The outcome is unknown because the new primary may have executed the write.
#[tokio::test(start_paused = true)]
async fn a_write_that_a_former_primary_refused_is_unknown_when_the_next_one_falls_silent() {
    let mock = two();
    mock.script(1, |asked| {
        Answer::After(Duration::from_secs(3), each(asked, |_| PointResult::Deleted { found: false }))
    });
    mock.script(2, |_| Answer::Never);
    let (outcome, ()) = tokio::join!(mock.delete(0), take_over(&mock));
    assert_eq!(failure(&outcome).applied, Applied::Unknown);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_waits_for_a_view_that_does_not_come_ends_with_its_deadline() {
    let mock = two();
    mock.script(1, |_| Answer::Never);
    mock.refuse(2, &Fault::WrongEpoch { epoch: Epoch(50), view: 50 });
    let (outcome, ()) = tokio::join!(mock.delete(0), take_over(&mock));
    assert_eq!(failure(&outcome).applied, Applied::Unknown);
    assert_eq!((mock.points(1), mock.points(2)), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn writes_that_wait_for_a_failover_send_nothing_and_need_no_budget() {
    let mock = two();
    mock.kill(1);
    while mock.dispatcher.budget.spend() {}
    let writes = join_all((0..200).map(|hash| mock.delete(hash)));
    let (outcomes, ()) = tokio::join!(writes, take_over(&mock));
    assert!(outcomes.iter().all(is_done));
    assert_eq!(mock.points(2), 200, "each was sent once, when the view came");
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_for_a_new_primary_that_is_not_open_yet_even_without_budget() {
    let mock = two();
    while mock.dispatcher.budget.spend() {}
    mock.refuse(1, &Fault::Busy);
    let opening = async {
        sleep(Duration::from_secs(2)).await;
        mock.script(1, succeed);
    };
    let (outcome, ()) = tokio::join!(mock.delete(0), opening);
    assert!(is_done(&outcome));
    assert!(mock.points(1) <= 25, "{} attempts in two seconds", mock.points(1));
}

#[tokio::test(start_paused = true)]
async fn a_write_to_the_only_member_is_given_up_early_when_that_cannot_be_reached() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.kill(1);
    let deadline = soon();
    let outcomes = mock.run(vec![delete(0)], Reads::Fresh, deadline).await;
    assert_eq!(*failure(&outcomes[0]), Failure::not_applied(Reason::Unavailable));
    assert!(!deadline.has_passed());
    let (outcome, ()) = tokio::join!(mock.delete(0), async {
        sleep(500 * MILLI).await;
        mock.view.offer(alike(10, 10, &[2]));
    });
    assert!(is_done(&outcome), "a restart elsewhere within that time is bridged");
}

#[tokio::test(start_paused = true)]
async fn the_only_member_gets_until_the_deadline_to_renew_its_lease_unless_the_factor_is_one() {
    for (replication_factor, is_waited_for) in [(2, true), (1, false)] {
        let mut state = alike(9, 3, &[1]);
        state.settings.replication_factor = replication_factor;
        let mock = MockCluster::start(state);
        mock.refuse(1, &Fault::NoLease);
        let (outcome, ()) = tokio::join!(mock.delete(0), async {
            sleep(3_000 * MILLI).await;
            mock.script(1, succeed);
        });
        assert_eq!(is_done(&outcome), is_waited_for, "with a factor of {replication_factor}: {outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_primary_without_replicas_gets_its_time_however_long_the_takeover_took() {
    let mock = two();
    mock.kill(1);
    mock.refuse(2, &Fault::NoLease);
    let (outcome, ()) = tokio::join!(mock.delete(0), async {
        take_over(&mock).await;
        sleep(600 * MILLI).await;
        mock.script(2, succeed);
    });
    assert!(is_done(&outcome));
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_node_gets_little_more_than_one_call_a_request() {
    let mock = two();
    mock.refuse(1, &Fault::Overloaded);
    for _ in 0..500 {
        let outcome = mock.delete(0).await;
        assert_eq!(*failure(&outcome), Failure::not_applied(Reason::Overloaded));
    }
    assert!(mock.points(1) <= 500 + 50 + 10, "{} calls", mock.points(1));
    assert_eq!(mock.counters.retries.get(), mock.points(1) as u64 - 500);
    assert!(mock.counters.exhausted.get() > 0);
}

#[tokio::test(start_paused = true)]
async fn too_few_replicas_are_waited_for_and_then_reported() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    let fault = Fault::NotEnoughCopies { have: 1, need: 2 };
    mock.refuse(1, &fault);
    let outcome = mock.delete(0).await;
    assert_eq!(*failure(&outcome), Failure::not_applied(Reason::Refused(fault)));
    let (outcome, ()) = tokio::join!(mock.delete(0), async {
        sleep(500 * MILLI).await;
        mock.script(1, succeed);
    });
    assert!(is_done(&outcome));
}

#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_is_resolved_at_the_next_primary() {
    let mock = two();
    let mut first = true;
    mock.script(1, move |asked| {
        let fault = if std::mem::take(&mut first) { Fault::Unknown } else { Fault::Busy };
        Answer::Now(each(asked, |_| PointResult::Failed(fault.clone())))
    });
    let (outcome, ()) = tokio::join!(mock.delete(0), take_over(&mock));
    assert!(is_done(&outcome));
    assert!(mock.asked(2, Method::Point)[0].point().retry);
    mock.refuse(2, &Fault::Unknown);
    let outcome = mock.delete(0).await;
    assert_eq!(failure(&outcome).applied, Applied::Unknown, "even the retry does not know");
}

#[tokio::test(start_paused = true)]
async fn writes_of_one_key_go_again_together_when_the_first_one_waits_for_a_view() {
    let mock = two();
    let frames = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&frames);
    mock.script(1, move |asked| {
        let request = asked.point();
        seen.lock().push(request.ops.len());
        let is_first = |op: &ringhold_model::wire::PointOp<'_>| std::ptr::eq(op.key, request.ops[0].key);
        Answer::Now(each(asked, |op| match request.view {
            9 if is_first(op) => PointResult::Failed(Fault::WrongEpoch { epoch: Epoch(10), view: 10 }),
            9 => PointResult::Failed(Fault::Busy),
            _ => success(op),
        }))
    });
    let batch = mock.run(vec![delete(0), delete(0), delete(0)], Reads::Fresh, soon());
    let (outcomes, ()) = tokio::join!(batch, async {
        sleep(500 * MILLI).await;
        mock.view.offer(alike(10, 10, &[1, 2]));
    });
    assert!(outcomes.iter().all(is_done));
    assert_eq!(*frames.lock(), [3, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_nobody_answers_is_unknown_and_one_that_was_never_sent_is_not_applied() {
    let mock = two();
    mock.script(1, |_| Answer::Never);
    assert_eq!(*failure(&mock.delete(0).await), Failure::unknown(Reason::DeadlinePassed));
    mock.kill(1);
    sleep(MILLI).await;
    assert_eq!(*failure(&mock.delete(0).await), Failure::not_applied(Reason::Unavailable));
}

/// The first attempt is rejected, but the second gets no response and may have been executed. So the write must not be
/// reported as not applied.
#[tokio::test(start_paused = true)]
async fn a_write_that_was_refused_first_and_not_answered_then_is_unknown() {
    let (mock, mut is_first) = (two(), true);
    let fault = Fault::NotEnoughCopies { have: 1, need: 2 };
    mock.script(1, move |asked| match std::mem::take(&mut is_first) {
        true => Answer::Now(each(asked, |_| PointResult::Failed(fault.clone()))),
        false => Answer::Never,
    });
    assert_eq!(failure(&mock.delete(0).await).applied, Applied::Unknown);
}

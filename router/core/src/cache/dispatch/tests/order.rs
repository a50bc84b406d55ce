//! Operations on one key keep their order across retries, hedges and failovers.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_model::wire::{Action, Fault, Method, PointOp, PointResult};
use tokio::time::sleep;

use crate::cache::{
    OwnedOutcome,
    dispatch::{
        mock_cluster::{Answer, MockCluster, alike, delete, each, get, hit, soon, success, value},
        pending::Reads,
    },
};

const PAUSE: Duration = Duration::from_millis(200);

/// Returns the operation id of a delete. Ids start at 1 and follow the order of the batch.
fn id(op: &PointOp<'_>) -> u64 {
    let Action::Delete { n, .. } = op.action else { panic!("not a removal") };
    n
}

#[tokio::test(start_paused = true)]
async fn a_hedged_read_does_not_see_the_write_that_follows_it() {
    let mock = MockCluster::start(alike(9, 3, &[1, 2]));
    let is_deleted = Arc::new(AtomicBool::new(false));
    let at_primary = is_deleted.clone();
    // Node 1, the primary, makes a delete visible on node 2 at once, but responds late. If the delete were sent
    // together with the read, the hedged read on node 2 would miss.
    mock.script(1, move |asked| {
        at_primary.fetch_or(asked.point().ops.iter().any(|op| !op.action.is_read()), SeqCst);
        Answer::After(PAUSE, each(asked, success))
    });
    mock.script(2, move |asked| {
        Answer::Now(each(asked, |_| if is_deleted.load(SeqCst) { PointResult::Miss } else { hit("1") }))
    });
    let outcomes = mock.run(vec![get(0), delete(0)], Reads::Fresh, soon()).await;
    assert!(matches!(outcomes[..], [OwnedOutcome::Hit(_), OwnedOutcome::Deleted { found: true }]), "{outcomes:?}");
    assert_eq!(mock.points(2), 1, "the read was hedged");
}

#[tokio::test(start_paused = true)]
async fn reads_and_writes_of_many_keys_take_one_frame_for_each_step() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    let ops = (0..20).flat_map(|key| [get(key), delete(key), get(key)]).collect();
    mock.run(ops, Reads::Fresh, soon()).await;
    let frames = mock.asked(1, Method::Point);
    let reads = frames.iter().map(|asked| asked.point().ops.iter().filter(|op| op.action.is_read()).count());
    assert_eq!(reads.collect::<Vec<_>>(), [20, 0, 20]);
}

#[tokio::test(start_paused = true)]
async fn a_write_does_not_overtake_an_earlier_one_that_is_retried_for_another_reason() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    let applied = Arc::new(Mutex::new(Vec::new()));
    let (log, mut is_first) = (applied.clone(), true);
    mock.script(1, move |asked| {
        if std::mem::take(&mut is_first) {
            let fault = |op: &PointOp<'_>| if id(op) == 2 { Fault::Unknown } else { Fault::Busy };
            return Answer::Now(each(asked, |op| PointResult::Failed(fault(op))));
        }
        log.lock().extend(asked.point().ops.iter().map(id).filter(|id| *id > 1));
        Answer::Now(each(asked, success))
    });
    mock.run(vec![delete(1), delete(0), delete(0)], Reads::Fresh, soon()).await;
    assert_eq!(*applied.lock(), [2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_retried_read_does_not_see_a_newer_value_than_the_read_after_it() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    let calls = Mutex::new(0);
    mock.script(1, move |asked| {
        Answer::Now(each(asked, |_| {
            let mut calls = calls.lock();
            *calls += 1;
            match *calls {
                1 => PointResult::Failed(Fault::NotCommitted),
                2 => hit("1"),
                _ => hit("2"),
            }
        }))
    });
    let outcomes = mock.run(vec![get(0), get(0)], Reads::Fresh, soon()).await;
    assert_eq!([value(&outcomes[0]), value(&outcomes[1])], ["2", "2"]);
}

#[tokio::test(start_paused = true)]
async fn a_write_without_effect_is_not_repeated_after_a_later_write_of_its_key() {
    let mock = MockCluster::start(alike(9, 3, &[1, 2]));
    mock.script(1, |asked| Answer::After(15 * PAUSE, each(asked, |op| PointResult::Deleted { found: id(op) == 2 })));
    // Node 2, the new primary, responds `Busy` to the retry of both deletes, as if it were still taking over. So the
    // former primary's late response is the first to have results.
    mock.script(2, |asked| match asked.point().ops.len() {
        2 => Answer::Now(each(asked, |_| PointResult::Failed(Fault::Busy))),
        _ => Answer::Now(each(asked, success)),
    });
    let failover = async {
        sleep(10 * PAUSE).await;
        mock.view.offer(alike(12, 12, &[2]));
    };
    let (outcomes, ()) = tokio::join!(mock.run(vec![delete(0), delete(0)], Reads::Fresh, soon()), failover);
    assert_eq!(outcomes, [OwnedOutcome::Deleted { found: false }, OwnedOutcome::Deleted { found: true }]);
}

#[tokio::test(start_paused = true)]
async fn a_write_behind_an_unanswered_read_is_reported_as_not_applied() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.script(1, |_| Answer::Never);
    let outcomes = mock.run(vec![get(0), delete(0)], Reads::Fresh, soon()).await;
    let OwnedOutcome::Failed(failure) = &outcomes[1] else { panic!("{outcomes:?}") };
    assert_eq!((failure.applied, mock.points(1)), (crate::cache::Applied::No, 1));
}

//! Tests the round trips that programs, holds and conditional writes take, against mock nodes.

use std::time::Duration;

use ringhold_model::{
    FeatureLevel, Version,
    cluster::{ConfigRecord, Plan},
    config::{CacheConfig, Strategy},
    fail_point::FailPoint,
    wire::{Action, Condition, Conflict, Fault, Method, Pick, PointOp, PointResult, Step},
};
use ringhold_router_core::cache::mock_cluster::{Answer, Asked, MockCluster, SPACE, alike, each};

use super::{replies_to, stored};

fn cluster(members: &[u64]) -> MockCluster {
    MockCluster::start(alike(9, 3, members))
}

/// Starts a cluster at level 7 that writes its items through to a backend, so that the router runs commands with conditional writes.
pub(super) fn written_through(members: &[u64]) -> MockCluster {
    let mut state = alike(9, 3, members);
    let config = CacheConfig { strategy: Strategy::WriteThrough, ..CacheConfig::default() };
    state.configs.insert(SPACE, ConfigRecord { config, version: 1 });
    state.level = FeatureLevel::V7;
    state.plan = Some(Plan { id: 1, owners: Vec::new(), absent: Default::default() });
    MockCluster::start(state)
}

/// Returns a mock result: the reply 7 for every program, and success for everything else.
fn ran(op: &PointOp<'_>) -> PointResult<'static> {
    let ran = PointResult::Ran { replies: b":7\r\n"[..].into(), has_written: true };
    match &op.action {
        Action::Query(_) | Action::Run { .. } => ran,
        Action::Transact { step, .. } => match **step {
            Step::Run(_) => ran,
            Step::Commit | Step::Decide { .. } | Step::Apply => {
                PointResult::Committed { version: None, has_written: true }
            }
            Step::Read { .. } => stored(&PointOp { action: Action::Get, ..op.clone() }),
            Step::Set(ref record) => {
                stored(&PointOp { action: Action::Set { n: 0, record: record.clone() }, ..op.clone() })
            }
            Step::Delete(_) => PointResult::Deleted { found: true },
            _ => PointResult::Miss,
        },
        _ => stored(op),
    }
}

/// Describes an operation by its action's name, followed by the key.
fn word(op: &PointOp<'_>) -> String {
    let action = match &op.action {
        Action::Transact { step, .. } => format!("{step:?}"),
        action => format!("{action:?}"),
    };
    action.split(['(', ' ']).next().unwrap_or_default().to_owned() + op.key
}

/// Describes each request to node 1 by its operations.
fn requests(mock: &MockCluster) -> Vec<String> {
    let words = |asked: &Asked| {
        let mut words: Vec<String> = asked.point().ops.iter().map(word).collect();
        words.sort();
        words.dedup();
        words.join(" ")
    };
    mock.asked(1, Method::Point).iter().map(words).collect()
}

#[tokio::test(start_paused = true)]
async fn commands_of_any_kind_on_different_keys_take_one_round_trip() {
    let mock = cluster(&[1]);
    mock.script(1, |asked| Answer::After(Duration::from_millis(10), each(asked, ran)));
    let start = tokio::time::Instant::now();
    let replies = replies_to(
        &mock,
        "HGETALL a\r\nMGET b c\r\nZADD d 1 x\r\nDEL e\r\nGET g\r\nEXPIRETIME g\r\nSPOP h\r\nSET i 1\r\n",
    )
    .await;
    assert_eq!(replies, ":7\r\n*2\r\n$1\r\n1\r\n$1\r\n1\r\n:7\r\n:1\r\n$1\r\n1\r\n:7\r\n:7\r\n+OK\r\n");
    assert!(start.elapsed() < Duration::from_millis(20), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_transaction_takes_one_round_trip_on_one_key_and_four_on_several() {
    let mock = cluster(&[1]);
    mock.script(1, |asked| Answer::Now(each(asked, ran)));
    replies_to(&mock, "MULTI\r\nINCR a\r\nEXEC\r\nMULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n").await;
    assert_eq!(requests(&mock), ["Runa", "Runa Runb", "Preparea Prepareb", "Decidea", "Applya Applyb"]);
}

/// Returns the requests of a command that reads the key `a` and writes `b`.
fn requests_of_a_copy() -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mock = cluster(&[1]);
        mock.script(1, |asked| Answer::Now(each(asked, ran)));
        replies_to(&mock, "COPY a b REPLACE\r\n").await;
        requests(&mock)
    })
}

#[test]
fn a_key_that_is_only_read_is_confirmed_between_the_intent_and_the_decision() {
    let expected = ["Holdb Reada", "Nameb Setb", "Prepareb", "Commita", "Decideb", "Applyb"];
    assert_eq!(requests_of_a_copy(), expected);
    let broken = std::thread::spawn(|| {
        FailPoint::WriteBeforeConfirming.set();
        requests_of_a_copy()
    });
    assert!(broken.join().unwrap() != expected || !cfg!(debug_assertions), "the rule is off, and nothing came of it");
}

#[tokio::test(start_paused = true)]
async fn a_hold_that_is_lost_before_the_decision_is_retried_silently() {
    for lost in ["Prepareb", "Decidea"] {
        let (mock, mut is_first) = (cluster(&[1]), true);
        mock.script(1, move |asked| {
            let is_hit = asked.point().ops.iter().any(|op| word(op) == lost) && std::mem::take(&mut is_first);
            let is_lost = |op: &PointOp<'_>| is_hit && word(op) == lost;
            Answer::Now(each(asked, |op| if is_lost(op) { PointResult::Failed(Fault::HoldLost) } else { ran(op) }))
        });
        let replies = replies_to(&mock, "MULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n").await;
        assert!(replies.ends_with("*2\r\n:7\r\n:7\r\n"), "{lost}: {replies}");
        let count = |request| requests(&mock).iter().filter(|asked| *asked == request).count();
        assert_eq!((count("Runa Runb"), count("Applya Applyb")), (2, 1), "{lost}");
    }
}

/// Returns whether a transaction sends anything else after a decision whose outcome it does not learn.
fn goes_on_after_an_unknown_decision() -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mock = cluster(&[1]);
        mock.script(1, |asked| {
            let is_decision = |op: &PointOp<'_>| word(op) == "Decidea";
            Answer::Now(each(asked, |op| if is_decision(op) { PointResult::Failed(Fault::Unknown) } else { ran(op) }))
        });
        let replies = replies_to(&mock, "MULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n").await;
        assert!(replies.ends_with("unknown whether the command was done\r\n"), "{replies}");
        requests(&mock).last().unwrap() != "Decidea"
    })
}

#[test]
fn no_key_is_released_while_the_decision_is_unknown() {
    assert!(!goes_on_after_an_unknown_decision());
    let broken = std::thread::spawn(|| {
        FailPoint::ReleaseAfterDeciding.set();
        goes_on_after_an_unknown_decision()
    });
    assert!(broken.join().unwrap() || !cfg!(debug_assertions), "the rule is off, and nothing came of it");
}

#[tokio::test(start_paused = true)]
async fn a_read_of_a_held_key_waits_at_the_primary_and_is_not_hedged() {
    let mock = cluster(&[1, 2]);
    mock.script(1, |asked| match asked.options.waits {
        true => Answer::After(Duration::from_secs(2), each(asked, ran)),
        false => Answer::Now(each(asked, |_| PointResult::Failed(Fault::Held))),
    });
    assert_eq!(replies_to(&mock, "GET a\r\n").await, "$1\r\n1\r\n");
    assert_eq!((mock.points(1), mock.points(2)), (2, 0));
}

#[tokio::test(start_paused = true)]
async fn only_the_primary_is_asked_for_a_deadline() {
    for (way, mock) in [("programs", cluster(&[1, 2])), ("conditional writes", written_through(&[1, 2]))] {
        mock.script(1, |asked| Answer::After(Duration::from_secs(2), each(asked, ran)));
        mock.script(2, |asked| Answer::Now(each(asked, ran)));
        for commands in ["EXPIRETIME a\r\n", "PEXPIRETIME a\r\nPEXPIRETIME b\r\n", "MULTI\r\nPEXPIRETIME a\r\nEXEC\r\n"]
        {
            let replies = replies_to(&mock, commands).await;
            assert!(!replies.contains("-ERR") && mock.points(2) == 0, "{way}, {commands}: {replies}");
        }
        replies_to(&mock, "PEXPIRETIME a\r\nGET b\r\n").await;
        let hedged = mock.asked(2, Method::Point);
        let keys: Vec<_> = hedged.iter().flat_map(|asked| asked.point().ops).map(|op| op.key).collect();
        assert_eq!(keys, ["b"], "the other reads of a pipeline are hedged");
    }
}

#[tokio::test(start_paused = true)]
async fn with_a_backend_a_command_runs_again_when_somebody_was_faster() {
    let (mock, mut is_late) = (written_through(&[1]), true);
    mock.script(1, move |asked| {
        let unmet = PointResult::Conflict(Conflict::Unmet { at: 0, version: None });
        let is_refused = !asked.point().ops[0].action.is_read() && std::mem::take(&mut is_late);
        Answer::Now(each(asked, |op| if is_refused { unmet.clone() } else { stored(op) }))
    });
    assert_eq!(replies_to(&mock, "APPEND a xy\r\n").await, ":3\r\n");
    assert_eq!(requests(&mock), ["Peeka Picka", "Seta", "Peeka Picka", "Seta"]);
    let asked = mock.asked(1, Method::Point);
    let last = asked[3].point();
    let Action::Set { record, .. } = &last.ops[0].action else { panic!("it is stored") };
    assert_eq!((record.value, &record.when[..]), (&b"1xy"[..], &[Condition::OneOf(vec![Version::default()])][..]));
}

#[tokio::test(start_paused = true)]
async fn with_a_backend_a_conflict_on_one_key_does_not_write_the_others_twice() {
    let (mock, mut is_late) = (written_through(&[1]), true);
    mock.script(1, move |asked| {
        let unmet = PointResult::Conflict(Conflict::Unmet { at: 0, version: None });
        let is_refused = !asked.point().ops[0].action.is_read() && std::mem::take(&mut is_late);
        Answer::Now(each(asked, |op| if is_refused && op.key == "c" { unmet.clone() } else { stored(op) }))
    });
    let replies = replies_to(&mock, "MULTI\r\nDEL h\r\nHSET h a 1\r\nINCR c\r\nEXEC\r\n").await;
    assert!(replies.ends_with("*3\r\n:1\r\n:1\r\n:2\r\n"), "{replies}");
    assert_eq!(requests(&mock)[1..], ["Setc Seth", "Peekc Pickc", "Setc"]);
}

#[tokio::test(start_paused = true)]
async fn with_a_backend_a_replica_is_asked_for_the_same_members() {
    let mock = written_through(&[1, 2]);
    mock.script(1, |_| Answer::Never);
    mock.script(2, |asked| Answer::Now(each(asked, |_| PointResult::Miss)));
    assert_eq!(replies_to(&mock, "HGET h field\r\n").await, "$-1\r\n");
    let asked = mock.asked(2, Method::Point);
    assert_eq!(asked[0].point().ops[1].action, Action::Pick(Pick::Named(vec![b"field"])));
}

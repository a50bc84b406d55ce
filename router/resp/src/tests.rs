//! Tests the front end against mock nodes: the replies that clients get, and the requests that nodes receive.

use std::{collections::HashSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    Version,
    wire::{Action, Fault, Method, NodeStatus, PointOp, PointResult},
};
use ringhold_router_core::cache::mock_cluster::{Answer, Asked, MockCluster, alike, each, success};

mod programs;

use crate::simulated::{converse, exchange, redis_front};

/// Sends the raw requests over a new connection and returns all replies.
async fn replies_to(mock: &MockCluster, replies: &str) -> String {
    exchange(&redis_front(&mock.view, &mock.cache()), replies).await
}

/// Returns a successful mock result for an operation, which is `Stored` for a `SET`.
fn stored(op: &PointOp<'_>) -> PointResult<'static> {
    use ringhold_model::config::Strategy;
    match op.action {
        Action::Set { .. } => {
            PointResult::Stored { version: Version::default(), ttl_ms: None, strategy: Strategy::Lru, copies: 1 }
        }
        _ => success(op),
    }
}

#[tokio::test(start_paused = true)]
async fn pipelined_commands_are_sent_as_one_batch() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.script(1, |asked| Answer::Now(each(asked, stored)));
    let replies = replies_to(&mock, "GET x\r\nSET a 2\r\nGET b\r\nDEL a\r\nPING\r\nGET c\r\nGET d\r\n").await;
    assert_eq!(replies, "$1\r\n1\r\n+OK\r\n$1\r\n1\r\n:1\r\n+PONG\r\n$1\r\n1\r\n$1\r\n1\r\n");
    let calls: Vec<usize> = mock.asked(1, Method::Point).iter().map(|asked| asked.point().ops.len()).collect();
    assert_eq!(calls, [4, 2]);
}

#[tokio::test(start_paused = true)]
async fn reads_and_writes_of_one_key_wait_for_each_other() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.script(1, |asked| Answer::Now(each(asked, stored)));
    replies_to(&mock, "SET a 1\r\nSET b 1\r\nGET c\r\nSET a 2\r\nGET a\r\nGET a\r\nSET a 3\r\nGET a\r\n").await;
    let calls: Vec<usize> = mock.asked(1, Method::Point).iter().map(|asked| asked.point().ops.len()).collect();
    assert_eq!(calls, [4, 2, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_command_waits_for_the_retry_of_an_earlier_one_on_its_key_while_others_go_on() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    let mut calls = 0;
    mock.script(1, move |asked| {
        calls += 1;
        Answer::Now(each(asked, |op| match (op.key, calls) {
            ("b", 1) => PointResult::Failed(Fault::ReplyFull { max: 1 }),
            _ => stored(op),
        }))
    });
    let replies = replies_to(&mock, "SET a 1\r\nGET a\r\nSET b 1\r\nGET b\r\nSET c 1\r\nGET c\r\n").await;
    assert_eq!(replies, "+OK\r\n$1\r\n1\r\n".repeat(3));
    let describe = |op: &PointOp<'_>| format!("{}{}", if op.action.is_read() { "r" } else { "w" }, op.key);
    let calls = mock.asked(1, Method::Point);
    let calls: Vec<String> = calls.iter().map(|asked| asked.point().ops.iter().map(describe).collect()).collect();
    assert_eq!(calls, ["wawbwc", "rarc", "wb", "rb"]);
}

#[tokio::test(start_paused = true)]
async fn each_wave_of_a_batch_has_its_own_timeout() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.script(1, |asked| Answer::Delayed(Duration::from_secs(2), each(asked, stored)));
    let replies = replies_to(&mock, &"SET a 1\r\nGET a\r\n".repeat(12)).await;
    assert_eq!(replies, "+OK\r\n$1\r\n1\r\n".repeat(12));
}

#[tokio::test(start_paused = true)]
async fn each_command_has_its_own_reply_when_others_fail() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.script(1, |asked| {
        Answer::Now(each(asked, |op| match op.key {
            "bad" => PointResult::Failed(Fault::Unreadable("damaged".into())),
            _ => success(op),
        }))
    });
    let replies = replies_to(&mock, "GET a\r\nGET bad\r\nGET\r\nNOSUCH x\r\nGET a\r\n").await;
    let lines: Vec<&str> = replies.split("\r\n").collect();
    assert_eq!((lines[..2].concat(), lines[5..].concat()), ("$11".into(), "$11".into()));
    assert!(lines[2].starts_with("-ERR the value cannot be read"), "{replies}");
    assert_eq!(lines[3], "-ERR wrong number of arguments for 'get' command");
    assert_eq!(lines[4], "-ERR unknown command 'NOSUCH', with args beginning with: 'x' ");
}

#[tokio::test(start_paused = true)]
async fn values_beyond_one_reply_are_asked_for_again() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.script(1, |asked| {
        let first = asked.point().ops[0].key.to_owned();
        Answer::Now(each(asked, |op| match op.key == first {
            true => success(op),
            false => PointResult::Failed(Fault::ReplyFull { max: 1 }),
        }))
    });
    assert_eq!(replies_to(&mock, "GET a\r\nGET b\r\nGET c\r\n").await, "$1\r\n1\r\n".repeat(3));
    assert_eq!(mock.points(1), 3);
}

#[tokio::test(start_paused = true)]
async fn only_a_write_that_was_surely_not_done_may_be_repeated() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.refuse(1, &Fault::Unknown);
    assert!(replies_to(&mock, "DEL a\r\n").await.starts_with("-ERR "));
    mock.kill(1);
    assert!(replies_to(&mock, "DEL a\r\n").await.starts_with("-LOADING "));
}

#[tokio::test(start_paused = true)]
async fn commands_after_quit_or_a_protocol_error_are_not_run() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    assert_eq!(replies_to(&mock, "PING\r\nQUIT\r\nDEL a\r\n").await, "+PONG\r\n+OK\r\n");
    let replies = replies_to(&mock, "*1\r\n$4\r\nPING\r\n*1\r\nfoo\r\nDEL a\r\n").await;
    assert_eq!(replies, "+PONG\r\n-ERR Protocol error: expected '$', got 'f'\r\n");
    assert_eq!(mock.points(1), 0);
}

#[tokio::test(start_paused = true)]
async fn without_lists_blpop_still_waits_for_python_redis_lock() {
    let mock = programs::written_through(&[1]);
    let is_held_for = |mut polls: u32| {
        mock.script(1, move |asked| {
            let is_held = asked.point().ops[0].key == "lock:a" && polls > 0;
            polls -= u32::from(is_held);
            Answer::Now(each(asked, |op| if is_held { success(op) } else { PointResult::Miss }))
        });
    };
    is_held_for(3);
    let front = redis_front(&mock.view, &mock.cache());
    let replies = converse(&front, "BLPOP lock-signal:a 10\r\nQUIT\r\n", false).await;
    assert_eq!(replies, "*2\r\n$13\r\nlock-signal:a\r\n$1\r\n1\r\n+OK\r\n");
    assert_eq!(mock.asked(1, Method::Point).iter().filter(|asked| asked.point().ops[0].key == "lock:a").count(), 4);
    is_held_for(u32::MAX);
    let replies = converse(&front, "BLPOP lock-signal:a 0.5\r\nQUIT\r\n", false).await;
    assert_eq!(replies, "*-1\r\n+OK\r\n");
}

#[tokio::test(start_paused = true)]
async fn a_pipelined_read_does_not_see_the_removal_behind_it_while_a_node_is_paused() {
    let mock = MockCluster::start(alike(9, 3, &[1, 2]));
    let deleted = Arc::new(Mutex::new(HashSet::new()));
    let at_primary = deleted.clone();
    mock.script(1, move |asked| {
        let ops = asked.point().ops;
        at_primary.lock().extend(ops.iter().filter(|op| !op.action.is_read()).map(|op| op.hash));
        Answer::After(Duration::from_millis(200), each(asked, success))
    });
    mock.script(2, move |asked| {
        Answer::Now(each(asked, |op| if deleted.lock().contains(&op.hash) { PointResult::Miss } else { success(op) }))
    });
    let pipeline: String = (0..12).map(|n| format!("GET k{n}\r\nDEL k{n}\r\n")).collect();
    assert_eq!(replies_to(&mock, &pipeline).await, "$1\r\n1\r\n:1\r\n".repeat(12));
}

#[tokio::test(start_paused = true)]
async fn a_write_behind_reads_that_overflow_a_reply_is_sent_once() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    mock.script(1, |asked| {
        let fitting: Vec<u64> = asked.point().ops.iter().take(32).map(|op| op.hash).collect();
        Answer::Now(each(asked, |op| match !op.action.is_read() || fitting.contains(&op.hash) {
            true => success(op),
            false => PointResult::Failed(Fault::ReplyFull { max: 1 }),
        }))
    });
    let reads: String = (0..40).map(|n| format!("GET k{n}\r\n")).collect();
    assert_eq!(replies_to(&mock, &format!("{reads}DEL other\r\n")).await, "$1\r\n1\r\n".repeat(40) + ":1\r\n");
    let writes = |asked: &Asked| asked.point().ops.iter().filter(|op| !op.action.is_read()).count();
    assert_eq!(mock.asked(1, Method::Point).iter().map(writes).sum::<usize>(), 1);
}

#[tokio::test(start_paused = true)]
async fn ping_outlasts_an_election_but_says_loading_without_a_cluster() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    let with_leader = (*mock.view.status()).clone();
    mock.view.set_status(NodeStatus::default());
    let replies = replies_to(&mock, "PING\r\n").await;
    assert!(replies.starts_with("-LOADING "), "{replies}");
    let election = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        mock.view.set_status(with_leader);
    };
    assert_eq!(tokio::join!(replies_to(&mock, "PING\r\n"), election).0, "+PONG\r\n");
}

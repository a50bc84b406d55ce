//! Tests `MULTI`, `EXEC` and `WATCH`.

use ::redis::{Value, cmd, pipe};

use super::connection;
use crate::{raw::Raw, shared};

#[tokio::test]
async fn commands_are_queued_and_done_in_their_order() {
    let mut redis = connection(4).await;
    let values: (String, Option<String>, i64) = pipe()
        .atomic()
        .cmd("SET")
        .arg("multi:a")
        .arg("1")
        .cmd("GET")
        .arg("multi:a")
        .cmd("DEL")
        .arg("multi:a")
        .query_async(&mut redis)
        .await
        .unwrap();
    assert_eq!(values, ("OK".into(), Some("1".into()), 1));
}

#[tokio::test]
async fn what_cannot_be_queued_stops_the_transaction() {
    let mut raw = Raw::connect(shared::calm().redis_addresses()[0]).await;
    raw.send("MULTI\r\nMULTI\r\nGET\r\nSET broken 1\r\nEXEC\r\nEXEC\r\nDISCARD\r\nGET broken\r\nPING end\r\n").await;
    let said = raw.until(|text| text.ends_with("end\r\n")).await;
    let expected = [
        "+OK",
        "-ERR MULTI calls can not be nested",
        "-ERR wrong number of arguments for 'get' command",
        "+QUEUED",
        "-EXECABORT Transaction discarded because of previous errors.",
        "-ERR EXEC without MULTI",
        "-ERR DISCARD without MULTI",
        "$-1",
        "$3",
        "end",
        "",
    ];
    assert_eq!(said.split("\r\n").collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn a_watched_key_that_changed_stops_the_transaction() {
    let (mut watcher, mut other) = (connection(4).await, connection(4).await);
    for (key, is_changed) in [("watched:1", true), ("watched:2", false)] {
        cmd("SET").arg(key).arg("old").exec_async(&mut watcher).await.unwrap();
        cmd("WATCH").arg(key).exec_async(&mut watcher).await.unwrap();
        if is_changed {
            cmd("SET").arg(key).arg("other").exec_async(&mut other).await.unwrap();
        }
        cmd("MULTI").exec_async(&mut watcher).await.unwrap();
        cmd("SET").arg("beside").arg(key).exec_async(&mut watcher).await.unwrap();
        cmd("SET").arg(key).arg("new").exec_async(&mut watcher).await.unwrap();
        let done: Value = cmd("EXEC").query_async(&mut watcher).await.unwrap();
        assert_eq!(done == Value::Nil, is_changed, "{done:?}");
        let value: String = cmd("GET").arg(key).query_async(&mut other).await.unwrap();
        assert_eq!(value, if is_changed { "other" } else { "new" });
        let beside: Option<String> = cmd("GET").arg("beside").query_async(&mut other).await.unwrap();
        assert_eq!(beside.as_deref(), (!is_changed).then_some(key));
    }
}

/// Each client increments a counter with `WATCH`, `GET` and `SET` instead of `INCR`. No update may be lost.
#[tokio::test]
async fn who_watches_never_overwrites_what_another_wrote() {
    const CLIENTS: u32 = 8;
    const ROUNDS: u32 = 10;
    let add = async || {
        let mut redis = connection(4).await;
        for _ in 0..ROUNDS {
            loop {
                cmd("WATCH").arg("counter").exec_async(&mut redis).await.unwrap();
                let value: Option<u32> = cmd("GET").arg("counter").query_async(&mut redis).await.unwrap();
                let mut pipe = pipe();
                pipe.atomic().cmd("SET").arg("counter").arg(value.unwrap_or_default() + 1);
                let done: Value = pipe.query_async(&mut redis).await.unwrap();
                if done != Value::Nil {
                    break;
                }
            }
        }
    };
    futures_util::future::join_all((0..CLIENTS).map(|_| add())).await;
    let sum: u32 = cmd("GET").arg("counter").query_async(&mut connection(4).await).await.unwrap();
    assert_eq!(sum, CLIENTS * ROUNDS);
}

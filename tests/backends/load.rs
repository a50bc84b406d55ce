//! Databases that drop connections, crash, become read-only and recover while clients write.

use std::{
    process::Command,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use ringhold_harness::{client::Api, server::Server, wait};
use serde_json::json;

use crate::{
    cluster::{item, set, start},
    outages::{ANSWER_MAX, degraded, healthy},
};

/// The number of concurrent writers, each with its own key.
const WRITERS: usize = 6;

/// The statement that terminates all other client connections of PostgreSQL.
const CUT_OFF: &str = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";

/// A writer's record of the values that it has written to its key.
#[derive(Clone, Copy, Debug)]
struct Written {
    /// The last value that was acknowledged.
    acknowledged: u64,
    /// The last value that was sent.
    sent: u64,
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn a_postgres_under_load_loses_nothing_acknowledged_whatever_happens_to_it() {
    let mut server = Server::postgres().await;
    let cluster = start(2, server.settings.clone()).await;
    let (api, is_over) = (cluster.api(), AtomicBool::new(false));
    let disturb = async {
        for _ in 0..3 {
            acknowledged_again(&api).await;
            sql(&server, CUT_OFF);
        }
        acknowledged_again(&api).await;
        server.kill();
        degraded(&api, "database").await;
        server.restart().await;
        healthy(&api).await;
        acknowledged_again(&api).await;
        is_over.store(true, Relaxed);
    };
    let (written, ()) = tokio::join!(write(&api, &is_over), disturb);
    hold(&api, &written).await;
    // A read-only database, such as a demoted primary, rejects writes but must still serve reads.
    sql(&server, "ALTER SYSTEM SET default_transaction_read_only = on");
    sql(&server, "SELECT pg_reload_conf()");
    let refused = wait::until("the database to take no writes", async || {
        let response = api.post("/api/cache/set", &json!({"key": "k0", "value": 0, "backend": "database"})).await;
        (response.status != 200).then_some(response)
    })
    .await;
    assert_eq!((refused.status, &refused.json()["outcome"]), (503, &json!("not_applied")), "{}", refused.text);
    assert!(refused.text.contains("database") && refused.text.contains("read-only"), "{}", refused.text);
    assert!(item(&api, "database", "k1").await.is_some());
}

#[tokio::test]
#[cfg_attr(not(has_mariadb), ignore = "MariaDB is not installed")]
async fn a_mariadb_under_load_loses_nothing_acknowledged_when_it_hangs_and_dies() {
    let mut server = Server::mariadb().await;
    let cluster = start(2, server.settings.clone()).await;
    let (api, is_over) = (cluster.api(), AtomicBool::new(false));
    let disturb = async {
        acknowledged_again(&api).await;
        server.pause();
        degraded(&api, "database").await;
        server.resume();
        healthy(&api).await;
        acknowledged_again(&api).await;
        server.kill();
        degraded(&api, "database").await;
        server.restart().await;
        healthy(&api).await;
        is_over.store(true, Relaxed);
    };
    let (written, ()) = tokio::join!(write(&api, &is_over), disturb);
    hold(&api, &written).await;
}

/// Writes increasing numbers to each key until `is_over` is set. Every response must arrive in time, and be a success,
/// 503 or 504.
async fn write(api: &Api, is_over: &AtomicBool) -> Vec<Written> {
    let writer = |number: usize| async move {
        let mut written = Written { acknowledged: 0, sent: 0 };
        while !is_over.load(Relaxed) {
            written.sent += 1;
            let body = json!({"key": format!("k{number}"), "value": written.sent, "backend": "database"});
            let begin = Instant::now();
            let response = api.post("/api/cache/set", &body).await;
            assert!(begin.elapsed() < ANSWER_MAX, "{:?}", begin.elapsed());
            if response.status == 200 {
                written.acknowledged = written.sent;
            } else {
                assert!(matches!(response.status, 503 | 504), "{}", response.text);
                // Back off after an error, as a real client would.
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        written
    };
    join_all((0..WRITERS).map(writer)).await
}

/// Checks that each key has its last acknowledged value, or one that was sent later.
async fn hold(api: &Api, written: &[Written]) {
    for (number, written) in written.iter().enumerate() {
        assert!(written.acknowledged > 0, "{written:?}");
        let item = item(api, "database", &format!("k{number}")).await.expect("it was acknowledged");
        let value = item["value"].as_u64().expect("a number");
        assert!((written.acknowledged..=written.sent).contains(&value), "k{number}: {value}, {written:?}");
    }
}

/// Waits until the backend accepts a write again.
async fn acknowledged_again(api: &Api) {
    wait::until("a write to be acknowledged", async || {
        let body = json!({"key": "probe", "value": 1, "backend": "database"});
        (api.post("/api/cache/set", &body).await.status == 200).then_some(())
    })
    .await;
    set(api, "memory", json!({"key": "probe", "value": "memory goes on"})).await;
}

fn sql(server: &Server, statement: &str) {
    let port = server.address.port().to_string();
    let arguments = ["-X", "-q", "-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-c", statement];
    let done = Command::new("psql").args(arguments).output().expect("psql is installed with the server");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

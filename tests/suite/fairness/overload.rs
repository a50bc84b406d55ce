//! Tests load shedding from end to end, with the setting that releases have.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use futures_util::future::join_all;
use reqwest::Method;
use ringhold_harness::{
    cluster::{Cluster, Options},
    wait,
};
use ringhold_rpc::fair::SHED_AFTER;
use serde_json::json;

/// The number of writers that give up on a slow response, and reconnect.
const WRITERS: usize = 100;

#[tokio::test]
async fn only_the_namespace_whose_clients_give_up_gets_503_and_its_refused_writes_are_not_applied() {
    let router = |router: &mut ringhold_router::Options| (router.workers, router.request_timeout) = (1, wait::TIMEOUT);
    let cluster = Cluster::start_with(Options { nodes: 1, shed_after: SHED_AFTER, router, ..Options::default() }).await;
    let (team, other) = (cluster.api().in_namespace("team"), cluster.api().in_namespace("other"));
    team.set("first", json!(1)).await;
    // The value is cheap to send and expensive to parse.
    let (value, is_shedding) = (format!("[{}0]", "[0],".repeat(10_000)), AtomicBool::new(false));
    let write = |key: &str| {
        let request = team.request(Method::POST, "/api/cache/set").header("content-type", "application/json");
        request.body(format!(r#"{{"key": "{key}", "value": {value}}}"#))
    };
    let write_until_shed = async |writer: usize| {
        for round in (0..).take_while(|_| !is_shedding.load(Relaxed)) {
            let key = format!("{writer}-{round}");
            let response = team.send(write(&key)).await;
            if response.status != 200 {
                is_shedding.store(true, Relaxed);
                return Some((key, response));
            }
        }
        None
    };
    let give_up = async |_| {
        while !is_shedding.load(Relaxed) {
            let _ = team.try_send(write("impatient").timeout(Duration::from_millis(200))).await;
        }
    };
    let neighbour = wait::until("a request to be shed", async || {
        let was_shedding = is_shedding.load(Relaxed);
        other.post("/api/cache/set", &json!({"key": "k", "value": 1})).await.ok();
        was_shedding.then_some(())
    });
    let (refused, _, ()) =
        tokio::join!(join_all((0..4).map(write_until_shed)), join_all((0..WRITERS).map(give_up)), neighbour);
    for (key, response) in refused.into_iter().flatten() {
        assert_eq!((response.status, response.header("retry-after")), (503, Some("1")), "{}", response.text);
        assert_eq!(response.json()["outcome"], "not_applied", "{}", response.text);
        assert!(response.text.contains("more requests than"), "{}", response.text);
        // The writes that were given up may still fill the queue.
        let path = format!("/api/cache/get/{key}");
        let read =
            wait::until("the overload to end", async || Some(team.get(&path).await).filter(|read| read.status != 503));
        assert_eq!(read.await.ok()["found"], false);
    }
    let metrics = cluster.api().get("/metrics").await.text;
    for series in
        [r#"ringhold_shed_operations_total{limit="router_cpu"} "#, r#"ringhold_worker_busy_seconds_total{worker="0"} "#]
    {
        let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.parse::<f64>().ok());
        assert!(value > Some(0.0), "{series}{value:?}");
    }
}

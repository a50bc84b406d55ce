//! Tests load shedding from end to end, with the setting that releases have.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::future::join_all;
use reqwest::Method;
use ringhold_harness::{
    cluster::{Cluster, Options},
    wait,
};
use ringhold_rpc::fair::SHED_AFTER;
use serde_json::json;

/// Enough writers that their queue holds more than a second of work.
const WRITERS: usize = 200;

#[tokio::test]
async fn only_the_overloading_namespace_gets_503_and_its_refused_writes_are_not_applied() {
    let router = |router: &mut ringhold_router::Options| router.workers = 1;
    let cluster = Cluster::start_with(Options { nodes: 1, shed_after: SHED_AFTER, router, ..Options::default() }).await;
    let (team, other) = (cluster.api().in_namespace("team"), cluster.api().in_namespace("other"));
    // The value is cheap to send and expensive to parse.
    let (value, is_shedding) = (format!("[{}0]", "[0],".repeat(30_000)), AtomicBool::new(false));
    let write_until_shed = async |writer: usize| {
        for round in (0..).take_while(|_| !is_shedding.load(Relaxed)) {
            let key = format!("{writer}-{round}");
            let request = team.request(Method::POST, "/api/cache/set").header("content-type", "application/json");
            let response = team.send(request.body(format!(r#"{{"key": "{key}", "value": {value}}}"#))).await;
            if response.status != 200 {
                is_shedding.store(true, Relaxed);
                return Some((key, response));
            }
        }
        None
    };
    let neighbour = wait::until("a request to be shed", async || {
        let was_shedding = is_shedding.load(Relaxed);
        other.post("/api/cache/set", &json!({"key": "k", "value": 1})).await.ok();
        was_shedding.then_some(())
    });
    let (refused, ()) = tokio::join!(join_all((0..WRITERS).map(write_until_shed)), neighbour);
    for (key, response) in refused.into_iter().flatten() {
        assert_eq!((response.status, response.header("retry-after")), (503, Some("1")), "{}", response.text);
        assert_eq!(response.json()["outcome"], "not_applied", "{}", response.text);
        assert!(response.text.contains("more requests than"), "{}", response.text);
        assert_eq!(team.get(&format!("/api/cache/get/{key}")).await.ok()["found"], false);
    }
}

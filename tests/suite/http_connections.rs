//! Keep-alive connections: which one is closed at the connection limit, and how requests on them fare while the router
//! stops.

use std::{thread, time::Instant};

use futures_util::future::join_all;
use ringhold_harness::{
    cluster::{Cluster, Options},
    wait,
};

use crate::raw::{Raw, exchange, status};

const KEPT: &str = "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n";

/// Sends a request on a keep-alive connection and returns the response.
async fn ask(raw: &mut Raw) -> String {
    raw.send(KEPT).await;
    raw.until(|text| text.contains("\"version\"")).await
}

#[tokio::test]
async fn idle_connections_make_room_for_new_ones() {
    let router = |options: &mut ringhold_router::Options| (options.workers, options.connections_max) = (1, 3);
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let address = cluster.router_address();
    let mut kept = Vec::new();
    for _ in 0..3 {
        let mut raw = Raw::connect(address).await;
        assert_eq!(status(&ask(&mut raw).await), 200);
        kept.push(raw);
    }
    // After this request, the second connection is the one that has been idle the longest.
    ask(&mut kept[0]).await;
    let started = Instant::now();
    assert_eq!(status(&exchange(address, KEPT.replace("Host", "Connection: close\r\nHost")).await), 200);
    assert!(started.elapsed() < wait::TIMEOUT / 2, "long before anybody's patience ended");
    assert_eq!(kept.remove(1).until_closed().await, "");
    for mut raw in kept {
        assert_eq!(status(&ask(&mut raw).await), 200, "the others are left alone");
    }
}

/// Sends requests until a response has `Connection: close`, and returns their number. Fails if the connection closes
/// without that notice.
async fn ask_until_told(mut raw: Raw) -> Result<usize, String> {
    for count in 0.. {
        let Some(response) = raw.ask(KEPT, "\"version\"").await else {
            return Err(format!("request {count} was not answered, and nobody had said that the connection ends"));
        };
        if response.contains("connection: close") {
            return Ok(count);
        }
    }
    unreachable!("it ends with its connection")
}

#[tokio::test]
async fn a_router_that_stops_answers_whatever_comes_on_connections_in_use() {
    let mut cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
    let address = cluster.router_address();
    let mut used = Vec::new();
    for _ in 0..16 {
        let mut raw = Raw::connect(address).await;
        ask(&mut raw).await;
        used.push(raw);
    }
    let mut silent = used.pop().expect("one of them");
    let stopping = thread::spawn(move || {
        cluster.stop_router();
        cluster
    });
    let told = join_all(used.into_iter().map(ask_until_told)).await;
    assert!(told.iter().all(Result::is_ok), "{told:?}");
    // A connection that sends no request does not delay the shutdown.
    assert_eq!(silent.until_closed().await, "");
    drop(stopping.join().expect("it stops"));
}

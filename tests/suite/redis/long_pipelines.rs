//! Clients that write a whole pipeline before they read, and clients that pause in the middle of a request.

use std::time::{Duration, Instant};

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::{CLOSED, Client},
};
use ringhold_router::ClientTimeouts;

use crate::raw::Raw;

const PAGE_BYTES: usize = 250_000;

/// Sends `pages` pairs of `GET` and `SET` of a large value before it reads any reply. Returns the first 40 bytes of
/// each reply, and the client.
async fn pipeline(cluster: &Cluster, pages: usize) -> (Vec<String>, Client) {
    let (mut client, page) = (Client::connect(cluster.redis_addresses()[0]).await, "x".repeat(PAGE_BYTES));
    assert_eq!(client.call(&format!("SET page {page}")).await, "OK");
    let commands = format!("GET page\nSET page {page}");
    for _ in 0..pages {
        client.send(&commands).await;
    }
    let mut replies = Vec::new();
    for _ in 0..2 * pages {
        replies.push(client.reply().await.chars().take(40).collect());
    }
    (replies, client)
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_long_pipeline_is_answered_and_a_longer_one_is_refused_in_words() {
    let router = |router: &mut ringhold_router::Options| router.patience.write_stall = Duration::from_secs(12);
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let is_done = |reply: &String| reply == "OK" || reply.starts_with('x');
    let (replies, mut client) = pipeline(&cluster, 400).await;
    assert!(replies.iter().all(is_done), "{replies:?}");
    assert_eq!(client.call("PING").await, "PONG");

    let (replies, mut client) = pipeline(&cluster, 1_400).await;
    let refused: Vec<_> = replies.iter().skip_while(|reply| is_done(reply)).collect();
    assert!(refused.len() > 2_000, "{}", refused.len());
    assert!(refused.iter().all(|reply| reply.starts_with("-ERR not executed: more than 268435456")), "{refused:?}");
    assert_eq!(client.reply().await, CLOSED);
}

#[tokio::test]
async fn a_request_may_pause_for_longer_than_an_http_head_and_its_timeout_is_told() {
    const HEAD: Duration = Duration::from_millis(300);
    let router = |router: &mut ringhold_router::Options| {
        router.patience = ClientTimeouts { head: HEAD, ..ClientTimeouts::default() };
    };
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let (mut raw, start) = (Raw::connect(cluster.redis_addresses()[0]).await, Instant::now());
    raw.send("*2\r\n$4\r\nECHO\r\n$4\r\npa").await;
    let said = raw.until_closed().await;
    assert_eq!(said, "-ERR Protocol error: the rest of the request did not arrive within 2.7 seconds\r\n");
    assert!(start.elapsed() >= 9 * HEAD);
}

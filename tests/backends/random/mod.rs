//! A seeded random test of stored items, on real processes.
//!
//! Each `tenant` is a namespace with one client, which sends random requests over `rest` and `redis`. Its `book` checks
//! every response with [`ringhold_harness::oracle::items`]. Meanwhile, a `run` takes the `nodes` through `events`. At the
//! end everything is deleted, and there may be no `leftovers`.
//!
//! A seed fixes the settings, the events and the requests, but not their timing.

mod book;
mod catches;
mod events;
mod leftovers;
mod nodes;
mod redis;
mod rest;
mod run;
mod tenant;

use ringhold_harness::seeds;

#[tokio::test]
#[ignore = "takes minutes, and needs redis-server, faketime and python3"]
async fn stored_items_keep_their_guarantees() {
    let mut failed = Vec::new();
    for seed in seeds::chosen(3) {
        if !Box::pin(run::passes(seed)).await {
            failed.push(seed);
        }
    }
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

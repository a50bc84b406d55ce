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

use std::{env, time::Instant};

fn number(variable: &str) -> Option<u64> {
    env::var(variable).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{variable} must be a number")))
}

/// Runs `RINGHOLD_SEED`, or starts at `RINGHOLD_FIRST_SEED` and runs for `RINGHOLD_SEEDS` seeds or `RINGHOLD_MINUTES`.
#[tokio::test]
#[ignore = "takes minutes, and needs redis-server, faketime and python3"]
async fn stored_items_keep_their_guarantees() {
    let (only, minutes) = (number("RINGHOLD_SEED"), number("RINGHOLD_MINUTES"));
    let first = only.or(number("RINGHOLD_FIRST_SEED")).unwrap_or(0);
    let count = only.and(Some(1)).or(number("RINGHOLD_SEEDS")).or(minutes.and(Some(u64::MAX))).unwrap_or(3);
    let (start, mut failed) = (Instant::now(), Vec::new());
    let has_time = |_: &u64| minutes.is_none_or(|minutes| start.elapsed().as_secs() < 60 * minutes);
    for seed in (first..first.saturating_add(count)).take_while(has_time) {
        if !Box::pin(run::passes(seed)).await {
            failed.push(seed);
        }
    }
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

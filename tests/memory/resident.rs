//! A node's resident memory stays close to the usage that it reports.

use ringhold_harness::{oracle::report::LONG, process::release_binary, wait::until};
use serde_json::json;

use crate::churn::{Churn, mib};

const MIB: u64 = 1 << 20;

/// The limits for the median and the worst resident memory, in percent of the reported usage.
const EXACT: (u64, u64) = (115, 125);
/// The limits for the median and the worst resident memory, in percent of the reported usage, under eviction policies
/// that leave surviving items scattered over the pages, so that fewer pages are freed.
const SCATTERED: (u64, u64) = (130, 140);

/// Returns a node's fixed overhead beyond its reported usage: code, threads, buffers, the table of recent removals and
/// partly used pages. As in the measurement, the code counts only for a release build.
fn fixed_overhead() -> u64 {
    if release_binary().is_some() { 68 * MIB } else { 44 * MIB }
}

#[tokio::test]
async fn after_churn_at_the_limit_a_node_takes_little_more_than_it_reports() {
    takes_little_more("lru", EXACT).await;
}

#[tokio::test]
async fn so_it_does_under_fifo_and_ttl() {
    takes_little_more("fifo", EXACT).await;
    takes_little_more("ttl", EXACT).await;
}

#[tokio::test]
async fn under_lfu_and_the_like_it_takes_a_little_more() {
    for strategy in ["lfu", "s3fifo", "w_tinylfu", "sieve"] {
        takes_little_more(strategy, SCATTERED).await;
    }
}

#[tokio::test]
async fn after_a_clear_a_quiet_node_gives_its_memory_back() {
    let mut churn = Churn::start(256 * MIB, "lru").await;
    churn.overwrite(128 * MIB).await;
    assert!(churn.resident() > fixed_overhead() + 64 * MIB, "{} MiB", mib(churn.resident()));
    churn.fleet.api().post("/api/cache/clear", &json!({})).await.ok();
    until("the memory to go back", || async { (churn.resident() < fixed_overhead()).then_some(()) }).await;
}

async fn takes_little_more(strategy: &str, (median_max, worst_max): (u64, u64)) {
    let is_long = std::env::var_os(LONG).is_some();
    let (max_memory, times, runs) = if is_long { (1024 * MIB, 10, 5) } else { (128 * MIB, 3, 1) };
    let mut ratios = Vec::new();
    for run in 1..=runs {
        let mut churn = Churn::start(max_memory, strategy).await;
        churn.run(times).await;
        let (reported, resident) = (churn.reported().await, churn.resident());
        assert!(reported <= max_memory && reported > max_memory * 9 / 10, "at the limit: {reported} of {max_memory}");
        // The resident memory beyond the fixed overhead, in percent of the reported usage.
        let ratio = resident.saturating_sub(fixed_overhead()) * 100 / reported;
        println!(
            "{strategy}, run {run}: {} MiB reported, {} MiB resident: {}.{:02} without the fixed part",
            mib(reported),
            mib(resident),
            ratio / 100,
            ratio % 100
        );
        ratios.push(ratio);
    }
    ratios.sort_unstable();
    assert!(ratios[ratios.len() / 2] <= median_max, "{strategy}: the median of {ratios:?} hundredths");
    assert!(ratios[ratios.len() - 1] <= worst_max, "{strategy}: the worst of {ratios:?} hundredths");
}

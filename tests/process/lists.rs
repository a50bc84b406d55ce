//! Listings of very many keys: their effect on other requests, and their CPU cost after the caller has disconnected.
//!
//! The first is measured by a long run that prints its results: `RINGHOLD_KEYS=5000000 cargo test-slow --test process
//! -- --ignored lists --nocapture`.

use std::{
    fmt::Write,
    fs,
    time::{Duration, Instant},
};

use futures_util::future::{join, join_all};
use ringhold_harness::{client::Api, fleet::Fleet, process::Process};
use serde_json::json;
use tokio::time::timeout;

/// The number of concurrent listings.
const CALLERS: usize = 50;
/// The number of items per import request.
const IMPORT: usize = 250_000;
/// How long reads and writes are measured in each round.
const ROUND: Duration = Duration::from_secs(20);

/// Starts a fleet without limits and stores `keys` keys.
async fn filled(nodes: usize, keys: usize) -> Fleet {
    let mut fleet = Fleet::prepare(nodes).with_flags(&["--cache-max-items", "0", "--cache-max-memory", "0"]);
    fleet.start_nodes(&(0..nodes).collect::<Vec<_>>());
    fleet.start_router().await;
    fleet.wait_healthy().await;
    let api = fleet.api();
    for first in (0..keys).step_by(IMPORT) {
        let items = (first..keys.min(first + IMPORT)).fold(String::new(), |mut items, n| {
            writeln!(items, "{{\"key\":\"k{n}\",\"value\":{n},\"ttl\":0}}").expect("a string takes all");
            items
        });
        let import = api.request(reqwest::Method::POST, "/api/cache/import");
        let import = import.header("Content-Type", "application/x-ndjson").timeout(Duration::from_secs(600));
        assert_eq!(api.send(import.body(items)).await.ok()["complete"], true);
    }
    fleet
}

/// Requests a listing and returns its status. Each `n` gives a different pattern, so that listings cannot share one
/// scan.
async fn list(api: &Api, n: usize) -> u16 {
    api.get(&format!("/api/cache/keys?limit=10&pattern=k*{n}*")).await.status
}

/// Returns the CPU time that a process has used, in ticks of 10 ms.
fn ticks(process: &Process) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).expect("the process runs");
    let (_, fields) = stat.rsplit_once(')').expect("the name is in brackets");
    fields.split_whitespace().skip(11).take(2).map(|ticks| ticks.parse::<u64>().expect("a number")).sum()
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
async fn a_list_of_a_caller_that_has_gone_costs_no_processor_time() {
    let fleet = filled(1, 250_000).await;
    let (api, node) = (fleet.api(), fleet.process(0));
    let start = ticks(node);
    assert_eq!(list(&api, CALLERS).await, 200);
    let one = ticks(node) - start;
    let start = ticks(node);
    let gone = join_all((0..CALLERS).map(|n| timeout(Duration::from_millis(20), list(&api, n)))).await;
    assert!(gone.iter().filter(|response| response.is_err()).count() > CALLERS / 2, "they do not wait");
    // This listing ends only after any work for the disconnected callers, so the CPU time measured below includes that
    // work.
    assert_eq!(list(&api, CALLERS + 1).await, 200);
    let all = ticks(node) - start;
    assert!(all < 10 * one.max(1), "{CALLERS} callers that had gone, and one that waited: {all}; one alone: {one}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "a long run that measures; see the head of the file"]
async fn lists_cost_no_lease_and_no_write() {
    let keys = std::env::var("RINGHOLD_KEYS").map_or(1_000_000, |keys| keys.parse().expect("a number"));
    let fleet = filled(3, keys).await;
    let used = || (0..3).map(|node| ticks(fleet.process(node))).sum::<u64>();
    neighbours(&fleet.api(), keys, "alone").await;
    let api = fleet.api();
    let lists = join_all((0..CALLERS).map(async |n| {
        let (start, mut answers) = (Instant::now(), Vec::new());
        while start.elapsed() < ROUND {
            answers.push(list(&api, n).await);
        }
        answers
    }));
    let (lists, ()) = join(lists, neighbours(&fleet.api(), keys, "beside lists")).await;
    let answered = lists.iter().flatten().filter(|status| **status == 200).count();
    println!("{keys} keys, {CALLERS} lists at once: {answered} answered, {} refused", lists.concat().len() - answered);
    join_all((0..CALLERS).map(|n| timeout(Duration::from_millis(500), list(&api, n)))).await;
    let start = used();
    tokio::time::sleep(Duration::from_secs(1)).await;
    println!(
        "in the second after their callers had gone the nodes used {} ms of the processors",
        (used() - start) * 10
    );
    for node in 0..3 {
        assert!(!fleet.process(node).logged().contains("lease ended"), "node {node} lost its lease");
    }
}

/// Measures and prints the latency of sequential reads, writes, and first writes to new namespaces.
async fn neighbours(api: &Api, keys: usize, how: &str) {
    let (start, mut times) = (Instant::now(), [const { Vec::new() }; 3]);
    for n in 0.. {
        let (key, kind) = (format!("k{}", n * 7_919 % keys), if n % 100 == 99 { 2 } else { n % 2 });
        let sent = Instant::now();
        match kind {
            0 => drop(api.get(&format!("/api/cache/get/{key}")).await.ok()),
            1 => drop(api.set(&key, json!(n)).await),
            _ => drop(api.in_namespace(&format!("{}-{n}", how.replace(' ', "-"))).set(&key, json!(n)).await),
        }
        times[kind].push(sent.elapsed());
        if start.elapsed() > ROUND {
            break;
        }
    }
    for (name, mut times) in ["reads", "writes", "first writes to a namespace"].into_iter().zip(times) {
        times.sort_unstable();
        let at = |part: usize| times[(times.len() - 1) * part / 100].as_secs_f64() * 1_000.0;
        println!(
            "{name} {how}: {}, median {:.1} ms, 99 % {:.1} ms, longest {:.1} ms",
            times.len(),
            at(50),
            at(99),
            at(100)
        );
    }
}

//! Sends a crowd of every kind of request to a router in a cgroup of the Helm chart's size, while its node is stalled.
//!
//! The requests are derived from the router's own OpenAPI document and command table, so a new route or command is covered
//! without a change here. `RINGHOLD_CASES=TEXT` runs only the cases whose names contain that text.

mod commands;
mod crowd;
mod routes;

use std::time::Duration;

use bytes::Bytes;
use reqwest::Method;
use ringhold_harness::{fleet::Fleet, wait};
use rustix::process::Signal;
use serde_json::json;
use tokio::time::timeout;

use crate::{cgroup::Cgroup, churn::mib, router::LIMIT};

/// The most items of a batch, and the size of a value, which the default limits allow.
const ITEMS: usize = 1_000;
const VALUE_BYTES: usize = 1_000_000;
/// The size of a crowd: so many clients, unless fewer already send more bytes than the cgroup has.
const CLIENTS: usize = 3_000;
const CROWD_BYTES: usize = 400_000_000;
/// The time that a router gets to finish what a crowd has sent. Its pipelines are executed although their clients have left,
/// and a million commands that each ask all nodes take minutes.
const DRAIN_TIME: Duration = Duration::from_secs(5);

/// A crowd, whose clients take turns among some requests.
struct Case {
    name: String,
    is_redis: bool,
    requests: Vec<Bytes>,
    clients: usize,
}

impl Case {
    fn new(name: String, is_redis: bool, requests: Vec<Bytes>) -> Self {
        let longest = requests.iter().map(Bytes::len).max().expect("a case has a request");
        Self { name, is_redis, requests, clients: CLIENTS.min(CROWD_BYTES / longest) }
    }

    /// Makes the crowd small, for requests that are far longer than anything that users send.
    fn of_few_clients(self) -> Self {
        Self { clients: 8, ..self }
    }
}

#[tokio::test]
#[ignore = "makes a memory cgroup, which only root may"]
async fn no_route_or_command_gets_a_router_killed_behind_a_stalled_node() {
    let cgroup = Cgroup::make("ringhold-router-every-request", LIMIT).expect("a memory cgroup can be made");
    let mut fleet = Fleet::prepare(1).with_flags(&["--cache-max-memory", "0"]);
    fleet.start_nodes(&[0]);
    fleet.binary = cgroup.program(fleet.folder());
    start_router(&mut fleet).await;
    let mut cases = routes::cases(&fleet.api().get("/openapi.json").await.ok());
    cases.extend(commands::cases(fleet.routers()[0].redis()).await);
    assert!(cases.len() > 100, "only {} cases were derived", cases.len());

    let (wanted, mut killers) = (std::env::var("RINGHOLD_CASES").unwrap_or_default(), Vec::new());
    for case in cases.iter().filter(|case| case.name.contains(&wanted)) {
        let router = &fleet.routers()[0];
        let (address, kills) = (if case.is_redis { router.redis() } else { router.address() }, cgroup.kills());
        fleet.process(0).stall();
        let responses = crowd::send(address, case).await;
        fleet.process(0).signal(Signal::CONT);
        let is_idle = timeout(DRAIN_TIME, await_idle(&fleet)).await.is_ok();
        println!("{}: {responses:?}, and the peak so far is {} MiB", case.name, mib(cgroup.peak()));
        if cgroup.kills() > kills {
            killers.push(&case.name);
        }
        // A router that is still full would refuse the next crowd, which would then show nothing.
        if !is_idle {
            start_router(&mut fleet).await;
        }
        await_large_write(&fleet).await;
    }
    assert!(killers.is_empty(), "the router was killed for want of memory by {killers:#?}");
}

async fn start_router(fleet: &mut Fleet) {
    let flags = ["--redis-port", "0", "--workers", "2", "--cache-request-timeout-ms", "2000"];
    fleet.start_router_with(&flags, &[("CACHE_ACCESS_LOG_ENABLED", "false")]).await;
    await_large_write(fleet).await;
}

/// Waits until the router uses little of its memory. A router that has been killed never does.
async fn await_idle(fleet: &Fleet) {
    let api = fleet.api();
    wait::until("the router to be idle", async || {
        let metrics = api.request(Method::GET, "/metrics").send().await.ok()?.text().await.ok()?;
        let used = metrics.lines().find_map(|line| line.strip_prefix("ringhold_router_memory_used_bytes "));
        let used: u64 = used.expect("a router has this gauge").parse().expect("the gauge is a number");
        (used < LIMIT / 4).then_some(())
    })
    .await;
}

/// Waits until the node is back, and the router has room again.
async fn await_large_write(fleet: &Fleet) {
    let (api, item) = (fleet.api(), json!({"key": "large", "value": "v".repeat(VALUE_BYTES / 10)}));
    wait::until("a large write to succeed", async || {
        (api.post("/api/cache/set", &item).await.status == 200).then_some(())
    })
    .await;
}

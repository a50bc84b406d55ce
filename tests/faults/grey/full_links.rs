//! Links that get five times the load that they carry.

use std::time::Duration;

use ringhold_harness::{
    client::Api,
    direct,
    proxy::rule::{Party, Rule},
};
use serde_json::json;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until},
};

use super::{Grey, INTERRUPTED, PLAN, Promise, bound};
use crate::ground::{Ground, Plan};

const BYTES_PER_S: u32 = 1_000_000;
const VALUE_BYTES: u32 = 50_000;
const CAPACITY_PER_S: u32 = BYTES_PER_S / VALUE_BYTES;
const SURGE: Duration = Duration::from_secs(10);

/// The time after a surge from which requests must be served as before.
const RECOVERY: Duration = Duration::from_secs(3);

/// Requests are shed at random, so a range that gets few of them may serve none during a surge. Non-strict reads of keys at rest
/// are hedged, or fail over to a replica.
const SHEDDING: Promise = Promise { others: SURGE.saturating_add(RECOVERY), ..INTERRUPTED };

/// Writes or reads a large value on a fixed schedule, whether or not earlier requests were answered. Returns the start and the
/// end of each request that succeeded.
async fn offer(api: &Api, key: &str, writes: bool, schedule: &[Duration]) -> Vec<(Duration, Duration)> {
    let body = json!({"key": key, "value": "v".repeat(VALUE_BYTES as usize)}).to_string();
    let (begin, mut requests) = (Instant::now(), JoinSet::new());
    for &at in schedule {
        sleep_until(begin + at).await;
        let (api, body, path) = (api.clone(), body.clone(), format!("/api/cache/get/{key}?consistency=strict"));
        requests.spawn(async move {
            let response = if writes { api.post_raw("/api/cache/set", body).await } else { api.get(&path).await };
            (response.status == 200).then(|| (at, begin.elapsed()))
        });
    }
    requests.join_all().await.into_iter().flatten().collect()
}

/// Returns the primary and the replica of a key.
async fn holders(ground: &Ground, key: &str) -> [Party; 2] {
    let state = ground.state().await;
    let range = &state.ranges[direct::placement(&state).range_of(key)];
    let replica = range.in_sync.iter().map(|member| member.node).find(|node| Some(*node) != range.primary);
    [range.primary, replica].map(|node| Party::Node(ground.number_of(&state, node.expect("the range is full"))))
}

fn lapses(ground: &Ground) -> usize {
    ground.running().into_iter().map(|node| ground.fleet.log(node).matches("lease ended").count()).sum()
}

#[tokio::test]
async fn a_full_link_sheds_load_keeps_leases_and_recovers() {
    let mut grey = Grey::start().await;
    let (api, router, [primary, replica]) =
        (grey.ground.fleet.api(), Party::Router(0), holders(&grey.ground, "page").await);
    let (count, calm_from) = (5 * CAPACITY_PER_S * SURGE.as_secs() as u32, SURGE + bound(RECOVERY));
    let calm = (0..10).map(|n| calm_from + Duration::from_millis(100) * n);
    let schedule: Vec<_> = (0..count).map(|n| SURGE * n / count).chain(calm).collect();
    for (fault, from, to) in [
        ("writes overload the link from a router", router, primary),
        ("writes overload the link to a replica", primary, replica),
        ("reads overload the link to a router", primary, router),
    ] {
        let lapses_before = lapses(&grey.ground);
        grey.begin();
        grey.ground.fleet.network().set(from, to, Rule::Bottleneck(BYTES_PER_S));
        let served = offer(&api, "page", to != router, &schedule).await;
        grey.end(fault, SHEDDING).await;
        let percent = served.iter().filter(|(_, end)| *end <= SURGE).count() as u32 * 500 / count;
        let prompt = served.iter().filter(|(at, end)| *at >= calm_from && *end - *at < Duration::from_secs(1)).count();
        let lapses = lapses(&grey.ground) - lapses_before;
        let result =
            format!("{fault}: {percent} % of the capacity served, {prompt} of 10 prompt afterwards, {lapses} lapses");
        println!("  {result}");
        grey.expect(percent >= 70 && prompt == 10 && lapses == 0, || result);
    }
    grey.finish().await;
}

#[tokio::test]
async fn a_replica_that_needs_seconds_for_one_value_keeps_its_place() {
    let ground = Ground::start(Plan { nodes: 3, routers: 1, ..PLAN }).await;
    let [primary, replica] = holders(&ground, "page").await;
    ground.fleet.network().set(primary, replica, Rule::Bottleneck(100_000));
    let written = ground.fleet.api().set("page", json!("v".repeat(320_000))).await;
    assert_eq!((&written["copies"], lapses(&ground)), (&json!(2), 0));
}

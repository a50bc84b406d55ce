//! Stampede protection under faults: 2,000 callers miss the same key, while the client that holds the claim or the
//! key's primary fails.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use ringhold_harness::{direct, http, wait};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::ground::{Ground, Plan};

const PLAN: Plan = Plan { nodes: 3, routers: 2, replicas: 2, proxies: false };
const CALLERS: usize = 2_000;

/// The signals with which the test injects a fault while a caller is computing the value.
#[derive(Default)]
struct During {
    begun: CancellationToken,
    over: CancellationToken,
}

/// The result of one caller.
struct Told {
    at: Instant,
    /// The number of reads that the caller sent.
    asked: usize,
    /// If this caller computed the value: the time at which it finished, and the HTTP status of its write.
    loaded: Option<(Instant, u16)>,
}

async fn get_or_load(router: SocketAddr, key: &str, during: &During) -> Told {
    let mut connection = http::Connection::open(router).await.expect("the router accepts");
    for asked in 1.. {
        let get = http::bare("GET", &format!("/api/cache/get/{key}?lease=60&wait=30000"));
        let response = connection.call(&get).await.expect("an answer");
        let response: Value = serde_json::from_slice(&response.body).expect("it is JSON");
        if response["found"] == true {
            return Told { at: Instant::now(), asked, loaded: None };
        }
        if response["token"].is_string() {
            during.begun.cancel();
            during.over.cancelled().await;
            let loaded = Instant::now();
            let body = json!({"key": key, "value": "dear", "if_version": response["token"]}).to_string();
            let status = connection.call(&http::json("POST", "/api/cache/set", &body)).await.expect("an answer").status;
            return Told { at: Instant::now(), asked, loaded: Some((loaded, status)) };
        }
    }
    unreachable!("it asks until it has the value")
}

/// Starts all callers on `key`, and runs `happens` while one of them computes the value. Returns how many callers
/// computed it.
async fn crowd(ground: &mut Ground, key: &str, happens: impl AsyncFnOnce(&mut Ground)) -> usize {
    let (routers, during) = (ground.routers(), During::default());
    let callers = join_all((0..CALLERS).map(|n| get_or_load(routers[n % routers.len()], key, &during)));
    let (told, ()) = tokio::join!(callers, async {
        during.begun.cancelled().await;
        happens(ground).await;
        during.over.cancel();
    });
    let loads: Vec<(Instant, u16)> = told.iter().filter_map(|told| told.loaded).collect();
    let end = told.iter().map(|told| told.at).max().expect("there are callers");
    let loaded = loads.iter().map(|(at, _)| *at).max().expect("somebody loads it");
    let asked: usize = told.iter().map(|told| told.asked).sum();
    println!(
        "{key}: {} loads; all of {CALLERS} callers had the value {} ms after the last one; they asked {asked} times",
        loads.len(),
        (end - loaded).as_millis()
    );
    assert!(loads.iter().filter(|(_, status)| *status == 200).count() <= 1, "one token is good: {loads:?}");
    loads.len()
}

/// Returns the index of the key's primary.
async fn owner(ground: &Ground, key: &str) -> usize {
    let state = ground.state().await;
    ground.number_of(&state, direct::route(&state, key).2.expect("it is served"))
}

#[tokio::test]
async fn a_crowd_causes_one_load_and_one_more_for_each_fault() {
    let mut ground = Ground::start(PLAN).await;
    let a_second = async |_: &mut Ground| tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(crowd(&mut ground, "calm", a_second).await, 1);

    let dies = ground.fleet.api().get("/api/cache/get/loader-dies?lease=3").await.ok();
    assert!(dies["token"].is_string(), "{dies}");
    assert_eq!(crowd(&mut ground, "loader-dies", a_second).await, 1);

    let owner = self::owner(&ground, "owner-leaves").await;
    let id = ground.fleet.id(owner).await;
    let drain = format!("/api/cluster/nodes/{id}/drain");
    let leaves = async |ground: &mut Ground| {
        ground.fleet.api().post(&drain, &json!({"cancel": false})).await.ok();
        wait::until("the owner to have handed over", async || {
            let cluster = ground.cluster().await?;
            let node = cluster["nodes"].as_array()?.iter().find(|node| node["id"] == id)?.clone();
            (node["primary_ranges"] == 0 && cluster["ranges"]["taking_over"] == 0).then_some(())
        })
        .await;
    };
    assert!(crowd(&mut ground, "owner-leaves", leaves).await <= 2);
    ground.fleet.api().post(&drain, &json!({"cancel": true})).await.ok();
    ground.wait_settled().await;

    let owner = self::owner(&ground, "owner-dies").await;
    let dies = async |ground: &mut Ground| {
        ground.fleet.kill(&[owner]);
        ground.wait_taken_over(&[owner]).await;
    };
    assert!(crowd(&mut ground, "owner-dies", dies).await <= 2);
}

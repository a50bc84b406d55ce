//! From the last release to this build, one process after the other, under load.

use std::{path::PathBuf, process::Command, time::Duration};

use ringhold_model::FeatureLevel;

use crate::{
    ground::{Ground, Plan, options, sized, while_nothing_happens},
    harness::{
        fleet,
        oracle::{load::Load, options::Options},
        process::PRESENT,
        wait,
    },
};

const PLAN: Plan = Plan { nodes: 3, routers: 2, copies: 2, proxies: false };

/// Also routers first: the first of them is new before any node is, the second one is old until all nodes are new.
#[tokio::test]
#[ignore = "builds the last release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_one_by_one_fails_no_request_and_loses_no_key() {
    let old = last_release();
    let mut ground = Ground::start_prepared(PLAN, &["--cache-max-items", "0"], |fleet| fleet.binary = old).await;
    let mut load = ground.load(Options { rate: sized(150, 1_000), registers: sized(2_000, 50_000), ..options() }).await;
    ground.fleet.binary = PRESENT.into();
    load.start();
    load.requests_of(while_nothing_happens()).await;

    replace_router(&mut ground, &load, 0).await;
    looked_at(&ground, &load, "a new router in front of old nodes").await;
    assert_eq!(releases_told(&ground).await, 0);
    for number in 0..PLAN.nodes {
        assert_eq!(ground.state().await.level, FeatureLevel::V1, "an old node is there");
        assert_eq!(ground.fleet.terminate(number).code(), Some(0));
        ground.restart(number).await;
        looked_at(&ground, &load, &format!("{} new nodes", number + 1)).await;
        assert_eq!(releases_told(&ground).await, number + 1);
    }
    wait::until("the cluster's level to rise", async || {
        (ground.state().await.level == FeatureLevel::CURRENT).then_some(())
    })
    .await;
    looked_at(&ground, &load, "an old router in front of new nodes").await;
    browse(&ground).await;
    replace_router(&mut ground, &load, 1).await;
    load.requests_of(while_nothing_happens()).await;
    load.stop().await;
    looked_at(&ground, &load, "everything new").await;
    load.report().assert_all_answered();
    assert_eq!(ground.fleet.errors(), [""; 0]);
}

/// What `tests/upgrade/build` builds.
fn last_release() -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/build");
    let built = Command::new(script).output().expect("the script can be run");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    PathBuf::from(String::from_utf8_lossy(&built.stdout).trim())
}

/// Another router takes the place of one that ends, as behind a balancer.
async fn replace_router(ground: &mut Ground, load: &Load, number: usize) {
    let mut old = ground.fleet.replace_router(number, &["--cache-access-log-enabled", "false", "--workers", "1"]).await;
    fleet::wait_healthy(&ground.fleet.api_of(number)).await;
    load.route_to(&ground.routers());
    // What was sent to it before is answered.
    load.requests_of(Duration::from_millis(500)).await;
    assert_eq!(old.process.terminate().code(), Some(0));
}

/// Reads everything back and says how it went so far. Figures of all nodes are told, too, whichever release asks whichever.
async fn looked_at(ground: &Ground, load: &Load, what: &str) {
    load.read_back().await;
    println!("{what}:\n{}", load.report());
    load.report().assert_right();
    for router in 0..PLAN.routers {
        let stats = ground.fleet.api_of(router).get("/api/cache/stats").await;
        assert_eq!(
            stats.header("x-cache-coverage"),
            Some("3/3"),
            "{what}: router {router} lacks figures: {}",
            stats.text
        );
    }
}

/// How many nodes tell the new router what only this build knows: their release, and how the last hour was.
async fn releases_told(ground: &Ground) -> usize {
    let api = ground.fleet.api_of(0);
    let patterns = api.get("/api/cache/analytics/access-patterns").await;
    let (coverage, now) =
        (patterns.header("x-cache-coverage").map(str::to_owned), patterns.ok()["minutes"][59].clone());
    let nodes = api.get("/api/cluster").await.ok()["nodes"].clone();
    let told = nodes.as_array().expect("a list").iter().filter(|node| node["release"].is_string()).count();
    assert_eq!((coverage.as_deref(), now["total_items"].is_u64()), (Some("3/3"), told > 0), "{now}");
    told
}

/// Somebody uses the console while every second request comes to the old router, which has none.
async fn browse(ground: &Ground) {
    let urls: Vec<_> = ground.fleet.routers().iter().map(|router| router.url.clone()).collect();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/console/checks.py");
    let browsing = move || Command::new("python3").arg(script).args(urls).output();
    let output = tokio::task::spawn_blocking(browsing).await.expect("it runs").expect("python3 is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

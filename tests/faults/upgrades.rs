//! Rolling upgrades under load, from the previous release to this build.

mod configuration;
mod invalidations;
mod level_floor;
mod listener;
mod queue;
mod redis_load;
mod rollback;
mod transfers;

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use ringhold_harness::{
    oracle::{load::Load, options::Options},
    process::binary,
    status, wait,
};
use ringhold_model::FeatureLevel;

use self::redis_load::RedisLoad;
use crate::ground::{Ground, Plan, options, sized, while_nothing_happens};

/// The commit of the previous release.
const PREVIOUS: &str = "09923943";
const PLAN: Plan = Plan { nodes: 3, routers: 2, replicas: 2, proxies: false };

// A multi-threaded runtime keeps the Redis clients running while the test blocks on a process's exit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_09923943_fails_no_request_and_loses_no_key() {
    let ground = upgrade().await;
    old_backup_restores(&ground, &release(PREVIOUS));
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn a_machine_that_replaces_one_of_09923943_is_ready_only_with_its_vote() {
    let mut ground = Ground::start_prepared(PLAN, &[], |fleet| fleet.binary = release(PREVIOUS)).await;
    // This is longer than a new node waits for stalled fills.
    ground.fleet.api().patch("/api/cluster/settings", &serde_json::json!({"rehome_after_s": 45})).await.ok();
    let leader = ground.leader().await;
    ground.fleet.terminate_together(&[(leader + 1) % PLAN.nodes]);
    ground.fleet.binary = binary().into();
    let new = ground.fleet.join(&[leader]);
    ground.fleet.wait_ready(new).await;
    let (state, voters) = ground.direct(new).state_and_voters().await;
    assert!(voters.contains(&ground.id_in(&state, new)), "{voters:?}");
}

/// Upgrades a cluster from the previous release. One router is upgraded before the nodes and the other after them,
/// to cover both orders.
async fn upgrade() -> Ground {
    let old = release(PREVIOUS);
    let mut ground = Ground::start_prepared(PLAN, &["--cache-max-items", "0"], |fleet| fleet.binary = old).await;
    let mut load = ground.load(Options { rate: sized(150, 1_000), registers: sized(2_000, 50_000), ..options() }).await;
    ground.fleet.binary = binary().into();
    load.start();
    let mut redis = RedisLoad::start(ground.fleet.routers());
    load.requests_of(while_nothing_happens()).await;

    replace_router(&mut ground, &load, &mut redis, 0).await;
    looked_at(&ground, &load, "a new router in front of old nodes").await;
    assert_eq!(new_nodes(&ground).await, 0);
    for number in 0..PLAN.nodes {
        assert_eq!(ground.state().await.level, FeatureLevel::OLDEST, "an old node is there");
        assert_eq!(ground.fleet.terminate(number).code(), Some(0));
        ground.restart(number).await;
        ground.wait_settled().await;
        looked_at(&ground, &load, &format!("{} new nodes", number + 1)).await;
        assert_eq!(new_nodes(&ground).await, number + 1);
    }
    wait::until("the cluster's level to rise", async || {
        (ground.state().await.level == FeatureLevel::CURRENT).then_some(())
    })
    .await;
    looked_at(&ground, &load, "an old router in front of new nodes").await;
    // The browser takes most of a small machine, and invalidations on top of that would overload the old router.
    let paused = redis.pause_invalidations().await;
    browse(&ground).await;
    drop(paused);
    replace_router(&mut ground, &load, &mut redis, 1).await;
    load.requests_of(while_nothing_happens()).await;
    load.stop().await;
    redis.finish().await;
    looked_at(&ground, &load, "everything new").await;
    load.report().assert_no_request_failed();
    assert_eq!(ground.fleet.errors(), [""; 0]);
    ground
}

/// Checks that a backup job which still runs the `old` binary works after a change of the configuration, and that this
/// build restores its file.
fn old_backup_restores(ground: &Ground, old: &Path) {
    let (folder, new) = (tempfile::tempdir().expect("a temporary folder"), Path::new(binary()));
    let run = |binary: &Path, line: &str| {
        let mut command = Command::new(binary);
        command.args(line.split(' ')).current_dir(&folder).env_clear().env("RINGHOLD_URL", ground.fleet.api().base());
        let output = command.output().expect("the binary starts");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    run(new, "-n shop config set default_ttl=600");
    run(new, "-n shop set cart full");
    let configuration = run(new, "config export");
    run(old, "backup nightly");
    run(new, "-n shop delete cart");
    run(new, "-n shop config unset default_ttl");
    run(new, "restore nightly --on-conflict skip");
    assert_eq!(run(new, "-n shop get cart").trim_end(), "full");
    assert_eq!(run(new, "config export"), configuration);
}

/// Builds the binary of a release, or finds it in the cache.
fn release(commit: &str) -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/build");
    let built = Command::new(script).arg(commit).output().expect("the script can be run");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    PathBuf::from(String::from_utf8_lossy(&built.stdout).trim())
}

/// Starts a new router, moves the load to it as a load balancer would, and stops the old router.
async fn replace_router(ground: &mut Ground, load: &Load, redis: &mut RedisLoad, number: usize) {
    let flags = ["--cache-access-log-enabled", "false", "--workers", "1", "--redis-port", "0"];
    let mut old = ground.fleet.replace_router(number, &flags).await;
    status::wait_healthy(&ground.fleet.api_of(number)).await;
    load.route_to(&ground.routers());
    redis.route(number, &ground.fleet.routers()[number]).await;
    // Give the requests in flight at the old router time to complete.
    load.requests_of(Duration::from_millis(500)).await;
    assert_eq!(old.process.terminate().code(), Some(0));
}

/// Reads all keys back, prints and checks the load's report, and checks that routers of either release get statistics
/// from all nodes.
async fn looked_at(ground: &Ground, load: &Load, what: &str) {
    load.read_back().await;
    println!("{what}:\n{}", load.report());
    load.report().assert_consistent();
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

/// Counts the nodes that the new router shows as running this build's release.
async fn new_nodes(ground: &Ground) -> usize {
    let api = ground.fleet.api_of(0);
    let patterns = api.get("/api/cache/analytics/access-patterns").await;
    let (coverage, now) =
        (patterns.header("x-cache-coverage").map(str::to_owned), patterns.ok()["minutes"][59].clone());
    let nodes = api.get("/api/cluster").await.ok()["nodes"].clone();
    // A release build adds `+COMMIT` to its version.
    let versions =
        nodes.as_array().expect("a list").iter().filter_map(|node| node["release"].as_str()?.split('+').next());
    let told = versions.filter(|version| *version == env!("CARGO_PKG_VERSION")).count();
    assert_eq!((coverage.as_deref(), now["total_items"].is_u64()), (Some("3/3"), true), "{now}");
    told
}

/// Runs the console's browser checks with every second request going to the old router.
async fn browse(ground: &Ground) {
    let urls: Vec<_> = ground.fleet.routers().iter().map(|router| router.url.clone()).collect();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/console/checks.py");
    let browsing = move || Command::new("python3").arg(script).args(urls).output();
    let output = tokio::task::spawn_blocking(browsing).await.expect("it runs").expect("python3 is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

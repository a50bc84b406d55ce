//! Rolling upgrades under load, from each earlier release to this build.

mod configuration;
mod invalidations;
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

const PLAN: Plan = Plan { nodes: 3, routers: 2, replicas: 2, proxies: false };

// A multi-threaded runtime keeps the Redis clients running while the test blocks on a process's exit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_09923943_fails_no_request_and_loses_no_key() {
    let ground = upgrade("09923943", FeatureLevel::V7).await;
    old_backup_restores(&ground, &release("09923943"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_8160781_fails_no_request_and_loses_no_key() {
    let ground = upgrade("8160781", FeatureLevel::V6).await;
    old_backup_restores(&ground, &release("8160781"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_f587c04_fails_no_request_and_loses_no_key() {
    let ground = upgrade("f587c04", FeatureLevel::V5).await;
    old_backup_restores(&ground, &release("f587c04"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_431bbbc_fails_no_request_and_loses_no_key() {
    let ground = upgrade("431bbbc", FeatureLevel::V4).await;
    old_backup_restores(&ground, &release("431bbbc"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_6e93ae4_fails_no_request_and_loses_no_key() {
    upgrade("6e93ae4", FeatureLevel::V3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_1f45d4b_fails_no_request_and_loses_no_key() {
    upgrade("1f45d4b", FeatureLevel::V2).await;
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_1168c6a_fails_no_request_and_loses_no_key() {
    upgrade("1168c6a", FeatureLevel::V1).await;
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn a_machine_that_replaces_one_of_8160781_is_ready_only_with_its_vote() {
    let mut ground = Ground::start_prepared(PLAN, &[], |fleet| fleet.binary = release("8160781")).await;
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

/// Upgrades a cluster from the release at `commit`. One router is upgraded before the nodes and the other after them,
/// to cover both orders.
async fn upgrade(commit: &str, level: FeatureLevel) -> Ground {
    let old = release(commit);
    let mut ground = Ground::start_prepared(PLAN, &["--cache-max-items", "0"], |fleet| fleet.binary = old).await;
    let mut load = ground.load(Options { rate: sized(150, 1_000), registers: sized(2_000, 50_000), ..options() }).await;
    ground.fleet.binary = binary().into();
    load.start();
    // Releases below feature level 2 have no Redis port.
    let mut redis = (level >= FeatureLevel::V2).then(|| RedisLoad::start(ground.fleet.routers(), level));
    load.requests_of(while_nothing_happens()).await;

    replace_router(&mut ground, &load, redis.as_mut(), 0).await;
    looked_at(&ground, &load, "a new router in front of old nodes").await;
    assert_eq!(new_nodes(&ground, level).await, 0);
    for number in 0..PLAN.nodes {
        assert_eq!(ground.state().await.level, level, "an old node is there");
        assert_eq!(ground.fleet.terminate(number).code(), Some(0));
        ground.restart(number).await;
        ground.wait_settled().await;
        looked_at(&ground, &load, &format!("{} new nodes", number + 1)).await;
        assert_eq!(new_nodes(&ground, level).await, number + 1);
    }
    wait::until("the cluster's level to rise", async || {
        (ground.state().await.level == FeatureLevel::CURRENT).then_some(())
    })
    .await;
    looked_at(&ground, &load, "an old router in front of new nodes").await;
    // The browser takes most of a small machine, and invalidations on top of that would overload the old router.
    let paused = match &redis {
        Some(redis) => Some(redis.pause_invalidations().await),
        None => None,
    };
    browse(&ground).await;
    drop(paused);
    replace_router(&mut ground, &load, redis.as_mut(), 1).await;
    load.requests_of(while_nothing_happens()).await;
    load.stop().await;
    if let Some(redis) = redis {
        redis.finish().await;
    }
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
async fn replace_router(ground: &mut Ground, load: &Load, redis: Option<&mut RedisLoad>, number: usize) {
    let flags = ["--cache-access-log-enabled", "false", "--workers", "1", "--redis-port", "0"];
    let mut old = ground.fleet.replace_router(number, &flags).await;
    status::wait_healthy(&ground.fleet.api_of(number)).await;
    load.route_to(&ground.routers());
    if let Some(redis) = redis {
        redis.route(number, &ground.fleet.routers()[number]).await;
    }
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

/// Counts the nodes that the new router shows as running this build's release. Nodes below feature level 2 report
/// neither their release nor a history of their item counts.
async fn new_nodes(ground: &Ground, old_level: FeatureLevel) -> usize {
    let api = ground.fleet.api_of(0);
    let patterns = api.get("/api/cache/analytics/access-patterns").await;
    let (coverage, now) =
        (patterns.header("x-cache-coverage").map(str::to_owned), patterns.ok()["minutes"][59].clone());
    let nodes = api.get("/api/cluster").await.ok()["nodes"].clone();
    // A release build adds `+COMMIT` to its version.
    let versions =
        nodes.as_array().expect("a list").iter().filter_map(|node| node["release"].as_str()?.split('+').next());
    let told = versions.filter(|version| *version == env!("CARGO_PKG_VERSION")).count();
    let has_history = told > 0 || old_level >= FeatureLevel::V2;
    assert_eq!((coverage.as_deref(), now["total_items"].is_u64()), (Some("3/3"), has_history), "{now}");
    told
}

/// Runs the console's browser checks with every second request going to the old router, which has an older console or
/// none.
async fn browse(ground: &Ground) {
    let urls: Vec<_> = ground.fleet.routers().iter().map(|router| router.url.clone()).collect();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/console/checks.py");
    let browsing = move || Command::new("python3").arg(script).args(urls).output();
    let output = tokio::task::spawn_blocking(browsing).await.expect("it runs").expect("python3 is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

//! A restore that cannot succeed changes nothing, and says what to do.

use std::fs;

use ringhold_harness::{
    cluster::{Cluster, Options},
    server::Server,
    wait,
};
use ringhold_model::config::CacheConfig;
use ringhold_node::backend::{RedisSettings, Settings};
use serde_json::json;

use super::{Shell, assert_filled, assert_says, fill, one_node, set_quota, with_files};

/// Runs a restore that must exit with `code` and leave the cluster unchanged. Returns its output.
async fn changes_nothing(shell: &Shell, target: &Cluster, line: &str, code: i32) -> String {
    let seen = async || {
        let namespaces = target.api().get("/api/namespaces").await.ok()["namespaces"].clone();
        (namespaces, target.state().configs.clone(), target.state().settings.clone())
    };
    let before = seen().await;
    let said = shell.run(&target.api(), line, code).await;
    assert_eq!(seen().await, before, "{line}");
    assert_says(&said, &["othing was changed"]);
    said
}

#[tokio::test]
async fn a_damaged_backup_and_a_cluster_with_items_are_refused() {
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(with_files(1)).await, Shell::new());
    fill(&source.api(), 2_500).await;
    set_quota(&source.api(), "shop", json!({"max_items": 5})).await;
    shell.run(&source.api(), "backup good", 0).await;

    // Make a truncated and a corrupted copy of the backup. The damage is in the last block, so the restore must notice
    // it before it imports the two intact blocks of items.
    let mut bytes = fs::read(shell.path("good")).unwrap();
    fs::write(shell.path("cut"), &bytes[..bytes.len() - 1]).unwrap();
    *bytes.iter_mut().nth_back(40).unwrap() ^= 1;
    fs::write(shell.path("changed"), bytes).unwrap();
    assert_says(&changes_nothing(&shell, &target, "restore cut --on-conflict replace", 1).await, &["cut short"]);
    assert_says(&changes_nothing(&shell, &target, "restore changed", 1).await, &["is damaged"]);
    assert_says(&changes_nothing(&shell, &target, "restore good --dry-run", 0).await, &["2500 items", "intact"]);

    let (api, other) = (target.api(), target.api().in_namespace("other"));
    other.post("/api/cache/set", &json!({"key": "own", "value": 1, "backend": "file"})).await.ok();
    let said = changes_nothing(&shell, &target, "restore good", 1).await;
    assert_says(&said, &["namespace other on backend file", "--on-conflict skip"]);

    api.set("k1", json!("newer")).await;
    assert_says(&shell.run(&api, "restore good --on-conflict skip", 0).await, &["2499 of 2500 items; 1 existed"]);
    assert_eq!(api.value("k1").await, Some(json!("newer")));
    shell.run(&api, "restore good --on-conflict replace", 0).await;
    assert_filled(&api, 2_500).await;
    assert_eq!(other.value("own?backend=file").await, Some(json!(1)), "a restore deletes nothing");
}

#[tokio::test]
async fn a_missing_backend_and_a_lack_of_room_are_found_beforehand() {
    let small =
        |options: Options| Options { config: CacheConfig { max_items: 400, ..options.config.clone() }, ..options };
    let (source, target, shell) =
        (Cluster::start_with(small(with_files(3))).await, Cluster::start_with(small(one_node())).await, Shell::new());
    fill(&source.api(), 450).await;
    source.api().post("/api/cache/set", &json!({"key": "f", "value": 1, "backend": "file"})).await.ok();
    shell.run(&source.api(), "backup all", 0).await;

    let said = changes_nothing(&shell, &target, "restore all", 1).await;
    assert_says(&said, &["items on backend file", "--skip-missing-backends"]);
    let said = changes_nothing(&shell, &target, "restore all --skip-missing-backends", 1).await;
    assert_says(&said, &["does not fit", "about 450 per node", "--allow-eviction"]);
    let api = target.api();
    assert_says(&shell.run(&api, "restore all --skip-missing-backends --allow-eviction", 0).await, &["were evicted"]);

    let advice = said.split('`').nth(1).and_then(|command| command.strip_prefix("ringhold ")).expect("a command");
    shell.run(&api, advice, 0).await;
    let again = "restore all --skip-missing-backends --on-conflict skip";
    assert_says(&shell.run(&api, again, 0).await, &["max_items of namespace default on backend memory stays"]);
    assert_filled(&api, 450).await;

    // The items of a namespace that is not in the backup also count towards the limit.
    api.post("/api/cache/clear", &json!({})).await.ok();
    fill(&api.in_namespace("other"), 400).await;
    assert_says(&changes_nothing(&shell, &target, again, 1).await, &["about 850 per node"]);
}

#[tokio::test]
async fn a_rejected_item_fails_the_restore_and_is_named() {
    let strict = Options { router: |router| router.limits.value_bytes = 100, ..one_node() };
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(strict).await, Shell::new());
    source.api().set("small", json!(1)).await;
    source.api().set("large", json!("x".repeat(200))).await;
    shell.run(&source.api(), "backup all", 0).await;
    let said = changes_nothing(&shell, &target, "restore all --dry-run", 1).await;
    assert_says(&said, &["CACHE_MAX_VALUE_SIZE=100", "would be rejected"]);
    assert_says(&shell.run(&target.api(), "restore all", 1).await, &["1 of 2 items", "\"large\"", "MAX_VALUE_SIZE"]);
}

#[tokio::test]
#[cfg_attr(not(has_redis_7_0), ignore = "redis-server 7.0 is not installed")]
async fn a_backend_that_holds_another_clusters_items_is_refused() {
    let (redis, shell) = (Server::start_redis("").await, Shell::new());
    let sharing = async || {
        let redis = RedisSettings { url: format!("redis://{}", redis.address), db: 0, password: None, ca_file: None };
        Cluster::start_with(Options { backends: Settings { redis: Some(redis), ..Settings::default() }, ..one_node() })
            .await
    };
    let (source, target) = (sharing().await, sharing().await);
    let shop = source.api().in_namespace("shop");
    shop.post("/api/cache/set", &json!({"key": "k", "value": 1, "backend": "redis"})).await.ok();
    shop.patch("/api/cache/config", &json!({"default_backend": "redis"})).await.ok();
    shell.run(&source.api(), "backup all", 0).await;

    assert_says(&changes_nothing(&shell, &target, "restore all", 1).await, &["backend redis", "another cluster"]);
    assert_eq!(shop.value("k").await, Some(json!(1)));
    shell.run(&target.api(), "restore all --on-conflict replace", 0).await;
    assert_eq!(target.state().default_backend, source.state().default_backend);
    assert_eq!(target.api().in_namespace("shop").value("k").await, Some(json!(1)));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_backend_that_is_down_does_not_hold_up_a_restore_into_memory_and_files() {
    let (source, shell) = (Cluster::start_with(with_files(1)).await, Shell::new());
    source.api().set("k", json!(1)).await;
    source.api().post("/api/cache/set", &json!({"key": "f", "value": 2, "backend": "file"})).await.ok();
    shell.run(&source.api(), "backup saved", 0).await;
    let (mut server, mut options) = (Server::redis().await, with_files(1));
    options.backends.redis = server.settings.redis.clone();
    let target = Cluster::start_with(options).await;
    server.kill();
    shell.run(&target.api(), "restore saved", 0).await;
    assert_eq!(target.api().value("k").await, Some(json!(1)));
    assert_eq!(target.api().value("f?backend=file").await, Some(json!(2)));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_needed_backend_that_is_down_before_its_first_use_is_refused_or_skipped() {
    refuse_or_skip(Server::redis().await, "redis").await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn a_needed_database_that_is_down_before_its_first_use_is_refused_or_skipped() {
    refuse_or_skip(Server::postgres().await, "database").await;
}

async fn refuse_or_skip(mut server: Server, backend: &str) {
    let shell = Shell::new();
    let start = async || Cluster::start_with(Options { backends: server.settings.clone(), ..one_node() }).await;
    let (source, target) = (start().await, start().await);
    source.api().set("k", json!(1)).await;
    source.api().post("/api/cache/set", &json!({"key": "r", "value": 2, "backend": backend})).await.ok();
    shell.run(&source.api(), "backup saved", 0).await;
    server.kill();
    wait::until("the outage to be noticed", async || {
        let checks = target.api().get("/health").await.json()["checks"].take();
        checks.as_array()?.iter().any(|check| check["name"] == backend && check["detail"] != "answers").then_some(())
    })
    .await;
    let said = changes_nothing(&shell, &target, "restore saved --on-conflict replace", 1).await;
    assert_says(&said, &[&format!("backend {backend}, which does not respond")]);
    shell.run(&target.api(), "restore saved --skip-missing-backends", 0).await;
    assert_eq!(target.api().value("k").await, Some(json!(1)));
}

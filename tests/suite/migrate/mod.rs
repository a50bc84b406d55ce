//! `ringhold migrate`, run as the real binary against real Redis servers.

mod doubts;
mod findings;
mod relay;
mod sources;
mod structures;

use std::{
    future::ready,
    time::{Duration, Instant},
};

use redis::Connection;
use ringhold_harness::{
    cluster::{Cluster, Options},
    migration::{assert_same, migrate_back_up_and_restore},
    process::{Process, command},
    redis_library::{call, connect},
    server::Server,
    wait,
};
use serde_json::json;

use crate::access::{admin, guarded, made};

async fn one_node() -> Cluster {
    Cluster::start_with(Options { nodes: 1, ..Options::default() }).await
}

fn port(cluster: &Cluster) -> Connection {
    connect(cluster.redis_addresses()[0])
}

/// Runs `ringhold migrate` with the words of `line`, and returns its output. It must exit with `code` and print all of
/// `parts`.
#[track_caller]
fn migrate_with(cluster: &Cluster, environment: &[(&str, &str)], line: &str, code: i32, parts: &[&str]) -> String {
    let mut command = command(cluster.folder(), &["migrate"]);
    command.args(line.split_whitespace()).env("RINGHOLD_URL", cluster.api().base()).envs(environment.iter().copied());
    let output = command.output().expect("the binary starts");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{line}: {said}");
    parts.iter().for_each(|part| assert!(said.contains(part), "{line}: {part:?} is not in:\n{said}"));
    said
}

#[track_caller]
fn migrate(cluster: &Cluster, line: &str, code: i32, parts: &[&str]) -> String {
    migrate_with(cluster, &[], line, code, parts)
}

/// Stores the keys `k0`, `k1` and so on.
fn fill(redis: &mut Connection, count: usize) {
    call::<()>(redis, &(0..count).fold("MSET".to_owned(), |line, number| line + &format!(" k{number} {number}")));
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn mixed_keys_survive_migrate_backup_and_restore() {
    migrate_back_up_and_restore(3_000).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn existing_keys_are_kept_unless_they_are_to_be_replaced() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    let (url, mut target) = (format!("redis://{}", redis.address), port(&cluster));
    migrate(&cluster, &url, 0, &["Copied 0 keys."]);
    call::<()>(&mut connect(redis.address), "MSET a old b old; HSET h old 1");
    call::<()>(&mut target, "SET a new; HSET h new 1");
    migrate(&cluster, &url, 0, &["Copied 1 key; 2 existed already.", "changes at the source are not followed"]);
    assert_eq!(call::<[String; 2]>(&mut target, "MGET a b"), ["new", "old"]);
    migrate(&cluster, &format!("{url} --on-conflict replace"), 0, &["Copied 3 keys."]);
    assert_eq!(call::<String>(&mut target, "GET a"), "old");
    assert_eq!(call::<Vec<String>>(&mut target, "HKEYS h"), ["old"]);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_pattern_a_database_and_a_namespace_choose_what_goes_where() {
    let (redis, cluster) = (Server::start_redis("--databases 32").await, one_node().await);
    let (url, mut target) = (format!("redis://{}", redis.address), port(&cluster));
    call::<()>(
        &mut connect(redis.address),
        "MSET user:1 a page:1 b; SELECT 15; MSET user:2 c page:2 d; SELECT 20; SET far e",
    );
    migrate(&cluster, &format!("{url} --pattern user:*"), 0, &["Copied 2 keys."]);
    assert_eq!(call::<Vec<String>>(&mut target, "KEYS *"), ["user:1"]);
    assert_eq!(call::<Vec<String>>(&mut target, "SELECT 15; KEYS *"), ["user:2"]);
    migrate(&cluster, &format!("{url}/0"), 0, &["Copied 1 key; 1 existed"]);
    migrate(&cluster, &format!("{url} -n far"), 2, &["3 databases"]);
    migrate(&cluster, &format!("{url}/20"), 1, &["no database 20", "--namespace"]);
    migrate(&cluster, &format!("{url}/20 -n far"), 0, &["Copied 1 key."]);
    assert_eq!(cluster.api().in_namespace("far").value("far").await, Some(json!("e")));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn an_api_key_with_namespaces_gets_the_databases_that_it_sees_on_the_redis_port() {
    let (redis, cluster) = (Server::start_redis("").await, guarded().await);
    call::<()>(&mut connect(redis.address), "SET a 0; SELECT 1; SET a 1; SELECT 2; SET a 2");
    let (_, key) = made(&admin(&cluster), json!({"scopes": ["read", "write"], "namespaces": ["shop", "blog"]})).await;
    let url = format!("redis://{}", redis.address);
    migrate(&cluster, &url, 1, &["CACHE_API_KEY"]);
    migrate_with(&cluster, &[("CACHE_API_KEY", &key)], &url, 1, &["Copied 2 keys.", "no database 2"]);
    let mut target = port(&cluster);
    assert_eq!(call::<u32>(&mut target, &format!("AUTH {key}; GET a")), 0);
    assert_eq!(call::<u32>(&mut target, "SELECT 1; GET a"), 1);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_rate_slows_the_copy_down() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    fill(&mut connect(redis.address), 100);
    let start = Instant::now();
    migrate(&cluster, &format!("redis://{} --rate 40", redis.address), 0, &["Copied 100 keys."]);
    assert!(start.elapsed() >= Duration::from_secs(2), "{:?}", start.elapsed());
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_copy_outlasts_the_loss_of_a_node() {
    let (redis, mut cluster) = (Server::start_redis("").await, Cluster::start_for_faults().await);
    fill(&mut connect(redis.address), 1_000);
    let arguments = ["migrate", &format!("redis://{}", redis.address), "--rate", "250", "--url", cluster.api().base()]
        .map(String::from);
    let (mut copy, mut target) = (Process::start("migrate", redis.folder.path(), &arguments), port(&cluster));
    wait::until("the first keys", || ready((call::<u32>(&mut target, "DBSIZE") > 0).then_some(()))).await;
    let dead = cluster.id(1);
    cluster.nodes[1].kill();
    assert_eq!(copy.wait().code(), Some(0), "{}", copy.printed());
    // The migration may have finished before all of the dead node's ranges have failed over.
    let has_failed_over = async || {
        let nodes = cluster.api().get("/api/cluster").await.json()["nodes"].take();
        nodes.as_array()?.iter().any(|node| node["id"] == dead.0 && node["primary_ranges"] == 0).then_some(())
    };
    wait::until("the dead node's ranges to fail over", has_failed_over).await;
    assert_eq!(assert_same(&[redis.address], cluster.redis_addresses()[0], 0), 1_000);
}

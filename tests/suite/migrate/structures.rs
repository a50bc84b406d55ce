//! Structures that are in use while they are copied, and structures whose members differ much in size.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use redis::{Connection, cmd};
use ringhold_harness::{
    redis_library::{call, connect},
    server::Server,
};

use super::{migrate, one_node, port, relay};

fn push(redis: &mut Connection, key: &str, elements: impl Iterator<Item = String>) {
    cmd("RPUSH").arg(key).arg(elements.collect::<Vec<_>>()).exec(redis).expect("Redis stores them");
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_list_in_use_arrives_as_it_was_at_one_moment_or_is_named() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    let (mut source, mut target) = (connect(redis.address), port(&cluster));
    let numbers = || (0..2_500).map(|number| number.to_string());
    for key in ["history", "capped", "log"] {
        push(&mut source, key, numbers());
    }
    // This list consists of long runs of equal elements, so `migrate` cannot tell from comparing pages that a push has
    // shifted it during the copy.
    push(&mut source, "runs", (0..2_500).map(|number| (number / 1_250).to_string()));
    push(&mut source, "huge", (0..100).map(|number| format!("{number}{}", "x".repeat(100_000))));
    let mut has_shifted_runs = false;
    let url = relay::start(redis.address, move |command, _| match command.split(' ').take(2).collect::<Vec<_>>()[..] {
        ["LRANGE", key @ ("history" | "huge")] => call(&mut source, &format!("LPUSH {key} new")),
        ["LRANGE", "capped"] => call(&mut source, "LPOP capped; RPUSH capped new"),
        ["LRANGE", "log"] => call(&mut source, "RPUSH log new"),
        ["LRANGE", "runs"] if !std::mem::replace(&mut has_shifted_runs, true) => call(&mut source, "LPUSH runs 0"),
        _ => {}
    });
    migrate(&cluster, &url, 1, &["Copied 4 keys.", "kept changing", "\"huge\" in database 0"]);
    let mut old_elements = |key: &str| {
        let elements: Vec<String> = call(&mut target, &format!("LRANGE {key} 0 -1"));
        elements.into_iter().filter(|element| element != "new").collect::<Vec<_>>()
    };
    for key in ["history", "log"] {
        assert!(old_elements(key).into_iter().eq(numbers()), "{key}");
    }
    let capped = old_elements("capped");
    assert!(capped.len() > 2_400 && numbers().collect::<Vec<_>>().ends_with(&capped));
    assert_eq!(old_elements("runs").iter().filter(|element| *element == "1").count(), 1_250);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_key_that_changes_its_type_is_read_again() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    let mut source = connect(redis.address);
    call::<()>(&mut source, "SET k text");
    let url = relay::start(redis.address, move |command, _| {
        if command == "STRLEN k" {
            call::<()>(&mut source, "DEL k; SADD k member");
        }
    });
    migrate(&cluster, &url, 0, &["Copied 1 key."]);
    assert_eq!(call::<Vec<String>>(&mut port(&cluster), "SMEMBERS k"), ["member"]);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn large_members_behind_small_ones_are_read_in_small_replies() {
    let (redis, cluster) = (Server::start_redis("").await, one_node().await);
    let mut source = connect(redis.address);
    let members = || (0..560).map(|number| format!("{number}{}", "x".repeat(if number < 500 { 100 } else { 100_000 })));
    push(&mut source, "list", members());
    cmd("ZADD").arg("ranks").arg((0..).zip(members()).collect::<Vec<(u32, _)>>()).exec(&mut source).expect("stored");
    let largest = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&largest);
    let url = relay::start(redis.address, move |_, reply| {
        seen.fetch_max(reply.len(), Ordering::Relaxed);
    });
    migrate(&cluster, &format!("{url} --dry-run"), 0, &["Would copy 2 keys."]);
    let largest = largest.load(Ordering::Relaxed);
    assert!(largest < 4 << 20, "a reply had {largest} bytes");
}

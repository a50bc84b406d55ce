//! Tests the console in a real browser, against three nodes. The checks are the scripts in `tests/console`.

use std::process::Command;

use ringhold_harness::fleet::Fleet;

use crate::outside::memcached;

const KEY: &str = "the-first-key-of-the-console";

#[tokio::test]
#[cfg_attr(not(all(has_chromium, has_memcached)), ignore = "chromium or memcached is not installed")]
async fn people_can_look_find_change_and_delete_in_their_browser() {
    let (_memcached, url) = memcached();
    let mut fleet = Fleet::prepare(3).with_flags(&["--cache-write-store", "memcached", "--memcached-url", &url]);
    fleet.start_nodes(&[0, 1, 2]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    let guarded = fleet.add_router(&[], &[("CACHE_AUTH_ENABLED", "true"), ("CACHE_API_KEY", KEY)]).await;
    let without = fleet.add_router(&[], &[("CACHE_CONSOLE_ENABLED", "false")]).await;
    let leader = fleet.leader().await;
    let [victim, second_victim] = [1, 2].map(|after| fleet.process((leader + after) % 3).id().to_string());
    let [open, guarded, without] = [0, guarded, without].map(|router| fleet.routers()[router].url.clone());
    run("checks", vec![open, guarded, KEY.into(), without, victim, second_victim]).await;
}

#[tokio::test]
#[ignore = "needs both processors for half a minute: cargo test-slow --test process -- --ignored a_million_keys"]
async fn a_million_keys_are_browsed_while_others_are_served() {
    let limits = ["--cache-max-items", "0", "--cache-max-memory", "0", "--cache-default-ttl", "0"];
    let mut fleet = Fleet::prepare(3).with_flags(&limits);
    fleet.start_nodes(&[0, 1, 2]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    run("million", vec![fleet.routers()[0].url.clone()]).await;
}

/// Runs a Python script from `tests/console` and asserts that it succeeds.
async fn run(script: &str, arguments: Vec<String>) {
    let script = format!("{}/tests/console/{script}.py", env!("CARGO_MANIFEST_DIR"));
    let running = move || Command::new("python3").arg(script).args(arguments).output();
    let output = tokio::task::spawn_blocking(running).await.expect("it runs").expect("python3 is installed");
    let told = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    println!("{}", told[0]);
    assert!(output.status.success(), "{}", told[1]);
}

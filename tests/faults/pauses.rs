//! Processes that are paused and resumed: they return no stale values, and no data is dropped while a live node still
//! has it.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use ringhold_harness::{
    client::Api,
    direct,
    oracle::{options::Options, probe::Probed, stats::Class},
    proxy::rule::{Party, Rule},
    redis_library::connect_async,
    wait,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::ground::{Ground, Plan, is_long, options, sized, while_nothing_happens};

/// How often each key is read directly from the resumed node.
const PASSES: usize = 20;

#[tokio::test]
async fn a_primary_that_stood_still_returns_nothing_stale_when_it_is_read_directly() {
    let ground = Ground::start(Plan { nodes: 3, routers: 2, replicas: 2, proxies: false }).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let pauses: &[u64] = if is_long() { &[1, 3, 30] } else { &[1, 3] };
    for seconds in pauses {
        let (state, _, victim, keys) = ground.follower_with_keys(&load).await;
        let direct = ground.direct(victim);
        assert_eq!(load.probe(&direct, &state, keys[0], false).await, Probed::Served, "the primary serves its keys");

        ground.fleet.process(victim).stall();
        load.requests_of(Duration::from_secs(*seconds)).await;
        // These reads queue up in the paused node's socket, so it handles them first. More reads follow while it learns
        // of the new state.
        let waiting = async {
            let asked = keys.iter().flat_map(|key| [false, true].map(|any_copy| (key, any_copy)));
            join_all(asked.map(|(key, any_copy)| load.probe(&direct, &state, *key, any_copy))).await
        };
        let resume = async {
            ground.fleet.process(victim).signal(Signal::CONT);
            let mut answers = Vec::new();
            for pass in 0..PASSES {
                for key in &keys {
                    answers.push(load.probe(&direct, &state, *key, pass % 2 == 0).await);
                }
            }
            answers
        };
        let (first, later) = tokio::join!(waiting, resume);
        let served = |answers: &[Probed]| answers.iter().filter(|response| **response == Probed::Served).count();
        println!(
            "paused {seconds} s, then read directly: {} of {} waiting reads and {} of {} later ones were served, the others refused",
            served(&first),
            first.len(),
            served(&later),
            later.len()
        );
        ground.wait_full().await;
        load.read_back().await;
    }
    load.stop().await;
    load.read_back().await;
    println!("a primary stood still:\n{}", load.report());
    let report = load.report();
    report.assert_consistent();
    report.assert_no_read_failed();
    assert_eq!(ground.fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn nobody_died_so_every_key_of_a_sole_holder_that_stood_still_is_there() {
    let ground = Ground::start(Plan { nodes: 3, routers: 1, replicas: 1, proxies: false }).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let leader = ground.leader().await;
    for (what, victim, millis) in [
        ("a follower, the only holder of its ranges", (leader + 1) % 3, 5_000),
        ("the leader", leader, 1_100),
        ("the leader, whoever it is now", usize::MAX, 5_000),
    ] {
        let victim = if victim == usize::MAX { ground.leader().await } else { victim };
        ground.fleet.process(victim).stall();
        load.requests_of(Duration::from_millis(millis)).await;
        ground.fleet.process(victim).signal(Signal::CONT);
        let resumed = Instant::now();
        ground.wait_full().await;
        println!(
            "{what} stood still for {millis} ms; all served {} ms after it went on",
            resumed.elapsed().as_millis()
        );
        load.read_back().await;
    }
    load.stop().await;
    load.read_back().await;
    println!("sole holders stood still:\n{}", load.report());
    load.report().assert_consistent();
    let cluster = ground.cluster().await.expect("an answer");
    assert_eq!(cluster["ranges"]["resets"], 0, "{cluster}");
}

#[tokio::test]
async fn with_one_of_two_copies_killed_the_other_may_stand_still() {
    let mut ground = Ground::start(Plan { nodes: 3, routers: 1, replicas: 2, proxies: false }).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let leader = ground.leader().await;
    let [dead, paused] = [(leader + 1) % 3, (leader + 2) % 3];
    ground.fleet.kill(&[dead]);
    ground.wait_taken_over(&[dead]).await;
    ground.fleet.process(paused).stall();
    load.requests_of(Duration::from_secs(5)).await;
    ground.fleet.process(paused).signal(Signal::CONT);
    ground.wait_taken_over(&[dead]).await;
    load.read_back().await;
    ground.restart(dead).await;
    load.stop().await;
    load.read_back().await;
    println!("one killed, another one stood still:\n{}", load.report());
    load.report().assert_consistent();
    let cluster = ground.cluster().await.expect("an answer");
    assert_eq!(cluster["ranges"]["resets"], 0, "{cluster}");
}

/// One of a range's two replicas is paused, the other is killed, and the paused one resumes. The resumed node must
/// serve the ranges that got no writes during its pause. It must not serve its outdated data of the other ranges (rule
/// L9).
#[tokio::test]
async fn a_paused_node_keeps_its_unchanged_ranges() {
    let mut ground = Ground::start(Plan { nodes: 3, routers: 1, replicas: 2, proxies: false }).await;
    // Lower `reset_after_s`, so that the test waits less for the lost ranges to be reset. It must stay longer than the
    // pause, or the paused node's intact ranges would be reset too.
    ground.settings(&json!({"reset_after_s": 6})).await;
    let (api, state) = (ground.fleet.api(), ground.state().await);
    let (shared, [paused, dead]) = ground.range_of_two_followers(&state).await;
    let keys: Vec<String> = (0..1_000).map(|n| format!("key-{n}")).collect();
    let is_changed = |key: &str| direct::placement(&state).range_of(key) % 4 == shared % 4;
    write(&api, 1, keys.iter()).await;
    ground.wait_commits_known(keys.clone()).await;
    ground.fleet.process(paused).stall();
    let goes_on_at = Instant::now() + Duration::from_secs(sized(4, 5));
    ground.wait_taken_over(&[paused]).await;
    write(&api, 2, keys.iter().filter(|key| is_changed(key))).await;
    ground.fleet.kill(&[dead]);
    tokio::time::sleep_until(goes_on_at.into()).await;
    ground.fleet.process(paused).signal(Signal::CONT);

    let read = wait::until("every key to be read", async || {
        let response = api.post("/api/cache/get-batch", &json!(keys)).await;
        (response.status == 200 && response.json()["failed_count"] == 0).then(|| response.json())
    })
    .await;
    let rows = read["results"].as_array().expect("a list").iter();
    let values = rows.map(|row| row["result"]["cache_item"]["value"].as_u64());
    let (mut kept, mut lost) = (0, 0);
    for (key, value) in keys.iter().zip(values) {
        match (is_changed(key), value) {
            (false, Some(1)) | (true, Some(2)) => kept += 1,
            (true, None) => lost += 1,
            (_, found) => panic!("{key}: {found:?}"),
        }
    }
    println!("one stood still, another was killed: {kept} keys are there, {lost} that were changed meanwhile are not");
    assert!(lost > 0, "some were changed where these two alone had them");
    ground.restart(dead).await;
}

/// The other nodes report their items at once, and take the paused node's ranges over while the router still waits.
#[tokio::test]
async fn a_count_that_spans_a_failover_is_exact_or_marked_as_partial() {
    const ITEMS: usize = 300;
    let ground = Ground::start(Plan { nodes: 3, routers: 1, replicas: 2, proxies: false }).await;
    let (api, mut redis) = (ground.fleet.api(), connect_async(ground.fleet.routers()[0].redis(), 0).await);
    let keys: Vec<String> = (0..ITEMS).map(|n| format!("key-{n}")).collect();
    write(&api, 1, keys.iter()).await;
    let mut size = async || redis::cmd("DBSIZE").query_async::<usize>(&mut redis).await;
    let paused = (ground.leader().await + 1) % 3;
    ground.fleet.process(paused).stall();

    let (counted, stats, namespaces) = tokio::join!(size(), api.get("/api/cache/stats"), api.get("/api/namespaces"));
    match counted {
        Ok(count) => assert_eq!(count, ITEMS),
        Err(error) => assert_eq!(error.code(), Some("LOADING"), "{error}"),
    }
    for (body, path) in [(stats.ok(), "/statistics/total_items"), (namespaces.ok(), "/namespaces/0/total_items")] {
        let has_all_ranges = body["coverage"]["ranges"] == body["coverage"]["ranges_total"];
        assert_eq!(has_all_ranges, body.pointer(path).expect("a count") == ITEMS, "{body}");
    }
    ground.wait_taken_over(&[paused]).await;
    assert_eq!(size().await.expect("every range has a primary that responds"), ITEMS);
    ground.fleet.process(paused).signal(Signal::CONT);
}

async fn write<'a>(api: &Api, value: u32, keys: impl Iterator<Item = &'a String>) {
    let items: Vec<Value> = keys.map(|key| json!({"key": key, "value": value})).collect();
    let response = api.post("/api/cache/set-batch", &json!(items)).await.ok();
    assert_eq!(response["failed_count"], 0, "{response}");
}

/// Tests the race between a lease renewal and a removal: the paused node resumes at about the time when its removal is
/// committed over slow links, and in some rounds the leader changes too.
#[tokio::test]
async fn a_node_that_goes_on_while_its_removal_is_committed_returns_nothing_stale() {
    let ground = Ground::start(Plan { nodes: 3, routers: 1, replicas: 2, proxies: true }).await;
    // The load uses few keys, so that the keys that are read directly have just changed.
    let mut load = ground.load(Options { registers: 500, hot: 200, ..options() }).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let offsets: &[u64] = if is_long() {
        &[1_200, 1_300, 1_400, 1_500, 1_600, 1_700, 1_800, 2_000, 2_300]
    } else {
        &[1_400, 1_550, 1_700]
    };
    for (round, millis) in offsets.iter().enumerate() {
        let (state, leader, victim, keys) = ground.follower_with_keys(&load).await;
        let direct = ground.direct(victim);
        load.probe(&direct, &state, keys[0], true).await;
        // The delay is below the shortest election timeout, so it does not cause an election on its own.
        let slow = Rule::Delay { by: Duration::from_millis(80), jitter: Duration::from_millis(40) };
        for other in (0..3).filter(|other| *other != leader) {
            ground.fleet.network().set_both(Party::Node(leader), Party::Node(other), slow);
        }
        ground.fleet.process(victim).stall();
        load.requests_of(Duration::from_millis(*millis)).await;
        let changes_leader = round % 2 == 1;
        if changes_leader {
            ground.fleet.process(leader).stall();
        }
        ground.fleet.process(victim).signal(Signal::CONT);
        let mut served = 0;
        for pass in 0..PASSES {
            let asked = keys.iter().map(|key| load.probe(&direct, &state, *key, pass % 2 == 0));
            served += join_all(asked).await.iter().filter(|response| **response == Probed::Served).count();
        }
        if changes_leader {
            ground.fleet.process(leader).signal(Signal::CONT);
        }
        ground.fleet.network().heal();
        println!(
            "went on after {millis} ms{}: {served} of {} direct reads were served",
            if changes_leader { ", as the leader stood still" } else { "" },
            PASSES * keys.len()
        );
        ground.wait_full().await;
    }
    load.requests_of(while_nothing_happens()).await;
    load.stop().await;
    load.read_back().await;
    println!("the renewal race:\n{}", load.report());
    load.report().assert_consistent();
}

#[tokio::test]
async fn a_leader_that_stands_still_costs_no_read_and_no_acknowledged_write() {
    let ground = Ground::start(Plan { nodes: 3, routers: 2, replicas: 2, proxies: false }).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    for millis in [1_100, sized(2_500, 5_000)] {
        let leader = ground.leader().await;
        load.restart_gaps();
        ground.fleet.process(leader).stall();
        load.requests_of(Duration::from_millis(millis)).await;
        ground.fleet.process(leader).signal(Signal::CONT);
        wait::until("the cluster to have all copies", async || {
            ground.wait_full().await;
            Some(())
        })
        .await;
        let report = load.report();
        println!(
            "the leader stood still for {millis} ms: longest gap for fresh reads {} ms, for writes {} ms",
            report.gap(Class::Fresh).as_millis(),
            report.gap(Class::Write).as_millis()
        );
    }
    load.stop().await;
    load.read_back().await;
    println!("a leader stood still:\n{}", load.report());
    let report = load.report();
    report.assert_consistent();
    report.assert_no_read_failed();
}

/// A node reports that it cannot reach the paused node, and then crashes. Its report stays valid until its lease ends,
/// although the paused node has resumed by then.
#[tokio::test]
async fn a_pause_that_ends_just_after_a_crash_loses_no_idle_key() {
    let mut ground = Ground::start(Plan { nodes: 5, routers: 1, replicas: 2, proxies: false }).await;
    let state = ground.state().await;
    // Pick two nodes that share a range. In an idle cluster, a node notices that the paused node is unreachable only
    // when it takes over one of that node's ranges and calls it.
    let (_, [paused, killed]) = ground.range_of_two_followers(&state).await;
    let report = format!("\"node.id\":{}", ground.id_in(&state, paused).0);
    let load = ground.load(options()).await;
    ground.wait_commits_known(load.register_names()).await;
    ground.fleet.process(paused).stall();
    wait::until("the second node to report the first", async || {
        let log = ground.fleet.process(killed).logged();
        log.lines().any(|line| line.contains("was not reached") && line.contains(&report)).then_some(())
    })
    .await;
    // Commit an unrelated settings change as a way to wait until the report about the unreachable node has reached the
    // leader.
    ground.settings(&json!({"rehome_after_s": 61})).await;
    ground.fleet.kill(&[killed]);
    ground.fleet.process(paused).signal(Signal::CONT);
    ground.wait_taken_over(&[killed]).await;
    ground.restart(killed).await;
    load.read_back().await;
    assert_eq!(ground.cluster().await.expect("an answer")["ranges"]["resets"], 0);
    load.report().assert_consistent();
}

#[tokio::test]
async fn a_router_that_has_not_heard_from_the_cluster_does_not_take_it_for_an_old_release() {
    let mut ground = Ground::start(Plan { nodes: 3, routers: 1, replicas: 2, proxies: false }).await;
    let stale = |key: &str| json!({"key": key, "value": 1, "ttl": 1, "stale_ttl": 600});
    let first = ground.fleet.api();
    let has_expired = async |key: &str| first.value(key).await.is_none().then_some(());
    first.post("/api/cache/set", &stale("old")).await.ok();
    wait::until("the item to go stale", async || has_expired("old").await).await;
    (0..3).for_each(|node| ground.fleet.process(node).stall());
    let number = ground.fleet.add_router(&[], &[("CACHE_REQUEST_TIMEOUT_MS", "30000")]).await;
    let (api, item) = (ground.fleet.api_of(number), stale("new"));
    let resume = async {
        // Two calls to `/livez` serve as a short delay, so that the test's three concurrent requests reach the router
        // while the nodes are still paused.
        api.get("/livez").await.ok();
        api.get("/livez").await.ok();
        (0..3).for_each(|node| ground.fleet.process(node).signal(Signal::CONT));
    };
    let (leased, read, stored, ()) = tokio::join!(
        api.get("/api/cache/get/absent?lease=5"),
        api.get("/api/cache/get/old?stale=true"),
        api.post("/api/cache/set", &item),
        resume
    );
    assert!(leased.ok()["token"].is_string(), "{}", leased.text);
    assert_eq!(read.ok()["found"], true);
    stored.ok();
    wait::until("the new item to go stale", async || has_expired("new").await).await;
    assert_eq!(first.get("/api/cache/get/new?stale=true").await.ok()["found"], true, "stale_ttl was dropped");
}

/// The paused node stays a replica of the ranges that get no writes. An invalidation covers every backend, but must not
/// wait for that node to confirm it for disk backends that were never used.
#[tokio::test]
async fn invalidation_by_tag_works_while_a_node_is_paused() {
    let ground = Ground::start(Plan { nodes: 3, routers: 1, replicas: 2, proxies: false }).await;
    let (api, paused) = (ground.fleet.api(), (ground.leader().await + 1) % 3);
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "metadata": {"tags": ["t"]}})).await.ok();
    ground.fleet.process(paused).stall();
    ground.wait_taken_over(&[paused]).await;
    let response = api.post("/api/cache/invalidate", &json!({"tags": ["t"]})).await;
    ground.fleet.process(paused).signal(Signal::CONT);
    assert_eq!(response.ok()["deleted_count"], 1);
}

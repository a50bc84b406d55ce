//! Reads in the router's own zone (`read_from=nearest`), and the notes in which replicas tell each other about reads.

use ringhold_harness::{client::Api, resp::Client, wait};
use serde_json::json;

use crate::ground::{Ground, Plan, options, while_nothing_happens};

const ZONES: [&str; 3] = ["a", "b", "c"];

/// Starts one node in each zone, which has a replica of every range, and routers in the first two zones.
async fn start() -> Ground {
    let plan = Plan { nodes: 3, routers: 1, replicas: 3, proxies: false };
    let mut ground = Ground::start_prepared(plan, &["--cache-max-items", "0"], |fleet| {
        for (member, zone) in fleet.members.iter_mut().zip(ZONES) {
            member.environment = vec![("RINGHOLD_ZONE".to_owned(), zone.to_owned())];
        }
    })
    .await;
    let flags = ["--cache-access-log-enabled", "false", "--workers", "1"];
    ground.fleet.start_router_with(&flags, &[("RINGHOLD_ZONE", "a"), ("RINGHOLD_REDIS_PORT", "0")]).await;
    ground.fleet.add_router(&flags, &[("RINGHOLD_ZONE", "b")]).await;
    ground.wait_settled().await;
    let changed = ground.fleet.api().patch("/api/cache/config", &json!({"read_from": "nearest"})).await.ok();
    assert_eq!(changed["read_from"], "nearest");
    ground
}

/// Returns the router's counts of local and remote reads.
async fn reads(api: &Api) -> [u64; 2] {
    let metrics = api.get("/metrics").await.text;
    ["local", "remote"].map(|kind| {
        let name = format!("ringhold_router_{kind}_reads_total ");
        metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).expect("the metric exists")
    })
}

/// Returns the access count that the key's primary reports, without reading the key.
async fn access_count(api: &Api, key: &str) -> Option<u64> {
    let listing = api.get(&format!("/api/cache/keys?pattern={key}")).await;
    (listing.status == 200).then(|| listing.json()["keys"][0]["access_count"].as_u64())?
}

#[tokio::test]
async fn only_plain_reads_of_a_namespace_that_opts_in_stay_in_the_zone() {
    let ground = start().await;
    let (api, key) = (ground.fleet.api(), ground.fleet.keys_by_owner(1).await.remove(1).remove(0));
    api.set(&key, json!(1)).await;
    ground.wait_commits_known([key.clone()]).await;
    let mut redis = Client::connect(ground.fleet.routers()[0].redis()).await;
    let script = format!("EVAL return(redis.call('GET',KEYS[1])) 1 {key}");
    let cases = [
        (format!("GET {key}"), true),
        (format!("MGET {key} {key}"), true),
        (format!("WATCH {key}\nUNWATCH"), false),
        (format!("MULTI\nGET {key}\nEXEC"), false),
        (script, false),
    ];
    for (commands, is_local) in cases {
        let before = reads(&api).await;
        let replies = redis.pipeline(&commands).await;
        assert!(!replies.iter().any(|reply| reply.starts_with('-')), "{replies:?}");
        assert_eq!(reads(&api).await[0] > before[0], is_local, "{commands}");
    }
    let before = reads(&api).await;
    assert_eq!(api.strict_value(&key).await, Some(json!(1)));
    assert_eq!(reads(&api).await, [before[0], before[1] + 1]);
    assert_eq!(redis.pipeline(&format!("SET {key} 2\nGET {key}")).await, ["OK", "2"]);

    let other = api.in_namespace("other");
    other.set("k", json!(1)).await;
    assert_eq!(other.get("/api/cache/config").await.ok()["read_from"], "primary");
    api.patch("/api/cache/config", &json!({"read_from": "closest"})).await.validation_errors();
}

#[tokio::test]
async fn reads_count_at_every_replica_wherever_they_are_served() {
    let mut ground = start().await;
    let (api, keys) = (ground.fleet.api(), ground.fleet.keys_by_owner(2).await.remove(1));
    let (near, strict) = (&keys[0], &keys[1]);
    for key in [near, strict] {
        api.set(key, json!(1)).await;
    }
    ground.wait_commits_known([near.clone(), strict.clone()]).await;
    let (state, nodes) = (ground.state().await, [0, 1, 2].map(|number| ground.direct(number)));
    // Notes about reads are sent in the background and may be dropped, so keep reading until every replica has heard.
    wait::until("every replica to know the reads", async || {
        api.value(near).await;
        api.strict_value(strict).await;
        for node in &nodes {
            for key in [near, strict] {
                node.access_count(&state, key).await.filter(|count| *count >= 16)?;
            }
        }
        Some(())
    })
    .await;
    ground.fleet.kill(&[1]);
    ground.wait_taken_over(&[1]).await;
    for key in [near, strict] {
        let count = wait::until("the new primary to list the key", async || access_count(&api, key).await).await;
        assert!(count >= 16, "{key} has {count} reads");
    }
}

#[tokio::test]
async fn nearest_reads_are_never_stale_while_zones_fail() {
    let mut ground = start().await;
    let mut load = ground.load(options()).await;
    load.start();
    for victim in [0, 2] {
        load.requests_of(while_nothing_happens()).await;
        ground.fleet.kill(&[victim]);
        ground.wait_taken_over(&[victim]).await;
        load.requests_of(while_nothing_happens()).await;
        ground.restart(victim).await;
        ground.wait_settled().await;
    }
    load.stop().await;
    load.read_back().await;
    let [local, remote] = reads(&ground.fleet.api_of(1)).await;
    println!("{local} local and {remote} remote reads in the zone that stayed up:\n{}", load.report());
    load.report().assert_consistent();
    load.report().assert_no_read_failed();
    assert!(local > 9 * remote, "{local} local and {remote} remote reads");
}

/// The primary hears of a replica's miss only after the client has stored the item, and must not take it for a hit.
#[tokio::test]
async fn the_adviser_counts_the_hits_and_misses_of_other_replicas() {
    const KEYS: usize = 900;
    let ground = start().await;
    let api = ground.fleet.api();
    api.patch("/api/cache/config", &json!({"max_items": 600})).await.ok();
    let advice = async || api.get("/api/cache/analytics/advice").await.ok();
    // This request also makes every node start to sample under the new limit.
    assert_eq!(advice().await["reads"], 0);
    let mut redis = Client::connect(ground.fleet.routers()[0].redis()).await;
    let mut hits = 0;
    for key in (0..5).flat_map(|_| 0..KEYS) {
        match redis.call(&format!("GET k{key}")).await.as_str() {
            "v" => hits += 1,
            _ => assert_eq!(redis.call(&format!("SET k{key} v")).await, "OK"),
        }
    }
    assert!(reads(&api).await[0] > 4_000, "the router read in its own zone");
    let is_complete = |advice: &serde_json::Value| advice["reads"].as_u64() > Some(4_200);
    let advice = wait::until("the replicas' notes", || async { Some(advice().await).filter(is_complete) }).await;
    let hit_rate = |size: usize| advice["sizes"][size]["hit_rate"].as_f64().expect("a number");
    assert!((hit_rate(2) - f64::from(hits) / 45.0).abs() < 3.0 && hit_rate(2) < 30.0, "{hits} hits: {advice}");
    assert!((hit_rate(3) - 80.0).abs() < 4.0, "only the first round would miss with twice the items: {advice}");
}

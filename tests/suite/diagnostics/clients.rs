//! `top`, the traffic in `INFO`, and the listing and closing of connections.

use ringhold_harness::{resp::CLOSED, wait::until};
use serde_json::json;

use super::{TwoRouters, columns};

#[tokio::test]
async fn top_finds_the_caller_that_sends_the_most_and_hides_its_name_from_tenants() {
    let site = TwoRouters::start(1).await;
    let mut heavy = site.application("heavy", json!({})).await;
    let (neighbour, stranger) = (
        site.application("neighbour", json!({})).await,
        site.application("stranger", json!({"namespaces": ["x"]})).await,
    );
    let load = format!("SET k {}\nGET small\nINCR k", "x".repeat(200_000));
    // Rates fade within seconds, so each look follows new load.
    let mut top_after_load = async |api: &ringhold_harness::client::Api, query: &str, fields: &[&str]| {
        heavy.redis.pipeline(&load).await;
        let mut rows = api.get(&format!("/api/top?limit=2&{query}")).await.ok()["rows"].take();
        // The probes that waited for the routers to start count as errors too.
        rows.as_array_mut().unwrap().retain(|row| row["command"] != "GET /readyz");
        columns(&rows, fields)[0].take()
    };
    let all = ["caller", "namespace", "command"];
    assert_eq!(top_after_load(&site.admin, "sort=bytes", &all).await, json!([heavy.name, "default", "set"]));
    assert_eq!(top_after_load(&site.admin, "sort=errors&by=command", &all).await, json!([null, null, "incr"]));
    assert_eq!(top_after_load(&neighbour.api, "sort=bytes", &all).await, json!([null, "default", "set"]));
    assert_eq!(top_after_load(&stranger.api, "sort=bytes", &all[..2]).await, json!([stranger.name, null]));
}

#[tokio::test]
async fn info_counts_the_commands_errors_and_bytes_of_all_routers() {
    let site = TwoRouters::start(1).await;
    let (mut job, mut other) = (site.application("job", json!({})).await, site.application("other", json!({})).await);
    job.redis.pipeline(&format!("SET k {}\nGET k\nGET k\nHGET k f", "x".repeat(100_000))).await;
    let info = site.admin_redis().await.call("INFO everything").await;
    let field = |name: &str| info.split_once(name).unwrap_or_else(|| panic!("{name} in {info}")).1;
    let number =
        |name: &str| field(name).split(|letter: char| !letter.is_ascii_digit()).next().unwrap().parse::<u64>().unwrap();
    assert_eq!(
        [number("cmdstat_get:calls="), number("cmdstat_hget:calls="), number("errorstat_WRONGTYPE:count=")],
        [2, 1, 1]
    );
    assert!(number("total_net_input_bytes:") > 100_000 && number("total_net_output_bytes:") > 200_000);
    // The CPU time comes from /proc.
    #[cfg(target_os = "linux")]
    assert!(!field("used_cpu_user:").starts_with("0.000000"));
    let foreign = other.redis.call("INFO commandstats errorstats").await;
    assert!(
        foreign.contains("cmdstat_auth") && !foreign.contains("cmdstat_get") && !foreign.contains("WRONGTYPE"),
        "{foreign}"
    );
    assert!(!job.redis.call("INFO").await.contains("cmdstat"));
}

#[tokio::test]
async fn an_administrator_closes_idle_blocked_and_subscribed_clients_of_another_router() {
    let site = TwoRouters::start(1).await;
    let mut admin = site.admin_redis().await;
    let mut bystander = site.application("bystander", json!({})).await;
    for (name, command) in [("idle", "PING"), ("blocked", "PING\nBLPOP queue 0"), ("subscribed", "SUBSCRIBE news")] {
        let mut job = site.application(name, json!({})).await;
        job.redis.send(command).await;
        job.redis.reply().await;
        let word = job.name.replace(' ', "_");
        assert!(admin.call("CLIENT LIST").await.contains(&format!("user={word}")));
        assert!(!bystander.redis.call("CLIENT LIST").await.contains(&word));
        assert!(bystander.redis.call(&format!("CLIENT KILL USER {name}")).await.contains("NOPERM"));
        assert_eq!(admin.call(&format!("CLIENT KILL USER {name}")).await, "1");
        assert_eq!(job.redis.reply().await, CLOSED, "{name}");
    }
    assert_eq!(bystander.redis.pipeline("RPUSH queue 1\nLLEN queue").await[0], "1");
    assert!(admin.call("CLIENT KILL 127.0.0.1:1").await.contains("No such client"));
    let id = admin.call("CLIENT ID").await;
    assert_eq!(admin.pipeline(&format!("CLIENT KILL ID {id}\nCLIENT KILL ID {id} SKIPME no")).await, ["0", "1"]);
    assert_eq!(admin.reply().await, CLOSED);
}

#[tokio::test]
async fn connections_of_both_protocols_are_listed_and_closed_over_rest() {
    let site = TwoRouters::start(1).await;
    let mut job = site.application("job", json!({})).await;
    job.redis.call(&format!("SET k {}", "x".repeat(10_000))).await;
    let mut stream = job.api.request(reqwest::Method::GET, "/api/cache/events").send().await.unwrap();
    let listed = site.admin.get("/api/clients?caller=job").await.ok();
    let expected = json!([["redis", "set"], ["rest", "GET /api/cache/events"]]);
    assert_eq!(columns(&listed["clients"], &["protocol", "last_command"]), expected);
    assert_eq!(site.admin.post("/api/clients/close", &json!({"caller": job.name})).await.ok()["closed"], 2);
    assert_eq!(job.redis.reply().await, CLOSED);
    while let Ok(Some(_)) = stream.chunk().await {}
    site.admin.post("/api/clients/close", &json!({})).await.refused(422, "validation_error");
}

#[tokio::test]
async fn routers_stay_visible_when_a_node_dies() {
    let mut site = TwoRouters::start(3).await;
    let sees_both = async |admin: &ringhold_harness::client::Api| {
        until("both routers respond", async || {
            (columns(&admin.get("/api/routers").await.ok()["routers"], &["state"]) == json!([["serving"], ["serving"]]))
                .then_some(())
        })
        .await;
    };
    // Each router polls one of the nodes, so one of these deaths concerns the other router.
    for number in 0..3 {
        site.cluster.nodes[number].kill();
        sees_both(&site.admin).await;
        site.cluster.restart(number);
        site.cluster.wait_healthy().await;
    }
}

#[tokio::test]
async fn client_list_shows_flags_and_only_it_names_the_router() {
    let site = TwoRouters::start(1).await;
    let mut job = site.application("job", json!({})).await;
    let info = job.redis.call("CLIENT INFO").await;
    assert!(info.contains(" flags=N ") && !info.contains("router="), "{info}");
    let list = format!("CLIENT LIST ID {}", job.redis.call("CLIENT ID").await);
    let shows = async |flags: &str| {
        let line = until(&format!("the flags {flags}"), async || {
            Some(site.admin_redis().await.call(&list).await).filter(|line| line.contains(&format!(" flags={flags} ")))
        })
        .await;
        assert!(line.matches("flags=").count() == 1 && line.contains(" router="), "{line}");
    };
    for (commands, flags) in [
        ("SUBSCRIBE news", "P"),
        ("UNSUBSCRIBE", "N"),
        ("MULTI", "x"),
        ("DISCARD\nHELLO 3\nCLIENT TRACKING ON\nBLPOP queue 0", "bt"),
    ] {
        job.redis.send(commands).await;
        shows(flags).await;
    }
    site.admin_redis().await.call("RPUSH queue job").await;
    shows("t").await;
}

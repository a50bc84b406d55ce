//! Goes through every Redis command and every route, so that a new one cannot escape the accounts.

use ringhold_harness::{cluster::Cluster, resp::Client, wait};
use serde_json::json;

use super::{cluster, figures, tenant};
use crate::redis::login::Login;

const LARGE: usize = 200_000;
/// The memory that is reserved only once per connection, and so does not show in the figures of each request.
const SLACK: usize = 32 << 10;

/// Returns the turns that `team` has asked for, and the memory that it has reserved.
async fn charged(cluster: &Cluster) -> [usize; 2] {
    figures(cluster, ["turns_total", "reserved_bytes_total"]).await
}

async fn everything_is_released(cluster: &Cluster) {
    wait::until("the memory to be released", async || {
        (figures(cluster, ["memory_bytes"]).await[0] < LARGE).then_some(())
    })
    .await;
}

/// Returns each command's name, its minimum number of arguments, and whether it is flagged as a write.
async fn commands(client: &mut Client) -> Vec<(String, usize, bool)> {
    let mut commands = Vec::new();
    for name in client.call("COMMAND LIST").await.trim_matches(['[', ']']).split(' ') {
        let info = client.call(&format!("COMMAND INFO {name}")).await;
        let arity: i32 = info.split(' ').nth(1).and_then(|arity| arity.parse().ok()).expect("an arity");
        commands.push((name.to_owned(), arity.unsigned_abs() as usize - 1, info.contains("write")));
    }
    assert!(commands.len() > 150);
    commands
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn every_command_takes_a_turn_and_is_charged_for_its_arguments() {
    let cluster = cluster::<0>().await;
    let mut team = tenant(&cluster, "team").await;
    for (name, arguments, _) in commands(&mut team.redis).await {
        let mut client = Client::logged_in(&cluster, &team.key).await;
        client.call("PING").await;
        let before = charged(&cluster).await;
        client.call(&format!("{name} {}{}", "x".repeat(LARGE), " x".repeat(arguments.saturating_sub(1)))).await;
        let after = charged(&cluster).await;
        assert!(after[0] > before[0] && after[1] >= before[1] + LARGE, "{name}: {before:?} {after:?}");
    }
    everything_is_released(&cluster).await;
}

#[tokio::test]
async fn every_reading_command_is_charged_for_its_reply() {
    let cluster = cluster::<0>().await;
    let (mut team, large) = (tenant(&cluster, "team").await, "x".repeat(LARGE));
    let fill =
        format!("SET string {large}\nHSET hash 0 {large}\nSADD set {large}\nZADD sorted 0 {large}\nRPUSH list {large}");
    team.redis.pipeline(&fill).await;
    let mut large_replies = 0;
    for (name, arguments, _) in
        commands(&mut team.redis).await.into_iter().filter(|(_, arguments, is_write)| *arguments > 0 && !is_write)
    {
        if name.contains("subscribe") {
            continue;
        }
        let mut before = charged(&cluster).await;
        for key in ["string", "hash", "set", "sorted", "list"] {
            let words = [key, "0", "-1", "0", "0"];
            let reply = team.redis.call(&format!("{name} {}", words[..arguments].join(" "))).await;
            if reply.len() >= LARGE {
                let after = charged(&cluster).await;
                assert!(after[1] + SLACK >= before[1] + reply.len(), "{name} {key}: {before:?} {after:?}");
                (before, large_replies) = (after, large_replies + 1);
            }
        }
    }
    assert!(large_replies >= 15, "{large_replies}");
    everything_is_released(&cluster).await;
}

#[tokio::test]
async fn every_route_of_a_tenant_takes_a_turn_and_is_charged_for_its_body() {
    let cluster = cluster::<0>().await;
    let team = tenant(&cluster, "team").await;
    let (document, mut routes) = (team.api.get("/openapi.json").await.ok(), 0);
    for (path, methods) in document["paths"].as_object().unwrap().iter().filter(|(path, _)| path.starts_with("/api/")) {
        for (method, operation) in methods.as_object().unwrap() {
            let concrete = path
                .replace("{key}", "k")
                .replace("{namespace}", "team")
                .replace("{id}", "987")
                .replace("{source}", "file");
            let mut request = team.api.request(method.to_uppercase().parse().unwrap(), &concrete);
            let has_body = operation.get("requestBody").is_some();
            if has_body {
                request = request.json(&json!({"x": "x".repeat(2 * LARGE)}));
            }
            let before = charged(&cluster).await;
            let status = request.send().await.unwrap().status();
            let after = charged(&cluster).await;
            // Administration is refused to a tenant, and takes no turn.
            if status != 403 {
                assert!(after[0] > before[0], "{method} {path} takes no turn");
                assert!(!has_body || after[1] >= before[1] + LARGE, "{method} {path}: {status}, {before:?} {after:?}");
                routes += 1;
            }
        }
    }
    assert!(routes > 30, "{routes}");
    everything_is_released(&cluster).await;
}

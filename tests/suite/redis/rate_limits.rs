//! Each command of a pipeline counts as one request, and as one operation of its namespace.

use reqwest::Method;
use serde_json::json;

use super::client::Client;
use crate::access::{admin, guarded};

async fn served(client: &mut Client, count: usize) -> usize {
    let replies = client.pipeline(&"GET k\n".repeat(count)).await;
    replies.iter().filter(|reply| *reply == "v").count()
}

#[tokio::test]
async fn a_pipeline_gets_exactly_the_requests_that_are_left() {
    let cluster = guarded().await;
    Client::admin(&cluster).await.call("SET k v").await;
    for (limit, pipelines, expected) in [(20, [500, 1], [20, 0]), (100, [1, 100], [1, 99]), (100, [60, 60], [60, 40])] {
        let key = json!({"scopes": ["read"], "rate_limit_per_minute": limit});
        let mut client = Client::with_new_key(&cluster, key).await;
        assert_eq!([served(&mut client, pipelines[0]).await, served(&mut client, pipelines[1]).await], expected);
    }
}

#[tokio::test]
async fn a_pipeline_does_not_exceed_the_operations_quota_of_its_namespace() {
    let cluster = guarded().await;
    let mut client = Client::admin(&cluster).await;
    client.call("SET k v").await;
    let api = admin(&cluster);
    let quota = api.request(Method::PUT, "/api/namespaces/default/quota");
    api.send(quota.json(&json!({"max_operations_per_second": 5}))).await.ok();
    let start = std::time::Instant::now();
    let served = served(&mut client, 300).await;
    let windows = start.elapsed().as_secs() as usize + 1;
    assert!((5..=5 * windows).contains(&served), "{served} in {windows} windows");
}

#[tokio::test]
async fn an_exec_over_the_rate_limit_ends_its_transaction() {
    let cluster = guarded().await;
    Client::admin(&cluster).await;
    let mut client = Client::with_new_key(&cluster, json!({"scopes": ["write"], "rate_limit_per_minute": 1})).await;
    let replies = client.pipeline("MULTI\nSET k v\nEXEC\nSET k v").await;
    assert!(replies[2..].iter().all(|reply| reply.contains("may make 1 requests")), "{replies:?}");
}

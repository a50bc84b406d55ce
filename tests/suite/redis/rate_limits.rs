//! Each command of a pipeline counts as one request, and as one operation of its namespace.

use reqwest::Method;
use ringhold_harness::resp::Client;
use serde_json::json;

use super::login::Login;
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

#[tokio::test]
async fn a_rate_limit_admits_or_refuses_a_transaction_as_a_whole() {
    let cluster = guarded().await;
    let mut root = Client::admin(&cluster).await;
    // With MULTI and EXEC, the transaction is four requests.
    for limit in 1..=5 {
        let key = json!({"scopes": ["read", "write"], "rate_limit_per_minute": limit});
        let mut client = Client::with_new_key(&cluster, key).await;
        let replies = client.pipeline(&format!("MULTI\nINCR k{limit}\nEXPIRE k{limit} 600\nEXEC")).await;
        let is_admitted = limit >= 4;
        assert!(if is_admitted { replies[3] == "[1 1]" } else { replies[3].starts_with('-') }, "{limit}: {replies:?}");
        assert_eq!(root.call(&format!("EXISTS k{limit}")).await == "1", is_admitted, "{limit}");
    }
}

#[tokio::test]
async fn an_operations_quota_admits_or_refuses_a_transaction_as_a_whole() {
    let cluster = guarded().await;
    let mut client = Client::admin(&cluster).await;
    client.call("SET k 0").await;
    let api = admin(&cluster);
    let quota = api.request(Method::PUT, "/api/namespaces/default/quota");
    api.send(quota.json(&json!({"max_operations_per_second": 3}))).await.ok();
    // `APPEND` counts as two operations, which `EXEC` cannot know in advance. The quota must still admit or reject the
    // transaction as a whole.
    let transaction = "MULTI\nINCR k\nAPPEND log x\nEXEC";
    let mut admitted = 0;
    while admitted < 2 {
        let reply = client.pipeline(&format!("GET k\n{transaction}")).await.remove(4);
        if !reply.starts_with('-') {
            admitted += 1;
            assert_eq!(reply, format!("[{admitted} {admitted}]"));
        }
    }
    let replies = client.pipeline(&format!("MULTI\n{}EXEC", "INCR k\n".repeat(4))).await;
    assert!(replies[5].starts_with('-'), "more commands than the quota: {replies:?}");
}

#[tokio::test]
async fn commands_that_are_not_permitted_count_as_requests() {
    let cluster = guarded().await;
    Client::admin(&cluster).await.call("SET k v").await;
    let mut client = Client::with_new_key(&cluster, json!({"scopes": ["read"], "rate_limit_per_minute": 3})).await;
    let replies = client.pipeline("SET k w\nSET k w").await;
    assert!(replies.iter().all(|reply| reply.starts_with("-NOPERM")), "{replies:?}");
    assert_eq!(served(&mut client, 3).await, 1);
    assert!(client.call("SET k w").await.contains("may make 3 requests"));
}

//! API keys and tokens as Redis passwords.

use ::redis::{RedisError, aio::MultiplexedConnection, cmd};
use ringhold_harness::{redis_library::connect_async, wait};
use serde_json::json;

use crate::access::{FIRST_KEY, admin, guarded, made};

async fn code(redis: &mut MultiplexedConnection, command: &[&str]) -> String {
    let mut asked = cmd(command[0]);
    command[1..].iter().for_each(|arg| _ = asked.arg(*arg));
    let refused: RedisError = asked.exec_async(redis).await.expect_err("it is not allowed");
    refused.code().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn what_a_key_opens_over_rest_it_opens_here() {
    let cluster = guarded().await;
    let (admin, address) = (admin(&cluster), cluster.redis_addresses()[0]);
    let mut stranger = connect_async(address, 0).await;
    assert_eq!(code(&mut stranger, &["GET", "a"]).await, "NOAUTH");
    assert_eq!(code(&mut stranger, &["AUTH", "wrong"]).await, "WRONGPASS");
    cmd("AUTH").arg("anybody").arg(FIRST_KEY).exec_async(&mut stranger).await.unwrap();
    cmd("SET").arg("a").arg("1").exec_async(&mut stranger).await.unwrap();

    let bound = json!({"scopes": ["read", "write"], "namespaces": ["shop", "cart"], "key_patterns": ["user:*"]});
    let (id, text) = made(&admin, bound).await;
    let mut tenant = connect_async(address, 0).await;
    cmd("AUTH").arg(&text).exec_async(&mut tenant).await.unwrap();
    cmd("SET").arg("user:1").arg("in the shop").exec_async(&mut tenant).await.unwrap();
    assert_eq!(admin.in_namespace("shop").value("user:1").await, Some("in the shop".into()));
    assert_eq!(code(&mut tenant, &["SET", "other", "1"]).await, "NOPERM");
    assert_eq!(code(&mut tenant, &["DBSIZE"]).await, "NOPERM");
    cmd("SELECT").arg(1).exec_async(&mut tenant).await.unwrap();
    assert_eq!(code(&mut tenant, &["SELECT", "2"]).await, "ERR");
    let elsewhere: Option<String> = cmd("GET").arg("user:1").query_async(&mut tenant).await.unwrap();
    assert_eq!(elsewhere, None);

    admin.delete(&format!("/api/keys/{id}")).await.ok();
    wait::until("the open connection to lose its rights", async || {
        let mut tenant = tenant.clone();
        let refused: Result<(), RedisError> = cmd("GET").arg("user:1").exec_async(&mut tenant).await;
        refused.err().filter(|refused| refused.code() == Some("NOAUTH"))
    })
    .await;
}

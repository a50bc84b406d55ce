//! Stampede protection over the Redis protocol: when many clients miss a key, only one loads it.

use ::redis::{RedisResult, cmd};
use ringhold_harness::resp::Client;

use super::connection;
use crate::shared;

type Response = (Option<String>, Option<String>);

#[tokio::test]
async fn one_client_gets_a_token_and_the_others_wait_for_the_value() {
    let (mut loader, mut other) = (connection(5).await, connection(5).await);
    let get = |wait: &str| cmd("RINGHOLD.GET").arg("popular").arg("lease").arg(60).arg("WAIT").arg(wait).to_owned();
    let (value, token): Response = get("0").query_async(&mut loader).await.unwrap();
    let token = token.expect("nobody was faster");
    assert_eq!(value, None);
    assert_eq!(get("0").query_async::<Response>(&mut other).await.unwrap(), (None, None), "it is being loaded");
    let mut set = cmd("RINGHOLD.SET");
    set.arg("popular").arg("dear").arg("EX").arg(60).arg("TOKEN").arg(&token);
    let get = get("60000");
    let (waited, stored) =
        tokio::join!(get.query_async::<Response>(&mut other), set.query_async::<String>(&mut loader));
    assert_eq!((waited.unwrap(), stored.unwrap()), ((Some("dear".into()), None), "OK".into()));
    assert_eq!(set.query_async::<Option<String>>(&mut loader).await.unwrap(), None, "a token is good for once");
    let plain: Response = cmd("RINGHOLD.GET").arg("popular").query_async(&mut other).await.unwrap();
    assert_eq!(plain, (Some("dear".into()), None));
    cmd("RINGHOLD.SET").arg("popular").arg("other").exec_async(&mut loader).await.unwrap();
    for options in [&["LEASE"][..], &["lease", "-1"], &["lease", "3601"], &["token", "1-1"], &["ex", "5"]] {
        let refused: RedisResult<Response> = cmd("RINGHOLD.GET").arg("x").arg(options).query_async(&mut other).await;
        assert!(refused.is_err(), "{options:?}");
    }
}

#[tokio::test]
async fn every_removal_ends_the_lease_of_an_absent_key() {
    let mut client = Client::connect(shared::calm().redis_addresses()[0]).await;
    // This test has its own database, because some of the commands remove every key.
    client.call("SELECT 13").await;
    let take = "04907746998413a590f8f9d3fa941875bd85c6a8";
    let removals = [
        "DEL k",
        "UNLINK other k",
        "GETDEL k",
        "EXPIRE k 0",
        "PEXPIREAT k 1",
        "EXPIRE k -1 LT",
        "GETEX k PXAT 1",
        "SET k v PXAT 1",
        "SINTERSTORE k none",
        "ZUNIONSTORE k 1 none",
        "ZRANGESTORE k none 0 -1",
        "HDEL k field",
        "SREM k member",
        "ZREM k member",
        "SPOP k",
        "SPOP k 2",
        "SMOVE k other member",
        "ZPOPMIN k",
        "ZPOPMAX k 2",
        "ZMPOP 1 k MIN",
        "ZREMRANGEBYRANK k 0 -1",
        "ZREMRANGEBYSCORE k 0 1",
        "ZREMRANGEBYLEX k - +",
        "FLUSHDB",
        &format!("EVALSHA {take} 1 k"),
    ];
    let mut survived = Vec::new();
    for removal in removals {
        client.call("DEL k").await;
        let leased = client.call("RINGHOLD.GET k LEASE 60").await;
        let token = leased.strip_prefix("[nil ").and_then(|rest| rest.strip_suffix(']')).expect("a token");
        let reply = client.call(removal).await;
        assert!(!reply.starts_with("-ERR"), "{removal}: {reply}");
        if client.call(&format!("RINGHOLD.SET k late TOKEN {token}")).await != "nil" {
            survived.push(removal);
        }
    }
    assert!(survived.is_empty(), "the lease survived {survived:?}");
}

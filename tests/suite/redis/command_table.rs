//! Access rules, checked for every command that the router lists, so that a new command cannot escape them.

use futures_util::future::join_all;
use ringhold_harness::resp::Client;
use serde_json::json;

use super::login::Login;
use crate::access::{admin, guarded, made};

/// Commands that work without a login.
const PUBLIC: [&str; 4] = ["auth", "hello", "quit", "reset"];

/// Commands that touch no stored data, so any valid credential may send them. `INFO` has its own test.
const WITHOUT_DATA: &str = "acl client cluster command config discard echo exec function info latency multi ping \
    punsubscribe readonly readwrite role script select slowlog time unsubscribe unwatch wait";

/// An example of each command that a write-only API key may send, on the keys that [`fill`] stores.
const WRITE_ONLY: &str = "append text x, del text, delex text, expire text 90, expireat text 4000000000, flushall, flushdb, \
    hdel hash field, hmset hash field x, hset hash field x, hsetnx hash field x, mset text x, msetnx text x, \
    linsert list before x y, lpush list x, lpushx list x, lrem list 1 x, lset list 0 x, ltrim list 0 0, msetex 1 text x, \
    hexpire hash 90 FIELDS 1 field, hexpireat hash 4000000000 FIELDS 1 field, hpersist hash FIELDS 1 field, \
    hpexpire hash 90000 FIELDS 1 field, hpexpireat hash 4000000000000 FIELDS 1 field, hsetex hash FIELDS 1 field x, \
    rpush list x, rpushx list x, \
    persist text, pexpire text 90000, pexpireat text 4000000000000, psetex text 90000 x, publish news x, \
    ringhold.set text x, sadd set x, set text x, set text x NX, set text x XX KEEPTTL, setex text 90 x, \
    setnx text x, setrange text 0 x, srem set x, unlink text, zrem sorted x, zremrangebylex sorted - +, \
    zremrangebyrank sorted 0 0, zremrangebyscore sorted -inf +inf";

/// Returns each command's name, a call with the minimum number of arguments, and whether it is flagged as a write.
async fn commands(client: &mut Client) -> Vec<(String, String, bool)> {
    let mut commands = Vec::new();
    for name in client.call("COMMAND LIST").await.trim_matches(['[', ']']).split(' ') {
        let info = client.call(&format!("COMMAND INFO {name}")).await;
        let arity: i32 = info.split(' ').nth(1).and_then(|arity| arity.parse().ok()).expect("an arity");
        let call = name.to_owned() + &" 1".repeat(arity.unsigned_abs() as usize - 1);
        commands.push((name.to_owned(), call, info.contains("[write")));
    }
    assert!(commands.len() > 150 && commands.iter().any(|(.., is_write)| *is_write));
    commands.retain(|(name, ..)| !PUBLIC.contains(&&**name));
    commands
}

fn is_without_data(name: &str) -> bool {
    WITHOUT_DATA.split_whitespace().any(|listed| listed == name)
}

/// Stores one key of each type, with `secret` as its content. The keys' names and types are the same for every
/// `secret`.
async fn fill(root: &mut Client, secret: u32) {
    let commands = format!(
        "DEL text hash set sorted list\nRPUSH list {secret}\nSET text {secret}\nHSET hash field {secret}\nSADD set {secret}\nZADD sorted {secret} {secret}"
    );
    assert_eq!(root.pipeline(&commands).await[1..], ["1", "OK", "1", "1", "1"]);
}

#[tokio::test]
async fn no_reply_to_a_write_only_key_depends_on_stored_content() {
    let cluster = guarded().await;
    let mut root = Client::admin(&cluster).await;
    let mut writer = Client::with_new_key(&cluster, json!({"scopes": ["write"]})).await;
    let mut leaks = Vec::new();
    for (name, call, _) in commands(&mut root).await {
        let is_listed = WRITE_ONLY.split(", ").any(|call| call.split(' ').next() == Some(&name));
        if !is_listed && !is_without_data(&name) && !writer.call(&call).await.starts_with("-NOPERM") {
            leaks.push(call);
        }
    }
    for call in WRITE_ONLY.split(", ") {
        let reply = writer.call(call).await;
        assert!(!reply.starts_with('-') || reply == "-1", "{call} needs no more than `write`: {reply}");
        for commands in [call.to_owned(), format!("{call} get"), format!("MULTI\n{call} GET\nEXEC")] {
            let mut replies = Vec::new();
            for secret in [1_234, 8_765] {
                fill(&mut root, secret).await;
                replies.push(writer.pipeline(&commands).await);
            }
            if replies[0] != replies[1] {
                leaks.push(commands);
            }
        }
    }
    assert!(leaks.is_empty(), "these need the scope `read`, or a line in WRITE_ONLY: {leaks:?}");
    assert_eq!(writer.call("SET get get").await, "OK", "only the option needs `read`");
}

#[tokio::test]
async fn every_data_command_needs_its_scope() {
    let cluster = guarded().await;
    let mut root = Client::admin(&cluster).await;
    let mut reader = Client::with_new_key(&cluster, json!({"scopes": ["read"]})).await;
    let mut powerless = Client::logged_in(&cluster, &crate::access::token_for("", 3_600)).await;
    for (name, call, is_write) in commands(&mut root).await {
        assert!(!is_write || reader.call(&call).await.starts_with("-NOPERM"), "{call}");
        assert!(is_without_data(&name) || powerless.call(&call).await.starts_with("-NOPERM"), "{call}");
    }
}

#[tokio::test]
async fn every_command_is_refused_after_revocation() {
    let cluster = guarded().await;
    let commands = commands(&mut Client::admin(&cluster).await).await;
    let (id, key) = made(&admin(&cluster), json!({"scopes": ["admin"]})).await;
    let mut client = Client::logged_in(&cluster, &key).await;
    admin(&cluster).delete(&format!("/api/keys/{id}")).await.ok();
    for (_, call, _) in commands {
        assert!(client.call(&call).await.starts_with("-NOAUTH"), "{call}");
    }
}

#[tokio::test]
async fn every_command_counts_against_the_rate_limit() {
    let cluster = guarded().await;
    let commands = commands(&mut Client::admin(&cluster).await).await;
    let (_, key) = made(&admin(&cluster), json!({"scopes": ["admin"], "rate_limit_per_minute": 1})).await;
    assert_eq!(Client::logged_in(&cluster, &key).await.call("PING").await, "PONG");
    let refusals = commands.iter().map(async |(_, call, _)| {
        let mut client = Client::logged_in(&cluster, &key).await;
        let mut reply = client.call(call).await;
        if call == "multi" {
            // A transaction counts against the rate limit only at `EXEC`, so that is where the rejection appears.
            reply = client.call("EXEC").await;
        }
        assert!(reply.contains("may make 1 requests"), "{call}: {reply}");
    });
    join_all(refusals).await;
}

#[tokio::test]
async fn flushes_are_audited() {
    let cluster = guarded().await;
    let (id, key) = made(&admin(&cluster), json!({"scopes": ["write"], "namespaces": ["shop", "cart"]})).await;
    let mut client = Client::logged_in(&cluster, &key).await;
    assert_eq!(client.pipeline("SET k v\nSELECT 1\nSET k v\nFLUSHDB\nFLUSHALL").await, ["OK"; 5]);
    let log = admin(&cluster).get("/api/audit").await.ok();
    let entries = log["entries"].as_array().expect("entries").iter().rev();
    let own = entries.filter(|entry| entry["who"].as_str().is_some_and(|who| who.contains(&id)));
    let own: Vec<_> = own.map(|entry| json!([entry["action"], entry["subject"]])).collect();
    assert_eq!(own, ["cart/memory", "shop/memory", "cart/memory"].map(|subject| json!(["namespace.clear", subject])));
}

#[tokio::test]
async fn info_shows_statistics_only_to_keys_that_may_call_dbsize() {
    let cluster = guarded().await;
    Client::admin(&cluster).await.call("MSET a 1 b 2").await;
    for (key, may) in [
        (json!({"scopes": ["read"]}), true),
        (json!({"scopes": ["write"]}), false),
        (json!({"scopes": ["read"], "key_patterns": ["own:*"]}), false),
    ] {
        let mut client = Client::with_new_key(&cluster, key.clone()).await;
        assert_eq!(client.call("DBSIZE").await == "2", may, "{key}");
        let info = client.call("INFO").await;
        assert!(info.contains("redis_version:") && info.contains("loading:0"), "clients need these to connect");
        for statistic in ["keys=2", "used_memory", "keyspace_hits", "total_commands_processed"] {
            assert_eq!(info.contains(statistic), may, "{statistic} for {key}");
        }
    }
}

#[tokio::test]
async fn config_set_is_visible_only_to_its_own_credential() {
    let cluster = guarded().await;
    let (_, key) = made(&admin(&cluster), json!({"scopes": ["read"]})).await;
    assert_eq!(Client::logged_in(&cluster, &key).await.call("CONFIG SET slowlog-max-len 7").await, "OK");
    let get = "CONFIG GET slowlog-max-len";
    assert_eq!(Client::logged_in(&cluster, &key).await.call(get).await, "[slowlog-max-len 7]");
    assert_eq!(Client::admin(&cluster).await.call(get).await, "[slowlog-max-len 128]");
}

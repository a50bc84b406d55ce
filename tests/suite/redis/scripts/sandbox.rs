//! The limits and permissions of scripts.

use reqwest::Method;
use ringhold_harness::resp::Client;
use serde_json::json;

use super::start;
use crate::{
    access::{FIRST_KEY, admin, token_for},
    redis::login::Login,
};

#[tokio::test]
async fn a_script_that_exceeds_a_limit_has_written_nothing_and_holds_nothing() {
    let (_cluster, mut client) = start().await;
    for (rest, limit) in [
        ("while true do pcall(function() while true do end end) end", "time limit"),
        // The busy loop is needed because waiting for nodes is not CPU time: with calls alone, a busy machine would hit
        // the request timeout first.
        ("while true do redis.call('INCR', KEYS[1]) for i = 1, 100000 do end end", "time limit"),
        ("pcall(string.rep, 'x', 2^26)", "memory limit"),
        ("local s, t = ('x'):rep(2^20), {} for i = 1, 40 do t[i] = s end return t", "reply size limit"),
    ] {
        let sha1 = client.load(&format!("redis.call('SET', KEYS[1], 1) {rest}")).await;
        for keys in ["1 k", "2 k other"] {
            let reply = client.call(&format!("EVALSHA {sha1} {keys}")).await;
            assert!(reply.starts_with("-ERR the script has exceeded") && reply.contains(limit), "{rest}: {reply}");
            assert_eq!(client.call("GET k").await, "nil", "{rest}");
        }
    }
}

#[tokio::test]
async fn a_script_that_is_too_slow_for_the_owner_is_applied_once_by_the_router() {
    let (_cluster, mut client) = start().await;
    let sha1 = client.load("local n = redis.call('INCR', KEYS[1]) return #('x'):rep(2^21) and n").await;
    assert_eq!(client.pipeline(&format!("EVALSHA {sha1} 1 k\nEVALSHA {sha1} 1 k\nGET k")).await, ["1", "2", "2"]);
}

#[tokio::test]
async fn every_call_is_checked_against_scopes_and_patterns() {
    let (cluster, mut root) = start().await;
    root.call("MSET mine:a 1 secret 2").await;
    let call = root.load("return redis.call(unpack(ARGV))").await;
    let mut bound =
        Client::with_new_key(&cluster, json!({"scopes": ["read", "write"], "key_patterns": ["mine:*"]})).await;
    assert_eq!(bound.call(&format!("EVALSHA {call} 1 mine:a GET mine:a")).await, "1");
    for rest in [
        "1 secret GET secret",
        "1 mine:a GET secret",
        "0 COPY secret mine:b",
        "0 KEYS *",
        "0 FLUSHDB",
        "0 PUBLISH secret x",
    ] {
        let reply = bound.call(&format!("EVALSHA {call} {rest}")).await;
        assert!(reply.starts_with("-NOPERM"), "{rest}: {reply}");
    }
    let mut reader = Client::with_new_key(&cluster, json!({"scopes": ["read"]})).await;
    assert_eq!(reader.call(&format!("EVALSHA_RO {call} 1 secret GET secret")).await, "2");
    assert!(reader.call(&format!("EVALSHA {call} 1 secret GET secret")).await.starts_with("-NOPERM"));
    for client in [&mut reader, &mut root] {
        for rest in ["1 secret DEL secret", "0 FLUSHDB", "0 PUBLISH secret x"] {
            assert!(
                client.call(&format!("EVALSHA_RO {call} {rest}")).await.starts_with("-ERR Write commands"),
                "{rest}"
            );
        }
    }
    assert_eq!(reader.pipeline(&format!("SCRIPT FLUSH\nSCRIPT EXISTS {call}")).await, ["OK", "[1]"]);
}

#[tokio::test]
async fn every_call_counts_against_the_rate_limit_and_the_quota() {
    let (cluster, mut root) = start().await;
    let count = root.load("for _ = 1, ARGV[1] do redis.pcall('INCR', KEYS[1]) end return 1").await;
    for wrap in [|eval: String| eval, |eval| format!("MULTI\n{eval}\nEXEC")] {
        let key = json!({"scopes": ["read", "write"], "rate_limit_per_minute": 30});
        let mut client = Client::with_new_key(&cluster, key).await;
        root.call("DEL k").await;
        assert_eq!(client.call(&format!("EVALSHA {count} 1 k 20")).await, "1");
        let reply = client.pipeline(&wrap(format!("EVALSHA {count} 1 k 20"))).await.pop().unwrap();
        assert!(reply.contains("may make 30 requests"), "{reply}");
        assert_eq!(root.call("GET k").await, "20");
    }
    let api = admin(&cluster);
    let quota = api.request(Method::PUT, "/api/namespaces/default/quota");
    api.send(quota.json(&json!({"max_operations_per_second": 3}))).await.ok();
    let reply = root.call(&format!("EVALSHA {count} 1 k 100")).await;
    assert!(reply.starts_with('-') && reply.contains("operations"), "{reply}");
}

#[tokio::test]
async fn tenants_do_not_share_scripts() {
    let (cluster, _) = start().await;
    let tenant = async |name: &str| {
        Client::with_new_key(&cluster, json!({"scopes": ["read", "write"], "namespaces": [name]})).await
    };
    let (mut shop, mut blog) = (tenant("shop").await, tenant("blog").await);
    let sha1 = shop.load("return 'of the shop'").await;
    let replies = blog.pipeline(&format!("SCRIPT EXISTS {sha1}\nEVALSHA {sha1} 0\nSCRIPT FLUSH")).await;
    assert_eq!(replies, ["[0]", "-NOSCRIPT No matching script. Please use EVAL.", "OK"]);
    assert_eq!(shop.call(&format!("EVALSHA {sha1} 0")).await, "of the shop");
}

#[tokio::test]
async fn the_stored_scripts_of_a_tenant_are_bounded_in_bytes() {
    let (mut cluster, mut client) = start().await;
    let mut hashes = Vec::new();
    for n in 0..30 {
        hashes.push(client.load(&format!("return {n} --{}", "x".repeat(200_000))).await);
    }
    // Ask a new router, whose script cache is empty, so that the reply shows which scripts the cluster has stored.
    cluster.start_router().await;
    let mut client = Client::connect(cluster.redis_addresses()[1]).await;
    client.call(&format!("AUTH {FIRST_KEY}")).await;
    let exists = client.call(&format!("SCRIPT EXISTS {}", hashes.join(" "))).await;
    assert!(exists.matches('1').count() == 20 && exists.ends_with("1]"), "{exists}");
}

#[tokio::test]
async fn only_a_writer_evicts_the_stored_scripts_of_a_writer() {
    let (mut cluster, mut writer) = start().await;
    let mut hashes = Vec::new();
    for n in 0..5 {
        hashes.push(writer.load(&format!("return 'application {n}'")).await);
    }
    let mut nobody = Client::logged_in(&cluster, &token_for("", 1_000)).await;
    for command in [&["SCRIPT", "LOAD", "return 1"], &["EVAL", "return 1", "0"], &["EVAL_RO", "return 1", "0"]] {
        let reply = nobody.call_with(command).await;
        assert!(reply.starts_with("-NOPERM"), "{command:?}: {reply}");
    }
    let mut reader = Client::with_new_key(&cluster, json!({"scopes": ["read"]})).await;
    let mut last = String::new();
    for n in 0..30 {
        last = reader.load(&format!("return {n} --{}", "x".repeat(250_000))).await;
    }
    // The scripts that the read-only client has loaded must leave room for one more script of the client that may
    // write.
    hashes.extend([last, writer.load(&format!("return 'next' --{}", "x".repeat(250_000))).await]);

    // Ask a new router, whose script cache is empty, so that the reply shows which scripts the cluster has stored.
    cluster.start_router().await;
    let mut client = Client::connect(cluster.redis_addresses()[1]).await;
    client.call(&format!("AUTH {FIRST_KEY}")).await;
    let exists = format!("SCRIPT EXISTS {}", hashes.join(" "));
    let replies = client.pipeline(&format!("{exists}\nSCRIPT FLUSH\n{exists}")).await;
    assert_eq!(replies, ["[1 1 1 1 1 1 1]", "OK", "[0 0 0 0 0 0 0]"]);
}

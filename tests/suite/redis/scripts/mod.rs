//! Lua scripts: their replies, their atomicity, and the commands that manage them.

mod earlier_clients;
mod large;
mod sandbox;

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::Client,
};
use tokio::task::JoinSet;

use super::login::Login;
use crate::access::{FIRST_KEY, guarded};

/// Starts a cluster with authentication, and returns it with an admin client.
async fn start() -> (Cluster, Client) {
    let cluster = guarded().await;
    let mut client = Client::admin(&cluster).await;
    // Create the namespace, because primaries run scripts only in a namespace that exists.
    client.call("SET exists yes").await;
    (cluster, client)
}

#[tokio::test]
async fn a_script_has_the_same_reply_at_the_owner_and_in_the_router() {
    let (_cluster, mut client) = start().await;
    for (script, expected) in [
        ("return {KEYS[1], ARGV[1], redis.call('GET', KEYS[1])}", "[k a nil]"),
        ("redis.call('HSET', KEYS[1], 'f', 1.5) return redis.call('HGETALL', KEYS[1])", "[f 1.5]"),
        ("redis.setresp(3) redis.call('ZADD', KEYS[1], 2, 'm') return redis.call('ZSCORE', KEYS[1], 'm').double", "2"),
        ("redis.call('SET', KEYS[1], 'x') return redis.pcall('INCR', KEYS[1]).err", "ERR value is not an integer"),
        ("local a, b = redis.call('TIME'), redis.call('TIME') return a[1] + 0 > 1e9 and a[2] == b[2]", "1"),
        ("redis.call('SET', KEYS[1] .. 2, 'x') return redis.call('MGET', KEYS[1], KEYS[1] .. 2)", "[nil x]"),
        ("return redis.call('PING')", "PONG"),
        ("return redis.call('NOSUCH')", "-ERR Unknown Redis command called from script"),
        ("return redis.call('GET')", "-ERR Wrong number of args calling Redis command from script"),
        ("return redis.call('BZPOPMIN', KEYS[1], 0)", "-ERR This Redis command is not allowed from script"),
        ("return redis.call('AUTH', 'x')", "-ERR This Redis command is not allowed from script"),
        ("#!lua flags=no-writes\nreturn redis.call('DEL', KEYS[1])", "-ERR Write commands are not allowed"),
    ] {
        // The first run compiles and runs the script in the router. The second finds it cached, and sends it to the
        // primary.
        for _ in 0..2 {
            client.call("DEL k").await;
            let reply = client.eval(script, "1 k a").await;
            assert!(reply.starts_with(expected), "{script}: {reply}");
        }
    }
}

#[tokio::test]
async fn an_error_keeps_the_writes_before_it() {
    let (_cluster, mut client) = start().await;
    for expected in ["1", "2"] {
        assert!(
            client
                .eval("redis.call('INCR', KEYS[1]) error('late')", "1 k")
                .await
                .starts_with("-ERR user_script:1: late")
        );
        assert_eq!(client.call("GET k").await, expected);
    }
}

#[tokio::test]
async fn concurrent_scripts_lose_no_update_on_declared_or_undeclared_keys() {
    const MOVE: &str = "
        local from, to = KEYS[1] or ARGV[1], KEYS[2] or ARGV[2]
        local a, b = redis.call('GET', from) or 0, redis.call('GET', to) or 0
        redis.call('SET', from, a - 1)
        redis.call('SET', to, b + 1)
        return a + b";
    let (cluster, mut admin) = start().await;
    let mut clients = JoinSet::new();
    for rest in ["2 a b", "2 a b", "2 b a", "0 a b", "0 b a", "1 a a b"] {
        let mut client = Client::logged_in(&cluster, FIRST_KEY).await;
        clients.spawn(async move {
            for _ in 0..25 {
                assert_eq!(client.eval(MOVE, rest).await, "0", "{rest}");
            }
        });
    }
    clients.join_all().await;
    assert_eq!(admin.call("MGET a b").await, "[-50 50]");
}

#[tokio::test]
async fn pipelined_scripts_keep_their_order_when_the_owner_declines_some() {
    let (_cluster, mut client) = start().await;
    let sha1 = client
        .load("if ARGV[1] == 'b' then redis.call('PING') end return redis.call('APPEND', KEYS[1], ARGV[1])")
        .await;
    let pipeline = format!("EVALSHA {sha1} 1 k a\nEVALSHA {sha1} 1 k b\nAPPEND k c\nEVALSHA {sha1} 1 k d\nGET k");
    assert_eq!(client.pipeline(&pipeline).await, ["1", "2", "3", "4", "abcd"]);
}

#[tokio::test]
async fn a_script_is_part_of_its_transaction() {
    let (cluster, mut client) = start().await;
    let count = client.load("return redis.call('INCR', ARGV[1])").await;
    let endless = client.load("while true do end").await;
    let walk = client.load("return redis.call('KEYS', 'k*')").await;
    let mut exec = async |body: String| client.pipeline(&format!("MULTI\n{body}\nEXEC")).await.pop().unwrap();
    let unknown = "0".repeat(40);
    let reply = exec(format!("SET k 5\nEVALSHA {count} 0 k\nEVALSHA {unknown} 0\nPING\nGET k")).await;
    assert_eq!(reply, "[OK 6 -NOSCRIPT No matching script. Please use EVAL. PONG 6]");
    assert!(exec(format!("INCR k\nEVALSHA {endless} 0")).await.contains("time limit"));
    assert_eq!(exec(format!("INCR k\nEVALSHA {walk} 0\nINCR k")).await, "[7 [k] 8]");

    client.call("WATCH k").await;
    Client::logged_in(&cluster, FIRST_KEY).await.call("INCR k").await;
    assert_eq!(client.pipeline(&format!("MULTI\nEVALSHA {count} 0 other\nEXEC\nGET other")).await[2..], ["nil", "nil"]);
}

#[tokio::test]
async fn a_script_that_walks_the_keyspace_sees_its_own_writes_and_applies_them_once() {
    let (_cluster, mut client) = start().await;
    let script = "
        redis.call('INCR', 'runs')
        for n = 1, 30 do redis.call('SET', 'old:' .. n, n) end
        local keys = redis.call('KEYS', 'old:*')
        for _, key in ipairs(keys) do redis.call('DEL', key) end
        return #keys";
    assert_eq!(client.eval(script, "0").await, "30");
    assert_eq!(client.pipeline("GET runs\nKEYS old:*").await, ["1", "[]"]);
}

#[tokio::test]
async fn a_script_may_use_more_keys_than_can_be_held_and_another_database() {
    let (_cluster, mut client) = start().await;
    let script = "
        redis.call('INCR', 'runs')
        local pairs = {}
        for n = 1, 1100 do pairs[2 * n - 1], pairs[2 * n] = 'key:' .. n, n end
        redis.call('MSET', unpack(pairs))
        redis.call('SELECT', 1)
        return redis.call('INCRBY', 'runs', 10)";
    assert_eq!(client.eval(script, "0").await, "10");
    assert_eq!(client.pipeline("MGET runs key:1100\nSELECT 1\nGET runs").await, ["[1 1100]", "OK", "10"]);
}

#[tokio::test]
async fn messages_are_published_once_and_only_after_a_commit() {
    let (cluster, mut client) = start().await;
    let mut subscriber = Client::logged_in(&cluster, FIRST_KEY).await;
    subscriber.call("SUBSCRIBE news").await;
    assert!(client.eval("redis.call('PUBLISH', 'news', 'lost') while true do end", "0").await.contains("time limit"));
    // The call of `KEYS` makes the router restart the script, which must not publish twice.
    assert_eq!(
        client
            .eval("local n = redis.call('PUBLISH', KEYS[1], 'once') redis.call('KEYS', '*') return n", "1 news")
            .await,
        "1"
    );
    client.call("PUBLISH news last").await;
    assert_eq!([subscriber.reply().await, subscriber.reply().await], ["[message news once]", "[message news last]"]);
}

#[tokio::test]
async fn a_loaded_script_is_found_through_another_router_until_it_is_flushed() {
    let mut cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
    let mut first = Client::connect(cluster.redis_addresses()[0]).await;
    let [kept, flushed] = [first.load("return 'kept'").await, first.load("return 'flushed'").await];
    assert!(first.load("return return").await.starts_with("-ERR Error compiling script"));
    cluster.start_router().await;
    let mut second = Client::connect(*cluster.redis_addresses().last().unwrap()).await;
    let commands = format!(
        "SELECT 3\nEVALSHA_RO {kept} 0\nSCRIPT EXISTS {flushed} no\nSCRIPT FLUSH\nSCRIPT EXISTS {kept} {flushed}"
    );
    assert_eq!(second.pipeline(&commands).await, ["OK", "kept", "[1 0]", "OK", "[0 0]"]);
}

#[tokio::test]
async fn a_setting_turns_scripts_off() {
    let cluster =
        Cluster::start_with(Options { nodes: 1, router: |router| router.scripts = false, ..Options::default() }).await;
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    client.call("SET k token").await;
    let commands =
        "EVAL return(1) 0\nSCRIPT LOAD return(1)\nEVALSHA c3f8721cbb97f72bc19e972846bd7aaf91901658 1 k token";
    for reply in client.pipeline(commands).await {
        assert!(reply.starts_with("-ERR") && reply.contains("CACHE_SCRIPTS_ENABLED"), "{reply}");
    }
}

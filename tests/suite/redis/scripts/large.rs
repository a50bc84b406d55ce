//! Scripts with many commands or keys, and entries of `KEYS` that are not keys.

use std::{sync::LazyLock, time::Duration};

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::Client,
    wait,
};
use ringhold_model::{config::CacheConfig, wire::HOLD_MS};
use serde_json::json;

use crate::shared::Shared;

/// Returns options with limits that an unoptimised build on a busy machine does not reach.
fn patient() -> Options {
    let router = |router: &mut ringhold_router::Options| {
        (router.script_time, router.request_timeout) = (Duration::from_secs(30), wait::TIMEOUT);
    };
    Options { router, config: CacheConfig { max_items: 0, ..CacheConfig::default() }, ..Options::default() }
}

/// The cluster of these tests, in which each test has its own database.
static CLUSTER: LazyLock<Shared> = LazyLock::new(|| Shared::start(patient()));

async fn connect(database: u8) -> Client {
    let mut client = Client::connect(CLUSTER.cluster().redis_addresses()[0]).await;
    client.call(&format!("SELECT {database}")).await;
    client
}

/// Stores the keys `page:1` and so on, with their numbers as values, and lists the numbers in the set `tag`.
async fn store_pages(client: &mut Client, count: usize) {
    let numbers: Vec<String> = (1..=count).map(|number| number.to_string()).collect();
    let pages: Vec<String> = numbers.iter().map(|number| format!("page:{number} {number}")).collect();
    let replies = client.pipeline(&format!("MSET {}\nSADD tag {}", pages.join(" "), numbers.join(" "))).await;
    assert_eq!(replies, ["OK", &count.to_string()]);
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_script_clears_a_large_tag_beside_a_writer_and_loses_no_entry() {
    const CLEAR: &str = "
        local ids = redis.call('SMEMBERS', KEYS[1])
        for _, id in ipairs(ids) do redis.call('UNLINK', 'page:' .. id) end
        redis.call('UNLINK', KEYS[1])
        return #ids";
    let (mut client, mut writer) = (connect(1).await, connect(1).await);
    store_pages(&mut client, 1_500).await;
    let (script, mut added) = (client.eval(CLEAR, "1 tag"), 0);
    let is_done = std::cell::Cell::new(false);
    let writes = async {
        while !is_done.get() {
            added += 1;
            // One entry is new, and one is an old entry that the script is about to delete.
            let old = added % 1_500 + 1;
            let commands = format!("MULTI\nMSET page:new{added} v page:{old} v\nSADD tag new{added} {old}\nEXEC");
            assert!(writer.pipeline(&commands).await[3].starts_with("[OK"));
        }
    };
    let finish = async {
        let reply = script.await;
        is_done.set(true);
        reply
    };
    let (reply, ()) = tokio::join!(finish, writes);
    let deleted: usize = reply.parse().unwrap_or_else(|_| panic!("{reply}"));
    assert!((1_500..=1_500 + added).contains(&deleted));
    let (tagged, keys) = (client.call("SCARD tag").await, client.call("KEYS page:*").await);
    assert_eq!(keys.matches("page:").count().to_string(), tagged);
}

#[tokio::test]
async fn the_guesses_of_a_dry_run_never_show() {
    let (mut client, mut subscriber) = (connect(2).await, connect(2).await);
    store_pages(&mut client, 100).await;
    subscriber.call("SUBSCRIBE guesses").await;
    // Each script does something that it must not do when a page appears to have another value.
    for when_wrong in [
        "error('wrong')",
        "return 'wrong'",
        "redis.call('SET', 'wrong', n)",
        "redis.call('PUBLISH', 'guesses', 'wrong')",
        "redis.call('FLUSHDB')",
        "pcall(string.rep, 'x', 2^26)",
    ] {
        let script = format!(
            "local sum = 0
            for n = 1, 100 do
                local value = redis.call('EXISTS', 'page:' .. n) * redis.call('GET', 'page:' .. n)
                if value ~= n and n == 90 then {when_wrong} end
                sum = sum + value
                redis.call('INCR', 'visits')
            end
            return sum"
        );
        assert_eq!(client.eval(&script, "0").await, "5050", "{when_wrong}");
        assert_eq!(client.pipeline("GETDEL visits\nDBSIZE").await, ["100", "101"], "{when_wrong}");
    }
    client.call("PUBLISH guesses last").await;
    assert_eq!(subscriber.reply().await, "[message guesses last]");
}

#[tokio::test]
async fn keys_whose_names_depend_on_each_other_are_all_found() {
    let mut client = connect(3).await;
    store_pages(&mut client, 250).await;
    let script = "
        local at, steps = 1, 0
        while true do
            local value = redis.call('GETDEL', 'page:' .. at)
            if not value then return steps end
            at, steps = value + 1, steps + 1
        end";
    assert_eq!(client.eval(script, "0").await, "250");
    assert_eq!(client.call("KEYS page:*").await, "[]");
    // On guesses alone, this loop would never end.
    client.call("SET slot:100 taken").await;
    let script = "local n = 1 while redis.call('EXISTS', 'slot:' .. n) == 0 do n = n + 1 end return n";
    assert_eq!(client.eval(script, "0").await, "100");
}

#[tokio::test]
async fn many_commands_on_few_keys_see_each_other_wherever_they_run() {
    let mut client = connect(4).await;
    client.pipeline("RPUSH from a b c\nHSET h old 1\nEXPIRE h 1000\nSET s start EX 1000").await;
    let script = "
        for n = 1, 100 do
            redis.call('HINCRBY', 'h', 'f' .. n % 10, n)
            redis.call('APPEND', 's', '.')
            redis.call('RPUSH', 'from', n)
            if n % 20 == 0 then redis.call('LMOVE', 'from', 'to' .. n, 'LEFT', 'RIGHT') end
        end
        return {redis.call('LINDEX', 'from', 0), redis.call('LINDEX', 'to80', 0), redis.call('HLEN', 'h')}";
    assert_eq!(client.eval(script, "0").await, "[3 1 11]");
    let replies = client.pipeline("HMGET h old f0\nSTRLEN s\nLLEN from\nLRANGE to100 0 -1\nPERSIST h\nPERSIST s").await;
    assert_eq!(replies, ["[1 550]", "105", "98", "[2]", "1", "1"]);
}

#[tokio::test]
async fn a_busy_key_stays_the_same_item() {
    let (mut client, api) = (connect(8).await, CLUSTER.cluster().api().in_namespace("db8"));
    let item = json!({"key": "n", "value": 0, "ttl": 1000, "stale_ttl": 500, "metadata": {"tags": ["t"]}});
    api.post("/api/cache/set", &item).await.ok();
    let before = api.get("/api/cache/get/n").await.ok()["cache_item"].clone();
    client.call("HSETEX h EX 1000 FIELDS 1 f 0").await;
    let script =
        "for _ = 1, 50 do redis.call('INCR', 'n') redis.call('HINCRBY', 'h', 'f', 1) end return redis.call('GET', 'n')";
    assert_eq!(client.eval(script, "0").await, "50");
    let after = api.get("/api/cache/get/n").await.ok()["cache_item"].clone();
    for field in ["created_at", "metadata"] {
        assert!(!before[field].is_null() && after[field] == before[field], "{field}: {before} {after}");
    }
    assert_eq!(client.pipeline("HGET h f\nHPERSIST h FIELDS 1 f\nPEXPIRE n 1 LT").await, ["50", "[1]", "1"]);
    wait::until("the item to expire", async || (connect(8).await.call("GET n").await == "nil").then_some(())).await;
    let stale = api.get("/api/cache/get/n?stale=true").await.ok();
    assert!(!stale["cache_item"].is_null(), "{stale}");
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_script_that_scans_and_deletes_counts_each_key_once() {
    let mut client = connect(5).await;
    store_pages(&mut client, 3_000).await;
    let script = "
        local cursor, deleted, again, scans = '0', 0, 0, 0
        repeat
            local page = redis.call('SCAN', cursor, 'MATCH', 'page:*')
            cursor, scans = page[1], scans + 1
            for _, key in ipairs(page[2]) do deleted = deleted + redis.call('DEL', key) end
            if page[2][1] then again = again + redis.call('DEL', page[2][1]) end
        until cursor == '0'
        return {deleted, again, scans < 50 and 'few scans', redis.call('DBSIZE')}";
    assert_eq!(client.eval(script, "0").await, "[3000 0 few scans 1]");
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_script_on_more_keys_than_fit_together_is_refused_as_a_whole() {
    let config = CacheConfig { max_items: 1_000, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { nodes: 1, config, ..patient() }).await;
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    let reply = client.eval("for n = 1, 1500 do redis.call('SET', n, n) end return 'done'", "0").await;
    assert!(reply.starts_with("-ERR the transaction needs more items") && reply.contains("plain pipeline"), "{reply}");
    assert_eq!(client.call("DBSIZE").await, "0");
}

#[tokio::test]
async fn the_listings_of_a_script_show_its_own_writes() {
    let mut client = connect(9).await;
    client.call("MSET gone 1 kept 1").await;
    let script = "
        redis.call('DEL', 'gone') redis.call('SADD', 'new', 'a') redis.call('INCR', 'kept')
        local keys, sets = redis.call('KEYS', '*'), redis.call('SCAN', 0, 'TYPE', 'set')[2]
        table.sort(keys)
        local size = redis.call('DBSIZE')
        redis.call('DEL', 'kept')
        return {keys, sets, size, redis.call('RANDOMKEY')}";
    assert_eq!(client.eval(script, "0").await, "[[kept new] [new] 2 new]");
}

#[tokio::test]
async fn keys_may_carry_data_and_placeholders_that_are_not_held() {
    let (mut client, mut other) = (connect(6).await, connect(6).await);
    let data = "x".repeat(6_000);
    assert_eq!(client.eval("return redis.call('SET', KEYS[1], KEYS[2])", &format!("2 k {data}")).await, "OK");
    assert_eq!(client.call("GET k").await, data);
    let reply = client.eval("return redis.call('GET', KEYS[1])", &format!("1 {data}")).await;
    assert!(reply.starts_with("-ERR the key is 6000 bytes long"), "{reply}");

    // The first script runs until the second one, which has the same unused entry in `KEYS`, has finished.
    other.call("SUBSCRIBE waiting").await;
    let waits = "redis.call('GET', KEYS[1]) while redis.call('PUBSUB', 'NUMSUB', 'waiting')[2] > 0 do end return 1";
    let second = async {
        let mut second = connect(6).await;
        for _ in 0..20 {
            assert_eq!(second.eval("return redis.call('SET', KEYS[1], KEYS[2])", "2 b 60").await, "OK");
        }
        other.call("UNSUBSCRIBE").await;
    };
    assert_eq!(tokio::join!(client.eval(waits, "2 a 60"), second).0, "1");
}

#[tokio::test]
async fn memory_usage_sees_the_scripts_own_write() {
    let mut client = connect(7).await;
    let script = "
        local before = redis.call('MEMORY', 'USAGE', KEYS[1])
        redis.call('SET', KEYS[1], ('x'):rep(100))
        return {before, redis.call('MEMORY', 'USAGE', KEYS[1], 'SAMPLES', 0), redis.call('STRLEN', KEYS[1])}";
    let reply = client.eval(script, "1 k").await;
    assert_eq!(reply, format!("[nil {} 100]", client.call("MEMORY USAGE k").await));
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_script_keeps_its_holds_while_it_lists_keys() {
    const WAIT: &str = "redis.call('SET', 'lock', 'script') while #redis.call('KEYS', 'go') == 0 do end return 1";
    let (mut client, mut other) = (connect(10).await, connect(10).await);
    let release = async {
        wait::until("the script to hold its key for longer than one hold lasts", async || {
            let mut reader = connect(10).await;
            tokio::time::timeout(Duration::from_millis(HOLD_MS + 1_000), reader.call("SET lock other")).await.err()
        })
        .await;
        other.call("SET go now").await
    };
    assert_eq!(tokio::join!(client.eval(WAIT, "0"), release).0, "1");
}

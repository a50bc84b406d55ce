//! Runs loads whose hits and misses are known, and compares every counter with them.

use reqwest::Method;
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
    wait,
};
use serde_json::{Value, json};

use crate::{raw_values::Store, shared, small::with_files};

/// Redis commands with the hits and misses that they must add. `k:here` is a string, and `k:hash` a hash.
const COMMANDS: &[(&str, [u64; 2])] = &[
    ("GET k:here\nGET k:absent", [1, 1]),
    ("GET k:here\nGET k:here\nSTRLEN k:here", [3, 0]),
    ("MGET k:here k:absent k:here", [2, 1]),
    ("GETEX k:here EX 900\nGETDEL k:absent", [1, 1]),
    ("GETSET k:here 1\nSET k:here 1 GET", [2, 0]),
    ("HGET k:hash field\nHGETALL k:absent", [1, 1]),
    ("MULTI\nGET k:here\nGET k:absent\nEXEC", [1, 1]),
    ("MULTI\nGET k:here\nSET k:here 1\nGET k:here\nEXEC", [2, 0]),
    ("MULTI\nTYPE k:hash\nHLEN k:hash\nHGET k:hash field\nTYPE k:hash\nHLEN k:hash\nEXEC", [3, 0]),
    ("RINGHOLD.GET k:here LEASE 60\nRINGHOLD.GET k:leased LEASE 60", [1, 1]),
    ("RINGHOLD.GET k:leased LEASE 60 WAIT 300", [0, 1]),
    ("EXISTS k:here k:absent\nTTL k:here\nTYPE k:absent", [0, 0]),
    ("SET k:here 1 NX\nINCR k:here\nAPPEND k:here 0\nDEL k:absent\nMSETNX k:here 1 k:absent 1", [0, 0]),
];

/// Paths below `/api/cache/get/`, with the hits and misses that they must add.
const READS: &[(&str, [u64; 2])] = &[
    ("k:here", [1, 0]),
    ("k:absent", [0, 1]),
    ("k:here?stale=true&lease=60&wait=300", [1, 0]),
    ("k:loading?stale=true&lease=60", [0, 1]),
    ("k:loading?stale=true&lease=60&wait=300", [0, 1]),
    ("k:loading?stale=true&lease=60&wait=300&peek=true", [0, 0]),
    ("k:here?stale=true&peek=true", [0, 0]),
];

fn sum(rows: &Value, name: &str) -> u64 {
    rows.as_array().expect("a list").iter().map(|row| row[name].as_u64().expect("a number")).sum()
}

async fn counted(api: &Api) -> [u64; 2] {
    let stats = api.get("/api/cache/stats").await.ok();
    ["hits", "misses"].map(|name| stats["raw_stats"][name].as_u64().expect("a number"))
}

/// Adds a step's lookups to the truth, and compares that with the statistics.
async fn expect(api: &Api, truth: &mut [u64; 2], [hits, misses]: [u64; 2], step: &str) {
    *truth = [truth[0] + hits, truth[1] + misses];
    // A replica may answer a hedged read before the primary has counted it.
    let has_caught_up = |[hits, misses]: &[u64; 2]| hits + misses >= truth[0] + truth[1];
    let counted = wait::until(step, async || Some(counted(api).await).filter(has_caught_up)).await;
    assert_eq!(counted, *truth, "{step}");
}

#[tokio::test]
async fn each_lookup_counts_once_in_every_report() {
    for strategy in ["lru", "write_through"] {
        let cluster = Cluster::start_with(Options { nodes: 3, ..with_files() }).await;
        cluster.settled().await;
        let (api, mut redis, mut truth) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await, [0; 2]);
        assert_eq!(redis.call("HSET k:hash field 1").await, "1");
        api.post("/api/cache/set", &json!({"key": "k:here", "value": 1, "strategy": strategy})).await.ok();
        for (path, lookups) in READS {
            api.get(&format!("/api/cache/get/{path}")).await.ok();
            expect(&api, &mut truth, *lookups, path).await;
        }
        for query in ["", "?lease=60&wait=300"] {
            api.post(&format!("/api/cache/get-batch{query}"), &json!(["k:here", "k:loading"])).await.ok();
            expect(&api, &mut truth, [1, 1], query).await;
        }
        for (key, lookups) in [("k:here", [1, 0]), ("k:absent", [0, 1])] {
            Store::new(api.clone(), "default").call(Method::GET, key, &[], b"").await;
            expect(&api, &mut truth, lookups, "a raw read").await;
        }
        for (key, lookups) in [("k:hash", [1, 0]), ("k:absent", [0, 1])] {
            api.get(&format!("/api/cache/members/{key}")).await.ok();
            expect(&api, &mut truth, lookups, "a page of members").await;
        }
        for ttl in [None, Some(900)] {
            let change = json!({"type": "set", "changes": [{"op": "set", "member": "a"}], "ttl": ttl});
            api.post("/api/cache/members/k:set", &change).await.ok();
            expect(&api, &mut truth, [0, 0], "a change of members").await;
        }
        // The other commands include writes that need an item without a row.
        for (commands, lookups) in if strategy == "lru" { COMMANDS } else { &COMMANDS[..3] } {
            let replies = redis.pipeline(commands).await;
            expect(&api, &mut truth, *lookups, &format!("{commands}: {replies:?}")).await;
        }
        assert_reports(&api, &mut redis, truth).await;
    }
}

async fn assert_reports(api: &Api, redis: &mut Client, [hits, misses]: [u64; 2]) {
    let stats = api.get("/api/cache/stats").await.ok();
    let rate = stats["statistics"]["hit_rate"].as_f64().expect("a number");
    assert!((rate - 100.0 * hits as f64 / (hits + misses) as f64).abs() < 0.01, "{rate}");
    assert_eq!([&stats["recent"]["hits"], &stats["recent"]["misses"]], [hits, misses]);
    let causes = stats["misses_by_cause"].as_object().expect("an object").values();
    assert_eq!(causes.filter_map(Value::as_u64).sum::<u64>(), misses);
    let patterns = api.get("/api/cache/analytics/access-patterns").await.ok();
    for rows in ["prefixes", "minutes"] {
        assert_eq!([sum(&patterns[rows], "hits"), sum(&patterns[rows], "misses")], [hits, misses], "{rows}");
    }
    assert_eq!(api.get("/api/cache/analytics/advice").await.ok()["reads"], hits + misses);
    let info = redis.call("INFO stats").await;
    for (name, count) in [("keyspace_hits:", hits), ("keyspace_misses:", misses)] {
        let digits = info.split(name).nth(1).and_then(|rest| rest.split(|c: char| !c.is_ascii_digit()).next());
        assert_eq!(digits, Some(count.to_string().as_str()), "{info}");
    }
}

#[tokio::test]
async fn a_read_that_waits_for_a_load_is_one_miss_also_in_a_new_namespace() {
    let api = shared::api();
    let token = api.get("/api/cache/get/report?lease=60&consistency=strict").await.ok()["token"].take();
    assert_eq!(counted(&api).await, [0, 1]);
    let load = async {
        wait::until("the second read to wait", async || (counted(&api).await == [0, 2]).then_some(())).await;
        api.post("/api/cache/set", &json!({"key": "report", "value": 1, "token": token})).await.ok();
    };
    let (waited, ()) = tokio::join!(api.get("/api/cache/get/report?lease=60&wait=20000&consistency=strict"), load);
    assert_eq!((&waited.ok()["found"], counted(&api).await), (&json!(true), [0, 2]));
    let hot = api.get("/api/cache/analytics/hot-keys").await.ok();
    assert_eq!(hot["hot_keys"][0]["count"], 3, "two reads and a write: {hot}");
}

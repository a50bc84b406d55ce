//! REST transactions are isolated from each other and from `MULTI`, also when their clients disconnect.

use futures_util::future::{join, join_all};
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
    wait,
};
use serde_json::{Value, json};

use crate::{
    raw::Raw,
    shared,
    transactions::{results, transact},
};

const ACCOUNTS: usize = 5;

/// Reads the first `count` keys with this prefix in one transaction.
async fn read_all(api: &Api, prefix: &str, count: usize) -> Vec<Value> {
    let gets = (0..count).map(|at| json!({"op": "get", "key": format!("{prefix}:{at}")})).collect();
    results(api, gets).await.into_iter().map(|result| result["cache_item"].clone()).collect()
}

#[tokio::test]
async fn transfers_over_both_protocols_keep_their_sum() {
    let api = shared::calm().api().in_namespace("db4");
    for at in 0..ACCOUNTS {
        api.set(&format!("mixed:{at}"), json!(100)).await;
    }
    let pair = |number: usize, round: usize| ((number + round) % ACCOUNTS, (number + round + 1 + round % 3) % ACCOUNTS);
    let over_rest = async |number: usize| {
        for round in 0..15 {
            let (items, (from, to)) = (read_all(&api, "mixed", ACCOUNTS).await, pair(number, round));
            let value = |at: usize| items[at]["value"].as_i64().expect("a number");
            assert_eq!((0..ACCOUNTS).map(value).sum::<i64>(), 100 * ACCOUNTS as i64);
            let (key, version) = (format!("mixed:{from}"), &items[from]["version"]);
            let transfer = json!([
                {"op": "incr", "key": format!("mixed:{to}"), "by": 3},
                {"op": "set", "key": key, "value": value(from) - 3, "if_version": version},
            ]);
            let response = transact(&api, transfer).await;
            assert!(matches!(response.status, 200 | 409), "{}", response.text);
            let blind = json!([{"op": "incr", "key": key}, {"op": "incr", "key": format!("mixed:{to}"), "by": -1}]);
            results(&api, blind).await;
        }
    };
    let over_redis = async |number: usize| {
        let mut client = Client::connect(shared::calm().redis_addresses()[0]).await;
        assert_eq!(client.call("SELECT 4").await, "OK");
        for round in 0..30 {
            let (from, to) = pair(number, round);
            let audit = "MGET mixed:0 mixed:1 mixed:2 mixed:3 mixed:4";
            let replies =
                client.pipeline(&format!("MULTI\n{audit}\nDECRBY mixed:{from} 7\nINCRBY mixed:{to} 7\nEXEC")).await;
            let numbers = replies[4].split([' ', '[', ']']).filter_map(|word| word.parse::<i64>().ok());
            assert_eq!(numbers.take(ACCOUNTS).sum::<i64>(), 100 * ACCOUNTS as i64, "{replies:?}");
        }
    };
    join(join_all((0..3).map(over_rest)), join_all((0..3).map(over_redis))).await;
}

#[tokio::test]
async fn clients_that_disconnect_leave_no_part() {
    const KEYS: usize = 30;
    const CLIENTS: u64 = 10;
    // The request timeout is long, because a transaction could time out on a busy machine, and its disconnected client
    // could not tell the test.
    let router = |router: &mut ringhold_router::Options| router.request_timeout = wait::TIMEOUT;
    let cluster = Cluster::start_with(Options { router, ..Options::default() }).await;
    let api = cluster.api();
    let body = (0..KEYS).map(|at| json!({"op": "incr", "key": format!("gone:{at}")})).collect::<Value>().to_string();
    let head = "POST /api/cache/transaction HTTP/1.1\r\nHost: localhost\r\n";
    for _ in 0..CLIENTS {
        let mut raw = Raw::connect(cluster.router_address()).await;
        raw.send(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len())).await;
    }
    wait::until("every transaction to be applied", async || {
        let items = read_all(&api, "gone", KEYS).await;
        assert!(items.iter().all(|item| item["value"] == items[0]["value"]), "{items:?}");
        (items[0]["value"] == CLIENTS).then_some(())
    })
    .await;
}

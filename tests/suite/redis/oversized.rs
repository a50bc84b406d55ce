//! A transaction that can never fit is rejected with a permanent error, and evicts nothing.

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::Client,
};
use ringhold_model::config::CacheConfig;
use serde_json::{Value, json};

use crate::transactions::transact;

const MEMORY: u64 = 2 << 20;
const VALUE_BYTES: usize = 100_000;
/// More values than fit on the three nodes together.
const TOO_MANY: usize = 75;

fn in_multi(commands: impl Iterator<Item = String>) -> String {
    format!("MULTI\n{}\nEXEC", commands.collect::<Vec<_>>().join("\n"))
}

async fn exec(client: &mut Client, commands: impl Iterator<Item = String>) -> String {
    client.pipeline(&in_multi(commands)).await.pop().expect("EXEC has a reply")
}

#[tokio::test]
async fn a_transaction_that_cannot_fit_evicts_nothing_and_invites_no_retry() {
    let config = CacheConfig { max_memory: MEMORY, max_items: 250, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { config, ..Options::default() }).await;
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    let value = "v".repeat(VALUE_BYTES);
    client.pipeline(&(0..100).map(|at| format!("SET neighbour:{at} {}\n", &value[..2_000])).collect::<String>()).await;
    assert_eq!(client.pipeline("SET large x\nSETRANGE large 99999 x").await, ["OK", "100000"]);

    let script = |call: &str| format!("for n = 1, {TOO_MANY} do redis.call({call}) end");
    let mut replies = vec![
        exec(&mut client, (0..TOO_MANY).map(|at| format!("SET new:{at} {value}"))).await,
        exec(&mut client, (0..TOO_MANY).map(|at| format!("HSET new:{at} field {value}"))).await,
        exec(&mut client, (0..TOO_MANY).map(|at| format!("COPY large new:{at}"))).await,
        exec(&mut client, (0..900).map(|at| format!("SET new:{at} 1"))).await,
        client.call_with(&["EVAL", &script("'SET', 'new:' .. n, ARGV[1]"), "0", &value]).await,
    ];
    let sets: Value =
        (0..TOO_MANY).map(|at| json!({"op": "set", "key": format!("new:{at}"), "value": value})).collect();
    let response = transact(&cluster.api(), sets).await;
    assert_eq!(response.status, 413, "{}", response.text);
    replies.retain(|reply| !reply.starts_with("-ERR the transaction"));
    assert_eq!(replies, [""; 0]);
    assert_eq!(client.call("DBSIZE").await, "101");

    // Only the transaction's final result has to fit, and a transaction that fits may evict other items.
    let rewrites = exec(&mut client, (0..TOO_MANY).map(|at| format!("SET new:{} {value}", at % 10))).await;
    assert_eq!(rewrites, format!("[{}]", ["OK"; TOO_MANY].join(" ")));
    assert_eq!(client.call("STRLEN new:9").await, VALUE_BYTES.to_string());

    // A transaction that is too large must also be rejected if its size shows only when it runs, as with `SETRANGE`.
    let grown = exec(&mut client, (0..TOO_MANY).map(|at| format!("SETRANGE new:{at} {VALUE_BYTES} x"))).await;
    assert!(grown.starts_with("-ERR the transaction"), "{grown}");
}

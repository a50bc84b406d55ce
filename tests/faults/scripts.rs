//! Lua scripts while nodes are killed, ranges move and responses are lost: a scripted lock never has two owners, and a
//! scripted counter never counts twice.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
};

use parking_lot::Mutex;
use redis::{RedisResult, aio::MultiplexedConnection};
use ringhold_harness::{
    proxy::rule::{Party, Rule},
    redis_library::connect_async,
    wait,
};
use serde_json::json;
use tokio::task::JoinSet;

use crate::ground::{Ground, Plan, sized};

const PLAN: Plan = Plan { nodes: 3, routers: 2, replicas: 2, proxies: true };
/// The number of locks, and also of counters. It is large enough that every node is the primary of some of them.
const KEYS: usize = 12;
const CLIENTS_PER_KEY: usize = 2;

/// Acquires a lock. It also succeeds if the caller already owns the lock, so a client can retry until it knows the
/// outcome.
const ACQUIRE: &str = "
    local owner = redis.call('GET', KEYS[1])
    if not owner then redis.call('SET', KEYS[1], ARGV[1]) end
    return (not owner or owner == ARGV[1]) and 1 or 0";
const RELEASE: &str = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";
/// Increments a counter with a separate read and write, so that it loses counts unless the script is atomic. With a
/// second key, the script runs in the router.
const COUNT: &str = "
    local count = (redis.call('GET', KEYS[1]) or 0) + 1
    if KEYS[2] then redis.call('GET', KEYS[2]) end
    redis.call('SET', KEYS[1], count)
    return count";

#[derive(Default)]
struct Shared {
    is_stopped: AtomicBool,
    /// The number of completed rounds of all clients.
    completed: AtomicU64,
    has_owner: [AtomicBool; KEYS],
    counters: [Mutex<Counter>; KEYS],
}

#[derive(Default)]
struct Counter {
    /// The values that increments have returned.
    returned: BTreeSet<u64>,
    /// The number of increments that may or may not have been applied.
    unknown: u64,
}

#[tokio::test]
async fn a_scripted_lock_has_one_owner_and_a_scripted_counter_counts_once() {
    let mut ground = Ground::start_sharing(PLAN, &[]).await;
    let shared = Arc::new(Shared::default());
    let mut clients = JoinSet::new();
    for client in 0..KEYS * CLIENTS_PER_KEY {
        let (router, key) = (ground.fleet.routers()[client % PLAN.routers].redis(), client / CLIENTS_PER_KEY);
        clients.spawn(lock_repeatedly(router, key, client, shared.clone()));
        clients.spawn(count_repeatedly(router, key, client, shared.clone()));
    }
    for round in 0..sized(2, 12) {
        let node = round % PLAN.nodes;
        progress(&shared).await;
        let drain = format!("/api/cluster/nodes/{}/drain", ground.fleet.id(node).await);
        for cancel in [false, true] {
            ground.fleet.api().post(&drain, &json!({"cancel": cancel})).await.ok();
            ground.wait_settled().await;
        }
        progress(&shared).await;
        // The node applies scripts whose responses are lost, and then dies. The routers retry them at the new owners.
        for router in 0..PLAN.routers {
            ground.fleet.network().set(Party::Node(node), Party::Router(router), Rule::Lose);
        }
        progress(&shared).await;
        ground.fleet.kill(&[node]);
        ground.fleet.network().heal();
        ground.wait_taken_over(&[node]).await;
        progress(&shared).await;
        ground.restart(node).await;
    }
    shared.is_stopped.store(true, SeqCst);
    clients.join_all().await;

    let mut connection = connect_async(ground.fleet.routers()[0].redis(), 0).await;
    for (key, counter) in shared.counters.iter().enumerate() {
        let value: u64 =
            redis::cmd("GET").arg(format!("counter:{key}")).query_async(&mut connection).await.expect("a count");
        let counter = counter.lock();
        let (known, unknown) = (counter.returned.len() as u64, counter.unknown);
        println!("  counter {key}: {value} after {known} acknowledged and {unknown} unknown increments");
        assert!((known..=known + unknown).contains(&value));
        assert!(counter.returned.last().is_some_and(|largest| *largest <= value));
    }
}

/// Waits for a few more rounds of all clients.
async fn progress(shared: &Shared) {
    let goal = shared.completed.load(SeqCst) + 500;
    wait::until("more scripts to complete", async || (shared.completed.load(SeqCst) >= goal).then_some(())).await;
}

async fn lock_repeatedly(router: SocketAddr, key: usize, client: usize, shared: Arc<Shared>) {
    let mut connection = connect_async(router, 0).await;
    let keys = [format!("lock:{key}")];
    while !shared.is_stopped.load(SeqCst) {
        if until_known(&mut connection, ACQUIRE, &keys, client).await == 1 {
            assert!(!shared.has_owner[key].swap(true, SeqCst), "lock {key} has two owners");
            // Check that this client still owns the lock. The round trip also keeps the lock taken for a while, so that
            // a bug that grants it to the competing client has time to show.
            let is_still_owner =
                until_known(&mut connection, "return redis.call('GET', KEYS[1]) == ARGV[1] and 1 or 0", &keys, client);
            assert_eq!(is_still_owner.await, 1, "lock {key} was taken from its owner");
            shared.has_owner[key].store(false, SeqCst);
            until_known(&mut connection, RELEASE, &keys, client).await;
            shared.completed.fetch_add(1, SeqCst);
        }
    }
}

async fn count_repeatedly(router: SocketAddr, key: usize, client: usize, shared: Arc<Shared>) {
    let mut connection = connect_async(router, 0).await;
    let keys = [format!("counter:{key}"), format!("other:{key}")];
    // Every fourth client passes a second key, which makes its scripts run in the router. That affects half of the
    // counters.
    let keys = &keys[..if client.is_multiple_of(4) { 2 } else { 1 }];
    while !shared.is_stopped.load(SeqCst) {
        match eval(&mut connection, COUNT, keys, client).await {
            Ok(count) => {
                assert!(shared.counters[key].lock().returned.insert(count), "counter {key} returned {count} twice");
                shared.completed.fetch_add(1, SeqCst);
            }
            // The error code `LOADING` guarantees that nothing was applied.
            Err(error) if error.code() == Some("LOADING") => {}
            Err(error) => {
                println!("  counter {key}: {error}");
                shared.counters[key].lock().unknown += 1;
            }
        }
    }
}

/// Retries an idempotent script until it returns a result.
async fn until_known(connection: &mut MultiplexedConnection, script: &str, keys: &[String], client: usize) -> u64 {
    let connection = &*connection;
    wait::until("a script to have a result", async || eval(&mut connection.clone(), script, keys, client).await.ok())
        .await
}

async fn eval(
    connection: &mut MultiplexedConnection,
    script: &str,
    keys: &[String],
    client: usize,
) -> RedisResult<u64> {
    redis::cmd("EVAL").arg(script).arg(keys.len()).arg(keys).arg(client).query_async(connection).await
}

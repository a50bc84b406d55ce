//! Transactions on one and on several keys while ranges move, nodes restart or are killed, and nodes or routers pause.
//!
//! Every transaction increments each counter of a group twice. A counter is therefore even unless a key got only some
//! of its writes, and the counters of a group are equal unless a transaction was seen or applied in part.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Instant,
};

use parking_lot::Mutex;
use redis::{Pipeline, RedisResult, aio::ConnectionLike};
use ringhold_harness::{
    proxy::rule::{Party, Rule},
    redis_library::connect_async,
    wait,
};
use rustix::process::Signal;
use serde_json::json;
use tokio::task::JoinSet;

use crate::ground::{Ground, Plan, sized, writes_back_max};

const PLAN: Plan = Plan { nodes: 3, routers: 2, replicas: 2, proxies: true };
/// The size of each group of keys that a transaction updates together. There are enough keys in total that every node
/// is the primary of some.
const GROUP_SIZES: [usize; 8] = [1, 1, 1, 1, 3, 3, 4, 6];

/// The results that the clients of one group have received.
#[derive(Default)]
struct Group {
    /// For each key, the values that acknowledged transactions returned.
    returned: Vec<BTreeSet<u64>>,
    /// The errors of transactions that may have been applied.
    unknown: Vec<String>,
    /// The errors of transactions that were not applied.
    refused: Vec<String>,
    /// The number of acknowledged transactions that saw unequal counters.
    saw_a_part: u64,
}

struct Shared {
    is_stopped: AtomicBool,
    groups: Vec<Mutex<Group>>,
    /// For each group, the number of transactions that the first router has completed.
    completed: [AtomicU64; GROUP_SIZES.len()],
}

struct Clients {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

// A multi-threaded runtime keeps the clients running while the test blocks on a node's exit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_changes_fail_no_transaction_and_show_no_part_of_one() {
    let mut ground = Ground::start(PLAN).await;
    let clients = Clients::start(&ground);
    for node in (0..PLAN.nodes).cycle().take(sized(1, 9)) {
        clients.progress(20).await;
        let drain = format!("/api/cluster/nodes/{}/drain", ground.fleet.id(node).await);
        for cancel in [false, true] {
            ground.fleet.api().post(&drain, &json!({"cancel": cancel})).await.ok();
            ground.wait_settled().await;
        }
        clients.progress(20).await;
        assert_eq!(ground.fleet.terminate(node).code(), Some(0));
        ground.restart(node).await;
        ground.wait_settled().await;
    }
    clients.progress(20).await;
    for (number, group) in clients.finish(&ground).await.iter().enumerate() {
        assert_eq!((&group.unknown, &group.refused), (&vec![], &vec![]), "group {number}");
    }
}

#[tokio::test]
async fn through_kills_and_pauses_a_transaction_is_applied_entirely_or_not_at_all() {
    let mut ground = Ground::start(PLAN).await;
    let clients = Clients::start(&ground);
    for node in (0..PLAN.nodes).cycle().take(sized(1, 9)) {
        // Pause the second router in the middle of its transactions. Its holds block keys that the first router's
        // clients need, and those clients must still make progress soon.
        clients.progress(20).await;
        ground.fleet.routers()[1].process.stall();
        let paused = Instant::now();
        clients.progress(3).await;
        println!("  a paused router blocked keys for at most {} ms", paused.elapsed().as_millis());
        assert!(paused.elapsed() < writes_back_max());
        ground.fleet.routers()[1].process.signal(Signal::CONT);

        clients.progress(20).await;
        ground.fleet.process(node).stall();
        clients.progress(3).await;
        ground.fleet.process(node).signal(Signal::CONT);
        ground.wait_settled().await;

        // The node applies commits whose responses are lost, and then dies. The second router retries them at the new
        // primaries.
        let victim = (node + 1) % PLAN.nodes;
        clients.progress(20).await;
        ground.fleet.network().set(Party::Node(victim), Party::Router(1), Rule::Lose);
        clients.progress(3).await;
        ground.fleet.kill(&[victim]);
        ground.fleet.network().heal();
        ground.wait_taken_over(&[victim]).await;
        clients.progress(20).await;
        ground.restart(victim).await;
        ground.wait_settled().await;
    }
    clients.finish(&ground).await;
}

impl Clients {
    /// Starts one client for each group on each router.
    fn start(ground: &Ground) -> Self {
        let group = |size| Mutex::new(Group { returned: vec![BTreeSet::new(); size], ..Group::default() });
        let groups = GROUP_SIZES.map(group).into();
        let shared = Arc::new(Shared { is_stopped: false.into(), groups, completed: Default::default() });
        let mut tasks = JoinSet::new();
        for (number, router) in ground.fleet.routers().iter().enumerate() {
            for group in 0..GROUP_SIZES.len() {
                tasks.spawn(increment_repeatedly(router.redis(), number == 0, group, shared.clone()));
            }
        }
        Self { shared, tasks }
    }

    /// Waits until the first router has completed `count` more transactions on every group.
    async fn progress(&self, count: u64) {
        let completed = &self.shared.completed;
        let goals = completed.each_ref().map(|completed| completed.load(SeqCst) + count);
        wait::until("more transactions on every group", async || {
            completed.iter().zip(goals).all(|(completed, goal)| completed.load(SeqCst) >= goal).then_some(())
        })
        .await;
    }

    /// Stops the clients, and checks the counters against the results that the clients received.
    async fn finish(self, ground: &Ground) -> Vec<Group> {
        self.shared.is_stopped.store(true, SeqCst);
        self.tasks.join_all().await;
        let groups: Vec<Group> = self.shared.groups.iter().map(|group| std::mem::take(&mut *group.lock())).collect();
        let mut connection = connect_async(ground.fleet.routers()[0].redis(), 0).await;
        for (number, group) in groups.iter().enumerate() {
            let keys: Vec<String> = slots(number).map(|slot| key(number, slot)).collect();
            let values: Vec<u64> = redis::cmd("MGET").arg(keys).query_async(&mut connection).await.expect("counters");
            let (known, unknown) = (group.returned[0].len() as u64, group.unknown.len() as u64);
            println!("  group {number}: {values:?} after {known} acknowledged and {unknown} unknown transactions");
            for (value, returned) in values.iter().zip(&group.returned) {
                assert!(value.is_multiple_of(2), "a key of group {number} got only one of a transaction's writes");
                assert!((known..=known + unknown).contains(&(value / 2)), "group {number}: {:?}", group.unknown);
                assert!(returned.last().is_some_and(|largest| largest <= value));
            }
            assert!(values.iter().all(|value| *value == values[0]), "group {number} was applied in part: {values:?}");
            assert_eq!(group.saw_a_part, 0, "group {number} was seen in part");
        }
        groups
    }
}

fn slots(group: usize) -> Range<usize> {
    0..GROUP_SIZES[group]
}

fn key(group: usize, slot: usize) -> String {
    format!("group:{group}:{slot}")
}

async fn increment_repeatedly(router: SocketAddr, is_first_router: bool, number: usize, shared: Arc<Shared>) {
    let mut connection = connect_async(router, 0).await;
    let mut transaction = redis::pipe();
    transaction.atomic();
    for slot in slots(number).chain(slots(number)) {
        transaction.incr(key(number, slot), 1);
    }
    while !shared.is_stopped.load(SeqCst) {
        let result =
            execute(&mut connection, &transaction).await.map(|mut values| values.split_off(GROUP_SIZES[number]));
        let mut group = shared.groups[number].lock();
        match result {
            Ok(values) => {
                for (value, returned) in values.iter().zip(&mut group.returned) {
                    assert!(value.is_multiple_of(2), "a key of group {number} got only one of a transaction's writes");
                    assert!(returned.insert(*value), "a key of group {number} returned {value} twice");
                }
                group.saw_a_part += u64::from(values.iter().any(|value| *value != values[0]));
                shared.completed[number].fetch_add(u64::from(is_first_router), SeqCst);
            }
            Err(error) if error.to_string().contains("unknown whether") => group.unknown.push(error.to_string()),
            Err(error) if error.code() == Some("LOADING") => group.refused.push(error.to_string()),
            Err(error) => panic!("group {number}: {error}"),
        }
    }
}

/// Runs a transaction and returns the reply of `EXEC`. `Pipeline::query_async` would replace an error of `EXEC` with
/// one that does not say whether the transaction was applied.
async fn execute(connection: &mut impl ConnectionLike, transaction: &Pipeline) -> RedisResult<Vec<u64>> {
    let reply = connection.req_packed_commands(transaction, transaction.len() + 1, 1).await?.remove(0);
    Ok(redis::from_redis_value(reply.extract_error()?)?)
}

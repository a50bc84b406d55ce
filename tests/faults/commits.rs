//! A transaction meets a failing node, a failing router or a fence. The test holds keys and raises fences itself.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

use redis::{RedisResult, Value};
use ringhold_harness::{direct::route, redis_library::connect_async, wait};
use ringhold_model::{
    RouterId, Version,
    cluster::ClusterState,
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::{
        Action, Condition, Fault, FenceRequest, Method, PointOp, PointReply, PointRequest, PointResult, Step, decode,
    },
};
use tokio::task::JoinSet;

use crate::ground::{Ground, Plan};

const PLAN: Plan = Plan { nodes: 3, routers: 1, replicas: 2, proxies: false };

/// A cluster, the node that will fail, and two keys in the order in which transactions acquire them.
struct Scene {
    ground: Ground,
    state: ClusterState,
    victim: usize,
    /// The key that transactions acquire first. Its primary is the node that will fail.
    first: String,
    /// The key that transactions acquire second. The node that will fail has no replica of it.
    second: String,
}

impl Scene {
    async fn start() -> Self {
        let ground = Ground::start(PLAN).await;
        ground.wait_settled().await;
        let (state, victim) = (ground.state().await, (ground.leader().await + 1) % PLAN.nodes);
        let id = ground.id_in(&state, victim);
        let keys = || (0..1_000).map(|number| format!("key:{number}"));
        let hash = |key: &String| route(&state, key).0;
        let has_victim = |key: &String| {
            let range = state.range(state.range_of(hash(key))).expect("the range exists");
            range.in_sync.iter().any(|member| member.node == id)
        };
        let first = keys().filter(|key| route(&state, key).2 == Some(id)).min_by_key(hash).expect("a key");
        let second = keys().filter(|key| !has_victim(key)).max_by_key(hash).expect("a key");
        Self { ground, state, victim, first, second }
    }

    async fn query<T: redis::FromRedisValue>(&self, line: &str) -> RedisResult<T> {
        let mut words = line.split(' ');
        let mut command = redis::cmd(words.next().expect("a name"));
        command.arg(words.collect::<Vec<_>>());
        command.query_async(&mut connect_async(self.ground.fleet.routers()[0].redis(), 0).await).await
    }

    /// Sends an operation to a key's primary as another router would, and returns the `Fault` if it fails.
    async fn send(&self, key: &str, action: impl FnOnce(u64) -> Action<'static>) -> Option<Fault> {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let (n, (hash, epoch, primary)) = (NEXT.fetch_add(1, Relaxed), route(&self.state, key));
        let request = PointRequest {
            view: self.state.applied,
            namespace: self.state.namespace_id(DEFAULT_NAMESPACE).expect("the default namespace exists"),
            backend: Backend::Memory,
            router: RouterId(7),
            lowest_open: n,
            retry: false,
            any_copy: false,
            ops: vec![PointOp { hash, epoch, key, action: action(n) }],
        };
        let node = self.ground.direct(self.ground.number_of(&self.state, primary.expect("a primary")));
        let frame = node.call(Method::Point, &request).await.expect("the node responds");
        let reply: PointReply<'_> = decode(&frame).expect("a reply");
        if let PointResult::Failed(fault) = &reply.results[0] { Some(fault.clone()) } else { None }
    }

    /// Acquires or releases the test's own hold on the second key.
    async fn step(&self, step: Step<'static>) -> Option<Fault> {
        let acquires = step == Step::Hold;
        self.send(&self.second, |n| Action::Transact { n, transaction: 1, acquires, step: Box::new(step) }).await
    }

    async fn is_held(&self, key: &str) -> bool {
        let probe = |n| Action::Delete { n, when: vec![Condition::OneOf(vec![Version::default()])] };
        self.send(key, probe).await == Some(Fault::Held)
    }

    /// Starts a client that needs both keys, and returns when its router holds the first key and waits for the second.
    async fn begin<T: Send + 'static>(&self, client: impl Future<Output = T> + Send + 'static) -> JoinSet<T> {
        assert_eq!(self.step(Step::Hold).await, None);
        let client = JoinSet::from_iter([client]);
        wait::until("the first key to be held", async || self.is_held(&self.first).await.then_some(())).await;
        client
    }

    /// Runs a client that needs both keys to completion, and makes the victim fail while the client waits for the
    /// second key.
    async fn run<T: Send + 'static>(
        &mut self,
        client: impl Future<Output = T> + Send + 'static,
        fail: fn(&mut Ground, usize),
    ) -> T {
        let mut client = self.begin(client).await;
        fail(&mut self.ground, self.victim);
        // Wait until the router has noticed the failure: only then does it send this read to a surviving replica.
        self.query::<Value>(&format!("GET {}", self.first)).await.expect("a single failure fails no read");
        self.step(Step::Release).await;
        client.join_next().await.expect("one task").expect("the client does not panic")
    }
}

fn kill(ground: &mut Ground, node: usize) {
    ground.fleet.kill(&[node]);
}

fn stall(ground: &mut Ground, node: usize) {
    ground.fleet.process(node).stall();
}

#[tokio::test]
async fn a_pop_from_several_lists_loses_no_element_when_the_node_of_an_empty_list_dies() {
    let mut scene = Scene::start().await;
    let (empty, full) = (scene.first.clone(), scene.second.clone());
    assert_eq!(scene.query(&format!("RPUSH {full} job")).await, Ok(1));
    let mut connection = connect_async(scene.ground.fleet.routers()[0].redis(), 0).await;
    let pop = redis::cmd("BLPOP").arg(empty).arg(&full).arg(0).to_owned();
    let popped: RedisResult<(String, String)> =
        scene.run(async move { pop.query_async(&mut connection).await }, kill).await;
    let left: Vec<String> = scene.query(&format!("LRANGE {full} 0 -1")).await.expect("the list can be read");
    assert_eq!(popped.iter().count() + left.len(), 1, "BLPOP returned {popped:?}, and the list holds {left:?}");
}

#[tokio::test]
async fn no_key_is_written_when_the_node_of_another_has_failed_before_the_commit() {
    for fail in [kill, stall] {
        let mut scene = Scene::start().await;
        let (from, to) = (scene.first.clone(), scene.second.clone());
        scene.query::<()>(&format!("MSET {from} 100 {to} 100")).await.expect("the keys are stored");
        scene.ground.wait_commits_known([from.clone()]).await;
        let mut connection = connect_async(scene.ground.fleet.routers()[0].redis(), 0).await;
        let transfer = redis::pipe().atomic().decr(&from, 10).incr(&to, 10).to_owned();
        let reply = scene.run(async move { transfer.exec_async(&mut connection).await }, fail).await;
        let balances: Vec<u64> = scene.query(&format!("MGET {from} {to}")).await.expect("the keys can be read");
        assert_eq!(balances, if reply.is_ok() { [90, 110] } else { [100, 100] }, "EXEC returned {reply:?}");
    }
}

#[tokio::test]
async fn a_router_that_stalls_in_the_queue_of_a_key_blocks_it_for_three_seconds_at_most() {
    let scene = Scene::start().await;
    let mut connection = connect_async(scene.ground.fleet.routers()[0].redis(), 0).await;
    let transfer = redis::pipe().atomic().incr(&scene.first, 1).incr(&scene.second, 1).to_owned();
    let _client = scene.begin(async move { transfer.exec_async(&mut connection).await }).await;
    // Wait until the transaction is queued for the second key. The router sends that request to the key's node before
    // this read, so the read's reply shows that it has arrived.
    scene.query::<Value>(&format!("GET {}", scene.second)).await.expect("a key without a staged write can be read");
    scene.ground.fleet.routers()[0].process.stall();
    let stalled = Instant::now();
    // Sleep on purpose: the paused router's transaction must already have waited this long for the second key when the
    // test releases that key.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    scene.step(Step::Release).await;
    wait::until("the key to be free", async || (!scene.is_held(&scene.second).await).then_some(())).await;
    assert!(stalled.elapsed() < Duration::from_millis(3_750), "the key was blocked for {:?}", stalled.elapsed());
}

/// The test keeps up the fence of a long removal itself. A read that follows a write so closely is repeated under holds.
#[tokio::test]
async fn reads_of_several_keys_do_not_wait_for_a_long_removal() {
    let scene = Scene::start().await;
    let namespaces = vec![scene.state.namespace_id(DEFAULT_NAMESPACE).expect("the default namespace exists")];
    let fence =
        FenceRequest { id: (RouterId(7), 1), namespaces, pattern: Some("key:*"), tags: Vec::new(), lifts: false };
    let nodes: Vec<_> = (0..PLAN.nodes).map(|node| scene.ground.direct(node)).collect();
    let raise = async || {
        for node in &nodes {
            node.call(Method::Fence, &fence).await.expect("the node raises the fence");
        }
    };
    let (first, second) = (&scene.first, &scene.second);
    let write = async || scene.query::<()>(&format!("MSET {first} 1 {second} 1")).await.expect("MSET passes the fence");
    raise().await;
    write().await;
    let removal_and_writer = async {
        loop {
            raise().await;
            write().await;
        }
    };
    let reader = async {
        for _ in 0..100 {
            assert_eq!(scene.query(&format!("MGET {first} {second}")).await, Ok([1, 1]));
            assert_eq!(scene.query(&format!("EXISTS {first} {second}")).await, Ok(2));
            assert_eq!(scene.query(&format!("TOUCH {first} {second}")).await, Ok(2));
        }
    };
    tokio::select! {
        () = reader => {}
        _ = removal_and_writer => {}
    }
}

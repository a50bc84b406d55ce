//! Tests a client that keeps a local cache from the event stream, and a pub/sub subscriber, during cluster changes and
//! faults.
//!
//! Each key is written only twice, so a missed event leaves a permanently stale cache entry.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Instant,
};

use futures_util::StreamExt;
use parking_lot::Mutex;
use reqwest::Method;
use ringhold_harness::{
    client::Api,
    events::Events,
    proxy::rule::{Party, Rule},
    redis_library::connect_async,
    wait,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::ground::{Ground, Plan, sized, writes_back_max};

const PLAN: Plan = Plan { nodes: 3, routers: 2, replicas: 2, proxies: true };

#[derive(Default)]
struct Mirror {
    copies: BTreeMap<String, Value>,
    /// The key whose read is in flight. An event for the key clears this, so that the outdated result is not cached.
    reading: Option<String>,
    is_ready: bool,
    resets: u64,
    /// The sequence number of each key's last event, used to check the events' order.
    versions: BTreeMap<String, u64>,
}

#[derive(Default)]
struct Shared {
    /// The router that serves the event stream. Reads and writes always use the first router.
    streaming: Mutex<Option<Api>>,
    mirror: Mutex<Mirror>,
    rounds: AtomicU64,
    is_stopped: AtomicBool,
}

struct Clients {
    shared: Arc<Shared>,
    api: Api,
    writing: JoinSet<()>,
    listening: JoinSet<()>,
}

// A multi-threaded runtime keeps the clients running while the test blocks on a node's exit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_changes_cause_no_reset_and_drop_no_subscriber() {
    let mut ground = Ground::start(PLAN).await;
    let clients = Clients::start(&ground).await;
    let redis = ground.fleet.routers()[0].redis();
    let mut subscriber = redis::Client::open(format!("redis://{redis}")).unwrap().get_async_pubsub().await.unwrap();
    subscriber.subscribe("numbers").await.unwrap();
    let (mut publisher, shared) = (connect_async(redis, 0).await, clients.shared.clone());
    let mut publishing = JoinSet::new();
    publishing.spawn(async move {
        let mut count = 0_u64;
        while !shared.is_stopped.load(SeqCst) {
            redis::cmd("PUBLISH").arg("numbers").arg(count).exec_async(&mut publisher).await.expect("no publish fails");
            count += 1;
        }
        count
    });

    for node in 0..PLAN.nodes {
        clients.progress(20).await;
        assert_eq!(ground.fleet.terminate(node).code(), Some(0));
        ground.restart(node).await;
        ground.wait_settled().await;
    }
    let fourth = ground.fleet.join(&[0, 1]);
    ground.fleet.wait_ready(fourth).await;
    ground.wait_settled().await;
    ground.fleet.api().post(&format!("/api/cluster/nodes/{}/drain", ground.fleet.id(0).await), &json!({})).await.ok();
    ground.wait_settled().await;
    clients.restart_streaming_router(&mut ground).await;

    assert_eq!(clients.finish().await, 0, "resets");
    let mut messages = subscriber.into_on_message();
    for expected in 0..publishing.join_all().await[0] {
        let message = tokio::time::timeout(wait::TIMEOUT, messages.next())
            .await
            .unwrap()
            .expect("the subscriber stays connected");
        assert_eq!(message.get_payload::<u64>().unwrap(), expected, "a message was lost or repeated");
    }
}

#[tokio::test]
async fn no_copy_stays_stale_through_kills_pauses_and_partitions() {
    let mut ground = Ground::start(PLAN).await;
    let clients = Clients::start(&ground).await;
    for node in (0..PLAN.nodes).cycle().take(sized(1, 9)) {
        clients.progress(20).await;
        let (resets, cut_at) = (clients.resets(), Instant::now());
        ground.fleet.network().set(Party::Node(node), Party::Router(1), Rule::Lose);
        wait::until("a reset", async || (clients.resets() > resets).then_some(())).await;
        println!("  a router that was cut off from a primary reset after {} ms", cut_at.elapsed().as_millis());
        assert!(cut_at.elapsed() < writes_back_max());
        ground.fleet.network().heal();
        clients.check().await;

        ground.fleet.process(node).stall();
        ground.wait_taken_over(&[node]).await;
        ground.fleet.process(node).signal(Signal::CONT);
        ground.wait_settled().await;
        clients.check().await;

        // The node commits writes whose events never reach the router, and is then killed.
        let victim = (node + 1) % PLAN.nodes;
        ground.fleet.network().set(Party::Node(victim), Party::Router(1), Rule::Lose);
        clients.progress(20).await;
        ground.fleet.kill(&[victim]);
        ground.fleet.network().heal();
        ground.wait_taken_over(&[victim]).await;
        ground.restart(victim).await;
        ground.wait_settled().await;
        clients.restart_streaming_router(&mut ground).await;
        clients.check().await;
    }
    clients.finish().await;
}

impl Clients {
    async fn start(ground: &Ground) -> Self {
        let (shared, api) = (Arc::new(Shared::default()), ground.fleet.api());
        *shared.streaming.lock() = Some(ground.fleet.api_of(1));
        let mut listening = JoinSet::new();
        listening.spawn(listen(shared.clone()));
        wait::until("the stream to be ready", async || shared.mirror.lock().is_ready.then_some(())).await;
        Self { writing: JoinSet::from_iter([write_and_read(api.clone(), shared.clone())]), shared, api, listening }
    }

    fn resets(&self) -> u64 {
        self.shared.mirror.lock().resets
    }

    async fn progress(&self, rounds: u64) {
        let goal = self.shared.rounds.load(SeqCst) + rounds;
        wait::until("more writes", async || (self.shared.rounds.load(SeqCst) >= goal).then_some(())).await;
    }

    /// Kills the router that serves the stream, lets some writes pass, and then resumes the stream at a new router.
    async fn restart_streaming_router(&self, ground: &mut Ground) {
        let mut former = ground.fleet.replace_router(1, &["--workers", "1"]).await;
        former.process.kill();
        self.progress(20).await;
        *self.shared.streaming.lock() = Some(ground.fleet.api_of(1));
    }

    /// Waits until the stream is ready and every entry that is cached at that moment is either current or dropped.
    async fn check(&self) {
        wait::until("the stream to be ready", async || self.shared.mirror.lock().is_ready.then_some(())).await;
        let copies = self.shared.mirror.lock().copies.clone();
        self.assert_fresh(copies).await;
    }

    async fn assert_fresh(&self, copies: BTreeMap<String, Value>) {
        for (key, copy) in copies {
            let is_fresh = async || {
                let is_dropped = self.shared.mirror.lock().copies.get(&key) != Some(&copy);
                (is_dropped || read(&self.api, &key).await? == copy).then_some(())
            };
            wait::until(&format!("the stale copy of {key} to be dropped"), is_fresh).await;
        }
    }

    /// Stops the clients, checks the local cache, and returns the number of resets.
    async fn finish(mut self) -> u64 {
        self.check().await;
        self.progress(50).await;
        self.shared.is_stopped.store(true, SeqCst);
        std::mem::take(&mut self.writing).join_all().await;
        assert!(!self.shared.mirror.lock().copies.is_empty(), "the client keeps copies");
        self.check().await;
        assert!(self.listening.try_join_next().is_none(), "the listener has failed");
        self.resets()
    }
}

async fn read(api: &Api, key: &str) -> Option<Value> {
    let response = api.try_send(api.request(Method::GET, &format!("/api/cache/get/{key}"))).await.ok()?;
    matches!(response.status, 200 | 404).then(|| response.json()["value"].clone())
}

/// Drives the workload in rounds. Each key is first stored, is read into the local cache five rounds later, and is
/// overwritten after another five rounds, which must invalidate the cached entry.
async fn write_and_read(api: Api, shared: Arc<Shared>) {
    let set = async |round: u64, value: u64| {
        let body = json!({"key": format!("k{round}"), "value": value});
        drop(api.try_send(api.request(Method::POST, "/api/cache/set").json(&body)).await);
    };
    while !shared.is_stopped.load(SeqCst) {
        let round = shared.rounds.fetch_add(1, SeqCst);
        set(round + 10, 1).await;
        set(round, 2).await;
        let key = format!("k{}", round + 5);
        let was_ready = {
            let mut mirror = shared.mirror.lock();
            mirror.reading = Some(key.clone());
            mirror.is_ready
        };
        let value = read(&api, &key).await;
        let mut mirror = shared.mirror.lock();
        if let (true, Some(key), Some(value)) = (was_ready, mirror.reading.take(), value) {
            mirror.copies.insert(key, value);
        }
    }
}

async fn listen(shared: Arc<Shared>) {
    let mut last_id = String::new();
    loop {
        let open = async || {
            let api = shared.streaming.lock().clone()?;
            Events::open(&api, "", &last_id).await
        };
        let mut events = wait::until("a stream", open).await;
        while let Some(event) = events.next().await {
            last_id.clone_from(&event.id);
            let mut mirror = shared.mirror.lock();
            match &*event.name {
                "ready" => mirror.is_ready = true,
                "reset" => *mirror = Mirror { resets: mirror.resets + 1, ..Mirror::default() },
                "set" => {
                    mirror.copies.remove(event.key());
                    mirror.reading.take_if(|key| key == event.key());
                    let version = event.data["version"].as_str().and_then(|text| text.split_once('-')?.1.parse().ok());
                    let version = version.expect("a set event has a version");
                    let former = mirror.versions.insert(event.key().to_owned(), version);
                    assert!(former < Some(version), "{event:?} came after number {former:?}");
                }
                _ => {}
            }
        }
    }
}

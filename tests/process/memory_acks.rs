//! Tests `write_behind_ack=memory` with stalled disks and real crashes.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use ringhold_harness::{client::Api, disk::Disk, fleet::Fleet, resp::Client, server::Server, wait};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::timeout;

const ALL: [usize; 3] = [0, 1, 2];
/// How long a request must stay unanswered to count as waiting for a disk.
const UNANSWERED: Duration = Duration::from_millis(400);

/// Three nodes whose rows or journals are on slow disks that can stall. Their Raft logs are not affected.
struct Rig {
    fleet: Fleet,
    disks: Vec<Disk>,
    api: Api,
    /// Two keys of each node.
    keys: Vec<Vec<String>>,
}

#[tokio::test]
async fn sqlite_keeps_the_promises() {
    keeps_the_promises("database", ["--database-url", "sqlite:///./slow-rows.db"], "slow-rows").await;
}

#[tokio::test]
async fn files_keep_the_promises() {
    keeps_the_promises("file", ["--file-cache-path", "slow-rows"], "slow-rows").await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_journal_keeps_the_promises() {
    let server = Server::redis().await;
    keeps_the_promises("redis", ["--redis-url", &format!("redis://{}", server.address)], "journal.db").await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn an_unfinished_invalidation_brings_back_no_older_value() {
    let server = Server::redis().await;
    let mut rig = Rig::start("redis", ["--redis-url", &format!("redis://{}", server.address)], "journal.db").await;
    let is_flushed = async || rig.api.get("/api/cache/write-behind").await.ok()["waiting_items"] == 0;
    wait::until("the flush", async || is_flushed().await.then_some(())).await;
    rig.api.patch("/api/cache/config", &json!({"write_behind_ack": "memory"})).await.ok();
    assert_eq!(server.ask("CONFIG SET min-replicas-to-write 1\r\n").unwrap(), "+OK\r\n");
    rig.write_to_memory_alone("last").await;
    let everything = json!({"pattern": "*"});
    let syncing = async {
        for key in rig.keys.concat() {
            wait::until("the removal", async || rig.value(&key).await.is_null().then_some(())).await;
        }
        rig.stall(false);
    };
    let (response, ()) = tokio::join!(rig.api.post("/api/cache/invalidate", &everything), syncing);
    assert_eq!(response.status, 503, "{}", response.text);
    rig.fleet.kill(&ALL);
    assert_eq!(server.ask("CONFIG SET min-replicas-to-write 0\r\n").unwrap(), "+OK\r\n");
    rig.restart().await;
    for key in rig.keys.concat() {
        let value = rig.value(&key).await;
        assert!(value.is_null() || value == "last", "{key} is {value}");
    }
}

#[tokio::test]
async fn writes_wait_while_the_disk_of_a_replica_is_full() {
    let rig = Rig::start("database", ["--database-url", "sqlite:///./slow-rows.db"], "slow-rows").await;
    rig.api.patch("/api/cache/config", &json!({"write_behind_ack": "memory"})).await.ok();
    writes_wait_again_when_only_a_replica_lags(&rig, Disk::set_full).await;
    rig.wait_synced().await;
}

#[tokio::test]
async fn a_new_primary_acknowledges_nothing_that_its_predecessors_hanging_disk_could_undo() {
    let rig = Rig::start("database", ["--database-url", "sqlite:///./slow-rows.db"], "slow-rows").await;
    rig.api.patch("/api/cache/config", &json!({"write_behind_ack": "memory"})).await.ok();
    let key = &rig.keys[0][0];
    let locate = async || rig.api.get(&format!("/api/cache/locate/{key}")).await.ok();
    let sick = locate().await["primary"].take();
    rig.disks[0].set_stalled(true);
    rig.api.set(key, json!("before the failover")).await;
    wait::until("the failover", async || (locate().await["primary"] != sick).then_some(())).await;
    rig.api.set(key, json!("after it")).await;
    let text = rig.fleet.get_from_node(1, "/metrics").await.unwrap().text
        + &rig.fleet.get_from_node(2, "/metrics").await.unwrap().text;
    let unsynced: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("ringhold_write_behind_unsynced_items ")).collect();
    assert_eq!(unsynced, ["0", "0"]);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_new_primary_acknowledges_from_memory_while_the_backend_owes_deletions() {
    let server = Server::redis().await;
    let mut rig = Rig::start("redis", ["--redis-url", &format!("redis://{}", server.address)], "journal.db").await;
    let items: Vec<_> = (0..50).map(|n| json!({"key": format!("gone:{n}"), "value": n})).collect();
    rig.api.post("/api/cache/set-batch", &json!(items)).await.ok();
    let is_flushed = async || rig.api.get("/api/cache/write-behind").await.ok()["waiting_items"] == 0;
    wait::until("the flush", async || is_flushed().await.then_some(())).await;
    rig.api.patch("/api/cache/config", &json!({"write_behind_ack": "memory"})).await.ok();
    assert_eq!(server.ask("CONFIG SET min-replicas-to-write 1\r\n").unwrap(), "+OK\r\n");
    let response = rig.api.post("/api/cache/invalidate", &json!({"pattern": "gone:*"})).await;
    assert_eq!(response.status, 503, "{}", response.text);
    rig.api.patch("/api/cluster/settings", &json!({"rehome_after_s": 1})).await.ok();
    rig.fleet.kill(&[0]);
    rig.write_all("after the crash").await;
    rig.fleet.wait_refilled(1).await;
    rig.wait_for_memory_acks().await;
}

#[tokio::test]
async fn a_write_counts_as_unsynced_although_a_refused_command_follows_it() {
    let rig = Rig::start("database", ["--database-url", "sqlite:///./slow-rows.db"], "slow-rows").await;
    rig.api.patch("/api/cache/config", &json!({"write_behind_ack": "memory"})).await.ok();
    let ([first, second], mut redis) =
        ([0, 1].map(|at| &rig.keys[0][at]), Client::connect(rig.fleet.routers()[0].redis()).await);
    rig.wait_for_memory_acks().await;
    assert_eq!(redis.call(&format!("DEL {first} {second}")).await, "2");
    rig.wait_synced().await;
    rig.stall(true);
    let replies = redis.pipeline(&format!("HSET {first} lamp 1\nSADD {first} desk\nHSET {second} lamp 1")).await;
    assert!(replies[0] == "1" && replies[1].contains("WRONGTYPE") && replies[2] == "1", "{replies:?}");
    assert_eq!(rig.metric("unsynced_items").await, 2);
    rig.stall(false);
}

#[tokio::test]
async fn a_write_with_a_short_timeout_gets_no_other_write_refused() {
    let mut rig = Rig::start("database", ["--database-url", "sqlite:///./slow-rows.db"], "slow-rows").await;
    let router = rig.fleet.add_router(&[], &[("CACHE_REQUEST_TIMEOUT_MS", "500")]).await;
    let hurried = rig.fleet.api_of(router);
    wait::until("the second router", async || (hurried.get("/readyz").await.status == 200).then_some(())).await;
    let [first, second] = [0, 1].map(|at| json!({"key": rig.keys[0][at], "value": 1, "backend": "database"}));
    rig.api.post("/api/cache/set", &first).await.ok();
    rig.disks[0].set_stalled(true);
    let response = hurried.post("/api/cache/set", &first).await;
    assert!(response.status >= 500, "{}", response.text);
    let mut patient = pin!(rig.api.post("/api/cache/set", &second));
    assert!(timeout(UNANSWERED, &mut patient).await.is_err());
    rig.disks[0].set_stalled(false);
    patient.await.ok();
}

async fn keeps_the_promises(store: &str, flag: [&str; 2], slow_path: &str) {
    let mut rig = Rig::start(store, flag, slow_path).await;
    rig.waits_for_the_disks("by default", rig.api.set("default", json!(1))).await;
    rig.api.patch("/api/cache/config", &json!({"write_behind_ack": "memory"})).await.ok();
    writes_wait_again_when_only_a_replica_lags(&rig, Disk::set_stalled).await;
    removals_wait_for_the_disks(&rig).await;
    a_crash_of_all_loses_at_most_a_second(&mut rig).await;
    for key in ["deleted", "invalidated", "expired"] {
        assert_eq!(rig.value(key).await, Value::Null, "{key}");
    }
    assert_eq!(rig.value("retagged").await, "new");
    a_clean_stop_loses_nothing(&mut rig).await;
    a_crash_of_one_loses_nothing_and_the_last_replica_waits(&mut rig).await;
}

async fn writes_wait_again_when_only_a_replica_lags(rig: &Rig, set_fault: fn(&Disk, bool)) {
    rig.disks[1..].iter().for_each(|disk| set_fault(disk, true));
    let writing = async {
        for n in 0..u64::MAX {
            rig.api.set(&rig.keys[0][0], json!(n)).await;
        }
    };
    let waiting = wait::until("a write to wait", async || (rig.metric("disk_waits_total").await > 0).then_some(()));
    tokio::select! {
        () = writing => {}
        () = waiting => {}
    }
    assert!(timeout(UNANSWERED, rig.api.set(&rig.keys[0][1], json!(0))).await.is_err());
    rig.disks[1..].iter().for_each(|disk| set_fault(disk, false));
}

async fn removals_wait_for_the_disks(rig: &Rig) {
    let api = &rig.api;
    for (key, has_tag) in [("deleted", false), ("invalidated", true), ("retagged", false)] {
        let item = |value, tag| json!({"key": key, "value": value, "metadata": {"tags": [tag]}});
        api.post("/api/cache/set", &item("old", key)).await.ok();
        rig.wait_synced().await;
        rig.stall(true);
        api.post("/api/cache/set", &item("new", if has_tag { key } else { "other" })).await.ok();
        let removal = async {
            match key {
                "deleted" => api.delete("/api/cache/delete/deleted").await.ok(),
                _ => api.post("/api/cache/invalidate", &json!({"tags": [key]})).await.ok(),
            }
        };
        rig.waits_for_the_disks(key, removal).await;
    }
    api.set("expired", json!("old")).await;
    rig.wait_synced().await;
    let mut redis = Client::connect(rig.fleet.routers()[0].redis()).await;
    rig.waits_for_the_disks("expired", async { redis.call("SET expired new EXAT 1").await.into() }).await;
}

/// Each key is overwritten faster than its rows can be written.
async fn a_crash_of_all_loses_at_most_a_second(rig: &mut Rig) {
    let (keys, api, began) = (rig.keys.concat(), &rig.api, Instant::now());
    let write = async |key: &String| {
        let mut acknowledged = Vec::new();
        loop {
            let sent = Instant::now();
            api.set(key, json!(acknowledged.len())).await;
            let durable = acknowledged.iter().rposition(|at| sent - *at > Duration::from_secs(1));
            if let Some(value) = durable.filter(|_| began.elapsed() > Duration::from_secs(2)) {
                return value as u64;
            }
            acknowledged.push(Instant::now());
        }
    };
    let durable = join_all(keys.iter().map(write)).await;
    rig.fleet.kill(&ALL);
    rig.restart().await;
    for (key, durable) in keys.iter().zip(durable) {
        let value = rig.value(key).await;
        assert!(value.as_u64() >= Some(durable), "{key} is {value}, which is older than {durable}");
    }
}

async fn a_clean_stop_loses_nothing(rig: &mut Rig) {
    rig.write_to_memory_alone("stopped").await;
    ALL.iter().for_each(|node| rig.fleet.process(*node).signal(Signal::TERM));
    for node in ALL {
        let has_closed = async || rig.fleet.get_from_node(node, "/readyz").await.is_none().then_some(());
        wait::until("the node to stop serving", has_closed).await;
    }
    rig.stall(false);
    ALL.iter().for_each(|node| assert!(rig.fleet.wait_end(*node).success()));
    rig.restart().await;
    rig.assert_all("stopped").await;
}

async fn a_crash_of_one_loses_nothing_and_the_last_replica_waits(rig: &mut Rig) {
    rig.write_to_memory_alone("killed").await;
    rig.fleet.kill(&[0]);
    rig.stall(false);
    rig.assert_all("killed").await;
    // These writes make the dead node leave their ranges, so that the checkpoints can end.
    for key in rig.keys.concat() {
        rig.api.set(&key, json!(0)).await;
    }
    rig.wait_synced().await;
    rig.waits_for_the_disks("with one replica", rig.api.set(&rig.keys[0][0], json!(1))).await;
}

impl Rig {
    async fn start(store: &str, [flag, value]: [&str; 2], slow_path: &str) -> Self {
        let mut fleet = Fleet::prepare(3).with_flags(&["--cache-write-store", store, flag, value, "--ranges", "16"]);
        let disks = Disk::several(fleet.folder(), 3);
        for (member, disk) in fleet.members.iter_mut().zip(&disks) {
            member.environment = disk.throttled_environment(10);
            member.environment.push(("ONLY_PATHS_WITH".into(), slow_path.into()));
        }
        fleet.start_nodes(&ALL);
        fleet.start_router_with(&[], &[("CACHE_REQUEST_TIMEOUT_MS", "20000"), ("RINGHOLD_REDIS_PORT", "0")]).await;
        fleet.wait_healthy().await;
        fleet.wait_settled().await;
        let (api, mut keys) = (fleet.api(), fleet.keys_by_owner(2).await);
        keys.iter_mut().for_each(|keys| keys.truncate(2));
        api.patch("/api/cache/config", &json!({"strategy": "write_behind", "cleanup_interval": 1})).await.ok();
        for key in keys.concat() {
            api.set(&key, json!("first")).await;
        }
        Self { fleet, disks, api, keys }
    }

    async fn restart(&mut self) {
        self.fleet.start_nodes(&ALL);
        for node in ALL {
            self.fleet.wait_refilled(node).await;
        }
        self.fleet.wait_healthy().await;
        self.fleet.wait_settled().await;
    }

    fn stall(&self, is_stalled: bool) {
        self.disks.iter().for_each(|disk| disk.set_stalled(is_stalled));
    }

    async fn waits_for_the_disks(&self, case: &str, request: impl Future<Output = Value>) {
        self.stall(true);
        let mut request = pin!(request);
        assert!(timeout(UNANSWERED, &mut request).await.is_err(), "it did not wait for the disks: {case}");
        self.stall(false);
        request.await;
    }

    /// Stalls the disks and writes all keys. The first write keeps the disks busy, because a killed process's unsynced
    /// files would survive in the page cache.
    async fn write_to_memory_alone(&self, value: &str) {
        self.wait_for_memory_acks().await;
        self.wait_synced().await;
        self.stall(true);
        for value in ["overwritten", "overwritten again", value] {
            self.write_all(value).await;
        }
    }

    async fn wait_for_memory_acks(&self) {
        wait::until("the new primaries to acknowledge from memory", async || {
            let waits = self.metric("disk_waits_total").await;
            self.write_all("synced").await;
            (self.metric("disk_waits_total").await == waits).then_some(())
        })
        .await;
    }

    async fn write_all(&self, value: &str) {
        let items: Vec<_> = self.keys.concat().iter().map(|key| json!({"key": key, "value": value})).collect();
        assert_eq!(self.api.post("/api/cache/set-batch", &json!(items)).await.ok()["successful_count"], 6);
    }

    async fn assert_all(&self, value: &str) {
        for key in self.keys.concat() {
            assert_eq!(self.value(&key).await, value, "{key}");
        }
    }

    async fn value(&self, key: &str) -> Value {
        self.api.strict_value(key).await.unwrap_or_default()
    }

    async fn wait_synced(&self) {
        wait::until("the disks to catch up", async || (self.metric("unsynced_items").await == 0).then_some(())).await;
    }

    /// Returns the sum of a write-behind metric over the running nodes.
    async fn metric(&self, name: &str) -> u64 {
        let prefix = format!("ringhold_write_behind_{name} ");
        let pages = join_all(ALL.map(|node| self.fleet.get_from_node(node, "/metrics"))).await;
        let value = |text: &str| text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse::<u64>().ok());
        pages.iter().flatten().map(|page| value(&page.text).expect("the metric is exported")).sum()
    }
}

//! The processes of a run, and what an operator does with them.

use std::{future::ready, ops::RangeInclusive, time::Instant};

use reqwest::Method;
use ringhold_harness::{client::Api, clock::Clock, disk::Disk, fleet::Fleet, server::Server, status, wait};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::book::Line;

/// A `reset_after_s` and `rehome_after_s` that a slow machine cannot reach by accident.
pub const PATIENT_S: u64 = 600;

/// The settings of the nodes that a seed chooses.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub write_store: &'static str,
    pub persists: bool,
    pub row_format: &'static str,
    /// Frequent sweeps race with requests, and rare ones leave forgotten rows for a restart to find.
    pub cleanup_interval_s: u64,
}

pub struct Nodes {
    pub fleet: Fleet,
    pub redis: Server,
    pub setup: Setup,
    /// The nodes that have not been removed.
    pub members: Vec<usize>,
    /// The encryption keys for the next start. The last one encrypts, and nodes already know its successor.
    pub keys: RangeInclusive<u8>,
    pub start: Instant,
    pub transcript: Vec<Line>,
}

impl Nodes {
    pub async fn prepare(setup: Setup) -> Self {
        let (fleet, redis, start) = (Fleet::prepare(3), Server::redis().await, Instant::now());
        Self { fleet, redis, setup, members: vec![0, 1, 2], keys: 1..=1, start, transcript: Vec::new() }
    }

    pub async fn form(&mut self) {
        self.start_all_but(&[]);
        self.fleet.start_router_with(&[], &[("RINGHOLD_REDIS_PORT", "0"), ("RINGHOLD_WORKERS", "1")]).await;
        self.settle().await;
        self.set(json!({"reset_after_s": PATIENT_S, "rehome_after_s": PATIENT_S})).await;
    }

    pub fn note(&mut self, text: &str) {
        self.transcript.push((self.start.elapsed(), format!("== {text}")));
    }

    fn environment(&self) -> Vec<(String, String)> {
        let keys = self.keys.clone().rev().chain([self.keys.end() + 1]);
        let keys: Vec<_> = keys.map(|key| format!("key{key}:{}", format!("a{key:x}").repeat(32))).collect();
        let variables = [
            ("RINGHOLD_RANGES", "16".into()),
            ("RINGHOLD_WORKERS", "1".into()),
            ("RINGHOLD_PERSIST", self.setup.persists.to_string()),
            ("REDIS_URL", format!("redis://{}", self.redis.address)),
            ("CACHE_WRITE_STORE", self.setup.write_store.into()),
            ("CACHE_SERIALIZATION_FORMAT", self.setup.row_format.into()),
            ("CACHE_CLEANUP_INTERVAL", self.setup.cleanup_interval_s.to_string()),
            ("CACHE_ENCRYPTION_KEY", keys.join(",")),
        ];
        variables.map(|(name, value)| (name.into(), value)).into()
    }

    /// Starts the members that are down, except for `late`.
    pub fn start_all_but(&mut self, late: &[usize]) {
        let mut nodes = self.members.clone();
        nodes.retain(|node| self.fleet.members[*node].process.is_none() && !late.contains(node));
        self.note(&format!("nodes {nodes:?} start with the keys {:?}", self.keys));
        for node in &nodes {
            self.fleet.members[*node].environment = self.environment();
        }
        self.fleet.start_nodes(&nodes);
    }

    pub fn start_ahead(&mut self, node: usize, seconds: i64) -> Clock {
        self.note(&format!("node {node} starts with a clock that is wrong by {seconds:+} s"));
        let clock = Clock::ahead(&self.fleet.folder().join(format!("clock-{node}")), seconds);
        self.fleet.members[node].environment = [self.environment(), clock.environment()].concat();
        self.fleet.start_nodes(&[node]);
        clock
    }

    /// Starts a node on which the stores whose paths begin with `name` can be made to hang or fill up.
    pub fn start_on_test_disk(&mut self, node: usize, name: &str) -> Disk {
        let folder = self.fleet.folder().join(format!("disk-{}", self.transcript.len()));
        std::fs::create_dir(&folder).unwrap();
        let disk = Disk::several(&folder, 1).remove(0);
        let stores = ("ONLY_PATHS_WITH".into(), format!("data-{node}/{name}"));
        self.fleet.members[node].environment = [self.environment(), disk.environment(), vec![stores]].concat();
        self.fleet.start_nodes(&[node]);
        disk
    }

    pub fn kill(&mut self, nodes: &[usize]) {
        self.note(&format!("nodes {nodes:?} are killed"));
        self.fleet.kill_together(nodes);
    }

    /// Stops nodes cleanly, without blocking the tenants.
    pub async fn stop(&mut self, nodes: &[usize]) {
        self.note(&format!("nodes {nodes:?} stop"));
        nodes.iter().for_each(|node| self.fleet.process(*node).signal(Signal::TERM));
        for node in nodes {
            wait::until("a node to stop", || ready(self.has_exited(*node).then_some(()))).await;
            assert_eq!(self.fleet.wait_end(*node).code(), Some(0), "node {node}");
        }
    }

    pub fn has_exited(&mut self, node: usize) -> bool {
        !self.fleet.members[node].process.as_mut().unwrap().is_running()
    }

    pub async fn restart_in_turn(&mut self) {
        for node in self.members.clone() {
            self.stop(&[node]).await;
            self.start_all_but(&[]);
            self.settle().await;
        }
    }

    pub async fn join(&mut self) {
        let node = self.fleet.join_with(&self.members, self.environment());
        self.note(&format!("node {node} joins"));
        self.members.push(node);
        self.settle().await;
    }

    /// Drains a node. It is then removed if three others remain, and otherwise gets its ranges back.
    pub async fn drain(&mut self, node: usize) {
        self.note(&format!("node {node} is drained"));
        let (api, id) = (self.fleet.api(), self.fleet.id(node).await);
        let path = |action: &str| format!("/api/cluster/nodes/{id}/{action}");
        administer(&api, Method::POST, &path("drain"), &json!({})).await;
        self.wait_for("the drained node to hold nothing", |cluster| {
            cluster["nodes"].as_array().unwrap().iter().any(|node| node["id"] == id && node["ranges"] == 0)
        })
        .await;
        if self.members.len() > 3 {
            self.stop(&[node]).await;
            self.members.retain(|member| *member != node);
            administer(&api, Method::POST, &path("remove"), &json!({})).await;
        } else {
            administer(&api, Method::POST, &path("drain"), &json!({"cancel": true})).await;
        }
        self.settle().await;
    }

    pub async fn set(&mut self, settings: Value) {
        self.note(&format!("settings {settings}"));
        administer(&self.fleet.api(), Method::PATCH, "/api/cluster/settings", &settings).await;
    }

    pub async fn set_maintenance(&mut self, is_on: bool) {
        self.note(&format!("maintenance: {is_on}"));
        administer(&self.fleet.api(), Method::POST, "/api/cluster/maintenance", &json!({"enabled": is_on})).await;
    }

    /// Makes the Redis server refuse writes, so that write-behind items stay unflushed, or accept them again.
    pub fn block_flushes(&mut self, is_blocked: bool) {
        self.note(&format!("Redis refuses writes: {is_blocked}"));
        let reply = self.redis.ask(&format!("CONFIG SET min-replicas-to-write {}\r\n", u8::from(is_blocked)));
        assert_eq!(reply.as_deref(), Some("+OK\r\n"));
    }

    /// Waits until every range has all its replicas, so that the next fault is a single one.
    pub async fn settle(&self) {
        wait::slowly_until("the cluster to settle", || self.settled()).await;
    }

    pub async fn settled(&self) -> Option<()> {
        // The router's view counts only if it is as new as those of the nodes.
        let mut applied = None;
        for node in &self.members {
            self.fleet.get_from_node(*node, "/readyz").await.filter(|response| response.status == 200)?;
            applied = applied.max(self.fleet.get_from_node(*node, "/health").await?.json()["applied"].as_u64());
        }
        let cluster = status::cluster(&self.fleet.api()).await?;
        let voters = self.members.iter().filter(|node| self.is_voter(&cluster, **node)).count();
        let has_voters = voters == if self.members.len() < 5 { 3 } else { 5 };
        (cluster["version"].as_u64() >= applied && has_voters && status::is_settled(&cluster)).then_some(())
    }

    /// Saves the router's and the nodes' views beside the logs, which explain a cluster that does not settle.
    pub async fn save_status(&self) {
        let mut views = vec![format!("{:#}", status::cluster(&self.fleet.api()).await.unwrap_or_default())];
        for node in &self.members {
            for path in ["/readyz", "/health", "/metrics"] {
                let response = self.fleet.get_from_node(*node, path).await;
                views.push(format!(
                    "node {node} {path}: {}",
                    response.map(|response| response.text).unwrap_or_default()
                ));
            }
        }
        std::fs::write(self.fleet.folder().join("status.txt"), views.join("\n")).unwrap();
    }

    pub fn is_voter(&self, cluster: &Value, node: usize) -> bool {
        cluster["voters"].as_array().unwrap().contains(&json!(self.fleet.id_in(cluster, node)))
    }

    async fn wait_for(&self, reason: &str, condition: impl Fn(&Value) -> bool) {
        let api = self.fleet.api();
        wait::slowly_until(reason, async || status::cluster(&api).await.filter(&condition)).await;
    }
}

/// Sends an idempotent change, and repeats it while the cluster is unavailable, as during an election.
pub async fn administer(api: &Api, method: Method, path: &str, body: &Value) {
    let attempt = async || {
        let response = api.send(api.request(method.clone(), path).json(body)).await;
        (!matches!(response.status, 503 | 504)).then_some(response)
    };
    let response = wait::slowly_until(path, attempt).await;
    assert_eq!(response.status, 200, "{path} {body}: {}", response.text);
}

//! A workload that keeps a node at its memory limit while the sizes of the values change.

use futures_util::future::join_all;
use ringhold_harness::{
    client::Api,
    fleet::Fleet,
    process::{Process, binary},
};
use serde_json::{Value, json};

use crate::cgroup::Cgroup;

const MIB: u64 = 1 << 20;
/// The environment variable that overrides the number of cores that a process detects.
pub(crate) const CORES: &str = "RINGHOLD_TEST_CORES";
/// A batch request is sent once its values add up to this many bytes.
const REQUEST_BYTES: usize = 256 * 1024;
const ITEMS_MAX: usize = 100;

/// The minimum and maximum value size in each phase, in bytes: mixed, small, large and mixed again.
const PHASES: [(u64, u64); 4] = [(64, 16_384), (64, 512), (4_096, 16_384), (64, 16_384)];

/// One node and a router, with the clients that write to them.
pub(crate) struct Churn {
    pub(crate) fleet: Fleet,
    max_memory: u64,
    writers: Vec<Writer>,
}

/// A client that writes over its own connection.
struct Writer {
    api: Api,
    name: u64,
    dice: u64,
    written: u64,
}

impl Churn {
    /// Starts a node with the given memory limit and eviction policy, and a router.
    pub(crate) async fn start(max_memory: u64, strategy: &str) -> Self {
        Self::start_node(Fleet::prepare(1), max_memory, strategy).await
    }

    /// Like [`Self::start`], but runs the node in a cgroup and makes it detect `cores` cores.
    pub(crate) async fn start_in(cgroup: &Cgroup, cores: usize, max_memory: u64) -> Self {
        let mut fleet = Fleet::prepare(1);
        fleet.binary = cgroup.program(fleet.folder());
        fleet.members[0].environment.push((CORES.into(), cores.to_string()));
        Self::start_node(fleet, max_memory, "lru").await
    }

    async fn start_node(fleet: Fleet, max_memory: u64, strategy: &str) -> Self {
        let limit = max_memory.to_string();
        let flags = ["--cache-max-memory", &limit, "--cache-max-items", "0", "--cache-strategy", strategy];
        let mut fleet = fleet.with_flags(&flags);
        fleet.start_nodes(&[0]);
        fleet.binary = binary().into();
        fleet.start_router().await;
        fleet.wait_healthy().await;
        let writers = vec![Writer::new(fleet.api(), 1)];
        Self { fleet, max_memory, writers }
    }

    /// Restarts the router with `workers` workers and spreads the writers over all of them, to keep the same number of
    /// workers busy in the node.
    pub(crate) async fn spread(&mut self, workers: usize) {
        let workers_flag = workers.to_string();
        self.fleet.start_router_with(&["--workers", &workers_flag], &[]).await;
        self.fleet.wait_healthy().await;
        // The OS assigns connections to workers at random, so use three per worker to reach nearly all of them.
        let base = self.fleet.api().base().to_owned();
        self.writers = (1..=3 * workers as u64).map(|name| Writer::new(Api::new(&base), name)).collect();
    }

    /// Fills the node with values of mixed sizes, and then writes `times` times its limit over all [`PHASES`].
    pub(crate) async fn run(&mut self, times: u64) {
        self.write(PHASES[0], self.max_memory * 5 / 4).await;
        for phase in PHASES {
            self.write(phase, self.max_memory * times / PHASES.len() as u64).await;
            println!("{phase:?}: {} MiB reported, {} MiB resident", mib(self.reported().await), mib(self.resident()));
        }
    }

    /// Writes `bytes` bytes of small values, and then overwrites the same keys.
    pub(crate) async fn overwrite(&mut self, bytes: u64) {
        for _ in 0..2 {
            self.writers.iter_mut().for_each(|writer| writer.written = 0);
            self.write((1_024, 3_072), bytes).await;
        }
    }

    async fn write(&mut self, sizes: (u64, u64), bytes: u64) {
        let each = bytes / self.writers.len() as u64;
        join_all(self.writers.iter_mut().map(|writer| writer.write(sizes, each))).await;
    }

    /// Returns the memory usage that the node reports, in bytes.
    pub(crate) async fn reported(&self) -> u64 {
        let stats = self.fleet.api().get("/api/cache/stats").await.ok();
        let bytes = stats["raw_stats"]["total_memory_usage"].as_u64();
        bytes.unwrap_or_else(|| panic!("no total_memory_usage in {stats}"))
    }

    /// Returns the node's resident memory according to the OS, in bytes.
    pub(crate) fn resident(&self) -> u64 {
        resident(self.fleet.process(0))
    }
}

impl Writer {
    fn new(api: Api, name: u64) -> Self {
        Self { api, name, dice: name, written: 0 }
    }

    async fn write(&mut self, (from, to): (u64, u64), bytes: u64) {
        let mut left = bytes as i64;
        while left > 0 {
            let (mut items, mut size) = (Vec::new(), 0);
            while size < REQUEST_BYTES && items.len() < ITEMS_MAX {
                let length = (from + self.roll() % (to - from)) as usize;
                self.written += 1;
                let key = format!("key:{}:{}", self.name, self.written);
                items.push(json!({"key": key, "value": "x".repeat(length)}));
                size += length;
            }
            let response = self.api.post("/api/cache/set-batch", &Value::Array(items)).await;
            let failed = response.ok()["failed_count"].as_u64();
            assert_eq!(failed, Some(0), "the node takes all, while it runs: {}", response.text);
            left -= size as i64;
        }
    }

    fn roll(&mut self) -> u64 {
        self.dice = self.dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        self.dice >> 33
    }
}

/// Returns a process's resident memory in bytes. It includes the code only for a release build, because the code of
/// other builds is several times larger.
pub(crate) fn resident(process: &Process) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id())).expect("the process runs");
    let field = if ringhold_harness::process::release_binary().is_some() { "VmRSS:" } else { "RssAnon:" };
    let line = status.lines().find_map(|line| line.strip_prefix(field)).expect("the system tells it");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024
}

/// Converts bytes to MiB.
pub(crate) fn mib(bytes: u64) -> u64 {
    bytes / MIB
}

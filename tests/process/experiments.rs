//! The local cluster starts and takes writes after its nodes were added, killed, drained or removed.

use ringhold_harness::{
    process::{Process, command, free_address},
    status, wait,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::{Mutex, MutexGuard};

use crate::dev::Dev;

const ITEMS: usize = 50;
const ENVIRONMENT: &[(&str, &str)] = &[("RINGHOLD_RANGES", "64")];

/// Several of these clusters at once would starve each other of CPU time, and lose their leases.
static TURN: Mutex<()> = Mutex::const_new(());

/// A local cluster, and the nodes that were added to it.
struct Lab {
    added: Vec<(Process, Vec<String>)>,
    arguments: Vec<&'static str>,
    dev: Dev,
    _turn: MutexGuard<'static, ()>,
}

impl Lab {
    async fn start(nodes: &'static str, added: usize) -> Self {
        let turn = TURN.lock().await;
        let arguments = vec!["dev", "--port", "0", "--redis-port", "off", "--node-port", "0", "--nodes", nodes];
        let dev = Dev::start_with(TempDir::new().expect("a folder"), &arguments, ENVIRONMENT).await;
        let cluster = dev.api().get("/api/cluster").await.ok();
        let join = cluster["nodes"][0]["addresses"]["rpc"].as_str().expect("an address");
        let add = |number| {
            let (name, listen) = (format!("added-{number}"), free_address());
            let line = format!("node --join {join} --listen {listen} --health-listen 127.0.0.1:0 --data {name}");
            let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
            (Process::start(&name, dev.folder.path(), &words), words)
        };
        let lab = Self { added: (0..added).map(add).collect(), arguments, dev, _turn: turn };
        lab.settled(nodes.parse::<usize>().expect("a number") + added).await;
        lab
    }

    /// Waits until this many nodes are active and have their ranges and votes, and returns their ids.
    async fn settled(&self, count: usize) -> Vec<u64> {
        wait::until("the nodes have their ranges and votes", async || {
            let cluster = status::cluster(&self.dev.api()).await.filter(status::is_settled)?;
            let active: Vec<_> = cluster["nodes"].as_array()?.iter().filter(|node| node["state"] == "active").collect();
            let voters = active.iter().filter(|node| node["is_voter"] == true).count();
            let is_done = active.len() == count && voters + 1 >= count;
            is_done.then(|| active.iter().filter_map(|node| node["id"].as_u64()).collect())
        })
        .await
    }

    fn run(&self, line: &str) {
        let mut command = command(self.dev.folder.path(), &line.split(' ').collect::<Vec<_>>());
        let output = command.env("RINGHOLD_URL", &self.dev.url).output().expect("the binary starts");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }

    async fn store(&self, backend: &str) {
        let items = (0..ITEMS).map(|at| json!({"key": at.to_string(), "value": at, "backend": backend})).collect();
        let response = self.dev.api().post("/api/cache/set-batch", &items).await.ok();
        assert_eq!(response["failed_count"], 0, "{response}");
    }

    async fn assert_files_are_kept(&self) {
        let keys: Value = (0..ITEMS).map(|at| at.to_string()).collect();
        let response = self.dev.api().post("/api/cache/get-batch?backend=file", &keys).await.ok();
        assert_eq!(response["found_count"], ITEMS, "{}", response["message"]);
    }

    fn kill_added(&mut self) {
        self.added.iter_mut().for_each(|(process, _)| process.kill());
    }

    fn stop(&mut self) {
        assert!(!self.dev.process.is_running() || self.dev.process.terminate().success());
    }

    /// Restarts the local cluster, and writes as soon as it has printed its banner.
    async fn restart(mut self) -> Self {
        self.stop();
        std::fs::remove_file(&self.dev.process.output).expect("the old banner can be removed");
        // This allows for a busy machine, but not for a wait of `reset_after_s`.
        let timeout = [("CACHE_REQUEST_TIMEOUT_MS", "15000")];
        self.dev = Dev::begin(self.dev.folder, &self.arguments, &timeout).await;
        self.store("memory").await;
        self
    }
}

#[tokio::test]
async fn a_removed_local_node_is_replaced() {
    let lab = Lab::start("3", 0).await;
    lab.store("file").await;
    lab.run("cluster remove 3");
    let lab = lab.restart().await;
    assert_eq!(lab.settled(3).await, [1, 2, 4]);
    lab.assert_files_are_kept().await;
}

#[tokio::test]
async fn a_killed_node_is_removed_and_the_items_on_disk_are_kept() {
    let mut lab = Lab::start("3", 1).await;
    lab.store("file").await;
    lab.kill_added();
    let lab = lab.restart().await;
    assert_eq!(lab.settled(3).await, [1, 2, 3]);
    lab.assert_files_are_kept().await;
}

#[tokio::test]
async fn killed_voters_with_the_last_replicas_of_items_in_memory_are_not_waited_for() {
    let mut lab = Lab::start("3", 2).await;
    lab.kill_added();
    let lab = lab.restart().await;
    assert!(!lab.dev.process.logged().contains("To keep them"));
    assert_eq!(lab.settled(3).await, [1, 2, 3]);
}

#[tokio::test]
async fn a_lost_majority_costs_no_items_on_disk() {
    let mut lab = Lab::start("2", 3).await;
    lab.run("config set cluster.replication_factor=4");
    lab.settled(5).await;
    lab.store("file").await;
    lab.kill_added();
    let lab = lab.restart().await.restart().await;
    lab.assert_files_are_kept().await;
}

#[tokio::test]
async fn local_nodes_that_were_drained_or_removed_take_over_from_a_killed_one() {
    for experiment in ["cluster drain 1 --wait", "cluster remove 1"] {
        let mut lab = Lab::start("1", 1).await;
        lab.run("config set default_ttl=77");
        lab.run(experiment);
        lab.kill_added();
        let lab = lab.restart().await;
        assert_eq!(lab.dev.api().get("/api/cache/config").await.ok()["config"]["default_ttl"], 77);
    }
}

#[tokio::test]
async fn a_removed_local_node_joins_the_added_one_that_still_runs() {
    let lab = Lab::start("1", 1).await;
    lab.store("file").await;
    lab.run("cluster remove 1");
    let lab = lab.restart().await;
    assert_eq!(lab.settled(2).await, [2, 3]);
    lab.assert_files_are_kept().await;
}

#[tokio::test]
async fn a_running_added_node_and_a_drain_are_left_alone() {
    let lab = Lab::start("3", 1).await;
    lab.run("cluster drain 3 --wait");
    assert_eq!(lab.restart().await.settled(3).await, [1, 2, 4]);
}

#[tokio::test]
async fn nodes_with_the_last_replicas_of_items_on_disk_may_return() {
    let mut lab = Lab::start("3", 2).await;
    lab.store("file").await;
    lab.stop();
    lab.kill_added();
    let mut waiting = Process::start("waiting", lab.dev.folder.path(), &lab.arguments);
    wait::until("the start waits", async || waiting.logged().contains("To keep them").then_some(())).await;
    assert!(waiting.terminate().success());
    for (number, (process, words)) in lab.added.iter_mut().enumerate() {
        *process = Process::start(&format!("again-{number}"), lab.dev.folder.path(), words);
    }
    let lab = lab.restart().await;
    assert_eq!(lab.settled(5).await, [1, 2, 3, 4, 5]);
    lab.assert_files_are_kept().await;
}

//! A cluster of real `ringhold` processes. Dropping the fleet kills them.
//!
//! Nodes can run behind proxies, so that a test can break the network between any two processes; see [`super::proxy`].

use std::{ffi::OsStr, net::SocketAddr, path::PathBuf, process::ExitStatus};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::{
    client::{Api, Response},
    names::Names,
    process::{Process, binary, command, free_address},
    proxy::{Network, rule::Party},
    status, wait,
};

/// Nodes and routers that each run as a process and keep their data in a temporary folder.
#[derive(Debug)]
pub struct Fleet {
    /// The nodes, including stopped ones, in the order in which they were added.
    pub members: Vec<Member>,
    /// The binary that new processes are started from. Changing it does not affect running processes.
    pub binary: PathBuf,
    /// Flags that every node is started with.
    flags: Vec<String>,
    routers: Vec<Router>,
    /// The number of routers started so far, used to give each router its own log file.
    routers_started: usize,
    network: Option<Network>,
    names: Option<Names>,
    /// Declared last so that it is dropped last: when a test fails, the processes print their logs from this folder as
    /// they are dropped.
    folder: TempDir,
}

/// A node of a [`Fleet`], either running or stopped. A stopped node can be restarted.
#[derive(Debug)]
pub struct Member {
    /// The node's name, which is also the name of its log file.
    pub name: String,
    /// The RPC address that the node advertises to other processes.
    pub rpc: SocketAddr,
    /// The address that the node listens on. It differs from `rpc` only behind a proxy.
    pub listen: SocketAddr,
    /// The address of the node's health port.
    pub health: SocketAddr,
    /// The flag and value that tell the node how to find the cluster: `--seeds …` or `--join …`.
    pub formation: [String; 2],
    /// The node's data folder.
    pub data: PathBuf,
    /// The environment variables for the node's next start.
    pub environment: Vec<(String, String)>,
    /// The node's process, or `None` while the node is stopped.
    pub process: Option<Process>,
}

/// A router process and its REST URL.
#[derive(Debug)]
pub struct Router {
    /// The router's process.
    pub process: Process,
    /// The base URL of the router's REST API.
    pub url: String,
}

impl Router {
    /// Returns the address of the router's REST port.
    pub fn address(&self) -> SocketAddr {
        self.url.trim_start_matches("http://").parse().expect("an address")
    }

    /// Returns the address of the router's Redis port.
    pub fn redis(&self) -> SocketAddr {
        let address = logged_address(&self.process, "clients of Redis are served");
        address.expect("it has a port for them").parse().expect("an address")
    }
}

/// Returns the `address` field of the first log line that contains `words`.
fn logged_address(process: &Process, words: &str) -> Option<String> {
    let logged = process.logged();
    let line: Value = serde_json::from_str(logged.lines().find(|line| line.contains(words))?).expect("a line is JSON");
    line["address"].as_str().map(str::to_owned)
}

impl Fleet {
    /// Starts three nodes and a router, and waits until the cluster is healthy.
    pub async fn start() -> Self {
        let mut fleet = Self::prepare(3);
        fleet.start_nodes(&[0, 1, 2]);
        fleet.start_router().await;
        fleet.wait_healthy().await;
        fleet
    }

    /// Creates a fleet of nodes that have each other as seeds, without starting them.
    pub fn prepare(nodes: usize) -> Self {
        crate::machine::raise_open_files_limit();
        let folder = TempDir::new().expect("a temporary folder");
        let addresses: Vec<_> = (0..nodes).map(|_| (free_address(), free_address())).collect();
        let seeds = addresses.iter().map(|(rpc, _)| rpc.to_string()).collect::<Vec<_>>().join(",");
        let members = addresses.iter().enumerate().map(|(number, (rpc, health))| {
            let name = format!("node-{number}");
            let data = folder.path().join(format!("data-{number}"));
            Member {
                name,
                rpc: *rpc,
                listen: *rpc,
                health: *health,
                formation: ["--seeds".into(), seeds.clone()],
                data,
                environment: Vec::new(),
                process: None,
            }
        });
        Self {
            members: members.collect(),
            folder,
            binary: binary().into(),
            flags: Vec::new(),
            routers: Vec::new(),
            routers_started: 0,
            network: None,
            names: None,
        }
    }

    /// Puts each node behind a proxy. Call this before starting any process.
    pub fn behind_proxies(mut self) -> Self {
        let network = Network::start();
        for (number, member) in self.members.iter_mut().enumerate() {
            member.listen = free_address();
            network.add_node(number, member.rpc, member.listen);
        }
        self.network = Some(network);
        self
    }

    /// Makes all processes address the nodes by name, as in `node-0.test`. Call this before starting any process.
    pub fn use_names(&mut self) {
        self.names = Some(Names::new(&self.folder.path().join("names")));
        let seeds = self.addresses(0..self.members.len());
        self.members.iter_mut().for_each(|member| member.formation[1].clone_from(&seeds));
    }

    /// Returns the names, whose lookups a test can break.
    pub fn names(&self) -> &Names {
        self.names.as_ref().expect("the fleet uses names")
    }

    /// Returns the address that a node advertises.
    pub fn address(&self, number: usize) -> String {
        let Member { name, rpc, .. } = &self.members[number];
        if self.names.is_some() { format!("{name}.test:{}", rpc.port()) } else { rpc.to_string() }
    }

    fn addresses(&self, numbers: impl Iterator<Item = usize>) -> String {
        numbers.map(|number| self.address(number)).collect::<Vec<_>>().join(",")
    }

    fn spawn(&self, name: &str, arguments: &[impl AsRef<OsStr>], own: &[(&str, &str)]) -> Process {
        let common = self.names.as_ref().map(Names::environment).unwrap_or_default();
        let common = common.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let environment: Vec<_> = common.chain(own.iter().copied()).collect();
        Process::start_of(&self.binary, name, self.folder.path(), arguments, &environment)
    }

    /// Runs `doctor` against the first router. Returns whether it succeeds, and its output.
    pub fn doctor(&self) -> (bool, String) {
        let mut doctor = command(self.folder(), &["doctor"]);
        let output = doctor
            .envs(self.names.iter().flat_map(Names::environment))
            .env("RINGHOLD_URL", self.api().base())
            .output()
            .expect("it starts");
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns the proxies' network, in which a test injects faults.
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("the fleet is behind proxies")
    }

    /// Sets the flags that every node is started with.
    pub fn with_flags(mut self, flags: &[&str]) -> Self {
        self.flags = flags.iter().map(ToString::to_string).collect();
        self
    }

    /// Returns the temporary folder that holds the fleet's data and logs.
    pub fn folder(&self) -> &std::path::Path {
        self.folder.path()
    }

    /// Keeps the folder after the fleet is dropped, so that a failure can be investigated.
    pub fn keep_folder(&mut self) {
        self.folder.disable_cleanup(true);
    }

    /// Starts the given stopped nodes, in order.
    pub fn start_nodes(&mut self, numbers: &[usize]) {
        for number in numbers {
            let member = &self.members[*number];
            assert!(member.process.is_none(), "{} runs already", member.name);
            let mut arguments = vec!["node".to_owned(), "--data".into(), member.data.display().to_string()];
            arguments.extend(["--listen".into(), member.listen.to_string()]);
            if member.listen.to_string() != self.address(*number) {
                arguments.extend(["--advertise".into(), self.address(*number)]);
            }
            arguments.extend(["--health-listen".into(), member.health.to_string()]);
            arguments.extend(member.formation.clone());
            arguments.extend(self.flags.clone());
            let environment: Vec<(&str, &str)> =
                member.environment.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            let process = self.spawn(&member.name, &arguments, &environment);
            if let Some(network) = &self.network {
                network.register_process(Party::Node(*number), process.id());
            }
            self.members[*number].process = Some(process);
        }
    }

    /// Starts a router in front of the nodes, and waits until it listens.
    pub async fn start_router(&mut self) {
        self.start_router_with(&[], &[]).await;
    }

    /// Like [`Self::start_router`], with extra flags and environment variables. Kills any routers that were started
    /// before.
    pub async fn start_router_with(&mut self, flags: &[&str], environment: &[(&str, &str)]) {
        for mut former in self.routers.drain(..) {
            former.process.kill();
            // The old log must be removed, or the new router's address would be read from it.
            std::fs::remove_file(&former.process.log).expect("the log can be removed");
        }
        self.add_router(flags, environment).await;
    }

    /// Starts another router and waits until it listens. Returns its index.
    pub async fn add_router(&mut self, flags: &[&str], environment: &[(&str, &str)]) -> usize {
        let number = self.routers.len();
        let router = self.start_router_as(number, flags, environment).await;
        self.routers.push(router);
        number
    }

    /// Starts a router that the proxies identify as `Party::Router(number)`.
    async fn start_router_as(&mut self, number: usize, flags: &[&str], environment: &[(&str, &str)]) -> Router {
        let nodes = self.addresses(0..self.members.len());
        let arguments = [&["router", "--port", "0", "--nodes", &nodes], flags].concat();
        let process = self.spawn(&router_name(self.routers_started), &arguments, environment);
        if let Some(network) = &self.network {
            network.register_process(Party::Router(number), process.id());
        }
        let url = wait::until("the router to say where it listens", async || {
            Some(format!("http://{}", logged_address(&process, "serves the REST API")?))
        });
        let url = url.await;
        self.routers_started += 1;
        Router { process, url }
    }

    /// Starts a new node that joins through the given nodes. Returns its index.
    pub fn join(&mut self, through: &[usize]) -> usize {
        self.join_with(through, Vec::new())
    }

    /// Like [`Self::join`], with environment variables for the node.
    pub fn join_with(&mut self, through: &[usize], environment: Vec<(String, String)>) -> usize {
        let number = self.members.len();
        let addresses = self.addresses(through.iter().copied());
        let rpc = free_address();
        let listen = self.network.as_ref().map_or(rpc, |network| {
            let listen = free_address();
            network.add_node(number, rpc, listen);
            listen
        });
        self.members.push(Member {
            name: format!("node-{number}"),
            rpc,
            listen,
            health: free_address(),
            formation: ["--join".into(), addresses],
            data: self.folder.path().join(format!("data-{number}")),
            environment,
            process: None,
        });
        self.start_nodes(&[number]);
        number
    }

    /// Kills the given nodes with SIGKILL, to simulate a crash.
    pub fn kill(&mut self, numbers: &[usize]) {
        for number in numbers {
            self.take(*number).kill();
        }
    }

    /// Like [`Self::kill`], but no node has the time to notice the death of another, as in a power cut.
    pub fn kill_together(&mut self, numbers: &[usize]) {
        numbers.iter().for_each(|number| self.process(*number).signal(Signal::STOP));
        self.kill(numbers);
    }

    /// Sends SIGTERM to a node and waits until it exits.
    pub fn terminate(&mut self, number: usize) -> ExitStatus {
        self.take(number).terminate()
    }

    /// Sends SIGTERM to the given nodes at the same time, and checks that each of them exits without an error.
    pub fn terminate_together(&mut self, numbers: &[usize]) {
        numbers.iter().for_each(|number| self.process(*number).signal(Signal::TERM));
        for number in numbers {
            let status = self.wait_end(*number);
            assert!(status.success(), "node {number} ended with {status}:\n{}", self.log(*number));
        }
    }

    /// Returns everything that a node has logged, across restarts.
    pub fn log(&self, number: usize) -> String {
        let file = self.folder.path().join(format!("{}.log", self.members[number].name));
        std::fs::read_to_string(file).expect("the node has a log")
    }

    /// Waits until a node exits on its own.
    pub fn wait_end(&mut self, number: usize) -> ExitStatus {
        self.take(number).wait()
    }

    fn take(&mut self, number: usize) -> Process {
        self.members[number].process.take().expect("the node runs")
    }

    /// Returns the process of a running node.
    pub fn process(&self, number: usize) -> &Process {
        self.members[number].process.as_ref().expect("the node runs")
    }

    /// Deletes the data folder of a stopped node.
    pub fn wipe(&mut self, number: usize) {
        let member = &self.members[number];
        assert!(member.process.is_none(), "only a node that ended can be wiped");
        std::fs::remove_dir_all(&member.data).expect("the folder can be removed");
    }

    /// Assigns new addresses to a stopped node, which take effect at its next start.
    pub fn move_elsewhere(&mut self, number: usize) {
        let member = &mut self.members[number];
        assert!(member.process.is_none(), "only a node that ended can be moved");
        assert_eq!(member.rpc, member.listen, "a node behind a proxy stays where it is");
        (member.rpc, member.health) = (free_address(), free_address());
        member.listen = member.rpc;
    }

    /// Returns the first router.
    pub fn router(&mut self) -> &mut Router {
        self.routers.first_mut().expect("the router was started")
    }

    /// Starts a new router in place of the one at index `number`. Returns the old router, which is still running.
    pub async fn replace_router(&mut self, number: usize, flags: &[&str]) -> Router {
        let router = self.start_router_as(number, flags, &[]).await;
        std::mem::replace(&mut self.routers[number], router)
    }

    /// Returns all routers.
    pub fn routers(&self) -> &[Router] {
        &self.routers
    }

    /// Returns a REST client for the first router.
    pub fn api(&self) -> Api {
        self.api_of(0)
    }

    /// Returns a REST client for the router at the given index.
    pub fn api_of(&self, router: usize) -> Api {
        Api::new(&self.routers.get(router).expect("the router was started").url)
    }

    /// Waits until the first router reports that every node responds and every range is served.
    pub async fn wait_healthy(&self) {
        status::wait_healthy(&self.api()).await;
    }

    /// Waits until every range is placed as planned.
    pub async fn wait_settled(&self) {
        status::wait_settled(&self.api()).await;
    }

    /// Returns the body of `GET /api/cluster`.
    pub async fn cluster(&self) -> Value {
        self.api().get("/api/cluster").await.ok()
    }

    /// Returns the index of the Raft leader.
    pub async fn leader(&self) -> usize {
        let cluster = self.cluster().await;
        let id = cluster["leader"].as_u64().expect("a leader is known");
        (0..self.members.len()).find(|number| self.id_in(&cluster, *number) == Some(id)).expect("the leader is ours")
    }

    /// Returns the node id of the node at the given index.
    pub async fn id(&self, number: usize) -> u64 {
        self.id_in(&self.cluster().await, number).expect("the node is known to the cluster")
    }

    /// Finds an active node by its address in a response of `GET /api/cluster`, and returns its node id.
    pub fn id_in(&self, cluster: &Value, number: usize) -> Option<u64> {
        let address = self.address(number);
        let nodes = cluster["nodes"].as_array().expect("a list of nodes");
        let node =
            nodes.iter().find(|node| node["addresses"]["rpc"] == address.as_str() && node["state"] == "active")?;
        node["id"].as_u64()
    }

    /// Sends a GET request to a node's health port. Returns `None` if the node cannot be reached.
    pub async fn get_from_node(&self, number: usize, path: &str) -> Option<Response> {
        let api = Api::new(format!("http://{}", self.members[number].health));
        api.try_send(api.request(reqwest::Method::GET, path)).await.ok()
    }

    /// Returns the number of records on a running node, including replicas.
    pub async fn records(&self, number: usize) -> u64 {
        let metrics = self.get_from_node(number, "/metrics").await.expect("a running node responds").text;
        let records = metrics.lines().find_map(|line| line.strip_prefix("ringhold_node_records "));
        records.expect("every node has the gauge").parse().expect("a number")
    }

    /// Waits until a node's `/readyz` returns 200.
    pub async fn wait_ready(&self, number: usize) {
        wait::until("the node to be ready", async || {
            (self.get_from_node(number, "/readyz").await?.status == 200).then_some(())
        })
        .await;
    }

    /// Waits until a restarted node has its replicas again. The cluster reports healthy earlier, while another crash would
    /// still lose data.
    pub async fn wait_refilled(&self, number: usize) {
        self.wait_ready(number).await;
        wait::until("all replicas of all ranges", async || {
            let own = self.get_from_node(number, "/health").await.expect("the node runs").json();
            let response = self.api().get("/api/cluster").await;
            let cluster = (response.status == 200).then(|| response.json())?;
            // A view from before the node's start disagrees with the node about its replicas.
            let row = cluster["nodes"].as_array()?.iter().find(|row| row["id"] == own["node"])?;
            let is_current = row["ranges"] == own["primary_ranges"].as_u64()? + own["copy_ranges"].as_u64()?;
            (is_current && cluster["ranges"]["full"] == cluster["ranges"]["total"]).then_some(())
        })
        .await;
    }

    /// Returns every line that a node or router has logged at error level, across restarts.
    pub fn errors(&self) -> Vec<String> {
        let names = self.members.iter().map(|member| member.name.clone());
        let names = names.chain((0..self.routers_started).map(router_name));
        let logs =
            names.filter_map(|name| std::fs::read_to_string(self.folder.path().join(format!("{name}.log"))).ok());
        logs.flat_map(|log| errors_in(&log)).collect()
    }

    /// Returns one list of keys per node, in node order. Each list has at least `each` keys whose primary is that node.
    /// The default namespace must be empty.
    pub async fn keys_by_owner(&self, each: usize) -> Vec<Vec<String>> {
        let mut owned: Vec<Vec<String>> = vec![Vec::new(); self.members.len()];
        let (api, cluster) = (self.api(), self.cluster().await);
        for n in 0.. {
            if owned.iter().all(|keys| keys.len() >= each) {
                break;
            }
            let key = format!("key-{n}");
            api.set(&key, n.into()).await;
            // Only one item exists at a time, so the node that counts an item is this key's primary.
            let stats = api.get("/api/cache/stats").await.ok();
            let nodes = stats["nodes"].as_array().expect("a list of nodes");
            let holder = nodes.iter().find(|node| node["statistics"]["total_items"] == 1).expect("a node has the item");
            let number =
                (0..self.members.len()).find(|number| holder["node"].as_u64() == self.id_in(&cluster, *number));
            owned[number.expect("the owner is ours")].push(key.clone());
            assert_eq!(api.delete(&format!("/api/cache/delete/{key}")).await.ok()["found"], true);
        }
        owned
    }
}

fn router_name(number: usize) -> String {
    if number == 0 { "router".into() } else { format!("router-{number}") }
}

/// Returns the error-level lines of a log in text or JSON format.
pub fn errors_in(log: &str) -> Vec<String> {
    let is_error = |line: &&str| line.contains("\"level\":\"ERROR\"") || line.contains(" ERROR ");
    log.lines().filter(is_error).map(str::to_owned).collect()
}

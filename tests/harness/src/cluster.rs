//! A cluster whose nodes and routers run on threads of the test process. Dropping the cluster stops them.

use std::{
    collections::BTreeSet,
    fs::File,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use ringhold_model::{
    FeatureLevel, NodeId,
    cluster::{ClusterState, Command, Plan, RangeRecord, SettingsPatch},
    config::{Backend, CacheConfig},
};
use ringhold_node::{Formation, Founding, Handle, Listen, Node, StoreKind, Timings};
use ringhold_router::Router;
use ringhold_rpc::Deadline;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use super::{
    client::Api,
    machine,
    process::free_address,
    running::{Running, bind},
    wait,
};

/// The options for building a [`Cluster`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of nodes that form the cluster.
    pub nodes: usize,
    /// The base-2 logarithm of the number of ranges.
    pub range_bits: u8,
    /// The cache configuration that the cluster is formed with.
    pub config: CacheConfig,
    /// The storage engine of the Raft log.
    pub store: StoreKind,
    /// The highest feature level that the cluster may reach.
    pub level: FeatureLevel,
    /// Cluster settings that [`Cluster::start_with`] applies before it returns.
    pub settings: SettingsPatch,
    /// The nodes' backend settings. File paths are resolved inside each node's data folder.
    pub backends: ringhold_node::backend::Settings,
    /// The timeouts of Raft. By default, leases and elections have so much time that a busy machine causes no failover.
    pub timings: Timings,
    /// How long a namespace must overload a worker before its requests are shed. The default is long, because an
    /// unoptimised build needs about thirty times as long for the same burst.
    pub shed_after: Duration,
    /// A hook that adjusts each node's options before the node is built.
    pub node: fn(&mut ringhold_node::Options),
    /// A hook that adjusts each router's options before the router is built.
    pub router: fn(&mut ringhold_router::Options),
    /// The proxies and the identity provider that each router trusts.
    pub trust: ringhold_router::Trust,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            nodes: 3,
            range_bits: 6,
            config: CacheConfig::default(),
            store: StoreKind::default(),
            level: FeatureLevel::CURRENT,
            settings: SettingsPatch::default(),
            backends: Default::default(),
            timings: Timings {
                lease: Duration::from_secs(8),
                election_max: Duration::from_secs(4),
                ..Timings::default()
            },
            shed_after: wait::TIMEOUT / 2,
            node: |_| {},
            router: |_| {},
            trust: Default::default(),
        }
    }
}

impl Options {
    /// Returns the options for a test that stops or kills nodes. The cluster then fails over as fast as a release does.
    pub fn for_faults() -> Self {
        Self { timings: Timings::default(), ..Self::default() }
    }
}

/// In-process nodes and routers that listen on loopback and keep their data in a temporary folder.
#[derive(Debug)]
pub struct Cluster {
    options: Options,
    folder: TempDir,
    /// The nodes, including stopped ones, in the order in which they were added.
    pub nodes: Vec<TestNode>,
    router: Running,
    router_address: SocketAddr,
    /// The address of each router's Redis port.
    redis_addresses: Vec<SocketAddr>,
    /// The routers that [`Self::start_router`] has added.
    more_routers: Vec<Running>,
}

/// A node of a [`Cluster`], either running or stopped. A stopped node can be restarted.
#[derive(Debug)]
pub struct TestNode {
    folder: PathBuf,
    /// The address of the node's RPC port.
    pub rpc: SocketAddr,
    /// The address of the node's health port.
    pub health: SocketAddr,
    /// The folder of the node's `file` backend.
    files: Option<PathBuf>,
    running: Option<Running>,
    formation: Formation,
    handle: Option<DebugHandle>,
    /// While a test holds this lock, the node's engine does not apply new cluster states.
    pub apply_gate: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Clone)]
struct DebugHandle(Handle);

impl std::fmt::Debug for DebugHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Handle")
    }
}

/// Returns whether the folder's file lock is held.
fn is_locked(folder: &Path) -> bool {
    let Ok(folder) = File::open(folder) else { return false };
    folder.try_lock().map(|()| folder.unlock().expect("it was locked here")).is_err()
}

impl TestNode {
    /// Returns the handle through which a test inspects the node and sends it proposals.
    pub fn handle(&self) -> Handle {
        self.handle.as_ref().expect("the node was started").0.clone()
    }

    /// Waits until the stopped node has released its `file` backend. Disk operations that are in flight outlive the
    /// node.
    fn wait_unlocked(&self) {
        let begin = Instant::now();
        while self.files.as_deref().is_some_and(is_locked) {
            assert!(begin.elapsed() < wait::TIMEOUT, "{:?} is still locked", self.files);
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn start(&mut self, options: &Options) {
        self.start_on(options, self.rpc, self.health);
    }

    fn start_on(&mut self, options: &Options, rpc: SocketAddr, health: SocketAddr) {
        assert!(self.running.is_none(), "the node runs already");
        self.wait_unlocked();
        let (listen, health) = (bind(rpc), bind(health));
        self.rpc = listen.local_addr().expect("bound");
        self.health = health.local_addr().expect("bound");
        let founding = Founding {
            range_bits: options.range_bits,
            config: options.config.clone(),
            default_backend: Backend::Memory,
        };
        let mut node = ringhold_node::Options::new(&self.folder, Listen::Bound(listen), health, founding);
        node.formation = self.formation.clone();
        node.store = options.store;
        node.timings = options.timings;
        node.backends = options.backends.clone().in_folder(&self.folder);
        self.files = node.backends.file.clone();
        node.workers = 1;
        node.grace = Duration::from_secs(1);
        (options.node)(&mut node);
        let node = Node::build(node).expect("the node can be built").shedding_after(options.shed_after);
        node.handle().limit_level(options.level);
        (self.handle, self.apply_gate) = (Some(DebugHandle(node.handle())), node.apply_gate());
        let (cancel, end) = (CancellationToken::new(), CancellationToken::new());
        let (leave, stop) = (cancel.clone(), end.clone());
        let thread = thread::spawn(move || node.run_until(leave, stop).expect("the node runs until it is stopped"));
        self.running = Some(Running::new(cancel, end, thread));
    }

    /// Stops the node gracefully, as SIGTERM does, so that it hands over its ranges. Its data folder is kept.
    pub fn stop(&mut self) {
        self.running.take().expect("the node runs").stop();
    }

    /// Stops the node without a handover, as if it had crashed. Its data folder is kept.
    pub fn kill(&mut self) {
        self.running.take().expect("the node runs").kill();
        self.wait_unlocked();
    }

    /// Like [`TestNode::stop`], but returns a future instead of blocking the runtime.
    pub fn stopping(&mut self) -> impl Future<Output = ()> + use<> {
        let mut running = self.running.take().expect("the node runs");
        let stopped = tokio::task::spawn_blocking(move || running.stop());
        async move { stopped.await.expect("the node stops without a panic") }
    }

    /// Like [`TestNode::kill`], but completes as soon as the node has closed its port. The returned task closes its files, which can
    /// take longer than a failover.
    pub async fn crash(&mut self) -> tokio::task::JoinHandle<()> {
        let (mut running, rpc) = (self.running.take().expect("the node runs"), self.rpc);
        let closing = tokio::task::spawn_blocking(move || running.kill());
        wait::until("the node's port to close", async || tokio::net::TcpStream::connect(rpc).await.err()).await;
        closing
    }

    /// Returns whether the node is running.
    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }
}

impl Cluster {
    /// Starts three nodes and a router, and waits until the cluster is healthy.
    pub async fn start() -> Self {
        Self::start_with(Options::default()).await
    }

    /// Like [`Self::start`], with [`Options::for_faults`].
    pub async fn start_for_faults() -> Self {
        Self::start_with(Options::for_faults()).await
    }

    /// Starts a cluster with the given options and waits until it is healthy.
    pub async fn start_with(options: Options) -> Self {
        let cluster = Self::build(options);
        cluster.wait_healthy().await;
        if cluster.options.settings != SettingsPatch::default() {
            cluster.patch(cluster.options.settings.clone()).await;
            cluster.settled().await;
        }
        cluster
    }

    /// Starts a cluster with the given options, without waiting for it to form.
    pub fn build(options: Options) -> Self {
        machine::raise_open_files_limit();
        let folder = machine::fast_folder();
        let addresses: Vec<(SocketAddr, SocketAddr)> = (0..options.nodes).map(|_| (any(), any())).collect();
        let seeds: Vec<String> = addresses.iter().map(|(rpc, _)| rpc.to_string()).collect();
        let mut nodes: Vec<TestNode> = addresses
            .iter()
            .enumerate()
            .map(|(number, (rpc, health))| TestNode {
                folder: folder.path().join(format!("node-{number}")),
                rpc: *rpc,
                health: *health,
                files: None,
                running: None,
                formation: Formation::Seeds(seeds.clone()),
                handle: None,
                apply_gate: Arc::default(),
            })
            .collect();
        nodes.iter_mut().for_each(|node| node.start(&options));
        let (router, router_address, redis_address) = start_router(&options, seeds);
        let redis_addresses = vec![redis_address];
        Self { options, folder, nodes, router, router_address, redis_addresses, more_routers: Vec::new() }
    }

    /// Returns the address of the first router's REST port.
    pub fn router_address(&self) -> SocketAddr {
        self.router_address
    }

    /// Returns the address of each router's Redis port, in the order in which the routers were started.
    pub fn redis_addresses(&self) -> &[SocketAddr] {
        &self.redis_addresses
    }

    /// Returns the folder that contains the nodes' data folders.
    pub fn folder(&self) -> &std::path::Path {
        self.folder.path()
    }

    /// Returns a REST client for the first router.
    pub fn api(&self) -> Api {
        Api::new(format!("http://{}", self.router_address))
    }

    /// Returns the newest cluster state that a running node has applied.
    pub fn state(&self) -> Arc<ClusterState> {
        let running = self.nodes.iter().filter(|node| node.is_running());
        running.map(|node| node.handle().state()).max_by_key(|state| state.applied).expect("a node runs")
    }

    /// Returns the id of a node that has been started.
    pub fn id(&self, number: usize) -> NodeId {
        self.nodes[number].handle().node_id().expect("it has an id")
    }

    /// Returns the index of a running node that is not the Raft leader.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        let mut others = (0..self.nodes.len()).filter(|number| *number != leader);
        others.find(|number| self.nodes[*number].is_running()).expect("another node runs")
    }

    /// Proposes a change of the cluster settings and waits until it is accepted.
    pub async fn patch(&self, patch: SettingsPatch) {
        let node = self.nodes.iter().find(|node| node.is_running()).expect("a node runs");
        let (command, deadline) = (Command::PatchSettings { patch }, Deadline::after(wait::TIMEOUT));
        node.handle().propose(command, deadline).await.expect("the settings are legal");
    }

    /// Waits until the plan covers the current nodes and every range is placed as planned. Returns that state.
    pub async fn settled(&self) -> Arc<ClusterState> {
        wait::until("every range to be where the plan wants it", async || {
            let state = self.state();
            let plan = state.plan.as_ref().filter(|plan| plan.id >= state.nodes_changed_at)?;
            let is_settled = is_settled(&state, plan);
            is_settled.then_some(state)
        })
        .await
    }

    /// Waits until the router reports a healthy cluster and every running node holds a lease.
    pub async fn wait_healthy(&self) {
        wait_healthy(&self.api()).await;
        wait::until("leases", async || {
            let mut running = self.nodes.iter().filter(|node| node.is_running());
            running.all(|node| node.handle().is_ready()).then_some(())
        })
        .await;
    }

    /// Restarts a stopped node with its data folder and its former addresses.
    pub fn restart(&mut self, number: usize) {
        let options = self.options.clone();
        self.nodes[number].start(&options);
    }

    /// Restarts a stopped node with its data folder and new addresses.
    pub fn restart_elsewhere(&mut self, number: usize) {
        let options = self.options.clone();
        self.nodes[number].start_on(&options, any(), any());
    }

    /// Deletes the data folder of a stopped node.
    pub fn wipe(&mut self, number: usize) {
        assert!(!self.nodes[number].is_running(), "only a stopped node can be wiped");
        std::fs::remove_dir_all(&self.nodes[number].folder).expect("the folder can be removed");
    }

    /// Starts another node, which joins through the first node. Returns its index.
    pub fn add_node(&mut self) -> usize {
        let number = self.nodes.len();
        let mut node = TestNode {
            folder: self.folder.path().join(format!("node-{number}")),
            rpc: any(),
            health: any(),
            files: None,
            running: None,
            formation: Formation::Join(vec![self.nodes[0].rpc.to_string()]),
            handle: None,
            apply_gate: Arc::default(),
        };
        node.start(&self.options);
        self.nodes.push(node);
        number
    }

    /// Waits until all running nodes agree on a running Raft leader, and returns the leader's index.
    pub async fn leader(&self) -> usize {
        wait::until("a leader that all running nodes know", async || {
            let running = || self.nodes.iter().filter(|node| node.is_running());
            let leader = running().next()?.handle().status().leader?;
            let agreed = running().all(|node| node.handle().status().leader == Some(leader));
            let number =
                self.nodes.iter().position(|node| node.is_running() && node.handle().node_id() == Some(leader))?;
            agreed.then_some(number)
        })
        .await
    }

    /// Starts another router with the same options, waits until it is healthy, and returns a client for it. The router
    /// stops when the cluster is dropped.
    pub async fn start_router(&mut self) -> Api {
        let nodes = self.nodes.iter().map(|node| node.rpc.to_string()).collect();
        let (router, address, redis_address) = start_router(&self.options, nodes);
        self.more_routers.push(router);
        self.redis_addresses.push(redis_address);
        let api = Api::new(format!("http://{address}"));
        wait_healthy(&api).await;
        api
    }

    /// Stops the first router gracefully, as SIGTERM does.
    pub fn stop_router(&mut self) {
        self.router.stop();
    }
}

fn is_settled(state: &ClusterState, plan: &Plan) -> bool {
    let is_there = |(record, owners): (&RangeRecord, &Vec<NodeId>)| {
        let members: BTreeSet<NodeId> = record.in_sync.iter().map(|member| member.node).collect();
        let wanted: BTreeSet<NodeId> = owners.iter().copied().collect();
        record.pending.is_none() && record.primary == owners.first().copied() && members == wanted
    };
    state.ranges.iter().zip(&plan.owners).all(is_there)
}

async fn wait_healthy(api: &Api) {
    wait::until("a healthy cluster", async || {
        let ready = api.get("/readyz").await.status == 200;
        (ready && api.get("/health").await.json()["status"] == "healthy").then_some(())
    })
    .await;
}

fn start_router(options: &Options, nodes: Vec<String>) -> (Running, SocketAddr, SocketAddr) {
    let mut settings = ringhold_router::Options {
        address: any(),
        redis: Some(any()),
        nodes,
        workers: 2,
        access_log: false,
        grace: Duration::from_secs(2),
        // The build is not optimised, and shares the machine with other tests.
        request_timeout: wait::TIMEOUT / 2,
        // Tests of endless scripts need not burn a whole second each.
        script_time: Duration::from_millis(100),
        ..ringhold_router::Options::default()
    };
    (options.router)(&mut settings);
    let router = Router::build(settings).expect("the router can be built").shedding_after(options.shed_after);
    let router = router.trusting(options.trust.clone()).expect("the files that it trusts can be read");
    let (address, redis_address) = (router.address(), router.redis_address().expect("it is served"));
    let cancel = CancellationToken::new();
    let stop = cancel.clone();
    let thread = thread::spawn(move || router.run(stop).expect("the router runs until it is stopped"));
    (Running::new(cancel, CancellationToken::new(), thread), address, redis_address)
}

/// Returns a free address. Port 0 would not do, because the OS could give a stopped node's port to another socket.
fn any() -> SocketAddr {
    free_address()
}

//! The test harness, which starts, stops and inspects a cluster of real control planes.

use std::{
    future::Future,
    net::TcpListener,
    path::PathBuf,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Command, NodeState, Reply, ValueKey},
};
use ringhold_raft::{
    Compaction, DataConnection, Formation, Founding, Handle, Listen, Node, NodeThread, Options, ProposeError, RunError,
    StoreKind, Timings,
};
use ringhold_rpc::Deadline;
use tempfile::TempDir;
use tokio::sync::mpsc;

/// The timeout of every wait. It is generous for debug builds on a loaded machine; most waits take a hundredth of it.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Binds an address that no other socket gets by chance while its node is stopped. On Linux, each node has a loopback address
/// of its own. Other systems have only 127.0.0.1, so there it has a port below the ephemeral ones.
fn bind_own_address() -> TcpListener {
    static NODES: std::sync::atomic::AtomicU16 = std::sync::atomic::AtomicU16::new(1);
    let bind_next = |_| {
        let number = NODES.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let [high, low] = number.to_be_bytes();
        let address = match cfg!(target_os = "linux") {
            true => ([127, 1 + (std::process::id() % 250) as u8, high, low], 0),
            false => ([127, 0, 0, 1], 33_000 + number),
        };
        TcpListener::bind(std::net::SocketAddr::from(address)).ok()
    };
    (0..100).find_map(bind_next).expect("a free address")
}

/// The nodes of a test cluster, and their data folders.
pub(crate) struct Cluster {
    dir: TempDir,
    pub(crate) slots: Vec<NodeSlot>,
    pub(crate) store: StoreKind,
    pub(crate) compaction: Compaction,
    /// The queue for the nodes' data connections. If it is set, the nodes expect a data plane to report its applied
    /// index.
    pub(crate) data_sink: Option<mpsc::Sender<DataConnection>>,
    /// The fingerprints of the encryption keys that all nodes report.
    pub(crate) value_keys: Vec<ValueKey>,
}

/// One node's address and data folder, and its thread while it runs.
pub(crate) struct NodeSlot {
    pub(crate) address: String,
    folder: PathBuf,
    /// The listener that reserves the port until the node starts.
    reserved: Option<TcpListener>,
    pub(crate) formation: Formation,
    thread: Option<NodeThread>,
}

impl Cluster {
    /// Creates the slots of `count` seeds, without starting them.
    pub(crate) fn of_seeds(count: usize) -> Self {
        // Only the first test in the process installs the subscriber; later attempts fail harmlessly.
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        drop(tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init());
        let mut cluster = Self {
            dir: tempfile::tempdir().unwrap(),
            slots: Vec::new(),
            store: StoreKind::default(),
            compaction: Compaction::default(),
            data_sink: None,
            value_keys: Vec::new(),
        };
        for _ in 0..count {
            cluster.add_slot(Formation::Alone);
        }
        let seeds: Vec<String> = cluster.slots.iter().map(|slot| slot.address.clone()).collect();
        for slot in &mut cluster.slots {
            slot.formation = Formation::Seeds(seeds.clone());
        }
        cluster
    }

    /// Starts `count` seeds, and waits until they form a healthy cluster.
    pub(crate) fn started(count: usize) -> Self {
        let mut cluster = Self::of_seeds(count);
        cluster.start_all();
        cluster.wait_healthy();
        cluster
    }

    pub(crate) fn add_slot(&mut self, formation: Formation) -> usize {
        let reserved = bind_own_address();
        self.slots.push(NodeSlot {
            address: reserved.local_addr().unwrap().to_string(),
            folder: self.dir.path().join(format!("node-{}", self.slots.len())),
            reserved: Some(reserved),
            formation,
            thread: None,
        });
        self.slots.len() - 1
    }

    pub(crate) fn start(&mut self, at: usize) {
        let node = Node::build(self.options(at)).unwrap();
        self.slots[at].thread = Some(node.spawn_thread().unwrap());
    }

    /// Returns the options for starting the node in slot `at`.
    pub(crate) fn options(&mut self, at: usize) -> Options {
        let (store, compaction, data_sink) = (self.store, self.compaction, self.data_sink.clone());
        let value_keys = self.value_keys.clone();
        let slot = &mut self.slots[at];
        let listen = match slot.reserved.take() {
            Some(listener) => Listen::Bound(listener),
            None => Listen::At(slot.address.clone()),
        };
        Options {
            formation: slot.formation.clone(),
            founding: Founding { range_bits: 6, ..Founding::default() },
            timings: timings(),
            store,
            compaction,
            data_sink,
            value_keys,
            on_fatal: Arc::new(|why| panic!("the store failed: {why}")),
            ..Options::new(&slot.folder, listen)
        }
    }

    pub(crate) fn start_all(&mut self) {
        for at in 0..self.slots.len() {
            if self.slots[at].thread.is_none() {
                self.start(at);
            }
        }
    }

    pub(crate) fn stop(&mut self, at: usize) {
        self.slots[at].thread.take().expect("it runs").stop().unwrap();
    }

    /// Waits for a node to stop on its own, and returns its result.
    pub(crate) fn end_of(&mut self, at: usize) -> Result<(), RunError> {
        wait_for("the node to end", || self.is_finished(at));
        self.slots[at].thread.take().expect("it ran").wait()
    }

    /// Returns the data folder of the node in slot `at`.
    pub(crate) fn folder(&self, at: usize) -> PathBuf {
        self.slots[at].folder.clone()
    }

    /// Gives the node a new address for its next start. It keeps its data folder.
    pub(crate) fn move_away(&mut self, at: usize) {
        let reserved = bind_own_address();
        self.slots[at].address = reserved.local_addr().unwrap().to_string();
        self.slots[at].reserved = Some(reserved);
    }

    pub(crate) fn wipe(&mut self, at: usize) {
        assert!(self.slots[at].thread.is_none(), "stop it first");
        std::fs::remove_dir_all(&self.slots[at].folder).unwrap();
    }

    /// Moves the node's data folder aside under `name`. If another folder was set aside under that name earlier, the
    /// two are swapped.
    pub(crate) fn set_aside(&mut self, at: usize, name: &str) {
        assert!(self.slots[at].thread.is_none(), "stop it first");
        let (folder, aside) = (&self.slots[at].folder, self.dir.path().join(name));
        let between = self.dir.path().join("between");
        std::fs::rename(folder, &between).unwrap();
        if aside.exists() {
            std::fs::rename(&aside, folder).unwrap();
        }
        std::fs::rename(between, aside).unwrap();
    }

    pub(crate) fn is_finished(&self, at: usize) -> bool {
        self.slots[at].thread.as_ref().is_none_or(NodeThread::is_finished)
    }

    pub(crate) fn handle(&self, at: usize) -> Handle {
        self.slots[at].thread.as_ref().expect("it runs").handle().clone()
    }

    /// Returns the slots of the running nodes.
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.slots.len()).filter(|at| self.slots[*at].thread.is_some()).collect()
    }

    pub(crate) fn handles(&self) -> Vec<Handle> {
        self.running().into_iter().map(|at| self.handle(at)).collect()
    }

    /// Waits until all running nodes are ready and active in one cluster, follow one leader, have a plan, and see the
    /// expected number of voters.
    pub(crate) fn wait_healthy(&self) {
        let handles = self.handles();
        wait_for("a healthy cluster", || {
            let statuses: Vec<_> = handles.iter().map(Handle::status).collect();
            let states: Vec<_> = handles.iter().map(Handle::state).collect();
            let first = &statuses[0];
            handles.iter().all(Handle::is_ready)
                && statuses.iter().all(|status| status.leader.is_some() && status.leader == first.leader)
                && states.iter().all(|state| state.applied == states[0].applied && *state == states[0])
                && states[0].plan.is_some()
                && handles.iter().all(|handle| is_active(&states[0], handle.node_id()))
                && first.voters.len() == voters_of(&states[0])
        });
    }

    /// Waits until the running nodes agree on a leader, and returns its slot.
    pub(crate) fn leader(&self) -> usize {
        let mut leader = None;
        wait_for("a leader that all agree on", || {
            let named: Vec<_> = self.handles().iter().map(|handle| handle.status().leader).collect();
            leader = self.running().into_iter().find(|at| self.handle(*at).node_id() == named[0]);
            named[0].is_some() && named.iter().all(|name| *name == named[0]) && leader.is_some()
        });
        leader.unwrap()
    }

    /// Returns the slot of a running node that is not the leader.
    pub(crate) fn follower(&self) -> usize {
        let leader = self.leader();
        self.running().into_iter().find(|at| *at != leader).expect("more than one runs")
    }

    /// Waits until all running nodes have the same cluster state.
    pub(crate) fn wait_equal(&self) {
        let handles = self.handles();
        wait_for("equal states", || {
            let states: Vec<_> = handles.iter().map(Handle::state).collect();
            states.iter().all(|state| *state == states[0])
        });
    }
}

/// Returns timings that are slow enough for debug builds on two shared cores, but still fail over within 3 s.
pub(crate) fn timings() -> Timings {
    Timings {
        heartbeat: Duration::from_millis(100),
        election_min: Duration::from_millis(350),
        election_max: Duration::from_millis(650),
        announce: Duration::from_millis(300),
        first_plan_wait: Duration::from_secs(5),
        lease: Duration::from_secs(2),
        renew_every: Duration::from_millis(150),
    }
}

fn is_active(state: &ClusterState, id: Option<NodeId>) -> bool {
    id.and_then(|id| state.nodes.get(&id)).is_some_and(|node| node.state == NodeState::Active)
}

fn voters_of(state: &ClusterState) -> usize {
    match state.nodes.values().filter(|node| node.state == NodeState::Active).count() {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    }
}

/// Waits until `condition` holds. After [`WAIT_TIMEOUT`], it panics with a message that names `what`.
pub(crate) fn wait_for(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < WAIT_TIMEOUT, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Asserts that `condition` keeps holding for the duration `during`.
pub(crate) fn assert_keeps_holding(what: &str, during: Duration, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while start.elapsed() < during {
        assert!(condition(), "no longer: {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// Creates a namespace, which is the simplest change to the cluster state, and returns the entry's log index.
pub(crate) fn write(handle: &Handle, name: &str, timeout: Duration) -> Result<u64, ProposeError> {
    let command = Command::CreateNamespace { name: name.to_owned() };
    let written = block_on(async { handle.propose(command, Deadline::after(timeout)).await });
    written.map(|(index, reply)| {
        assert!(matches!(reply, Reply::Namespace(_)), "{reply:?}");
        index
    })
}

/// Like [`write`], but with the longest timeout, and panics if the proposal fails.
pub(crate) fn must_write(handle: &Handle, name: &str) -> u64 {
    write(handle, name, WAIT_TIMEOUT).unwrap()
}

//! The fixture of the fault tests: a fleet with its share of the machine, with helpers that wait for its state.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::{Duration, Instant},
};

use ringhold_harness::{
    direct::{self, Direct, Read},
    fleet::{Fleet, Router},
    oracle::{
        load::Load,
        options::Options,
        report::{LONG, is_exact},
    },
    status::{self, is_full},
    wait,
};
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, NodeState, RangeRecord},
};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The number of tests that may run together if they judge only consistency.
const SHARES: u32 = 3;
/// The machine's shares. A test that judges availability or measures time takes all of them.
static MACHINE: Semaphore = Semaphore::const_new(SHARES as usize);

/// The number of ranges: few enough that each range gets enough requests to measure, and enough that every node has
/// some.
const RANGES: &str = "64";

/// Returns the longest time for which writes may fail after a crash. An exact run uses the documented 3 seconds. Other
/// runs allow more, because they use a less optimised build on busy machines.
pub(crate) fn writes_back_max() -> Duration {
    Duration::from_secs(if is_exact() { 3 } else { 6 })
}

/// Returns whether the long version of the suite is running.
pub(crate) fn is_long() -> bool {
    std::env::var_os(LONG).is_some()
}

/// Returns `long` in the long version of the suite, and `short` otherwise.
pub(crate) fn sized<T>(short: T, long: T) -> T {
    if is_long() { long } else { short }
}

/// A cluster of real processes that has the machine to itself, unless it was started with [`Ground::start_sharing`].
pub(crate) struct Ground {
    pub(crate) fleet: Fleet,
    since: Instant,
    _machine: SemaphorePermit<'static>,
}

impl Drop for Ground {
    fn drop(&mut self) {
        println!("  the test had the machine for {:.1} s", self.since.elapsed().as_secs_f64());
    }
}

/// The shape of a test cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) nodes: usize,
    pub(crate) routers: usize,
    /// The replication factor.
    pub(crate) replicas: u8,
    /// Whether the nodes run behind fault-injecting proxies.
    pub(crate) proxies: bool,
}

impl Ground {
    /// Starts a cluster without item or memory limits, and waits until it is healthy and fully replicated.
    pub(crate) async fn start(plan: Plan) -> Self {
        Self::start_with(plan, &["--cache-max-items", "0"]).await
    }

    /// Like [`Self::start`], but with these node flags in place of the one that removes the item limit.
    pub(crate) async fn start_with(plan: Plan, flags: &[&str]) -> Self {
        Self::start_prepared(plan, flags, |_| {}).await
    }

    /// Like [`Self::start_with`], but calls `prepare` on the fleet before its nodes start.
    pub(crate) async fn start_prepared(plan: Plan, flags: &[&str], prepare: impl FnOnce(&mut Fleet)) -> Self {
        Self::start_on(SHARES, plan, flags, prepare).await
    }

    /// Like [`Self::start`] with further node flags, for a test that judges only consistency and so can run beside others.
    pub(crate) async fn start_sharing(plan: Plan, flags: &[&str]) -> Self {
        Self::start_on(1, plan, &[&["--cache-max-items", "0"], flags].concat(), |_| {}).await
    }

    /// Like [`Self::start_sharing`], but calls `prepare` on the fleet before its nodes start.
    pub(crate) async fn start_sharing_prepared(plan: Plan, prepare: impl FnOnce(&mut Fleet)) -> Self {
        Self::start_on(1, plan, &["--cache-max-items", "0"], prepare).await
    }

    async fn start_on(shares: u32, plan: Plan, flags: &[&str], prepare: impl FnOnce(&mut Fleet)) -> Self {
        let (machine, since) = (MACHINE.acquire_many(shares).await.expect("it is never closed"), Instant::now());
        let usual = ["--cache-max-memory", "0", "--cache-default-ttl", "0", "--workers", "1"];
        let ranges: &[&str] = if flags.contains(&"--ranges") { &[] } else { &["--ranges", RANGES] };
        let mut fleet = Fleet::prepare(plan.nodes).with_flags(&[&usual[..], ranges, flags].concat());
        if plan.proxies {
            fleet = fleet.behind_proxies();
        }
        prepare(&mut fleet);
        fleet.start_nodes(&(0..plan.nodes).collect::<Vec<_>>());
        for _ in 0..plan.routers {
            let flags = ["--cache-access-log-enabled", "false", "--workers", "1"];
            // The Redis port is set in the environment, because releases without that port ignore the variable but
            // would reject the flag.
            fleet.add_router(&flags, &[("RINGHOLD_REDIS_PORT", "0")]).await;
        }
        fleet.wait_healthy().await;
        let ground = Self { fleet, since, _machine: machine };
        // Set the replication factor, and wait until the ranges are placed. That also gives replicas to nodes that
        // joined too late to be in the cluster's first plan.
        ground.settings(&json!({"replication_factor": plan.replicas})).await;
        ground.wait_settled().await;
        ground
    }

    /// Changes the cluster settings.
    pub(crate) async fn settings(&self, settings: &Value) {
        self.fleet.api().patch("/api/cluster/settings", settings).await.ok();
    }

    /// Like [`Self::settings`], but retries while the cluster has no leader.
    pub(crate) async fn settings_when_possible(&self, settings: &Value) {
        wait::until("settings to be taken", async || {
            (self.fleet.api().patch("/api/cluster/settings", settings).await.status == 200).then_some(())
        })
        .await;
    }

    /// Returns the body of `GET /api/cluster`, or `None` if the request fails.
    pub(crate) async fn cluster(&self) -> Option<Value> {
        status::cluster(&self.fleet.api()).await
    }

    /// Waits until every range is served and has all of its replicas.
    pub(crate) async fn wait_full(&self) {
        wait::until("all copies of all ranges", async || is_full(&self.cluster().await?).then_some(())).await;
    }

    /// Waits until every range is fully replicated and placed as planned.
    pub(crate) async fn wait_settled(&self) {
        self.fleet.wait_settled().await;
    }

    /// Waits until the `dead` nodes are no longer the primary of any range, and all takeovers have finished.
    pub(crate) async fn wait_taken_over(&self, dead: &[usize]) {
        wait::until("others to take over", async || {
            let cluster = self.cluster().await?;
            let state = self.state().await;
            let dead: Vec<NodeId> = dead.iter().map(|number| self.id_in(&state, *number)).collect();
            let is_taken = state.ranges.iter().all(|range| range.primary.is_some_and(|node| !dead.contains(&node)));
            (is_taken && cluster["ranges"]["taking_over"] == 0).then_some(())
        })
        .await;
    }

    /// Waits until all replicas know that the writes of these keys are committed. The keys must be given in write
    /// order.
    ///
    /// Replicas learn of a commit up to 50 ms after the client does. A replica that takes over within that time
    /// excludes the former primary from the range, even if there are no further writes.
    pub(crate) async fn wait_commits_known(&self, written: impl IntoIterator<Item = String>) {
        let state = self.state().await;
        let placement = direct::placement(&state);
        let last: BTreeMap<usize, String> = written.into_iter().map(|key| (placement.range_of(&key), key)).collect();
        let nodes: Vec<Direct> = (0..self.fleet.members.len()).map(|number| self.direct(number)).collect();
        for (range, key) in &last {
            for member in &state.ranges[*range].in_sync {
                let node = &nodes[self.number_of(&state, member.node)];
                wait::until("a replica to serve the last write of its range", async || {
                    matches!(node.read(&state, key, true).await, Ok(Read::Hit(_))).then_some(())
                })
                .await;
            }
        }
    }

    /// Returns the routers' REST addresses.
    pub(crate) fn routers(&self) -> Vec<SocketAddr> {
        self.fleet.routers().iter().map(Router::address).collect()
    }

    /// Returns an RPC client for a node, which bypasses its proxy.
    pub(crate) fn direct(&self, number: usize) -> Direct {
        Direct::to(self.fleet.members[number].listen)
    }

    /// Returns the indexes of the running nodes.
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.fleet.members.len()).filter(|number| self.fleet.members[*number].process.is_some()).collect()
    }

    /// Returns the newest cluster state that any running node has.
    pub(crate) async fn state(&self) -> ClusterState {
        let mut newest = ClusterState::default();
        for number in self.running() {
            let told = tokio::time::timeout(Duration::from_secs(1), self.direct(number).state()).await;
            newest = told.into_iter().chain([newest]).max_by_key(|state| state.applied).unwrap_or_default();
        }
        newest
    }

    /// Returns the node id of the node at the given index.
    pub(crate) fn id_in(&self, state: &ClusterState, number: usize) -> NodeId {
        let address = self.fleet.address(number);
        let is_it =
            |node: &ringhold_model::cluster::Node| node.addresses.rpc == address && node.state != NodeState::Gone;
        *state.nodes.iter().find(|(_, node)| is_it(node)).expect("the node is known").0
    }

    /// Returns the index of the node with the given id.
    pub(crate) fn number_of(&self, state: &ClusterState, node: NodeId) -> usize {
        let address = &state.nodes[&node].addresses.rpc;
        let found = (0..self.fleet.members.len()).find(|number| self.fleet.address(*number) == *address);
        found.expect("the node is ours")
    }

    /// Returns the ranges whose primary is the given node.
    pub(crate) fn primaries_of(&self, state: &ClusterState, number: usize) -> BTreeSet<usize> {
        state.primaries_of(self.id_in(state, number)).map(|(range, _)| usize::from(range.0)).collect()
    }

    /// Returns the index of the Raft leader.
    pub(crate) async fn leader(&self) -> usize {
        wait::until("a leader", async || {
            let cluster = self.cluster().await?;
            let leader = NodeId(cluster["leader"].as_u64()?);
            Some(self.number_of(&self.state().await, leader))
        })
        .await
    }

    /// Returns the cluster state, the leader, a follower, and the hot keys of which that follower is the primary. It
    /// waits until there are such keys, because after a pause a node first regains its replicas, and becomes a primary
    /// again slightly later.
    pub(crate) async fn follower_with_keys(&self, load: &Load) -> (ClusterState, usize, usize, Vec<u32>) {
        wait::until("a follower to serve hot keys", async || {
            let (state, leader) = (self.state().await, self.leader().await);
            let follower = (leader + 1) % self.fleet.members.len();
            let keys = load.hot_in(&self.primaries_of(&state, follower));
            (!keys.is_empty()).then_some((state, leader, follower, keys))
        })
        .await
    }

    /// Returns a range whose two replicas are both on followers, with the indexes of its primary and of the other node.
    pub(crate) async fn range_of_two_followers(&self, state: &ClusterState) -> (usize, [usize; 2]) {
        let leader = self.leader().await;
        let holders = |(range, record): (usize, &RangeRecord)| {
            let primary = record.primary?;
            let replica = record.in_sync.iter().find(|member| member.node != primary)?.node;
            let nodes = [primary, replica].map(|node| self.number_of(state, node));
            (!nodes.contains(&leader)).then_some((range, nodes))
        };
        state.ranges.iter().enumerate().find_map(holders).expect("two followers share a range")
    }

    /// Creates a load over all routers and writes every register once, without starting the load.
    pub(crate) async fn load(&self, options: Options) -> Load {
        self.load_through(&self.routers(), options).await
    }

    /// Like [`Self::load`], but over the given routers only.
    pub(crate) async fn load_through(&self, routers: &[SocketAddr], options: Options) -> Load {
        let load = Load::new(routers, direct::placement(&self.state().await), options);
        load.fill().await;
        load
    }

    /// Restarts a stopped node and waits until all ranges are fully replicated.
    pub(crate) async fn restart(&mut self, number: usize) {
        self.fleet.start_nodes(&[number]);
        self.fleet.wait_ready(number).await;
        self.wait_full().await;
    }

    /// Restarts a node if its process has exited on its own.
    pub(crate) fn start_again_if_ended(&mut self, number: usize) {
        let process = self.fleet.members[number].process.as_mut().expect("the node was started");
        if !process.is_running() {
            self.fleet.wait_end(number);
            self.fleet.start_nodes(&[number]);
        }
    }
}

/// Returns the load options that most tests use.
pub(crate) fn options() -> Options {
    Options { rate: sized(600, 2_000), registers: sized(20_000, 200_000), ..Options::default() }
}

/// Returns how long a load runs before and after a fault.
pub(crate) fn while_nothing_happens() -> Duration {
    sized(Duration::from_secs(1), Duration::from_secs(5))
}

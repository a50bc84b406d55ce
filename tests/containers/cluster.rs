//! A cluster of containers on a private network.

use std::net::{IpAddr, SocketAddr};

use reqwest::Method;
use ringhold_harness::{
    client::Api,
    direct::{Direct, placement},
    oracle::{load::Load, options::Options},
    status, wait,
};
use serde_json::json;
use testcontainers::{
    ContainerAsync, GenericImage, ImageExt,
    bollard::{
        Docker,
        models::{NetworkConnectRequest, NetworkDisconnectRequest},
    },
    core::{Healthcheck, client::docker_client_instance},
    runners::AsyncRunner,
};

use crate::{
    engine::{self, Engine, IMAGE},
    seen,
};

/// The number of ranges: few enough that changes finish quickly, and enough that every node has some.
const RANGES: &str = "64";

/// Nodes and routers in containers.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Container>,
    pub(crate) routers: Vec<Container>,
    _engine: Engine,
}

/// One container. Dropping it removes it and its volume, and the last container also removes the network.
pub(crate) struct Container {
    /// The container's name, which is also its host name on the network.
    pub(crate) host: String,
    network: String,
    running: ContainerAsync<GenericImage>,
}

impl Drop for Container {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = engine::program("docker").args(["logs", "--tail", "30", &self.host]).status();
        }
    }
}

impl Container {
    async fn start(network: &str, host: &str, command: &[&str]) -> Self {
        let image = GenericImage::new(IMAGE.0, IMAGE.1).with_cmd(command.iter().copied());
        let named = image.with_container_name(host).with_hostname(host).with_network(network);
        let running = named
            .with_readonly_rootfs(true)
            .with_cap_drop("ALL")
            // The image's health check would run the binary every two seconds, which these tests do not need.
            .with_health_check(Healthcheck::none())
            .with_host_config_modifier(|host| host.publish_all_ports = Some(false))
            .start()
            .await;
        Self { host: host.into(), network: network.into(), running: running.expect("the container starts") }
    }

    /// Returns the container's IP address, which can change at each start, or `None` while it has none.
    pub(crate) async fn ip(&self) -> Option<IpAddr> {
        self.running.get_bridge_ip_address().await.ok()
    }

    /// Kills the container, to simulate a crash.
    pub(crate) async fn kill(&self) {
        client().await.kill_container(self.running.id(), None).await.expect("it runs");
    }

    /// Restarts the stopped container.
    pub(crate) async fn start_again(&self) {
        self.running.start().await.expect("it starts again");
    }

    /// Pauses the container. On a busy machine the kernel may need several attempts to freeze all threads.
    pub(crate) async fn pause(&self) {
        wait::until("the container to stand still", async || self.running.pause().await.ok()).await;
    }

    /// Resumes the paused container.
    pub(crate) async fn unpause(&self) {
        self.running.unpause().await.expect("it stood still");
    }

    /// Disconnects the container from the network.
    pub(crate) async fn disconnect(&self) {
        let request = NetworkDisconnectRequest { container: self.running.id().into(), force: None };
        client().await.disconnect_network(&self.network, request).await.expect("it was on the network");
    }

    /// Reconnects the container to the network.
    pub(crate) async fn reconnect(&self) {
        let request = NetworkConnectRequest { container: self.running.id().into(), endpoint_config: None };
        client().await.connect_network(&self.network, request).await.expect("it was not on the network");
    }
}

/// Returns a Docker API client, for the operations that `testcontainers` does not offer.
async fn client() -> Docker {
    docker_client_instance().await.expect("the engine answers")
}

impl Cluster {
    /// Starts three nodes and two routers, and waits until all ranges are fully replicated.
    pub(crate) async fn start() -> Self {
        let engine = Engine::take().await;
        let network = format!("ringhold-test-{}", rand::random::<u32>());
        let host = |role: &str, number: usize| format!("{network}-{role}-{number}");
        let hosts: Vec<_> = (0..3).map(|number| host("node", number)).collect();
        let addresses = hosts.iter().map(|host| format!("{host}:7400")).collect::<Vec<_>>().join(",");
        let without_limits = ["--cache-max-items", "0", "--cache-max-memory", "0", "--cache-default-ttl", "0"];
        let form = ["node", "--seeds", &addresses, "--ranges", RANGES, "--workers", "1"];
        let (mut nodes, mut routers) = (Vec::new(), Vec::new());
        for host in &hosts {
            nodes.push(Container::start(&network, host, &[&form[..], &without_limits].concat()).await);
        }
        let serve = ["router", "--nodes", &addresses, "--workers", "1", "--cache-access-log-enabled", "false"];
        for number in 0..2 {
            routers.push(Container::start(&network, &host("router", number), &serve).await);
        }
        let cluster = Self { nodes, routers, _engine: engine };
        cluster.wait("the cluster to form", |seen| status::is_settled(seen) && seen::holders(seen) == 3).await;
        cluster
    }

    /// Returns a REST client for the first router.
    pub(crate) async fn api(&self) -> Api {
        let ip = self.routers[0].ip().await.expect("the router is on the network");
        Api::new(format!("http://{ip}:8000"))
    }

    /// Waits until the body of `GET /api/cluster` satisfies `is_so`.
    pub(crate) async fn wait(&self, reason: &str, is_so: impl Fn(&serde_json::Value) -> bool) {
        let api = self.api().await;
        seen::wait_until(&api, reason, is_so).await;
    }

    /// Returns an RPC client for a node.
    async fn direct(&self, number: usize) -> Direct {
        let ip = self.nodes[number].ip().await.expect("the node is on the network");
        Direct::to(SocketAddr::from((ip, 7400)))
    }

    /// Creates a load over both routers and writes every register once, without starting the load.
    pub(crate) async fn load(&self, options: Options) -> Load {
        let mut routers = Vec::new();
        for router in &self.routers {
            routers.push(SocketAddr::from((router.ip().await.expect("the router is on the network"), 8000)));
        }
        let load = Load::new(&routers, placement(&self.direct(0).await.state().await), options);
        load.fill().await;
        load
    }

    /// Returns the index of the Raft leader.
    pub(crate) async fn leader(&self) -> usize {
        let api = self.api().await;
        wait::until("a leader", async || {
            let cluster = status::cluster(&api).await?;
            let is_leader =
                |node: &Container| seen::node(&cluster, &node.host).is_some_and(|seen| seen["id"] == cluster["leader"]);
            self.nodes.iter().position(is_leader)
        })
        .await
    }

    /// Waits until other nodes have taken over all ranges of the node at index `gone`.
    pub(crate) async fn wait_taken_over(&self, gone: usize) {
        let left = (0..self.nodes.len()).find(|number| *number != gone).expect("there are others");
        let address = format!("{}:7400", self.nodes[gone].host);
        let (api, left) = (self.api().await, self.direct(left).await);
        wait::until("others to take over", async || {
            let state = left.state().await;
            let id = *state.nodes.iter().find(|(_, node)| node.addresses.rpc == address)?.0;
            let is_taken = state.ranges.iter().all(|range| range.primary.is_some_and(|node| node != id));
            let seen = status::cluster(&api).await?;
            (is_taken && seen["ranges"]["taking_over"] == 0).then_some(())
        })
        .await;
    }

    /// Waits until every range is served and has all of its replicas.
    pub(crate) async fn wait_full(&self) {
        self.wait("all copies of all ranges", status::is_full).await;
    }

    /// Changes the cluster settings.
    pub(crate) async fn settings(&self, settings: &serde_json::Value) {
        self.api().await.patch("/api/cluster/settings", settings).await.ok();
    }

    /// Writes the key and returns whether the write succeeded.
    pub(crate) async fn takes_writes(api: &Api, key: &str) -> bool {
        let request = api.request(Method::POST, "/api/cache/set").json(&json!({"key": key, "value": 1}));
        api.try_send(request).await.is_ok_and(|response| response.status == 200)
    }
}

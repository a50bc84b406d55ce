//! Starts `docker-compose.cluster.yml` as users do, with a project name and port that are unique to the test.

use std::{
    net::{IpAddr, SocketAddr, TcpListener},
    process::Command,
};

use ringhold_harness::{client::Api, direct::Direct, wait};

use crate::engine::{self, BALANCER, Engine};

/// A Compose project. Dropping it removes its containers and volumes.
pub(crate) struct Project {
    name: String,
    port: u16,
    /// Extra environment variables for Compose.
    settings: Vec<(String, String)>,
    _engine: Engine,
}

impl Project {
    /// Starts all default services in the file.
    pub(crate) async fn up() -> Self {
        Self::up_with(&[]).await
    }

    /// Starts everything in the file with these settings in Compose's environment.
    pub(crate) async fn up_with(settings: &[(&str, &str)]) -> Self {
        let engine = Engine::take().await;
        let settings = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let name = format!("ringhold-test-{}", rand::random::<u32>());
        let project = Self { name, port: free_port(), settings, _engine: engine };
        project.compose(&["up", "-d", "--no-build"]);
        project
    }

    /// Runs a Compose command on this project and returns its output.
    pub(crate) fn compose(&self, arguments: &[&str]) -> String {
        let mut command = self.command(arguments);
        command.env("RINGHOLD_IMAGE", engine::image()).env("HAPROXY_IMAGE", BALANCER);
        command.env("RINGHOLD_PORT", format!("127.0.0.1:{}", self.port));
        command.env("RINGHOLD_RANGES", "64").env("RINGHOLD_WORKERS", "1").env("CACHE_ACCESS_LOG_ENABLED", "false");
        command.env("CACHE_MAX_MEMORY", "0").env("CACHE_DEFAULT_TTL", "0");
        engine::run(&mut command)
    }

    /// Builds a command for `docker-compose`, or for `docker compose` if only that is installed or
    /// `RINGHOLD_COMPOSE=v2` is set.
    fn command(&self, arguments: &[&str]) -> Command {
        let has_v1 =
            || engine::program("docker-compose").arg("version").output().is_ok_and(|output| output.status.success());
        let wants_v2 = std::env::var("RINGHOLD_COMPOSE").is_ok_and(|version| version == "v2");
        let mut command = if wants_v2 || !has_v1() {
            let mut docker = engine::program("docker");
            docker.arg("compose");
            docker
        } else {
            engine::program("docker-compose")
        };
        command.arg("--project-name").arg(&self.name).arg("--file");
        command.arg(engine::repository().join("docker-compose.cluster.yml")).args(arguments);
        command.envs(self.settings.iter().cloned());
        command
    }

    /// Returns the load balancer's REST address.
    pub(crate) fn address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port))
    }

    /// Returns the balancer's container ports that are published on the host, in ascending order.
    pub(crate) fn published_ports(&self) -> Vec<String> {
        let format = "{{range $port, $_ := .HostConfig.PortBindings}}{{$port}} {{end}}";
        let ports = engine::docker(&["inspect", "--format", format, &self.containers("balancer")[0]]);
        ports.split_whitespace().map(str::to_owned).collect()
    }

    /// Returns a REST client for the load balancer.
    pub(crate) fn api(&self) -> Api {
        Api::new(format!("http://{}", self.address()))
    }

    /// Returns the ids of a service's containers, whether they are running or not.
    pub(crate) fn containers(&self, service: &str) -> Vec<String> {
        self.compose(&["ps", "-q", service]).split_whitespace().map(str::to_owned).collect()
    }

    /// Returns the IP address of a service that has a single container.
    fn ip(&self, service: &str) -> Option<IpAddr> {
        let of = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        engine::docker(&["inspect", "--format", of, self.containers(service).first()?]).trim().parse().ok()
    }

    /// Returns an RPC client for the node of the given service.
    pub(crate) fn direct(&self, service: &str) -> Direct {
        Direct::to(SocketAddr::from((self.ip(service).expect("it is on the network"), 7400)))
    }

    /// Returns a container's host name, which its node advertises.
    pub(crate) fn host(container: &str) -> String {
        engine::docker(&["inspect", "--format", "{{.Config.Hostname}}", container]).trim().to_owned()
    }

    /// Waits until the load balancer reports the router as up.
    pub(crate) async fn wait_balanced(&self, router: &str) {
        let ip = self.ip("balancer").expect("the balancer is on the network");
        let api = Api::new(format!("http://{ip}:8404"));
        let line = format!(r#"haproxy_server_status{{proxy="routers",server="{router}",state="UP"}} 1"#);
        wait::until("the balancer to see the router", async || {
            let response = api.try_send(api.request(reqwest::Method::GET, "/metrics")).await.ok()?;
            response.text.contains(&line).then_some(())
        })
        .await;
    }
}

/// Returns a free loopback port. The OS hands out all other free ports before it reuses this one.
pub(crate) fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).expect("a port").port()
}

impl Drop for Project {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Use `command` here, because `compose` would panic again if it failed.
            let _ = self.command(&["logs", "--tail", "30"]).status();
        }
        let _ = self.command(&["down", "-v", "-t", "0"]).output();
    }
}

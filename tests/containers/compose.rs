//! Starts `docker-compose.cluster.yml` as users do, with a folder, project name and port that are unique to the test.

use std::{
    fs,
    net::{IpAddr, SocketAddr, TcpListener},
    path::PathBuf,
    process::Command,
};

use reqwest::Certificate;
use ringhold_harness::{
    client::{self, Api},
    direct::Direct,
    wait,
};
use tempfile::TempDir;

use crate::engine::{self, BALANCER, Engine};

const FILE: &str = "docker-compose.cluster.yml";

/// A Compose project in a copy of the repository's deployment files. Dropping it removes its containers and volumes.
pub(crate) struct Project {
    folder: TempDir,
    port: u16,
    _engine: Engine,
}

impl Project {
    /// Starts all default services in the file.
    pub(crate) async fn up() -> Self {
        Self::up_with(&[]).await
    }

    /// Starts everything in the file with these settings in `.env`.
    pub(crate) async fn up_with(settings: &[(&str, &str)]) -> Self {
        let project = Self::prepare(settings).await;
        project.compose(&["up", "-d", "--no-build"]);
        project
    }

    /// Creates the project's folder with these settings in `.env`, and starts nothing.
    pub(crate) async fn prepare(settings: &[(&str, &str)]) -> Self {
        let engine = Engine::take().await;
        let folder = TempDir::new().expect("a temporary folder");
        engine::run(
            Command::new("cp").args(["-r", FILE, "deploy"]).arg(folder.path()).current_dir(engine::repository()),
        );
        let project = Self { folder, port: free_port(), _engine: engine };
        let (name, image) = (format!("ringhold-test-{}", rand::random::<u32>()), engine::image());
        let port = project.address().to_string();
        let usual = [
            ("COMPOSE_PROJECT_NAME", name.as_str()),
            ("RINGHOLD_IMAGE", image.as_str()),
            ("HAPROXY_IMAGE", BALANCER),
            ("RINGHOLD_PORT", port.as_str()),
            ("RINGHOLD_RANGES", "64"),
            ("RINGHOLD_WORKERS", "1"),
            ("CACHE_ACCESS_LOG_ENABLED", "false"),
            ("CACHE_DEFAULT_TTL", "0"),
        ];
        for (name, value) in usual.iter().chain(settings) {
            project.set(name, value);
        }
        project
    }

    /// Returns the path of a file in the project's folder.
    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    /// Returns the text of a file in the project's folder.
    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_else(|error| panic!("{file} cannot be read: {error}"))
    }

    /// Sets a variable in `.env`.
    pub(crate) fn set(&self, name: &str, value: &str) {
        let (former, start) = (fs::read_to_string(self.path(".env")).unwrap_or_default(), format!("{name}="));
        let mut lines: Vec<_> = former.lines().filter(|line| !line.starts_with(&start)).collect();
        let line = format!("{start}{value}\n");
        lines.push(&line);
        fs::write(self.path(".env"), lines.join("\n")).expect(".env can be written");
    }

    /// Returns a variable's value in `.env`.
    pub(crate) fn setting(&self, name: &str) -> String {
        let start = format!("{name}=");
        let value = self.read(".env").lines().find_map(|line| line.strip_prefix(&start).map(str::to_owned));
        value.unwrap_or_else(|| panic!(".env has no {name}"))
    }

    /// Runs a Compose command on this project and returns its output.
    pub(crate) fn compose(&self, arguments: &[&str]) -> String {
        engine::run(&mut self.command(arguments))
    }

    /// Runs `deploy/cluster` and returns its output.
    pub(crate) fn script(&self, arguments: &[&str]) -> String {
        engine::run(&mut self.script_command(arguments))
    }

    /// Asserts that `deploy/cluster` fails, and that its error contains `reason`.
    #[track_caller]
    pub(crate) fn script_refuses(&self, arguments: &[&str], reason: &str) {
        let output = self.script_command(arguments).output().expect("the script can be run");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && error.contains(reason), "{arguments:?}: {}\n{error}", output.status);
    }

    /// Builds a command for `deploy/cluster`.
    pub(crate) fn script_command(&self, arguments: &[&str]) -> Command {
        let mut command = engine::program("bash");
        command.arg(self.path("deploy/cluster")).args(arguments);
        command
    }

    /// Returns a REST client that trusts the CA of `deploy/cluster secure`, and has no API key.
    pub(crate) fn tls_api(&self) -> Api {
        let ca = Certificate::from_pem(self.read("secrets/ca.crt").as_bytes()).expect("a certificate");
        let http = client::builder().tls_certs_only([ca]).build().expect("a client");
        Api::through(format!("https://{}", self.address()), http)
    }

    /// Like [`Self::tls_api`], with the API key in `.env`.
    pub(crate) fn admin_api(&self) -> Api {
        self.tls_api().with_key(self.setting("CACHE_API_KEY"))
    }

    /// Returns the value of a variable in a service's first container.
    pub(crate) fn variable(&self, service: &str, name: &str) -> String {
        let format = "{{range .Config.Env}}{{println .}}{{end}}";
        let (all, start) =
            (engine::docker(&["inspect", "--format", format, &self.containers(service)[0]]), format!("{name}="));
        all.lines().find_map(|line| line.strip_prefix(&start)).unwrap_or_default().to_owned()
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
        // As in the manual, a project with override files lists them in `.env` instead.
        if !self.read(".env").contains("COMPOSE_FILE=") {
            command.args(["--file", FILE]);
        }
        command.args(arguments).current_dir(self.folder.path());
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
        let of = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}";
        let addresses = engine::docker(&["inspect", "--format", of, self.containers(service).first()?]);
        // The network that all services share sorts last.
        addresses.split_whitespace().last()?.parse().ok()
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
        let _ = self.command(&["--profile", "backup", "down", "--remove-orphans", "-v", "-t", "0"]).output();
    }
}
